//! What a stage works with.

use super::course;
use super::record::Record;
use crate::events::{self, Severity, some_of};
use crate::far::protection;
use crate::site::{Site, namespace_of, static_copy};
use crate::workers::{LOOK_EVERY, subject};
use isthmus_api::DomainState;
use isthmus_applications::scale::{self, Scope, Step, Wish};
use isthmus_applications::{Selection, webhooks};
use isthmus_resources::action::Progress;
use isthmus_resources::cluster::edit_status;
use isthmus_resources::{Cluster, Error, MigrationSchedule};
use kube::ResourceExt;
use std::time::Duration;
use tokio::time::Instant;

/// One stage of one action.
#[derive(Debug)]
pub struct Job<'a> {
    /// The operator that runs it. In the source's stages, its cluster is the source.
    pub site: &'a Site,
    /// The action.
    pub record: &'a Record,
    /// What the validation found.
    pub progress: Progress,
    /// This site's own schedule: the original, or the static copy.
    pub schedule: MigrationSchedule,
    /// The destination's cluster.
    pub destination: Cluster,
}

impl<'a> Job<'a> {
    /// Checks that the action, which may come from the other cluster, asks for no more than the schedule allows.
    pub fn new(
        site: &'a Site,
        record: &'a Record,
        schedule: MigrationSchedule,
        destination: Cluster,
    ) -> Result<Job<'a>, Error> {
        let progress = course::progress(&record.action);
        site.check_namespaces(&namespace_of(&schedule), &progress.namespaces)?;
        if let Some(far) = &progress.far {
            protection::check_own(&schedule, &far.protection)?;
        }
        let own = match schedule.is_static_copy() {
            true => &progress.destination_domain,
            false => &progress.source_domain,
        };
        if let Some(place) = site.place().filter(|place| place.domain != *own) {
            return Err(Error::Refused(format!(
                "this operator runs in cluster domain {}, but the action expects it in {own}; check its --api or --domain",
                place.domain
            )));
        }
        Ok(Job {
            site,
            record,
            progress,
            schedule,
            destination,
        })
    }

    /// The objects that move.
    pub fn selection(&self) -> Result<Selection, Error> {
        self.site
            .selection(&self.schedule, &self.progress.namespaces)
    }

    /// The action, for the storage's audit trail.
    pub fn cause(&self) -> String {
        subject(&self.record.action)
    }

    /// Whether the source's domain is known not to be active.
    pub async fn is_source_fenced(&self) -> bool {
        let domain = self.site.storage.domain(&self.progress.source_domain).await;
        domain.is_ok_and(|domain| domain.state != DomainState::Active)
    }

    /// Whether a newer action has the schedule.
    pub fn is_superseded(&self, copy: &MigrationSchedule) -> bool {
        Some(&copy.status.action) != self.record.action.metadata.uid.as_ref()
    }

    /// Fails if a newer action has the schedule.
    pub async fn check_current(&self) -> Result<(), Error> {
        match static_copy(&self.destination, &self.schedule).await? {
            Some(copy) if self.is_superseded(&copy) => Err(superseded()),
            _ => Ok(()),
        }
    }

    /// Records on the static copy whether the namespaces run at the destination. Returns whether any namespace does.
    pub async fn set_failed_over(&self, are_there: bool) -> Result<bool, Error> {
        let moving = &self.progress.namespaces;
        let api = self
            .destination
            .within::<MigrationSchedule>(&namespace_of(&self.schedule));
        let copy = edit_status(&api, &self.schedule.name_any(), |copy| {
            if self.is_superseded(copy) {
                return;
            }
            let there = &mut copy.status.failed_over;
            there.retain(|name| !moving.contains(name));
            there.extend(moving.iter().filter(|_| are_there).cloned());
            there.sort();
            copy.status.application_activated = !there.is_empty();
            // The applications go on from here, so a later failover must not go back to an earlier point.
            if let Some(far) = copy.status.far.as_mut().filter(|_| are_there) {
                *far = far.for_point(self.record.action.spec.point());
                far.points.retain(|_| far.protection.is_empty());
            }
        })
        .await?;
        if self.is_superseded(&copy) {
            return Err(superseded());
        }
        if !self.schedule.is_static_copy() {
            // The source's backups and restores depend on this, also if the destination is lost in the next moment.
            let own = self.site.cluster.within(&namespace_of(&self.schedule));
            let there = &copy.status.failed_over;
            let note = |it: &mut MigrationSchedule| it.status.failed_over.clone_from(there);
            edit_status(&own, &self.schedule.name_any(), note).await?;
        }
        Ok(copy.status.application_activated)
    }

    /// Stops or starts workloads.
    pub async fn scale(
        &self,
        cluster: &Cluster,
        selection: &Selection,
        wish: &Wish,
        scope: Scope,
    ) -> Result<(), Error> {
        if !wish.starts() {
            self.relax_webhooks(cluster, selection).await;
        }
        self.apply(
            cluster,
            &scale::plan(cluster, selection, wish, scope).await?,
        )
        .await
    }

    /// Records a warning event for a failure that must not hold up an action. `task` completes "failed to".
    pub async fn warn_if_failed(&self, task: &str, outcome: Result<(), Error>) {
        if let Err(error) = outcome {
            let (Record { cluster, action }, text) =
                (self.record, format!("failed to {task}: {error}"));
            events::record(cluster, action, Severity::Warning, "Continuing", &text).await;
        }
    }

    /// Lets requests pass the application's webhooks while their servers are stopped.
    pub async fn relax_webhooks(&self, cluster: &Cluster, selection: &Selection) {
        let relaxed = webhooks::relax(cluster, selection).await;
        self.warn_if_failed("relax the webhooks", relaxed).await;
    }

    /// Takes these steps in their order.
    pub async fn apply(&self, cluster: &Cluster, steps: &[Step]) -> Result<(), Error> {
        for step in steps {
            step.apply(cluster)
                .await
                .map_err(|error| error.about(&step.object))?;
            tracing::info!(subject = self.cause(), cluster = cluster.server(), %step);
        }
        Ok(())
    }

    /// Waits until `look` finds nothing in the way, and shows what it finds meanwhile. `limit` is named after its flag.
    pub async fn wait<F>(
        &self,
        (flag, limit): (&str, Duration),
        mut look: impl FnMut() -> F,
    ) -> Result<(), Error>
    where
        F: Future<Output = Result<Vec<String>, Error>>,
    {
        let began = Instant::now();
        loop {
            let in_the_way = match look().await {
                Ok(found) if found.is_empty() => return Ok(()),
                Ok(found) => some_of(&found),
                Err(error) if error.is_passing() => error.to_string(),
                Err(error) => return Err(error),
            };
            if began.elapsed() > limit {
                return Err(Error::Refused(format!(
                    "gave up after {limit:?} (the operator's {flag}): {in_the_way}"
                )));
            }
            drop(self.record.say(&format!("waiting: {in_the_way}")).await);
            // Short waits end quickly, and long ones do not load the API servers.
            tokio::time::sleep((began.elapsed() / 4).clamp(LOOK_EVERY, LOOK_EVERY * 8)).await;
        }
    }

    /// The limit for pods and migrations.
    pub const fn stop_timeout(&self) -> (&'static str, Duration) {
        ("--stop-timeout", self.site.options.stop_timeout)
    }

    /// The limit for the storage.
    pub const fn sync_timeout(&self) -> (&'static str, Duration) {
        ("--sync-timeout", self.site.options.sync_timeout)
    }
}

fn superseded() -> Error {
    Error::Refused("a newer action has taken over this MigrationSchedule".to_owned())
}
