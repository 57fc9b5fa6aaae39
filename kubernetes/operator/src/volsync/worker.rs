//! One object's life: its finalizer, the beginning and end of each sync, the clean-up, and its status.

use super::object::{self, MoverStatus, Provider, Replication, State};
use super::step::{Halt, Run, Shared, Step, Synced};
use super::trigger::Trigger;
use super::{backup, images, jobs, names, receiving, repository, restore, sending};
use crate::controller::{Finalizer, Next, Reconciler};
use crate::events::{self, Severity};
use crate::site::namespace_of;
use crate::workers::{LOOK_EVERY, RETRY_AFTER};
use isthmus_api::endpoints;
use isthmus_resources::{Error, cluster, times};
use kube::{Resource, ResourceExt};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;

const FINALIZER: &str = "isthmus.dev/volsync";
/// The value of the manual trigger when the sync began. A later value gets a sync of its own.
const MANUAL: &str = "syncManual";
/// A hash of the parameters with which a destination chose its point or backup.
const CHOSEN_WITH: &str = "syncChosenWith";
const WAITING_FOR: &str = "waitingFor";
/// The longest pause after a failure, in check intervals.
const RETRY_INTERVALS_MAX: u32 = 6;
const MESSAGE_CHARACTERS_MAX: usize = 1000;

/// Looks after one object. One of another provider causes no request.
pub struct Worker<const IS_SOURCE: bool> {
    shared: Arc<Shared>,
    /// Whether the storage has shown that it runs jobs. One that has none yet could never confirm the clean-up.
    has_jobs: bool,
    /// The built-in method that the last warning was about.
    warned: Option<&'static str>,
    /// Whether the last sync's leftovers in the storage are known to be gone.
    is_clean: bool,
    /// What it last waited for, and the pause after that. The pause doubles while the cause stays the same.
    wait: (String, Duration),
    /// The pause after the last failure. It doubles until a sync ends.
    retry: Duration,
}

impl<const IS_SOURCE: bool> Reconciler for Worker<IS_SOURCE> {
    type Object = Replication<IS_SOURCE>;

    fn is_idle(&self, object: &Self::Object) -> bool {
        object.spec.provider().is_none() && !has_finalizer(object)
    }

    fn finalizer(&self, object: &Self::Object) -> Option<Finalizer> {
        let is_wanted = match has_finalizer(object) {
            // A slip of the pen must not end the protection or delete the images.
            true => object.spec.external.provider.starts_with("isthmus.dev/"),
            false => self.has_jobs && provider(object).is_some(),
        };
        Some(Finalizer {
            name: FINALIZER,
            is_wanted,
        })
    }

    async fn reconcile(&mut self, object: Self::Object) -> Result<Next, Error> {
        let shared = Arc::clone(&self.shared);
        let (site, mut step) = (&shared.site, begin(&shared, &object));
        let outcome = match (provider(&object), object.spec.built_in_method()) {
            (Some(provider), _) => self.advance(&mut step, &object, provider).await,
            _ if object.metadata.deletion_timestamp.is_some() => return Ok(Next::Done),
            (None, Some(method)) => {
                if self.warned.replace(method) != Some(method) {
                    let text =
                        format!("spec.external is ignored while spec.{method} is set; remove one");
                    let cluster = &site.cluster;
                    events::record(cluster, &object, Severity::Warning, "TransferFailed", &text)
                        .await;
                }
                return Ok(Next::after(site.options.check_interval));
            }
            (None, None) => Err(Halt::refused(
                "the provider must be isthmus.dev/peer or isthmus.dev/restic".to_owned(),
            )),
        };
        self.save(step, &object, outcome).await
    }

    async fn finalize(&mut self, object: Self::Object) -> Result<Next, Error> {
        let shared = Arc::clone(&self.shared);
        let mut step = begin(&shared, &object);
        match (self.end(&step).await, &object.metadata.deletion_timestamp) {
            (Ok(()), _) => Ok(Next::Done),
            // The status belongs to the object's new provider.
            (Err(Halt::Failed(error)), None) => Err(error),
            (Err(_), None) => Ok(Next::after(RETRY_AFTER)),
            (Err(halt), Some(_)) => {
                step.status.show(&State::CleaningUp, step.now);
                self.save(step, &object, Err(halt)).await
            }
        }
    }
}

impl<const IS_SOURCE: bool> Worker<IS_SOURCE> {
    pub const fn new(shared: Arc<Shared>) -> Self {
        Worker {
            shared,
            has_jobs: false,
            warned: None,
            is_clean: false,
            wait: (String::new(), Duration::ZERO),
            retry: Duration::ZERO,
        }
    }

    /// Saves the step's status, and returns when the next one is due.
    async fn save(
        &mut self,
        mut step: Step<'_>,
        object: &Replication<IS_SOURCE>,
        outcome: Result<Duration, Halt>,
    ) -> Result<Next, Error> {
        let pause = self.settle(&mut step, outcome);
        if step.status != object.status {
            let save = |it: &mut Replication<IS_SOURCE>| {
                if it.uid() == object.uid() {
                    it.status = step.status.clone();
                }
            };
            let api = step.site.cluster.within(&step.namespace);
            cluster::edit_status(&api, &object.name_any(), save).await?;
            announce(&step, object).await;
        }
        Ok(Next::after(pause))
    }

    async fn advance(
        &mut self,
        step: &mut Step<'_>,
        object: &Replication<IS_SOURCE>,
        provider: Provider,
    ) -> Result<Duration, Halt> {
        let interval = step.site.options.check_interval;
        if !has_finalizer(object) {
            step.site.storage.call(endpoints::list_jobs()).await?;
            self.has_jobs = true;
            return Ok(Duration::ZERO);
        }
        let trigger = Trigger::read(&step.spec.trigger, step.now)?;
        step.status.next_sync_time = trigger.next(&step.status).map(|it| it.to_string());
        let start = object::time(step.status.last_sync_start_time.as_deref());
        // A clean-up that fails is shown, but holds up no sync.
        let cleaned = self.clean_up(step, start.is_some()).await;
        let due_in = trigger.due_in(&step.status, step.now, interval);
        let state = match (start, due_in) {
            _ if step.spec.paused => State::Paused,
            (Some(start), _) => return self.sync(step, provider, &Run { trigger, start }).await,
            (None, Some(Duration::ZERO)) => {
                step.status.last_sync_start_time = Some(step.now.to_string());
                if let Trigger::Manual(value) = &trigger {
                    step.note(MANUAL, value);
                }
                step.status.show(&State::SyncInProgress, step.now);
                return Ok(Duration::ZERO);
            }
            (None, _) => match trigger {
                Trigger::Manual(_) => State::WaitingForManual,
                Trigger::Schedule(_) => State::WaitingForSchedule,
                Trigger::Continuous => State::CleaningUp,
            },
        };
        cleaned?;
        step.status.show(&state, step.now);
        Ok(due_in
            .filter(|_| !step.spec.paused)
            .map_or(interval, |it| it.min(interval)))
    }

    async fn sync(
        &mut self,
        step: &mut Step<'_>,
        provider: Provider,
        run: &Run,
    ) -> Result<Duration, Halt> {
        let wishes = names::hash(&[&json!(step.spec.external).to_string()]);
        if !IS_SOURCE && step.noted(CHOSEN_WITH).as_ref() != Some(&wishes) {
            jobs::cancel_all(step).await?;
            step.forget(images::CHOSEN);
            step.note(CHOSEN_WITH, wishes);
        }
        let outcome = match (provider, IS_SOURCE) {
            (Provider::Peer, true) => sending::sync(step, run).await,
            (Provider::Peer, false) => receiving::sync(step, run).await,
            (Provider::Restic, true) => backup::sync(step, run).await,
            (Provider::Restic, false) => restore::sync(step, run).await,
        };
        match outcome {
            Ok(synced) => {
                finish(step, run, synced);
                self.is_clean = false;
                Ok(Duration::ZERO)
            }
            Err(Halt::Waiting(what)) => {
                step.status.show(&State::SyncInProgress, step.now);
                Err(Halt::Waiting(what))
            }
            Err(halt) => Err(halt),
        }
    }

    /// Deletes what earlier syncs have left.
    async fn clean_up(&mut self, step: &Step<'_>, is_syncing: bool) -> Result<(), Error> {
        if !IS_SOURCE {
            let latest = step.status.latest_image.as_ref().map(|it| it.name.as_str());
            let is_publishing = step.noted(images::CHOSEN).is_some();
            images::clean_up(step, |name| is_publishing || Some(name) == latest).await?;
        }
        if !self.is_clean && !is_syncing {
            match IS_SOURCE {
                true => backup::clean_up(step).await?,
                false => restore::clean_up(step).await?,
            }
            self.is_clean = true;
        }
        Ok(())
    }

    /// Removes all that the object has in the storage, whichever provider it had. Backups and the peer's copies stay.
    async fn end(&self, step: &Step<'_>) -> Result<(), Halt> {
        jobs::cancel_all(step).await?;
        if IS_SOURCE {
            sending::end(step).await?;
            backup::clean_up(step).await?;
        } else {
            images::clean_up(step, |_| false).await?;
            restore::clean_up(step).await?;
        }
        Ok(repository::remove_unused(step).await?)
    }

    /// Shows why the step has halted, and returns the pause before the next one.
    fn settle(&mut self, step: &mut Step<'_>, outcome: Result<Duration, Halt>) -> Duration {
        let interval = step.site.options.check_interval;
        let shown = |step: &Step<'_>, text: &str| {
            String::from_iter(step.redacted(text).chars().take(MESSAGE_CHARACTERS_MAX))
        };
        match outcome {
            Ok(pause) => {
                (self.wait.1, self.retry) = (Duration::ZERO, Duration::ZERO);
                pause
            }
            Err(Halt::Chosen) => Duration::ZERO,
            Err(Halt::Waiting(what)) => {
                step.note(WAITING_FOR, shown(step, &what));
                let doubled = self.wait.1 * 2 * u32::from(self.wait.0 == what);
                self.wait = (what, doubled.clamp(LOOK_EVERY, interval));
                self.wait.1
            }
            Err(Halt::Failed(error)) => {
                let message = shown(step, &error.to_string());
                step.status.show(&State::Error(message.clone()), step.now);
                step.status.latest_mover_status = Some(MoverStatus {
                    result: "Failed".to_owned(),
                    logs: message,
                });
                self.retry = (self.retry * 2).clamp(RETRY_AFTER, interval * RETRY_INTERVALS_MAX);
                self.retry
            }
        }
    }
}

fn begin<'a, const IS_SOURCE: bool>(
    shared: &'a Shared,
    object: &'a Replication<IS_SOURCE>,
) -> Step<'a> {
    let now = times::now();
    let mut step = Step {
        shared,
        site: &shared.site,
        namespace: namespace_of(object),
        owner: object.owner_ref(&()).unwrap_or_default(),
        created: object.creation_timestamp().map_or(now, |it| it.0),
        spec: &object.spec,
        status: object.status.clone(),
        now,
        secrets: Vec::new(),
    };
    step.forget(WAITING_FOR);
    step
}

/// The provider, if this operator is to synchronize the object.
fn provider<const IS_SOURCE: bool>(object: &Replication<IS_SOURCE>) -> Option<Provider> {
    let is_wanted = object.metadata.deletion_timestamp.is_none();
    (object.spec.provider()).filter(|_| is_wanted && object.spec.built_in_method().is_none())
}

fn has_finalizer(object: &impl ResourceExt) -> bool {
    Finalizer::is_on(FINALIZER, object)
}

/// Records a sync's success. One write has it all, so a client that sees its manual trigger also sees its image.
fn finish(step: &mut Step<'_>, run: &Run, synced: Synced) {
    let end = times::now();
    match synced.point_time {
        Some(time) => step.note("pointTime", format!("{time:.0}")),
        None => step.forget("pointTime"),
    }
    let status = &mut step.status;
    status.last_manual_sync = status.external.remove(MANUAL);
    status.external.retain(|key, _| !key.starts_with("sync"));
    status.last_sync_start_time = None;
    status.last_sync_time = Some(end.to_string());
    status.last_sync_duration = Some(times::duration(end.duration_since(run.start)));
    status.next_sync_time = run.trigger.next(status).map(|it| it.to_string());
    status.latest_mover_status = Some(MoverStatus {
        result: "Successful".to_owned(),
        logs: synced.summary,
    });
    status.show(&State::CleaningUp, end);
}

/// Records the events for the change from the object's status to the step's.
async fn announce<const IS_SOURCE: bool>(step: &Step<'_>, object: &Replication<IS_SOURCE>) {
    let (before, after) = (&object.status, &step.status);
    let (severity, reason, text) = match (&after.latest_mover_status, &after.latest_image) {
        (Some(mover), _) if after.shows_error() && !before.shows_error() => {
            (Severity::Warning, "TransferFailed", mover.logs.clone())
        }
        (_, Some(image))
            if after.latest_image != before.latest_image && image.api_group == images::GROUP =>
        {
            let text = format!("the latest image is VolumeSnapshot {}", image.name);
            (Severity::Normal, "VolumeSnapshotCreated", text)
        }
        _ if after.last_sync_start_time.is_some() && before.last_sync_start_time.is_none() => (
            Severity::Normal,
            "TransferStarted",
            "a sync has begun".to_owned(),
        ),
        _ => return,
    };
    events::record(&step.site.cluster, object, severity, reason, &text).await;
}
