//! The first stage: what moves between which domains, and whether that can work. A refusal has changed nothing.

use super::record::Record;
use super::{course, far};
use crate::domains;
use crate::far::standby;
use crate::site::{Site, namespace_of, static_copy};
use isthmus_api::{DomainRole, DomainState};
use isthmus_applications::moves;
use isthmus_resources::action::{ActionStage, ActionState, ActionType, Progress};
use isthmus_resources::cluster::{edit_status, list, word};
use isthmus_resources::{Action, Cluster, Error, MigrationSchedule, marks, times};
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

    let mut progress = Progress {
        schedule: copy.name_any(),
        namespaces: namespaces(site, action, &copy)?,
        ..Progress::default()
    };
    find_domains(site, &copy, &destination, &mut progress).await?;
    let selection = site.selection(&copy, &progress.namespaces)?;
    site.check_namespaces(&namespace, &copy.namespaces())?;
    let decision = match course::is_failback(action) {
        true => moves::failback(&destination, &copy, &selection).await?,
        false => moves::failover(&destination, &copy, &selection).await?,
    };
    progress.namespaces.clone_from(&decision.namespaces);
    progress.warnings.clone_from(&decision.warnings);
    progress.keeps_copies = decision.keeps_copies;
    if let Some(status) = &copy.status.far {
        far::validate(site, action, &copy, status, &mut progress).await?;
    } else if action
        .spec
        .action_parameter
        .failover_parameter
        .point
        .is_some()
    {
        return refuse(
            "a synchronous pair has no points, and its failover loses nothing; leave out the point",
        );
    }
    if !course::is_failback(action) {
        check_failover(site, &mut progress).await?;
        let parameter = &action.spec.action_parameter.failover_parameter;
        progress.without_source =
            parameter.skip_source_operations || decision.leaves_out_source(progress.source_is_down);
    }

    let uid = action.uid().unwrap_or_default();
    let api = destination.within::<MigrationSchedule>(&namespace);
    let taken = edit_status(&api, &copy.name_any(), |it| {
        if it.status.action == copy.status.action {
            it.status.action.clone_from(&uid);
            if course::is_failback(action) {
                // What was started by hand, and stays there, must not be forgotten.
                it.status.failed_over.clone_from(&decision.running);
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

fn namespaces(
    site: &Site,
    action: &Action,
    copy: &MigrationSchedule,
) -> Result<Vec<String>, Error> {
    let all = copy.namespaces();
    let mut asked = action.spec.namespaces().to_vec();
    asked.sort();
    asked.dedup();
    let foreign: Vec<&str> = asked
        .iter()
        .filter(|it| !all.contains(it))
        .map(String::as_str)
        .collect();
    if !foreign.is_empty() {
        return refuse(&format!(
            "provided namespaces [{}] are not a subset of the namespaces being migrated by the given MigrationSchedule",
            foreign.join(" ")
        ));
    }
    let namespaces = if asked.is_empty() { all } else { asked };
    if namespaces.is_empty() {
        return refuse("the MigrationSchedule selects no namespace");
    }
    site.check_namespaces(&namespace_of(action), &namespaces)?;
    Ok(namespaces)
}

async fn find_domains(
    site: &Site,
    copy: &MigrationSchedule,
    destination: &Cluster,
    progress: &mut Progress,
) -> Result<(), Error> {
    let is_destination = destination.server() == site.cluster.server();
    let status = site.storage.domains().await?;
    let here = site
        .place()
        .ok_or_else(|| Error::Passing("this cluster's domain is not known yet".to_owned()))?;
    let is_far = copy.status.far.is_some();
    if !is_far && marks::get(copy, marks::SOURCE_STORAGE).is_some_and(|it| it != here.storage) {
        return refuse(
            "the two Kubernetes clusters use different storage clusters, and no point has been sent; see `domain-ctl get migrations` at the source",
        );
    }
    let source = marks::get(copy, marks::SOURCE_DOMAIN).filter(|_| is_destination);
    if !is_far && source == Some(&here.domain) {
        return refuse(&format!(
            "both Kubernetes clusters are in cluster domain {}; check each operator's --api or --domain",
            here.domain
        ));
    }
    let there = match is_destination {
        true => source.map(str::to_owned),
        false => domains::place_of(destination)
            .await?
            .map(|place| place.domain),
    };
    let mut others =
        (status.domains.iter()).filter(|it| it.role == DomainRole::Data && it.name != here.domain);
    let there = match (there, others.next(), others.next()) {
        (Some(there), _, _) => there,
        (None, Some(only), None) => only.name.clone(),
        (None, _, _) => {
            return refuse(
                "the other cluster's domain is not known; check that its operator reaches the storage",
            );
        }
    };
    (progress.source_domain, progress.destination_domain) = match is_destination {
        true => (there, here.domain),
        false => (here.domain, there),
    };
    Ok(())
}

async fn check_failover(site: &Site, progress: &mut Progress) -> Result<(), Error> {
    let own = site.storage.domain(&progress.destination_domain).await?;
    if own.state != DomainState::Active {
        return refuse(&format!(
            "this cluster's domain {0} is {1:?}; run `domain-ctl activate clusterdomain {0} --wait` first",
            own.name, own.state
        ));
    }
    if progress.far.is_some() {
        return Ok(());
    }
    let source = site.storage.domain(&progress.source_domain).await?;
    if source.state == DomainState::Active {
        site.storage.check_deactivation(&source.name).await?;
    }
    progress.source_is_down =
        source.state != DomainState::Active || !site.storage.is_heard(&source.name).await?;
    Ok(())
}

fn refuse<T>(why: &str) -> Result<T, Error> {
    Err(Error::Refused(why.to_owned()))
}
