//! Following one action: running the stages that are ours, and watching the source while it runs its own.

use super::course::{self, Party};
use super::job::Job;
use super::record::Record;
use super::{readiness, stages, trial, validation};
use crate::site::{Site, namespace_of};
use crate::workers::{Complaint, RETRY_AFTER, Watched, subject};
use isthmus_resources::action::{ActionStage, ActionType};
use isthmus_resources::cluster::edit;
use isthmus_resources::{Action, Cluster, Error, MigrationSchedule};
use kube::ResourceExt;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Keeps a deleted action until it is undone or done.
const FINALIZER: &str = "isthmus.dev/action";
/// How long a failover waits for the first sign of an operator whose storage is down. One that lives answers at once.
const FIRST_SIGN_WITHIN: Duration = Duration::from_secs(3);
/// Nothing is gained by hurry where a silent source fails the action, so that waits this many times longer.
const LENIENCE: u32 = 6;

/// Follows an action in this site's cluster.
pub async fn follow_own(site: Arc<Site>, watched: Watched<Action>) {
    let cluster = site.cluster.clone();
    Worker {
        site,
        cluster,
        pair: None,
        silence: None,
    }
    .follow(watched)
    .await;
}

/// Follows an action at the other end of a pair, if it is about one of this site's schedules.
pub async fn follow_remote(
    site: Arc<Site>,
    pair: String,
    cluster: Cluster,
    watched: Watched<Action>,
) {
    Worker {
        site,
        cluster,
        pair: Some(pair),
        silence: None,
    }
    .follow(watched)
    .await;
}

struct Worker {
    site: Arc<Site>,
    /// The cluster that holds the action.
    cluster: Cluster,
    /// The pair that leads there, unless it is our own.
    pair: Option<String>,
    /// The source's last sign of life, and since when we have seen no other.
    silence: Option<((ActionStage, i64), Instant)>,
}

impl Worker {
    async fn follow(mut self, mut watched: Watched<Action>) {
        let mut complaint = Complaint::default();
        loop {
            let seen = watched.latest();
            let is_held = self.pair.is_none() && seen.finalizers().iter().any(|it| it == FINALIZER);
            if seen.status.stage == ActionStage::Final && !is_held {
                let reported =
                    readiness::report(&self.site, &self.cluster, self.pair.as_deref(), &seen).await;
                let is_passing = reported.as_ref().is_err_and(Error::is_passing);
                complaint.note(&subject(&seen), reported);
                if !is_passing {
                    return;
                }
                tokio::time::sleep(RETRY_AFTER).await;
                continue;
            }
            if complaint
                .note(&subject(&seen), self.turn(&seen).await)
                .is_none()
            {
                // While we can't look, we can't tell whether the source is silent.
                self.silence = None;
                tokio::time::sleep(RETRY_AFTER).await;
            }
            watched.changed_within(RETRY_AFTER).await;
        }
    }

    async fn turn(&mut self, seen: &Action) -> Result<(), Error> {
        let namespace = namespace_of(seen);
        let actions = self.cluster.within::<Action>(&namespace);
        let action = match self.pair {
            None => edit(&actions, &seen.name_any(), hold).await,
            Some(_) => actions.get(&seen.name_any()).await.map_err(Error::from),
        };
        let record = Record {
            cluster: self.cluster.clone(),
            action: action?,
        };
        match record.action.status.stage {
            ActionStage::Final => return Ok(()),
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

/// An action has the finalizer until it has ended.
fn hold(action: &mut Action) {
    let is_held = action.finalizers().iter().any(|it| it == FINALIZER);
    match (action.status.stage == ActionStage::Final, is_held) {
        (true, true) => action.finalizers_mut().retain(|it| it != FINALIZER),
        (false, false) if action.metadata.deletion_timestamp.is_none() => {
            action.finalizers_mut().push(FINALIZER.to_owned())
        }
        _ => {}
    }
}
