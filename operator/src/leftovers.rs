//! Workloads that still run at the source after a failover that it missed.
//!
//! They can't write, as their domain is inactive. They must be gone before it is active again.

use crate::events::{self, Severity};
use crate::site::{Site, namespace_of, static_copy};
use isthmus_applications::claims::{self, Claim};
use isthmus_applications::scale::{self, Scope, Wish};
use isthmus_resources::cluster::{edit, list};
use isthmus_resources::{Cluster, Error, MigrationSchedule, marks};
use kube::ResourceExt;

/// Stops a schedule's leftovers. It does so once per action: whoever starts them again by hand has a reason.
pub async fn stop(
    site: &Site,
    schedule: &MigrationSchedule,
    destination: &Cluster,
) -> Result<(), Error> {
    if due(schedule, destination).await?.is_none() {
        return Ok(());
    }
    // A failback must not start them between our look and our change.
    let _handover = site.handover.lock().await;
    let Some((failover, namespaces)) = due(schedule, destination).await? else {
        return Ok(());
    };
    let selection = site.selection(schedule, &namespaces)?;
    claims::retain(
        &site.cluster,
        &claims::list(&site.cluster, &selection).await?,
    )
    .await?;
    for step in scale::plan(
        &site.cluster,
        &selection,
        &Wish::Stop { by: None },
        Scope::All,
    )
    .await?
    {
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
        marks::set(it, marks::STOPPED_FOR, &failover)
    })
    .await?;
    Ok(())
}

/// Stops the leftovers of all schedules that copy to one cluster, and returns the claims that have failed over.
pub async fn stop_all(site: &Site, destination: &Cluster) -> Result<Vec<Claim>, Error> {
    let mut moved = Vec::new();
    for schedule in list(&site.cluster.all::<MigrationSchedule>()).await? {
        let found = async {
            let theirs = site.destination(&schedule).await?;
            if schedule.is_static_copy() || theirs.server() != destination.server() {
                return Ok(Vec::new());
            }
            stop(site, &schedule, &theirs).await?;
            let namespaces = failed_over(&schedule, &theirs)
                .await?
                .map(|(_, namespaces)| namespaces);
            match namespaces {
                Some(namespaces) => {
                    claims::list(&site.cluster, &site.selection(&schedule, &namespaces)?).await
                }
                None => Ok(Vec::new()),
            }
        };
        match found.await {
            Ok(claims) => moved.extend(claims),
            Err(error) if error.is_passing() => return Err(error),
            // Another team's broken pair must not hold up this failback. Its schedule's status says what is wrong.
            Err(_) => {}
        }
    }
    Ok(moved)
}

async fn due(
    schedule: &MigrationSchedule,
    destination: &Cluster,
) -> Result<Option<(String, Vec<String>)>, Error> {
    let done = marks::get(schedule, marks::STOPPED_FOR);
    Ok(failed_over(schedule, destination)
        .await?
        .filter(|(failover, _)| Some(failover.as_str()) != done))
}

/// The namespaces that run at the destination, and a text that changes with each action that adds to them.
async fn failed_over(
    schedule: &MigrationSchedule,
    destination: &Cluster,
) -> Result<Option<(String, Vec<String>)>, Error> {
    let status = static_copy(destination, schedule)
        .await?
        .map(|copy| copy.status);
    let status =
        status.filter(|status| status.application_activated && !status.failed_over.is_empty());
    Ok(status.map(|status| {
        (
            format!("{}/{}", status.action, status.failed_over.len()),
            status.failed_over,
        )
    }))
}
