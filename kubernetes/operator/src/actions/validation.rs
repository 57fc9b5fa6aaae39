//! The first stage: what moves between which domains, and whether that can work. A refusal has changed nothing.

use super::course;
use super::record::Record;
use crate::domains;
use crate::far::{points, standby};
use crate::site::{Site, namespace_of, static_copy};
use isthmus_api::DomainState;
use isthmus_applications::moves::{self, plan};
use isthmus_applications::points::Store;
use isthmus_resources::action::{ActionStage, ActionState, ActionType, Progress};
use isthmus_resources::cluster::{edit_status, list, word};
use isthmus_resources::{Action, Cluster, Error, MigrationSchedule, times};
use kube::ResourceExt;

/// Validates an action in this site's cluster, and records its first stage.
pub async fn run(site: &Site, record: &Record) -> Result<(), Error> {
    let action = &record.action;
    let waited = action
        .creation_timestamp()
        .map(|it| times::now().duration_since(it.0).unsigned_abs());
    match validate(site, action).await {
        Ok(Verdict::Go(progress)) => {
            record
                .commit(|action| {
                    action.status.progress = Some(progress.clone());
                    course::succeed(action, false);
                })
                .await
        }
        Ok(Verdict::After(other)) => {
            record
                .commit(|action| {
                    action.status.status = ActionState::Scheduled;
                    action.status.reason = format!("waiting: action {other} is under way");
                })
                .await
        }
        // A failover that nobody waits for any more must not begin when the storage comes back hours later.
        Err(error)
            if error.is_passing() && waited.is_some_and(|it| it < site.options.stop_timeout) =>
        {
            record.say(&format!("trying again: {error}")).await?;
            Err(error)
        }
        Err(error) => {
            record
                .commit(|action| course::fail(action, &error.to_string()))
                .await
        }
    }
}

enum Verdict {
    Go(Progress),
    /// Another action has the schedule.
    After(String),
}

async fn validate(site: &Site, action: &Action) -> Result<Verdict, Error> {
    if action.metadata.deletion_timestamp.is_some() {
        return refuse("the action was deleted");
    }
    let (destination, copy) = find_copy(site, action).await?;
    let namespace = namespace_of(action);
    let mut others = list(&site.cluster.within::<Action>(&namespace)).await?;
    others.extend(list(&destination.within::<Action>(&namespace)).await?);
    let is_holder = |other: &&Action| {
        other.uid().as_ref() == Some(&copy.status.action) && other.uid() != action.uid()
    };
    if let Some(holder) = others
        .iter()
        .find(is_holder)
        .filter(|it| it.status.stage != ActionStage::Final)
    {
        return Ok(Verdict::After(holder.name_any()));
    }

    site.check_namespaces(&namespace, &copy.namespaces())?;
    let selection = site.selection(&copy, &plan::namespaces(&action.spec, &copy)?)?;
    let facts = gather(site, action, &copy, &destination).await?;
    let decision = moves::decide(action.spec.action_type, &destination, &copy, &selection).await;
    let running = decision
        .as_ref()
        .map(|it| it.running.clone())
        .unwrap_or_default();
    let progress = plan::make(&facts, decision)?;
    match &facts.far {
        _ if course::is_failback(action) => {}
        // Nothing is stopped for a point whose objects are lost.
        Some(far) => {
            let asked = far
                .points
                .iter()
                .find(|it| Some(it.number) == action.spec.point());
            if let Some(point) = asked {
                Store::open(&destination, &copy).await?.load(point).await?;
            }
        }
        None if site.storage.domain(&progress.source_domain).await?.state
            == DomainState::Active =>
        {
            site.storage
                .check_deactivation(&progress.source_domain)
                .await?;
        }
        None => {}
    }

    let uid = action.uid().unwrap_or_default();
    let api = destination.within::<MigrationSchedule>(&namespace);
    let taken = edit_status(&api, &copy.name_any(), |it| {
        if it.status.action == copy.status.action {
            it.status.action.clone_from(&uid);
            if course::is_failback(action) {
                // What was started by hand, and stays there, must not be forgotten.
                it.status.failed_over.clone_from(&running);
            }
        }
    })
    .await?;
    match taken.status.action == uid {
        true => Ok(Verdict::Go(progress)),
        false => Err(Error::Passing("another action has just begun".to_owned())),
    }
}

/// The destination's cluster, and its copy of the schedule that the action is about.
async fn find_copy(site: &Site, action: &Action) -> Result<(Cluster, MigrationSchedule), Error> {
    let (name, namespace, kind) = (
        action.spec.schedule(),
        namespace_of(action),
        action.spec.action_type,
    );
    if kind == ActionType::NearsyncFailover {
        return refuse("Isthmus does not support nearsyncFailover; use failover");
    }
    if name.is_empty() {
        return refuse(&format!(
            "reference MigrationSchedule name needs to be provided for {}",
            word(kind)
        ));
    }
    let schedules = list(&site.cluster.within::<MigrationSchedule>(&namespace)).await?;
    let Some(named) = schedules.iter().find(|it| it.name_any() == name) else {
        return refuse(&format!(
            "unable to find the reference MigrationSchedule {name} in the {namespace} namespace"
        ));
    };
    if named.is_static_copy() {
        return Ok((site.cluster.clone(), named.clone()));
    }
    if kind == ActionType::Failover {
        return refuse(
            "ensure that `domain-ctl perform failover` is run in the cluster you want to failover to",
        );
    }
    let is_far = standby::far_pair(site, named).await?.is_some();
    if is_far && let Some(why) = standby::elsewhere(site, named).await? {
        return refuse(&format!(
            "MigrationSchedule {name} can't fail back to this site. Its state here: {why}"
        ));
    }
    let destination = site.destination(named).await?;
    let copy = static_copy(&destination, named).await?;
    if let Some(copy) = copy.filter(|copy| copy.status.application_activated) {
        return Ok((destination, copy));
    }
    // stork's habit is to fail back with a second schedule, which points from the destination to the source.
    let is_reversed = |it: &&MigrationSchedule| {
        it.is_static_copy()
            && it.status.application_activated
            && it
                .namespaces()
                .iter()
                .any(|it| named.namespaces().contains(it))
    };
    match schedules.iter().find(is_reversed).filter(|_| !is_far) {
        Some(copy) => Ok((site.cluster.clone(), copy.clone())),
        None => refuse(&format!(
            "the applications of MigrationSchedule {name} have not failed over"
        )),
    }
}

async fn gather<'a>(
    site: &Site,
    action: &'a Action,
    copy: &'a MigrationSchedule,
    destination: &Cluster,
) -> Result<plan::Facts<'a>, Error> {
    let is_destination = destination.server() == site.cluster.server();
    let (place, domains) = domains::current(site).await?;
    let mut far = copy
        .status
        .far
        .as_ref()
        .map(|it| it.for_point(action.spec.point()));
    let (mut destination_domain, mut silent_domains) = (None, Vec::new());
    match &mut far {
        _ if !is_destination => {
            destination_domain = domains::place_of(destination).await?.map(|it| it.domain);
        }
        Some(far) => drop(points::observe(site, copy, far).await?),
        None => silent_domains = site.storage.silent_domains(&domains).await?,
    }
    Ok(plan::Facts {
        spec: &action.spec,
        copy,
        far,
        is_destination,
        domains,
        storage: Some(place.storage),
        destination_domain,
        silent_domains,
    })
}

fn refuse<T>(why: &str) -> Result<T, Error> {
    Err(Error::Refused(why.to_owned()))
}
