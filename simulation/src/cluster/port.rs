//! The way into a cluster for tasks outside it: the workers, applications and operator of [`crate::regions`].
//!
//! Each request returns a channel for its answer. The channel closes if the node's process ends first.

use super::Simulation;
use super::node::{Input, id_of};
use crate::checkers::{Broken, Image};
use crate::clock::wall_ms;
use isthmus_advice::telemetry::NodeTelemetry;
use isthmus_catalog::{Answer, Catalog, Cause, Command, JobId, Request, RequestId};
use isthmus_engine::{Incarnation, SnapshotId, VolumeId};
use isthmus_host::{ClientRequest, ImageRequest, ImageStatus, Outcome, OwnMark};
use isthmus_kvdb::KvdbError;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot::{Receiver, Sender, channel};

/// The client in the ids of the cluster's own requests.
const CLIENT: u64 = 1;

/// Adds to a node's telemetry what only its workers know.
pub(crate) type Reporter = Box<dyn Fn(&mut NodeTelemetry) + Send>;

/// The requests that are not answered, by number, and what the nodes' workers see and report.
#[derive(Default)]
pub(super) struct Port {
    requests: u64,
    waiting: BTreeMap<u64, (usize, Waiter)>,
    /// The catalog that each running node has applied, once kvdb has noted its start.
    catalogs: BTreeMap<usize, Arc<Catalog>>,
    reporters: BTreeMap<usize, Reporter>,
}

enum Waiter {
    Host(Sender<Outcome>),
    Proposal(Sender<Result<Answer, KvdbError>>),
    Confirmation(Sender<Arc<Catalog>>),
}

/// A request to a node's host.
pub(crate) enum HostRequest {
    Attach,
    Submit(ClientRequest),
    SubmitForJob((JobId, u64), ClientRequest),
    Image(SnapshotId, ImageRequest),
}

/// A data node's running process.
pub(crate) struct Running<'a> {
    /// Counts its processes.
    pub life: u64,
    /// Names its disk.
    pub incarnation: Incarnation,
    pub is_paused: bool,
    pub catalog: &'a Arc<Catalog>,
}

impl Simulation {
    pub(super) fn is_region(&self) -> bool {
        self.scenario.world.region.is_some()
    }

    /// The wall clock of all its nodes.
    pub(crate) fn wall_ms(&self) -> u64 {
        let ahead_ms = self.scenario.world.region.map_or(0, |it| it.clock_ahead_ms);
        wall_ms(self.schedule.now()).saturating_add_signed(ahead_ms)
    }

    pub(crate) fn scenario(&self) -> &crate::scenario::Scenario {
        &self.scenario
    }

    pub(crate) fn next_event_at(&self) -> Option<u64> {
        self.schedule.next_at()
    }

    /// Lets time pass up to `now`, which is not after the next event.
    pub(crate) fn pass(&mut self, now: u64) {
        self.schedule.pass(now);
    }

    /// The rule of a single cluster that was broken.
    pub(crate) fn broken(&self) -> Option<&Broken> {
        self.failure.as_ref()
    }

    /// Whether kvdb has lost commits within its bound, after which nothing can be checked.
    pub(crate) fn has_forked(&self) -> bool {
        self.finished
    }

    pub(crate) fn describe_kvdb(&self) -> String {
        self.kvdb.describe_members()
    }

    pub(crate) fn hash(&self) -> u64 {
        self.timeline.hash()
    }

    /// Every committed catalog, oldest first.
    pub(crate) fn commits(&self) -> &[Arc<Catalog>] {
        self.kvdb.versions()
    }

    pub(crate) fn catalog(&self) -> &Arc<Catalog> {
        self.kvdb.catalog()
    }

    pub(crate) fn running(&self, node: usize) -> Option<Running<'_>> {
        Some(Running {
            catalog: self.port.catalogs.get(&node)?,
            life: self.nodes[node].life,
            incarnation: self.nodes[node].store.incarnation,
            is_paused: self.nodes[node].paused.is_some(),
        })
    }

    /// Whether the scenario's operator has asked to delete this snapshot.
    pub(crate) fn was_deleted_by_hand(&self, snapshot: &str) -> bool {
        self.snapshots.deleted.contains(snapshot)
    }

    /// Lasts until the node's process ends.
    pub(crate) fn report_by(&mut self, node: usize, reporter: Reporter) {
        self.port.reporters.insert(node, reporter);
    }

    pub(crate) fn images_at(&self, node: usize, volume: VolumeId) -> Vec<ImageStatus> {
        let status = self.status_at(id_of(node), volume);
        status.map(|it| it.images.held).unwrap_or_default()
    }

    pub(crate) fn mark_at(&self, node: usize, volume: VolumeId) -> Option<OwnMark> {
        self.nodes[node].host.as_ref()?.mark(volume)
    }

    pub(crate) fn ask_host(
        &mut self,
        node: usize,
        volume: VolumeId,
        request: HostRequest,
    ) -> Receiver<Outcome> {
        let ((sender, answer), number) = (channel(), self.clients.number());
        if self.nodes[node].host.is_none() {
            return answer;
        }
        let input = match request {
            HostRequest::Attach => Input::Attach {
                volume,
                came_to: self.entry_node(volume, node),
                number,
            },
            HostRequest::Submit(request) => Input::Submit {
                volume,
                number,
                request,
            },
            HostRequest::SubmitForJob(worker, request) => Input::SubmitForJob {
                volume,
                worker,
                number,
                request,
            },
            HostRequest::Image(snapshot, request) => Input::AskImage {
                image: Image { volume, snapshot },
                number,
                request,
            },
        };
        (self.port.waiting).insert(number, (node, Waiter::Host(sender)));
        self.send_to(node, 0, input);
        answer
    }

    /// Ends what [`HostRequest::Attach`] has begun in the node's present process.
    pub(crate) fn detach(&mut self, node: usize, volume: VolumeId) {
        self.send_to(node, 0, Input::Detach(volume));
    }

    pub(crate) fn commit_at(
        &mut self,
        node: usize,
        request: Request,
        within: Duration,
    ) -> Receiver<Result<Answer, KvdbError>> {
        let ((sender, answer), number) = (channel(), self.clients.number());
        (self.port.waiting).insert(number, (node, Waiter::Proposal(sender)));
        if !self.propose_for_port(node, number, request, within) {
            self.port.waiting.remove(&number);
        }
        answer
    }

    /// The channel also closes if no majority answers in time.
    pub(crate) fn confirm_at(&mut self, node: usize, within: Duration) -> Receiver<Arc<Catalog>> {
        let ((sender, answer), number) = (channel(), self.clients.number());
        (self.port.waiting).insert(number, (node, Waiter::Confirmation(sender)));
        if !self.confirm_for_port(node, number, within) {
            self.port.waiting.remove(&number);
        }
        answer
    }

    /// A new request with the time of this cluster's clocks.
    pub(crate) fn dated(&mut self, command: Command) -> Request {
        self.port.requests += 1;
        let id = RequestId {
            client: CLIENT,
            number: self.port.requests,
        };
        let cause = Cause {
            who: "simulation".to_owned(),
            why: String::new(),
            at_ms: self.wall_ms(),
        };
        Request { id, cause, command }
    }
}

impl Port {
    pub fn applied(&mut self, node: usize, catalog: &Arc<Catalog>) {
        self.catalogs.insert(node, Arc::clone(catalog));
    }

    pub fn complete(&self, node: usize, telemetry: &mut NodeTelemetry) {
        if let Some(reporter) = self.reporters.get(&node) {
            reporter(telemetry);
        }
    }

    /// A host's answer; returns whether it was one to the port.
    pub fn hears(&mut self, number: u64, outcome: &Outcome) -> bool {
        let Some((_, Waiter::Host(sender))) = self.waiting.remove(&number) else {
            return false;
        };
        // The task may have given up.
        drop(sender.send(outcome.clone()));
        true
    }

    pub fn proposed(&mut self, number: u64, result: Result<Answer, KvdbError>) {
        if let Some((_, Waiter::Proposal(sender))) = self.waiting.remove(&number) {
            drop(sender.send(result));
        }
    }

    pub fn confirmed(&mut self, number: u64, catalog: Option<Arc<Catalog>>) {
        if let (Some((_, Waiter::Confirmation(sender))), Some(catalog)) =
            (self.waiting.remove(&number), catalog)
        {
            drop(sender.send(catalog));
        }
    }

    pub fn lose_node(&mut self, node: usize) {
        self.waiting.retain(|_, (at, _)| *at != node);
        self.catalogs.remove(&node);
        self.reporters.remove(&node);
    }
}

impl fmt::Debug for Port {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Port({} requests wait)", self.waiting.len())
    }
}
