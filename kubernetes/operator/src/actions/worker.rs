//! Following one action: running the stages that are ours, and watching the source while it runs its own.

use super::course::{self, Party};
use super::job::Job;
use super::record::Record;
use super::{readiness, stages, trial, validation};
use crate::controller::{Finalizer, Next, Reconciler};
use crate::site::{Site, namespace_of};
use crate::workers::{RETRY_AFTER, subject};
use isthmus_resources::action::{ActionStage, ActionType};
use isthmus_resources::{Action, Cluster, Error, MigrationSchedule};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Keeps a deleted action until it is undone or done.
const FINALIZER: &str = "isthmus.dev/action";
/// How long a failover waits for the first sign of an operator whose storage is down. One that lives answers at once.
const FIRST_SIGN_WITHIN: Duration = Duration::from_secs(3);
/// Nothing is gained by hurry where a silent source fails the action, so that waits this many times longer.
const LENIENCE: u32 = 6;

/// Follows one action.
pub struct Worker {
    site: Arc<Site>,
    /// The cluster that holds the action.
    cluster: Cluster,
    /// The pair that leads there, unless it is our own.
    pair: Option<String>,
    /// The source's last sign of life, and since when we have seen no other.
    silence: Option<((ActionStage, i64), Instant)>,
}

impl Reconciler for Worker {
    type Object = Action;

    fn finalizer(&self, action: &Action) -> Option<Finalizer> {
        self.pair.is_none().then_some(Finalizer {
            name: FINALIZER,
            is_wanted: action.status.stage != ActionStage::Final,
        })
    }

    async fn reconcile(&mut self, action: Action) -> Result<Next, Error> {
        if action.status.stage == ActionStage::Final {
            let reported =
                readiness::report(&self.site, &self.cluster, self.pair.as_deref(), &action);
            return match reported.await {
                Err(error) if !error.is_passing() => {
                    tracing::warn!(subject = subject(&action), %error, "readiness is not reported");
                    Ok(Next::Done)
                }
                next => next,
            };
        }
        self.turn(action).await?;
        Ok(Next::within(RETRY_AFTER))
    }

    /// While we can't look, we can't tell whether the source is silent.
    fn on_error(&mut self) {
        self.silence = None;
    }

    /// A deleted action is undone, or runs to its end.
    async fn finalize(&mut self, action: Action) -> Result<Next, Error> {
        match action.status.stage {
            ActionStage::Final => Ok(Next::Done),
            _ => self.reconcile(action).await,
        }
    }
}

impl Worker {
    /// For an action in this site's cluster.
    pub fn own(site: Arc<Site>, _: &Action) -> Worker {
        Worker {
            cluster: site.cluster.clone(),
            site,
            pair: None,
            silence: None,
        }
    }

    /// For an action at the other end of a pair, which may be about one of this site's schedules.
    pub fn remote(site: Arc<Site>, pair: String, cluster: Cluster) -> Worker {
        Worker {
            site,
            cluster,
            pair: Some(pair),
            silence: None,
        }
    }

    async fn turn(&mut self, action: Action) -> Result<(), Error> {
        let namespace = namespace_of(&action);
        let record = Record {
            cluster: self.cluster.clone(),
            action,
        };
        match record.action.status.stage {
            ActionStage::Initial if self.pair.is_some() => return Ok(()),
            ActionStage::Initial if record.action.spec.action_type == ActionType::TestFailover => {
                return trial::run(&self.site, &record).await;
            }
            ActionStage::Initial => return validation::run(&self.site, &record).await,
            _ => {}
        }
        let progress = course::progress(&record.action);
        // Both sites of a stretched cluster may hold the schedule. Only the one that ran it last is the source.
        let is_other_site = self
            .site
            .place()
            .is_none_or(|it| it.domain != progress.source_domain);
        if self.pair.is_some() && progress.far.is_some() && is_other_site {
            return Ok(());
        }
        let name = progress.schedule;
        let schedule = self
            .site
            .cluster
            .within::<MigrationSchedule>(&namespace)
            .get_opt(&name)
            .await?;
        let (schedule, party) = match (schedule, &self.pair) {
            (Some(it), None) if it.is_static_copy() => (it, Party::Destination),
            (Some(it), None) => (it, Party::Source),
            (Some(it), Some(pair))
                if !it.is_static_copy() && it.spec.template.spec.cluster_pair == *pair =>
            {
                (it, Party::Source)
            }
            (_, Some(_)) => return Ok(()),
            (None, None) => {
                let why = format!(
                    "MigrationSchedule {name} was deleted; check where the applications run"
                );
                return record.commit(|action| course::give_up(action, &why)).await;
            }
        };
        if party == course::party(&record.action) {
            return self.work(party, schedule, &record).await;
        }
        match party {
            Party::Source => Ok(()),
            Party::Destination => self.watch_source(&record).await,
        }
    }

    async fn work(
        &self,
        party: Party,
        schedule: MigrationSchedule,
        record: &Record,
    ) -> Result<(), Error> {
        let destination = match (party, &self.pair) {
            (Party::Source, None) => self.site.destination(&schedule).await,
            _ => Ok(self.cluster.clone()),
        };
        match destination
            .and_then(|destination| Job::new(&self.site, record, schedule, destination))
        {
            Ok(job) => stages::run(&job, party).await,
            Err(error) if error.is_passing() => Err(error),
            Err(error) => {
                record
                    .commit(|action| course::fail(action, &error.to_string()))
                    .await
            }
        }
    }

    async fn watch_source(&mut self, record: &Record) -> Result<(), Error> {
        let sign = |action: &Action| (action.status.stage, course::progress(action).source_beat);
        let (action, last) = (&record.action, sign(&record.action));
        self.silence.take_if(|(seen, _)| *seen != last);
        let (_, since) = self.silence.get_or_insert((last, Instant::now()));
        let (progress, timeout) = (course::progress(action), self.site.options.source_timeout);
        let patience = if course::is_failback(action) || course::is_undoing(action) {
            timeout * LENIENCE
        } else if progress.source_is_down && progress.source_beat == 0 {
            timeout.min(FIRST_SIGN_WITHIN)
        } else {
            timeout
        };
        if since.elapsed() >= patience {
            let abandon = |action: &mut Action| {
                if sign(action) == last {
                    course::abandon(action);
                }
            };
            record.update(abandon).await?;
        } else if progress.source_beat == 0 && since.elapsed() >= RETRY_AFTER {
            record
                .say(&format!(
                    "waiting up to {patience:?} for the source's operator"
                ))
                .await?;
        }
        Ok(())
    }
}
