//! A data node: its process with the host in it, or its disk while no process runs; and everything that passes between the two and
//! the rest of the world.

use super::streams::lost_marks;
use super::{Event, NAMES, Simulation};
use crate::checkers::Image;
use crate::clock::NodeClock;
use crate::group::Store;
use crate::group::forming::domain_of;
use crate::scenario::{Micros, Scenario};
use crate::schedule::{MICROSECOND, SECOND};
use bytes::Bytes;
use isthmus_catalog::{Catalog, Finding};
use isthmus_engine::{DomainId, Incarnation, NodeId, Time, VolumeId};
use isthmus_host::writers::Arrival;
use isthmus_host::{
    CacheEvidence, ClientRequest, Host, Identity, ImageRequest, Lane, Outcome, Outputs, ScrubPace,
};
use isthmus_mutation::Mutation;
use isthmus_simulated_disk::{Random, SimulatedDisk};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// The host that ships, over the simulated disk; requests are named by numbers.
pub(super) type SimulatedHost = Host<SimulatedDisk, u64>;

/// What reaches a node's process.
#[derive(Debug)]
pub(super) enum Input {
    SessionUp {
        with: usize,
        number: u64,
    },
    SessionDown {
        with: usize,
        number: u64,
    },
    Frame {
        from: usize,
        session: u64,
        volume: VolumeId,
        lane: Lane,
        bytes: Bytes,
    },
    /// The nodes to which the links are too slow for replicas there.
    SlowPeers(BTreeSet<NodeId>),
    Catalog(Arc<Catalog>),
    Answer {
        volume: VolumeId,
        done: bool,
    },
    Confirmed {
        begun: Time,
        catalog: Option<Arc<Catalog>>,
    },
    Attach {
        volume: VolumeId,
        came_to: NodeId,
        number: u64,
    },
    Detach(VolumeId),
    /// The connection with this number has ended.
    HangUp(VolumeId, u64),
    Submit {
        volume: VolumeId,
        number: u64,
        request: ClientRequest,
    },
    SubmitForJob {
        volume: VolumeId,
        worker: (isthmus_catalog::JobId, u64),
        number: u64,
        request: ClientRequest,
    },
    AskImage {
        image: Image,
        number: u64,
        request: ImageRequest,
    },
}

/// A data node.
#[derive(Debug)]
pub(super) struct Node {
    pub id: NodeId,
    pub domain: DomainId,
    pub store: Store,
    /// The id of its cache.
    pub boot: u128,
    /// What its last process has left for the next one; none before the first.
    pub evidence: Option<CacheEvidence>,
    /// Counts processes and power failures: what was on its way to an earlier life is lost.
    pub life: u64,
    pub host: Option<Box<SimulatedHost>>,
    /// While no process runs.
    disk: Option<SimulatedDisk>,
    /// Full, or read-only.
    pub disk_is_bad: bool,
    /// Power is lost when its disk has seen so many of the changes it watches for, and for how long.
    pub dies_at: Option<(u64, Micros)>,
    /// It is killed when so many of its frames of resyncs have arrived, and for how long.
    pub dies_in_resync: Option<(u64, Micros)>,
    pub clock: NodeClock,
    rate: u64,
    /// Stopped; and which pause it is.
    pub paused: Option<u64>,
    pub paused_since: u64,
    pauses: u64,
    backlog: VecDeque<Input>,
    wake_at: u64,
    /// The sessions that this process believes in, by the other end.
    pub sessions: BTreeMap<usize, u64>,
    /// Frames of sessions that it has not heard of yet.
    early: Vec<Input>,
    pub reaches_kvdb: bool,
    /// Since when it finds the links to the other site too slow. A process that was started since finds it fast.
    pub slow_since: Option<u64>,
    /// Whether kvdb has noted this start.
    pub registered: bool,
    /// The next of kvdb's versions to send to it, and when the one before arrives.
    pub next_version: usize,
    pub version_arrives: u64,
    /// The revision that its host has acted on.
    pub acted_on: u64,
    /// The catalog that a host was given last.
    pub known: Arc<Catalog>,
    /// When this process last sent marks.
    pub marked_at: Option<Time>,
}

impl Node {
    pub fn new(index: usize, scenario: &Scenario, random: &mut Random) -> Node {
        let rate = 1_000_000u64.saturating_add_signed(scenario.world.drift_millionths[index]);
        Node {
            id: id_of(index),
            domain: domain_of(index),
            store: Store::new(Incarnation(random.next_u64() | 1), 0),
            boot: index as u128 * 1000 + 1,
            evidence: None,
            life: 0,
            host: None,
            disk: Some(new_disk(random.next_u64(), scenario)),
            disk_is_bad: false,
            dies_at: None,
            dies_in_resync: None,
            clock: NodeClock::new(0, random.below(1000 * SECOND), rate),
            rate,
            paused: None,
            paused_since: 0,
            pauses: 0,
            backlog: VecDeque::new(),
            wake_at: u64::MAX,
            sessions: BTreeMap::new(),
            early: Vec::new(),
            reaches_kvdb: true,
            slow_since: None,
            registered: false,
            next_version: 0,
            version_arrives: 0,
            acted_on: 0,
            known: Arc::default(),
            marked_at: None,
        }
    }

    /// The session with another node that this process believes in.
    pub fn session_with(&self, other: usize) -> Option<u64> {
        self.sessions.get(&other).copied()
    }

    /// What has come in lanes of one kind of a session with another node while this process stood still.
    pub fn waiting_bytes(&self, with: usize, number: u64, kind: Lane) -> u64 {
        let frames = self.backlog.iter().map(|input| match input {
            Input::Frame {
                from,
                session,
                lane,
                bytes,
                ..
            } if (*from, *session, *lane) == (with, number, kind) => bytes.len() as u64,
            _ => 0,
        });
        frames.sum()
    }

    /// Whether a process runs here and is not stopped.
    pub fn answers(&self) -> bool {
        self.host.is_some() && self.paused.is_none()
    }

    /// Takes the process away with its disk, and leaves an empty one.
    pub fn set_host_aside(&mut self) -> Option<Box<SimulatedHost>> {
        let host = self.host.take()?;
        self.disk = Some(SimulatedDisk::new(0));
        Some(host)
    }

    pub fn disk_mut(&mut self) -> &mut SimulatedDisk {
        match &mut self.host {
            Some(host) => host.disk_mut(),
            None => self
                .disk
                .as_mut()
                .expect("without a process there is a disk"),
        }
    }
}

/// The id of the node with this index.
pub(super) fn id_of(index: usize) -> NodeId {
    NodeId(index as u32 + 1)
}

/// The index of the node with this id.
pub(super) fn index_of(id: NodeId) -> usize {
    id.0 as usize - 1
}

fn new_disk(seed: u64, scenario: &Scenario) -> SimulatedDisk {
    let mut disk = SimulatedDisk::new(seed);
    disk.set_slow_per_mille(scenario.world.disk_slow_per_mille);
    if scenario.world.writes_directly {
        disk.write_directly();
    }
    disk
}

impl Simulation {
    /// Starts a process on the node's disk, as an operator or an init system would.
    pub(super) fn start(&mut self, index: usize) {
        let now = self.schedule.now();
        if self.nodes[index].disk_is_bad && self.nodes[index].host.is_none() {
            // Whoever starts it is told so, and tries again.
            self.schedule.after(SECOND / 2, Event::Start(index));
            return;
        }
        if self.nodes[index].host.is_none() && self.waits_for_newest_generation(index) {
            self.schedule.after(SECOND / 5, Event::Start(index));
            return;
        }
        let node = &mut self.nodes[index];
        let Some(mut disk) = node.disk.take() else {
            return;
        };
        disk.advance(now);
        node.store.begin_life();
        node.marked_at = None;
        node.life += 1;
        node.registered = false;
        node.acted_on = 0;
        node.sessions.clear();
        node.early.clear();
        node.wake_at = u64::MAX;
        let life = node.life;
        let version = self.choose_version(index, life);
        let settings = self.settings_of(version);
        let node = &mut self.nodes[index];
        let identity = Identity {
            node: node.id,
            incarnation: node.store.incarnation,
        };
        let marks = lost_marks(&disk);
        let opened = Host::open(
            disk,
            identity,
            settings,
            self.scenario.world.shape(),
            node.clock.at(now),
        );
        let (id, life) = (node.id, node.life);
        match opened {
            Ok(mut host) => {
                if let Some(pause) = self
                    .scenario
                    .world
                    .scrub_pause_us
                    .map(Duration::from_micros)
                {
                    host.set_scrub(ScrubPace {
                        pause,
                        ..ScrubPace::default()
                    });
                }
                host.set_keeps_older_copies(self.scenario.world.keeps_older_copies);
                host.set_writes_streams_once(self.scenario.world.writes_streams_once);
                host.set_paces_links(self.scenario.world.paces_links);
                host.set_header_policy(isthmus_host::HeaderPolicy {
                    cached_max: 0,
                    logs_from: self.scenario.world.logs_headers.then_some(1),
                });
                let replicas = host.status(Time(0));
                let bad_blocks = replicas.iter().map(|it| it.checksum_errors).sum();
                self.check_records_are_kept(index, &marks, host.disk_mut(), bad_blocks);
                let closed = format!("{:?}", host.closed());
                if !host.closed().is_empty() {
                    self.fail(
                        "recovery",
                        format!("{id} can't open replicas after a restart: {closed}"),
                    );
                }
                let text: Vec<String> = host
                    .status(Time(0))
                    .iter()
                    .map(|status| {
                        format!(
                            "{} epoch {} committed {} end {} whole {} {:?}",
                            status.volume,
                            status.epoch,
                            status.committed,
                            status.end,
                            status.whole,
                            status.standing
                        )
                    })
                    .collect();
                self.judge_cache(index, host.journal_written());
                self.nodes[index].host = Some(Box::new(host));
                self.note(NAMES[index], || {
                    format!("starts (life {life}): {}", text.join("; "))
                });
                self.check_standing(index);
                self.register(index);
                self.wake_soon(index);
            }
            Err(error) => self.fail("recovery", format!("{id} can't start: {error}")),
        }
    }

    /// Ends the node's process; with `power_lost` also the machine, with what no sync covered.
    pub(super) fn stop(&mut self, index: usize, power_lost: bool) {
        let now = self.schedule.now();
        self.count_successors(index);
        let random_start = self.random.below(1000 * SECOND);
        let node = &mut self.nodes[index];
        if let Some(host) = node.host.take() {
            node.evidence = Some(CacheEvidence {
                at_stop: None,
                in_memory: Some(host.journal_written()),
            });
            node.disk = Some(host.into_disk());
        }
        let disk = node
            .disk
            .as_mut()
            .expect("without a process there is a disk");
        if power_lost {
            disk.advance(now);
            disk.crash();
            node.evidence = Some(CacheEvidence::default());
            node.clock = NodeClock::new(now, random_start, node.rate);
        } else {
            disk.reopen();
        }
        node.life += 1;
        node.paused = None;
        node.backlog.clear();
        node.sessions.clear();
        self.stop_member(index, power_lost);
        self.reader.lose_node(index);
        self.port.lose_node(index);
        self.node_died(index);
    }

    /// The node's disk is replaced by an empty one, while no process runs.
    pub(super) fn replace_disk(&mut self, index: usize) {
        let (seed, incarnation) = (self.random.next_u64(), self.random.next_u64() | 1);
        let node = &mut self.nodes[index];
        assert!(node.host.is_none(), "a disk is replaced while nothing runs");
        node.disk = Some(new_disk(seed, &self.scenario));
        node.disk_mut().advance(self.schedule.now());
        if !Mutation::KeepIncarnation.is_on() {
            node.store = Store::new(Incarnation(incarnation), 0);
        }
        self.replace_members_disk(index);
    }

    pub(super) fn pause(&mut self, index: usize) -> u64 {
        self.pause_member(index);
        let node = &mut self.nodes[index];
        node.pauses += 1;
        node.paused = Some(node.pauses);
        node.paused_since = self.schedule.now();
        node.pauses
    }

    pub(super) fn resume(&mut self, index: usize, pause: u64) {
        if self.nodes[index].paused != Some(pause) {
            return;
        }
        self.nodes[index].paused = None;
        self.note(NAMES[index], || "goes on".into());
        self.resume_member(index);
        // A process that was stopped finds timers and input due at once, in an order that nobody chose.
        let timers_first = self.random.chance(1, 2);
        if timers_first {
            self.run_host(index);
        }
        while let Some(input) = self.nodes[index].backlog.pop_front() {
            self.give(index, input);
            if self.nodes[index].host.is_none() || self.failure.is_some() {
                return;
            }
        }
        self.wake_soon(index);
    }

    /// Something for the node's present process, `delay` nanoseconds from now.
    pub(super) fn send_to(&mut self, node: usize, delay: u64, input: Input) {
        let life = self.nodes[node].life;
        self.schedule
            .after(delay, Event::ToNode { node, life, input });
    }

    pub(super) fn arrive(&mut self, index: usize, life: u64, input: Input) {
        let node = &mut self.nodes[index];
        if node.life != life || node.host.is_none() {
            return;
        }
        if let Input::Frame { from, session, .. } = &input
            && self.links.is_lost(*from, index, *session)
        {
            return;
        }
        if node.paused.is_some() {
            node.backlog.push_back(input);
            return;
        }
        self.timeline.mix(index as u64);
        if let Input::Frame {
            from,
            lane: Lane::Resync,
            ..
        } = input
        {
            self.count_copied(from);
        }
        self.give(index, input);
        self.wake_soon(index);
    }

    fn give(&mut self, index: usize, input: Input) {
        let now = self.schedule.now();
        let node = &mut self.nodes[index];
        let time = node.clock.at(now);
        let Some(host) = &mut node.host else { return };
        host.disk_mut().advance(now);
        let mut outputs = Outputs::default();
        match input {
            Input::SessionUp { with, number } => {
                let known = node.sessions.get(&with).copied();
                if known.is_some_and(|known| known >= number) {
                    return;
                }
                if known.is_some() && number.is_multiple_of(2) {
                    host.on_session_down(time, id_of(with), &mut outputs);
                }
                node.sessions.insert(with, number);
                host.on_session_up(time, id_of(with), &mut outputs);
                let is_of_it =
                    |input: &mut Input| matches!(input, Input::Frame { from, .. } if *from == with);
                let early: Vec<Input> = node.early.extract_if(.., is_of_it).collect();
                self.note(NAMES[index], || {
                    format!("session {number} with {} is up", NAMES[with])
                });
                self.take_outputs(index, outputs);
                for frame in early {
                    if matches!(&frame, Input::Frame { session, .. } if *session == number) {
                        self.give(index, frame);
                    }
                }
                return;
            }
            Input::SessionDown { with, number } => {
                if node.sessions.get(&with) != Some(&number) {
                    return;
                }
                node.sessions.remove(&with);
                host.on_session_down(time, id_of(with), &mut outputs);
                self.note(NAMES[index], || {
                    format!("session {number} with {} is down", NAMES[with])
                });
            }
            Input::Frame { from, session, .. }
                if (node.sessions.get(&from)).is_none_or(|known| *known < session) =>
            {
                node.early.push(input);
                return;
            }
            Input::Frame {
                from,
                session,
                volume,
                lane,
                bytes,
            } => {
                if node.sessions.get(&from) != Some(&session) {
                    return;
                }
                let peer = id_of(from);
                if let Err(malformed) =
                    host.on_frame(time, peer, volume, lane, &bytes, &mut outputs)
                {
                    self.fail(
                        "frames",
                        format!("a frame of {peer} is malformed: {malformed}"),
                    );
                }
            }
            Input::SlowPeers(slow) => host.on_slow_peers(time, &slow, &mut outputs),
            Input::Catalog(catalog) => {
                node.acted_on = catalog.revision;
                node.known = Arc::clone(&catalog);
                host.on_catalog(time, catalog, &mut outputs);
                if outputs.went_back.is_none() {
                    self.check_currency(index);
                    self.evict(index);
                }
            }
            Input::Answer { volume, done } => host.on_answer(time, volume, done, &mut outputs),
            Input::Confirmed { begun, catalog } => {
                host.on_confirmed(time, begun, catalog.as_deref(), &mut outputs);
            }
            Input::Attach {
                volume,
                came_to,
                number,
            } => host.attach_forwarded(time, volume, Arrival::at(came_to), number, &mut outputs),
            Input::AskImage {
                image,
                number,
                request,
            } => {
                host.ask_image(
                    time,
                    image.volume,
                    image.snapshot,
                    number,
                    request,
                    &mut outputs,
                );
            }
            Input::SubmitForJob {
                volume,
                worker,
                number,
                request,
            } => host.submit_for_job(time, volume, worker, number, request, &mut outputs),
            Input::HangUp(volume, connection) => self.on_hang_up(index, (volume, connection)),
            Input::Detach(volume) => host.detach(time, volume, &mut outputs),
            Input::Submit {
                volume,
                number,
                request,
            } => {
                let submission = self.submission(index, volume, number, &request);
                let Some(host) = &mut self.nodes[index].host else {
                    return;
                };
                host.submit(time, volume, submission, number, request, &mut outputs);
            }
        }
        self.take_outputs(index, outputs);
    }

    pub(super) fn wake_soon(&mut self, index: usize) {
        let delay = self.random.below(100 * MICROSECOND);
        self.wake_by(index, self.schedule.now() + delay);
    }

    fn wake_by(&mut self, index: usize, at: u64) {
        let node = &mut self.nodes[index];
        if at < node.wake_at {
            node.wake_at = at;
            self.schedule.at(at, Event::Wake(index));
        }
    }

    pub(super) fn wake(&mut self, index: usize) {
        let now = self.schedule.now();
        let node = &mut self.nodes[index];
        if node.wake_at != now || node.host.is_none() {
            return;
        }
        node.wake_at = u64::MAX;
        if node.paused.is_none() {
            self.run_host(index);
        }
    }

    fn run_host(&mut self, index: usize) {
        self.look_at_crowded(index);
        let now = self.schedule.now();
        let node = &mut self.nodes[index];
        let time = node.clock.at(now);
        let Some(host) = &mut node.host else { return };
        host.disk_mut().advance(now);
        if let Some((sightings, for_us)) = node.dies_at
            && host.disk_mut().sightings() >= sightings
        {
            // Before it hears that this was done.
            node.dies_at = None;
            self.die(index, true, for_us);
            return;
        }
        let mut outputs = Outputs::default();
        if self.scenario.world.runs_journal_first {
            host.run_journal(time, &mut outputs);
        }
        let again = host.run(time, &mut outputs);
        self.take_outputs(index, outputs);
        let node = &mut self.nodes[index];
        let Some(host) = &mut node.host else { return };
        let due = host.deadline().map(|deadline| node.clock.when(deadline));
        let disk = host.disk_mut().next_event();
        let again = again.then_some(now + MICROSECOND);
        if let Some(at) = [due, disk, again].into_iter().flatten().min() {
            // Waking takes a little: nothing runs twice in one instant.
            self.wake_by(index, at.max(now + MICROSECOND));
        }
    }

    fn take_outputs(&mut self, index: usize, outputs: Outputs<u64>) {
        if let Some(volume) = outputs.went_back {
            return self.went_back(index, Finding::Replica(volume));
        }
        let id = self.nodes[index].id;
        for (volume, event) in outputs.events {
            let host = self.nodes[index].host.as_ref();
            let words = host.map_or_else(
                || format!("{event:?}"),
                |host| event.words(volume, host.catalog()),
            );
            self.timeline.mix(words.len() as u64);
            if matches!(event, isthmus_host::Event::FellBack { .. }) {
                self.falls_back(volume);
            }
            // No fault here changes a block and its checksum: the alarm is false, or the protocol has let replicas differ.
            if event.is_difference() {
                self.fail("different", format!("{id} {volume}: {words}"));
            }
            if matches!(event, isthmus_host::Event::Stopped { .. })
                && !self.is_rightly_short(index, volume)
            {
                self.fail("stopped", format!("{id} {volume}: {words}"));
            }
            self.note(NAMES[index], || format!("{volume}: {words}"));
        }
        if !outputs.replies.is_empty() {
            self.note_answered(index);
        }
        // A frame that was handed out before an answer is on its way before it.
        let begun_anew = self.send_frames(index, outputs.frames);
        for (number, outcome) in outputs.replies {
            self.reply(index, number, outcome);
        }
        for (volume, proposal) in outputs.proposals {
            self.propose(index, volume, proposal);
        }
        for (_, command) in outputs.commands {
            self.overhear(&command);
            self.tell_kvdb(index, command);
        }
        if outputs.confirm {
            self.confirm(index);
        }
        for volume in outputs.demoted {
            self.demoted(index, volume);
        }
        if let Some(outputs) = begun_anew {
            self.take_outputs(index, outputs);
        }
    }

    fn reply(&mut self, index: usize, number: u64, outcome: Outcome) {
        self.timeline.mix(number);
        self.check_reply(index, number, &outcome);
        if !self.port.hears(number, &outcome) && !self.reader_hears(number, &outcome) {
            self.client_hears(index, number, outcome);
        }
    }
}
