//! The host's loop: waits for inputs, hands all that are there to the host, lets it run, and does what it wants done.

use super::cache::Cache;
use super::entry;
use super::freezes::Freezes;
use super::inputs::{AttachError, Attachment, Client, Input, Inputs, Ticket};
use super::outputs::DELETED;
use super::proposals::{Proposals, Topic};
use super::report;
use super::throttles::Throttles;
use crate::alarm::{Alarm, Alarms};
use crate::clock;
use crate::peers::Outlet;
use crate::serve::FiguresPage;
use isthmus_catalog::{Catalog, Command, Finding};
use isthmus_disk::FileDisk;
use isthmus_engine::{Epoch, NodeId, Standing, Time, VolumeId};
use isthmus_host::writers::Writers;
use isthmus_host::{ClientError, Host, Lane, Outputs};
use isthmus_journal::Disk;
use isthmus_kvdb::{Detour, Kvdb};
use isthmus_transport::SessionId;
use isthmus_transport::forwarding::Intent;
use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::OwnedFd;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::runtime::Handle;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};

/// Inputs taken before the host runs: what comes in together is made durable together.
const BATCH_MAX: usize = 256;
/// How long the loop waits when nothing wants it earlier.
const IDLE: Duration = Duration::from_secs(1);
/// How long writes into extents, for which nobody waits, are kept back, to be done together.
const KEPT_BACK: Duration = Duration::from_millis(10);
/// How long a node that stops waits for its journal to become durable.
const SYNC_WITHIN: Duration = Duration::from_secs(3);
/// Timers are as fine as this: an alarm that is off by less stays as it is set.
const TIMER_STEP: Duration = Duration::from_millis(1);

/// The host and what its loop knows besides.
pub struct HostLoop {
    pub(super) host: Host<FileDisk, Ticket>,
    receiver: UnboundedReceiver<Input>,
    pub(super) inputs: Inputs,
    pub(super) outlet: Outlet,
    pub(super) kvdb: Kvdb,
    pub(super) detour: Detour,
    pub(super) runtime: Handle,
    pub(super) sessions: BTreeMap<NodeId, SessionId>,
    /// Peers for which much of a resync waits to be sent.
    pub(super) crowded: BTreeSet<NodeId>,
    pub(super) clients: BTreeMap<VolumeId, BTreeMap<u64, Client>>,
    pub(super) writers: Writers,
    pub(super) throttles: Throttles,
    pub(super) outputs: Outputs<Ticket>,
    pub(super) freezes: Freezes,
    pub(super) proposals: Proposals<Command>,
    /// Whether kvdb is being asked to confirm the catalog, and whether it must be asked once more after that.
    pub(super) confirming: bool,
    pub(super) confirm_again: bool,
    /// The newest that the host has acted on.
    pub(super) catalog: Arc<Catalog>,
    kept_back_until: Option<Time>,
    stopping: Option<(Time, oneshot::Sender<()>)>,
    /// The last step of a stop: frames are dropped, so that the journal can become durable to its end.
    is_draining: bool,
}

/// Returns when the disk has completed something without a thread.
async fn completed(completions: Option<&AsyncFd<OwnedFd>>) {
    match completions {
        Some(completions) => match completions.readable().await {
            // Cleared before the completions are collected: what comes meanwhile is seen again.
            Ok(mut ready) => ready.clear_ready(),
            Err(error) => tracing::warn!(%error, "can't wait for disk completions"),
        },
        None => std::future::pending().await,
    }
}

/// Lets the tasks run that were just woken. Unlike tokio's `yield_now`, it costs no look at the sockets.
async fn let_others_run() {
    let mut has_yielded = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return std::task::Poll::Ready(());
        }
        context.waker().wake_by_ref();
        std::task::Poll::Pending
    })
    .await;
}

impl HostLoop {
    /// The loop's state. Nothing runs yet.
    pub fn new(
        host: Host<FileDisk, Ticket>,
        receiver: UnboundedReceiver<Input>,
        inputs: Inputs,
        outlet: Outlet,
        kvdb: Kvdb,
        detour: Detour,
        runtime: Handle,
    ) -> HostLoop {
        HostLoop {
            writers: Writers::new(host.me().node),
            host,
            receiver,
            inputs,
            outlet,
            kvdb,
            detour,
            runtime,
            sessions: BTreeMap::new(),
            crowded: BTreeSet::new(),
            clients: BTreeMap::new(),
            throttles: Throttles::default(),
            outputs: Outputs::default(),
            freezes: Freezes::default(),
            proposals: Proposals::default(),
            confirming: false,
            confirm_again: false,
            catalog: Arc::default(),
            kept_back_until: None,
            stopping: None,
            is_draining: false,
        }
    }

    /// Lives until the node stops. `completions` becomes readable as the disk completes what it does without threads.
    pub async fn live(mut self, completions: Option<OwnedFd>, alarms: Alarms, cache: &mut Cache) {
        let mut batch = Vec::with_capacity(BATCH_MAX);
        let mut alarm = pin!(sleep_until(Instant::now()));
        // SAFETY: the descriptor is owned, and closed by no one else.
        let completions = completions.map(|completions| unsafe {
            AsyncFd::register_with_interest(completions, Interest::READABLE)
        });
        let completions = completions
            .transpose()
            .expect("the kernel watches a descriptor more");
        let mut at_once = true;
        loop {
            if at_once {
                while batch.len() < BATCH_MAX
                    && let Ok(input) = self.receiver.try_recv()
                {
                    batch.push(input);
                }
                tokio::task::yield_now().await;
            } else {
                let due = Instant::now() + self.wait();
                let set = alarm.deadline();
                if alarm.is_elapsed() || due + TIMER_STEP < set || due > set + TIMER_STEP {
                    alarm.as_mut().reset(due);
                }
                tokio::select! {
                    biased;
                    count = self.receiver.recv_many(&mut batch, BATCH_MAX) => {
                        if count == 0 {
                            return;
                        }
                    }
                    () = completed(completions.as_ref()) => {}
                    () = &mut alarm => {}
                }
            }
            for input in batch.drain(..) {
                self.take(input);
                if self.outputs.went_back.is_some() {
                    break;
                }
            }
            if self.outputs.went_back.is_none() {
                self.hurry_on(cache).await;
            }
            self.look_at_crowded();
            let now = clock::now();
            at_once = self.host.run(now, &mut self.outputs);
            cache.note(self.host.journal_written());
            if let Some(volume) = self.outputs.went_back {
                for client in self.clients.values().flat_map(BTreeMap::values) {
                    client
                        .connection
                        .close("the disk of this node went back in time".to_owned());
                }
                return alarms.raise(Alarm::WentBack(Finding::Replica(volume)));
            }
            if let Some(command) = self.host.marks_due(now) {
                self.note_marks(command);
            }
            self.host.disk_mut().admit_long_writes();
            at_once |= self.hand_out_and_start().await;
            self.look_at_kept_back();
            self.host.disk_mut().close_idle(now.since(Time::default()));
            if self.is_over() {
                return;
            }
        }
    }

    /// Does what a client waits for, ahead of the extents' work: frames, replies, and the journal's write.
    async fn hurry_on(&mut self, cache: &mut Cache) {
        // A second time for the write that the first has waited for.
        for _ in 0..2 {
            self.host.run_journal(clock::now(), &mut self.outputs);
            if self.outputs.went_back.is_some() {
                return;
            }
            cache.note(self.host.journal_written());
            if !self.hand_out_and_start().await {
                return;
            }
        }
    }

    /// Returns whether the disk has completed a write meanwhile.
    async fn hand_out_and_start(&mut self) -> bool {
        if self.hand_out() {
            // It goes on its way first: the peer's journal takes longer than this one.
            let_others_run().await;
        }
        let busy = !self.receiver.is_empty();
        let disk = self.host.disk_mut();
        disk.is_to_start() && disk.start(busy)
    }

    /// Lets the disk do the writes that it has kept back for long enough.
    fn look_at_kept_back(&mut self) {
        let disk = self.host.disk_mut();
        if !disk.has_kept_back() {
            self.kept_back_until = None;
            return;
        }
        let now = clock::now();
        if now >= *self.kept_back_until.get_or_insert(now + KEPT_BACK) {
            disk.hurry();
            self.kept_back_until = None;
        }
    }

    fn wait(&mut self) -> Duration {
        if self.host.disk_mut().is_to_start() {
            // The kernel did not take it: soon again.
            return TIMER_STEP;
        }
        let now = clock::now();
        let stopping = self.stopping.as_ref().map(|(deadline, _)| *deadline);
        let deadlines = [self.host.deadline(), stopping, self.kept_back_until];
        let deadline = deadlines.into_iter().flatten().min();
        deadline
            .map_or(IDLE, |deadline| deadline.since(now))
            .min(IDLE)
    }

    fn take(&mut self, input: Input) {
        let (now, outputs) = (clock::now(), &mut self.outputs);
        match input {
            Input::Disk => {}
            Input::Frame {
                peer,
                session,
                lane,
                frame,
            } => self.take_frame(now, peer, session, lane, &frame),
            Input::Submit {
                volume,
                connection,
                request,
                ticket,
            } => self.submit(now, (volume, connection), request, ticket),
            Input::Job {
                volume,
                worker,
                request,
                ticket,
            } => (self.host).submit_for_job(now, volume, worker, ticket, request, outputs),
            Input::Image {
                volume,
                snapshot,
                request,
                ticket,
            } => self
                .host
                .ask_image(now, volume, snapshot, ticket, request, outputs),
            // Whoever asked may have gone.
            Input::Images(volumes, answer) => {
                drop(answer.send(report::images(&self.host, &volumes, now)))
            }
            Input::Mark(volume, answer) => drop(answer.send(self.host.mark(volume))),
            Input::Scrub(volume, answer) => _ = answer.send(self.host.scrub_volume(now, volume)),
            Input::SessionUp { peer, session } => {
                self.sessions.insert(peer, session);
                self.host.on_session_up(now, peer, outputs);
            }
            Input::SessionDown { peer, session } => {
                if self.sessions.get(&peer) == Some(&session) {
                    self.sessions.remove(&peer);
                    self.host.on_session_down(now, peer, outputs);
                }
            }
            Input::SlowPeers(slow) => self.host.on_slow_peers(now, &slow, outputs),
            // What came by a detour may be ahead of what kvdb brings here.
            Input::Catalog(catalog) if catalog.revision < self.catalog.revision => {}
            Input::Catalog(catalog) => {
                let concerned = catalog.difference(&self.catalog);
                self.catalog = Arc::clone(&catalog);
                self.host.on_catalog(now, catalog, outputs);
                self.evict_writers(now, &concerned);
                self.throttles.on_catalog(&self.catalog, &concerned);
                self.send_away_who_is_not_let_in(concerned);
            }
            Input::Answer { topic, done } => {
                self.proposals.on_answer();
                if let Topic::Configuration(volume) = topic {
                    self.host.on_answer(now, volume, done, outputs);
                }
            }
            Input::Confirmed { begun, catalog } => {
                self.confirming = false;
                self.host
                    .on_confirmed(now, begun, catalog.as_deref(), outputs);
                if std::mem::take(&mut self.confirm_again) {
                    self.confirm();
                }
            }
            Input::Attach {
                volume,
                client,
                forwarded_in,
                answer,
            } => self.attach(now, volume, client, forwarded_in, answer),
            Input::Detach { volume, connection } => {
                self.writers.leave(now, &self.catalog, (volume, connection));
                let known = self
                    .clients
                    .get_mut(&volume)
                    .and_then(|clients| clients.remove(&connection));
                if known.is_some() {
                    self.host.detach(now, volume, outputs);
                }
            }
            Input::Report(span, answer) => {
                // Whoever asked may have gone.
                let _ = answer.send(report::state(
                    &self.host,
                    &self.freezes,
                    now,
                    self.catalog.revision,
                    span,
                ));
            }
            Input::Figures {
                after,
                count,
                answer,
            } => {
                // As above.
                let _ = answer.send(FiguresPage {
                    rows: self.host.figures(now, after, count),
                    closed: self.host.closed().len() as u64,
                });
            }
            Input::Stop { within, stopped } => {
                self.host.checkpoint_all();
                self.stopping = Some((now + within, stopped));
            }
        }
    }

    fn attach(
        &mut self,
        now: Time,
        volume: VolumeId,
        mut client: Client,
        forwarded_in: Option<Epoch>,
        answer: oneshot::Sender<Attachment>,
    ) {
        if let Some(theirs) = forwarded_in {
            let record = self.catalog.volumes.get(&volume);
            let ours = record.map_or(Epoch::default(), |record| record.epoch);
            if ours != theirs {
                // Whoever asked may have gone.
                let _ = answer.send(Err(AttachError::OtherEpoch { ours, theirs }));
                return;
            }
        }
        client.applicant = client.applicant.as_published(&self.catalog, volume);
        let is_idle = client.intent == Some(Intent::Join)
            && self.clients_of(volume).next().is_none()
            && entry::can_lead(&self.catalog, volume, client.applicant.came_to);
        // Before it can make this replica primary.
        let checked = match self.catalog.is_deleted(volume) {
            true => Err(AttachError::Client(ClientError::NotServed(DELETED.into()))),
            false if is_idle => Err(AttachError::Idle),
            false => (self.writers)
                .check(now, &self.catalog, volume, &client.applicant)
                .map_err(|denial| self.deny(volume, denial)),
        };
        if let Err(error) = checked {
            // Whoever asked may have gone.
            let _ = answer.send(Err(error));
            return;
        }
        let arrival = client.arrival();
        let ticket = Ticket::Attach {
            volume,
            client,
            answer,
        };
        self.host
            .attach_forwarded(now, volume, arrival, ticket, &mut self.outputs);
    }

    fn take_frame(
        &mut self,
        now: Time,
        peer: NodeId,
        session: SessionId,
        lane: isthmus_transport::Lane,
        frame: &bytes::Bytes,
    ) {
        if self.is_draining || self.sessions.get(&peer) != Some(&session) {
            return;
        }
        let (volume, lane) = match lane {
            isthmus_transport::Lane::Control => return,
            isthmus_transport::Lane::Write(volume) => (volume, Lane::Write),
            isthmus_transport::Lane::Resync(volume) => (volume, Lane::Resync),
        };
        if let Err(error) = self
            .host
            .on_frame(now, peer, volume, lane, frame, &mut self.outputs)
        {
            tracing::warn!(%peer, %volume, %error, "ignoring an invalid frame");
        }
    }

    /// Whether the node may end: nothing is served any more and the journal is durable, or time is over.
    fn is_over(&mut self) -> bool {
        let Some((deadline, _)) = &mut self.stopping else {
            return false;
        };
        let now = clock::now();
        let serving = self.host.replicas().values().any(|replica| {
            matches!(
                replica.engine().standing(now),
                Standing::Promoting { .. } | Standing::Serving { .. } | Standing::Releasing
            )
        });
        if !self.is_draining && (!serving || now >= *deadline) {
            (self.is_draining, *deadline) = (true, now + SYNC_WITHIN);
        }
        if !self.is_draining || (!self.host.sync_journal() && now < *deadline) {
            return false;
        }
        if let Some((_, stopped)) = self.stopping.take() {
            // Whoever waited may have gone.
            let _ = stopped.send(());
        }
        true
    }
}
