//! The stages that deactivate and activate the source's cluster domain.

use super::job::Job;
use super::stopping;
use super::{course, far};
use crate::leftovers;
use crate::storage::{Switch, Switched};
use isthmus_api::{DomainState, SyncStatus, UpdateAction};
use isthmus_applications::claims::{self, Claim};
use isthmus_applications::scale::{Scope, Wish};
use isthmus_resources::Error;
use std::time::Duration;
use tokio::sync::Mutex;

/// Kubernetes takes six minutes to detach from a node that stays down, and that node gets no new pod.
const DETACHED_WITHIN: Duration = Duration::from_secs(90);

/// Deactivates the source's domain, and returns once the storage has proven that it serves no more.
pub async fn fence(job: &Job<'_>) -> Result<(), Error> {
    if let Some(far) = &job.progress.far {
        return far::take_over(job, far).await;
    }
    let domain = &job.progress.source_domain;
    job.wait(job.sync_timeout(), || async {
        if job.site.storage.domain(domain).await?.state == DomainState::Active {
            job.record
                .commit(|action| course::progress_mut(action).deactivated = true)
                .await?;
        }
        Ok(Vec::new())
    })
    .await?;
    let proof = match switch(job, UpdateAction::Deactivate).await? {
        proof if proof.is_empty() => format!("cluster domain {domain} is inactive"),
        proof => proof,
    };
    job.record
        .commit(|action| course::progress_mut(action).fence.clone_from(&proof))
        .await
}

/// Undoing a failover: activates the source's domain, if this action deactivated it.
pub async fn undo_fence(job: &Job<'_>) -> Result<(), Error> {
    if let Some(far) = &job.progress.far {
        return far::fetch(job, far).await;
    }
    let domain = job.site.storage.domain(&job.progress.source_domain).await?;
    match (domain.state, job.progress.deactivated) {
        // Either the deactivation was refused, or we have been here before and the replicas may still be catching up.
        (DomainState::Active, _) if job.progress.fence.is_empty() => Ok(()),
        (DomainState::Active, _) | (_, true) => activate(job).await,
        (_, false) => Err(Error::Refused(format!(
            "cluster domain {} was deactivated by somebody else; activate it, then run `domain-ctl activate migrations` at the source",
            domain.name
        ))),
    }
}

/// Failback: makes the source ready, while the applications still run at the destination.
pub async fn prepare_source(job: &Job<'_>) -> Result<(), Error> {
    stopping::wait_for_restores(job, &job.destination).await?;
    stopping::pause_schedule(job).await?;
    let (source, selection) = (&job.site.cluster, job.selection()?);
    job.scale(source, &selection, &Wish::Stop { by: None }, Scope::All)
        .await?;
    let claims = claims::list(source, &selection).await?;
    match &job.progress.far {
        // Once the source has heard of the failover, the I/O of its pods fails, and they can end.
        Some(far) => {
            far::follow(job, far).await?;
            far::check_claims(job, far, &claims).await?;
            wait_for_leftovers(job, &claims).await?;
        }
        None => {
            wait_for_leftovers(job, &claims).await?;
            activate(job).await?;
        }
    }
    // The failover has ended the publications behind Kubernetes' back. A new pod would take over an old VolumeAttachment, and
    // wait a minute or two for the attacher's next check. The application still runs, so waiting here costs no downtime.
    let (flag, limit) = job.stop_timeout();
    let attached = || claims::attachments(source, &claims);
    let detached = job.wait((flag, limit.min(DETACHED_WITHIN)), attached).await;
    job.warn_if_failed("wait for the old attachments", detached)
        .await;
    Ok(())
}

/// Takes the volumes from the fenced source's nodes, so that its pods can end.
pub async fn unpublish(job: &Job<'_>, claims: &[Claim]) -> Result<(), Error> {
    // A protection ends the publications itself when it closes its volumes.
    if job.progress.far.is_some() {
        return Ok(());
    }
    let volumes: Vec<String> = claims.iter().map(|claim| claim.handle.clone()).collect();
    job.site
        .storage
        .unpublish(&volumes, &job.progress.source_domain)
        .await
}

async fn wait_for_leftovers(job: &Job<'_>, claims: &[Claim]) -> Result<(), Error> {
    unpublish(job, claims).await?;
    job.wait(job.stop_timeout(), || {
        stopping::pods(&job.site.cluster, claims)
    })
    .await
}

async fn activate(job: &Job<'_>) -> Result<(), Error> {
    let (storage, name) = (&job.site.storage, &job.progress.source_domain);
    if storage.domain(name).await?.state != DomainState::Active {
        // The fence also holds back every other application that has failed over.
        let moved = leftovers::stop_all(job.site, &job.destination).await?;
        wait_for_leftovers(job, &moved).await?;
        switch(job, UpdateAction::Activate).await?;
    }
    job.wait(job.sync_timeout(), || async {
        let domain = storage.domain(name).await?;
        Ok(match (domain.state, domain.sync_status) {
            (DomainState::Active, Some(SyncStatus::InSync)) => Vec::new(),
            _ => vec![format!(
                "cluster domain {name} is not in sync: {}",
                domain.reason
            )],
        })
    })
    .await
}

/// Returns what the storage says it has proven.
async fn switch(job: &Job<'_>, action: UpdateAction) -> Result<String, Error> {
    let domain = &job.progress.source_domain;
    let state = Mutex::new((Switch::new(domain, action, &job.cause()), String::new()));
    job.wait(job.sync_timeout(), || async {
        let (switch, proof) = &mut *state.lock().await;
        Ok(match job.site.storage.switch(switch).await? {
            Switched::Done(said) => {
                *proof = said;
                Vec::new()
            }
            Switched::Waiting(what) if what.is_empty() => {
                vec![format!("cluster domain {domain} is changing")]
            }
            Switched::Waiting(what) => vec![what],
        })
    })
    .await?;
    Ok(state.into_inner().1)
}
