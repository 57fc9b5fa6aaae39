//! The stages that start workloads.

use super::job::Job;
use super::{course, far, stopping, switching};
use crate::backups::moves::allow_taking_back;
use crate::{domains, schedules};
use isthmus_api::{DomainState, SyncStatus};
use isthmus_applications::scale::{self, Scope, Wish};
use isthmus_applications::{claims, cron, webhooks};
use isthmus_resources::action::{ActionState, NamespaceSummary};
use isthmus_resources::{Cluster, Error};
use kube::ResourceExt;
use std::time::Duration;

/// After this, custom kinds are started without their webhooks.
const WEBHOOKS_UP_WITHIN: Duration = Duration::from_secs(60);
const ALL: Wish = Wish::Start { stopped_by: None };

/// Failover: starts the destination's workloads.
pub async fn fail_over(job: &Job<'_>) -> Result<(), Error> {
    job.set_failed_over(true).await?;
    // The operator may have been away since the fence, and somebody may have lifted it.
    switching::fence(job).await?;
    if job.progress.without_source || job.progress.keeps_copies {
        let skipped = cron::skip_missed_runs(&job.destination, &job.selection()?).await;
        job.warn_if_failed("skip the missed runs of CronJobs", skipped)
            .await;
    }
    start(job, &job.destination, &ALL).await?;
    // The applications run, so nothing may fail the action now. Both of these are done again later.
    drop(domains::report(job.site).await);
    let tidied = async {
        switching::unpublish(
            job,
            &claims::list(&job.destination, &job.selection()?).await?,
        )
        .await
    };
    if let Err(error) = tidied.await {
        tracing::warn!(subject = job.cause(), %error, "volumes stay published at the source");
    }
    Ok(())
}

/// Undoing a failover: starts the workloads that it stopped.
pub async fn restart_source(job: &Job<'_>) -> Result<(), Error> {
    if job.is_source_fenced().await {
        return Err(Error::Refused(format!(
            "cluster domain {} is not active, so the applications stay stopped; perform the failover again",
            job.progress.source_domain
        )));
    }
    // This action marked no namespace, or has taken its marks back. Others may still be failed over.
    let are_others_there = job.set_failed_over(false).await?;
    let wish = Wish::Start {
        stopped_by: Some(job.record.action.name_any()),
    };
    start(job, &job.site.cluster, &wish).await?;
    resume_unless(job, are_others_there).await
}

/// Failback: starts the source's workloads.
pub async fn fail_back(job: &Job<'_>) -> Result<(), Error> {
    let domain = job.site.storage.domain(&job.progress.source_domain).await?;
    if domain.state != DomainState::Active || domain.sync_status == Some(SyncStatus::NotInSync) {
        return Err(Error::Refused(format!(
            "cluster domain {} is no longer in sync: {}",
            domain.name, domain.reason
        )));
    }
    // The operator may have been away since the last stage, and somebody may have started the destination again.
    let running = scale::plan(
        &job.destination,
        &job.selection()?,
        &Wish::Stop { by: None },
        Scope::All,
    )
    .await?;
    if let Some(step) = running.first() {
        return Err(Error::Refused(format!(
            "{} was started again at the destination",
            step.object
        )));
    }
    stopping::wait_for_destination(job).await?;
    if let Some(far) = &job.progress.far {
        far::fetch(job, far).await?;
    }
    let are_others_there = {
        let _handover = job.site.handover.lock().await;
        job.set_failed_over(false).await?
    };
    start(job, &job.site.cluster, &ALL).await?;
    let namespaces = &job.progress.namespaces;
    let allowed = allow_taking_back(job.site, &job.schedule, namespaces, &job.destination).await;
    job.warn_if_failed("hand the backups back", allowed).await;
    resume_unless(job, are_others_there).await
}

/// Undoing a failback: starts the destination's workloads again.
pub async fn restart_destination(job: &Job<'_>) -> Result<(), Error> {
    job.set_failed_over(true).await?;
    match &job.progress.far {
        Some(far) if job.schedule.is_static_copy() => far::fetch(job, far).await?,
        Some(far) => far::give_back(job, far).await?,
        None => {}
    }
    start(job, &job.destination, &ALL).await
}

async fn resume_unless(job: &Job<'_>, are_others_there: bool) -> Result<(), Error> {
    match are_others_there {
        true => Ok(()),
        false => schedules::resume(job.site, &job.schedule).await,
    }
}

/// If there are custom kinds, starts the other workloads of all namespaces first, and gives their webhooks time to come up.
async fn start_controllers(job: &Job<'_>, cluster: &Cluster, wish: &Wish) -> Result<(), Error> {
    let selection = job.selection()?;
    let marked = webhooks::expect_servers(cluster, &selection).await;
    job.warn_if_failed("mark the webhooks for restoring", marked)
        .await;
    let steps = scale::plan(cluster, &selection, wish, Scope::All).await?;
    let Some(first_custom) = steps.iter().position(scale::Step::is_custom) else {
        return Ok(());
    };
    job.apply(cluster, &steps[..first_custom]).await?;
    let (flag, limit) = job.stop_timeout();
    job.wait((flag, limit.min(WEBHOOKS_UP_WITHIN)), || async {
        let waiting = webhooks::restore(cluster).await?.into_iter();
        let own = waiting.filter(|(_, namespace)| selection.namespaces.contains(namespace));
        Ok(own
            .map(|(name, _)| format!("the server of webhook {name} is not up"))
            .collect())
    })
    .await
}

/// Starts each namespace, also after one has failed, and records how each went.
async fn start(job: &Job<'_>, cluster: &Cluster, wish: &Wish) -> Result<(), Error> {
    let action = &job.record.action;
    let (worked, failed) = match course::is_undoing(action) {
        false => (ActionState::Successful, ActionState::Failed),
        true => (ActionState::RollbackSuccessful, ActionState::RollbackFailed),
    };
    // No later stage undoes a failover whose source is gone.
    let is_alone = !course::is_failback(action)
        && (job.progress.without_source || job.progress.source_is_down);
    let started = start_controllers(job, cluster, wish).await;
    job.warn_if_failed("start the controllers first", started)
        .await;
    let mut summary = Vec::new();
    let mut first_error = None;
    for namespace in &job.progress.namespaces {
        let selection = job
            .site
            .selection(&job.schedule, std::slice::from_ref(namespace))?;
        let (status, reason) = match job.scale(cluster, &selection, wish, Scope::All).await {
            Ok(()) => (
                worked,
                format!("scaling up apps in namespace {namespace} successful"),
            ),
            Err(error) => {
                if is_alone && !error.is_passing() && !course::is_undoing(action) {
                    job.scale(cluster, &selection, &Wish::Stop { by: None }, Scope::Copies)
                        .await?;
                }
                let reason = format!("scaling up apps in namespace {namespace} failed: {error}");
                first_error.get_or_insert(error);
                (failed, reason)
            }
        };
        summary.push(NamespaceSummary {
            namespace: namespace.clone(),
            status,
            reason,
        });
    }
    job.record
        .commit(|action| course::set_summary(action, summary.clone()))
        .await?;
    first_error.map_or(Ok(()), Err)
}
