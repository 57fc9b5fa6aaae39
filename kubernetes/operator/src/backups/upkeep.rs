//! One BackupLocation: checks that its backups can be listed, mirrors them, and prunes its repository.

use super::stored::{self, Stored};
use super::{location, mirrors, names};
use crate::controller::{Next, Reconciler};
use crate::events::{self, Severity};
use crate::jobs;
use crate::site::{Site, namespace_of};
use crate::workers::subject;
use isthmus_api::{JobState, PruneRepository, endpoints};
use isthmus_resources::cluster::{edit_status, word};
use isthmus_resources::location::LocationPhase;
use isthmus_resources::{BackupLocation, Error, times};
use jiff::SignedDuration;
use kube::ResourceExt;
use std::sync::Arc;

/// A prune fails while another cluster has a lock. This is no multiple of a usual pace.
const PRUNE_AGAIN_AFTER: SignedDuration = SignedDuration::from_secs(3700);

/// Looks after one location.
pub struct Worker(Arc<Site>);

impl Worker {
    pub const fn new(site: Arc<Site>, _: &BackupLocation) -> Worker {
        Worker(site)
    }
}

impl Reconciler for Worker {
    type Object = BackupLocation;

    async fn reconcile(&mut self, location: BackupLocation) -> Result<Next, Error> {
        if let Err(error) = check(&self.0, &location).await {
            tracing::warn!(subject = subject(&location), %error, "its status is not saved");
        }
        // Requests to a store cost money, so neither a changed status nor an error causes a check.
        Ok(Next::after(self.0.options.check_interval * 3))
    }
}

async fn check(site: &Site, location: &BackupLocation) -> Result<(), Error> {
    let (namespace, name) = (namespace_of(location), location.name_any());
    let listed_at = times::now();
    let (phase, repository, outcome) = match list(site, &namespace, &name).await {
        Ok((repository, stored)) => {
            let noted = mirrors::note_missing(site, location, &stored, listed_at).await;
            let mirrored = noted.and(mirrors::reconcile(site, location, stored).await);
            let pruned = prune(site, location, &repository).await;
            (LocationPhase::Available, repository, mirrored.and(pruned))
        }
        // The entry stays, and with it the bases of incremental backups.
        Err(error) => (
            LocationPhase::Unavailable,
            location.status.repository.clone(),
            Err(error),
        ),
    };
    let reason = outcome.err().map(|it| it.to_string()).unwrap_or_default();
    let reason = location::redacted(site, &namespace, &reason).await;
    let (api, mut before) = (site.cluster.within::<BackupLocation>(&namespace), phase);
    edit_status(&api, &name, |it| {
        before = std::mem::replace(&mut it.status.phase, phase);
        (it.status.repository, it.status.reason) = (repository.clone(), reason.clone());
    })
    .await?;
    if before != phase {
        let text = if reason.is_empty() {
            "The repository is open"
        } else {
            &reason
        };
        events::record(
            &site.cluster,
            location,
            Severity::unless(reason.is_empty()),
            &word(phase),
            text,
        )
        .await;
    }
    Ok(())
}

async fn list(site: &Site, namespace: &str, name: &str) -> Result<(String, Vec<Stored>), Error> {
    let repository = location::open(site, namespace, name).await?;
    if let Ok(stored) = stored::list(site, &repository).await {
        return Ok((repository, stored));
    }
    // The entry may have another location's keys, which have expired.
    let repository = location::reopen(site, namespace, name).await?;
    let stored = stored::list(site, &repository).await?;
    Ok((repository, stored))
}

async fn prune(site: &Site, location: &BackupLocation, repository: &str) -> Result<(), Error> {
    let Some(due) = location
        .status
        .prune_timestamp
        .filter(|it| *it <= times::now())
    else {
        return Ok(());
    };
    let (namespace, owner) = (
        namespace_of(location),
        names::owner(location).with_task(&format!("due at {due}")),
    );
    let next = match jobs::find(&site.storage, &owner).await? {
        None => {
            let reason = owner.reason();
            let request = endpoints::prune_repository(repository, &PruneRepository { reason });
            return site.storage.call(request.owned_by(&owner)).await.map(drop);
        }
        Some(job) if job.ended_ms.is_none() => return Ok(()),
        Some(job) if job.state == JobState::Succeeded => None,
        Some(failed) => {
            let text = location::redacted(site, &namespace, &jobs::described(&failed)).await;
            events::record(
                &site.cluster,
                location,
                Severity::Warning,
                "PruneFailed",
                &text,
            )
            .await;
            Some(times::now() + PRUNE_AGAIN_AFTER)
        }
    };
    let api = site.cluster.within::<BackupLocation>(&namespace);
    edit_status(&api, &location.name_any(), |it| {
        it.status.prune_timestamp = next
    })
    .await?;
    Ok(())
}
