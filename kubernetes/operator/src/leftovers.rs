//! Workloads that still run at the source after a failover that it missed.
//!
//! They can't write, as their domain is inactive. They must be gone before it is active again.

use crate::events::{self, Severity};
use crate::site::{Site, namespace_of, static_copy};
use isthmus_applications::claims::{self, Claim};
use isthmus_applications::scale::{self, Scope, Wish};
use isthmus_applications::{Selection, moves, users, webhooks};
use isthmus_resources::cluster::{edit, list};
use isthmus_resources::{Cluster, Error, MigrationSchedule, marks};
use kube::ResourceExt;
use std::time::Duration;
use tokio::time::Instant;

const CONTROLLERS_ACT_WITHIN: Duration = Duration::from_secs(30);

/// What runs at the destination in place of the source's workloads.
struct Moved {
    /// The namespaces that run there.
    running: Vec<String>,
    /// Those of them that must not run here.
    replaced: Vec<String>,
    /// Changes with each action, and with each namespace that is added.
    name: String,
}

/// Stops a schedule's leftovers. It does so once per failover: whoever starts them again by hand has a reason.
pub async fn stop(
    site: &Site,
    schedule: &MigrationSchedule,
    destination: &Cluster,
) -> Result<(), Error> {
    let due = async || {
        let moved = moved(site, schedule, destination, site.is_inactive()).await?;
        let done = marks::get(schedule, marks::STOPPED_FOR);
        Ok::<_, Error>(moved.filter(|moved| Some(moved.name.as_str()) != done))
    };
    if due().await?.is_none() {
        return Ok(());
    }
    // A failback must not start them between our look and our change.
    let _handover = site.handover.lock().await;
    match due().await? {
        Some(moved) => stop_moved(site, schedule, destination, &moved)
            .await
            .map(drop),
        None => Ok(()),
    }
}

/// Before this site's domain is activated: stops the leftovers of all schedules, and returns their claims.
pub async fn stop_all(site: &Site, destination: &Cluster) -> Result<Vec<Claim>, Error> {
    let _handover = site.handover.lock().await;
    let mut claims = Vec::new();
    for schedule in list(&site.cluster.all::<MigrationSchedule>()).await? {
        if schedule.is_static_copy() {
            continue;
        }
        // Its own pair may be why it missed the failover. Ours works, but may not reach into its namespace.
        let stopped = async {
            let destination = match static_copy(destination, &schedule).await {
                Err(error) if error.code() == Some(403) => site.destination(&schedule).await?,
                _ => destination.clone(),
            };
            match moved(site, &schedule, &destination, true).await? {
                Some(moved) => stop_moved(site, &schedule, &destination, &moved).await,
                None => Ok(Vec::new()),
            }
        };
        let about = format!(
            "can't make sure that MigrationSchedule {}/{} runs at one site only",
            namespace_of(&schedule),
            schedule.name_any()
        );
        claims.extend(stopped.await.map_err(|error| error.about(about))?);
    }
    Ok(claims)
}

async fn stop_moved(
    site: &Site,
    schedule: &MigrationSchedule,
    destination: &Cluster,
    moved: &Moved,
) -> Result<Vec<Claim>, Error> {
    // By the destination's claims: ours may be deleted already, and then their volumes are about to be.
    let in_use = claims::list(destination, &site.selection(schedule, &moved.running)?).await?;
    claims::retain(&site.cluster, &in_use).await?;
    let selection = site.selection(schedule, &moved.replaced)?;
    let claims = claims::list(&site.cluster, &selection).await?;
    if let Err(error) = webhooks::relax(&site.cluster, &selection).await {
        tracing::warn!(%error, "the application's webhooks stay strict");
    }
    let steps = scale::plan(
        &site.cluster,
        &selection,
        &Wish::Stop { by: None },
        Scope::All,
    )
    .await?;
    let mut are_ending = false;
    for step in steps {
        // A built-in workload may be the controller of the registered kinds before it.
        if !step.is_custom() && std::mem::take(&mut are_ending) {
            await_custom_pods(site, &selection).await?;
        }
        are_ending |= step.is_registered();
        step.apply(&site.cluster).await?;
        let text = format!("Stopped, because it has failed over: {step}");
        events::record(
            &site.cluster,
            schedule,
            Severity::Normal,
            "FailedOver",
            &text,
        )
        .await;
    }
    let api = site
        .cluster
        .within::<MigrationSchedule>(&namespace_of(schedule));
    edit(&api, &schedule.name_any(), |it| {
        marks::set(it, marks::STOPPED_FOR, &moved.name)
    })
    .await?;
    Ok(claims)
}

/// Fenced pods may never end, so this gives their controllers only a short time.
async fn await_custom_pods(site: &Site, selection: &Selection) -> Result<(), Error> {
    let deadline = Instant::now() + CONTROLLERS_ACT_WITHIN;
    while Instant::now() < deadline
        && !users::of_custom_kinds(&site.cluster, selection)
            .await?
            .is_empty()
    {
        tokio::time::sleep(crate::workers::RETRY_AFTER).await;
    }
    Ok(())
}

async fn moved(
    site: &Site,
    schedule: &MigrationSchedule,
    destination: &Cluster,
    is_fenced: bool,
) -> Result<Option<Moved>, Error> {
    let copy = static_copy(destination, schedule).await?;
    let Some(copy) = copy.filter(|copy| copy.status.application_activated) else {
        return Ok(None);
    };
    let running = moves::running_at(
        destination,
        &copy,
        &site.selection(&copy, &copy.namespaces())?,
    )
    .await?;
    // Copies that somebody started by hand are a failover only if this site is fenced. Otherwise they may be a trial.
    let replaced = match is_fenced {
        true => running.clone(),
        false => copy.status.failed_over,
    };
    Ok((!running.is_empty()).then(|| Moved {
        name: format!(
            "{}/{}/{}",
            copy.status.action,
            running.len(),
            replaced.len()
        ),
        running,
        replaced,
    }))
}
