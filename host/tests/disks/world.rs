//! Two hosts over simulated disks, an atomic kvdb, and a link that loses nothing: what is needed to see what a disk's faults come to.

#[path = "world/images.rs"]
mod images;
#[path = "world/operator.rs"]
mod operator;

use bytes::{Bytes, BytesMut};
use isthmus_catalog::{
    Answer, BootId, Catalog, Cause, ClusterCommand, Command, DomainRecord, DomainRole, DomainState,
    Level, NodeCommand, NodeEntry, Request, RequestId, VolumeRecord,
};
use isthmus_engine::{
    BLOCK_BYTES, DomainId, Incarnation, NodeId, ReplicaId, Settings, Time, VolumeId,
};
use isthmus_host::writers::Submission;
use isthmus_host::{
    ClientError, ClientRequest, Host, Identity, Lane, Outcome, OutgoingFrame, Outputs, ScrubPace,
    VolumeFigures, VolumeStatus, command_of, wire,
};
use isthmus_journal::Shape;
use isthmus_simulated_disk::SimulatedDisk;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

pub const MIB: u64 = 1 << 20;
pub const BLOCKS_A_MIB: u64 = MIB / BLOCK_BYTES;
/// How far time goes between two looks.
const STEP_NS: u64 = 200_000;
const SEGMENTS: u32 = 4;

type TestHost = Host<SimulatedDisk, u64>;

/// A node without a host: it has sessions, and never says anything.
const SILENT: NodeId = NodeId(4);

struct Node {
    host: Option<TestHost>,
    disk: Option<SimulatedDisk>,
    starts: u64,
    scrub: ScrubPace,
}

pub struct World {
    /// Of the journals, each of 4 MiB.
    segments: [u32; 2],
    /// What each node's file says, from its next start on.
    pub settings: [Settings; 2],
    nodes: [Node; 2],
    catalog: Arc<Catalog>,
    now: u64,
    frames: VecDeque<(usize, VolumeId, Lane, Bytes)>,
    replies: BTreeMap<u64, Outcome>,
    requests: u64,
    /// How many kvdb was given.
    pub commands: u64,
    pub events: Vec<(usize, String)>,
    /// Closed connections: node, volume.
    pub demoted: Vec<(usize, VolumeId)>,
    /// Frames from the first node to the second, and back, are lost.
    pub link_is_down: bool,
    /// Frames between the nodes are on their way until it is so no more.
    pub link_stands_still: bool,
    /// The same for the resync lane alone: records overtake questions.
    pub questions_stand_still: bool,
    /// How long the second node's records are on their way: what is copied overtakes them.
    pub records_take: Duration,
    /// These records and what follows them in order, each with when it was sent.
    records: VecDeque<(Duration, VolumeId, Bytes)>,
    /// The speed of the resync lane to the second node, if it is narrow, and when it is free again.
    pub answer_bytes_per_second: Option<u64>,
    answers_wait_until: u64,
    /// The node whose process is stopped, if any. Its disk goes on.
    pub stopped: Option<usize>,
    /// The node that hears nothing of kvdb, if any.
    pub deaf: Option<usize>,
    /// The numbers by which the second node has asked for blocks to copy, each once.
    pub asked: Vec<u64>,
    /// The next record between the nodes arrives with other bytes, and the checksum that belongs to these.
    pub alter_next_record: bool,
}

fn me(node: usize) -> ReplicaId {
    ReplicaId {
        node: NodeId(node as u32 + 1),
        incarnation: Incarnation(node as u64 + 11),
    }
}

impl World {
    /// Two nodes, and volumes of so many MiB over both, in sync and served by nobody.
    pub fn new(seed: u64, volumes_mib: &[u64]) -> World {
        World::with_journals(SEGMENTS, seed, volumes_mib)
    }

    /// The same with journals of so many segments of 4 MiB.
    pub fn with_journals(segments: u32, seed: u64, volumes_mib: &[u64]) -> World {
        World::with_unequal_journals([segments; 2], seed, volumes_mib)
    }

    /// The same with a number of segments for each node.
    pub fn with_unequal_journals(segments: [u32; 2], seed: u64, volumes_mib: &[u64]) -> World {
        let node = |index: u64| Node {
            host: None,
            disk: Some(SimulatedDisk::new(seed * 2 + index)),
            starts: 0,
            // Scrubs begin when a test says so.
            scrub: ScrubPace {
                bytes_per_second: 0,
                pause: Duration::from_secs(3600),
            },
        };
        let mut world = World {
            segments,
            settings: [Settings::default(), Settings::default()],
            nodes: [node(0), node(1)],
            catalog: Arc::default(),
            now: 1_000_000_000_000,
            frames: VecDeque::new(),
            replies: BTreeMap::new(),
            requests: 0,
            commands: 0,
            events: Vec::new(),
            demoted: Vec::new(),
            link_is_down: false,
            link_stands_still: false,
            questions_stand_still: false,
            records_take: Duration::ZERO,
            records: VecDeque::new(),
            answer_bytes_per_second: None,
            answers_wait_until: 0,
            stopped: None,
            deaf: None,
            asked: Vec::new(),
            alter_next_record: false,
        };
        world.apply(form());
        for index in 0..2 {
            world.start(index);
        }
        for (mib, number) in volumes_mib.iter().zip(1..) {
            world.create(number, *mib);
        }
        world.run_for(Duration::from_millis(50));
        world
    }

    pub fn volume(&self, number: u64) -> &VolumeRecord {
        &self.catalog.volumes[&VolumeId(number)]
    }

    /// The node that is primary.
    pub fn primary(&self, volume: u64) -> Option<usize> {
        let primary = self.volume(volume).primary?;
        Some(primary.node.0 as usize - 1)
    }

    pub fn is_in_set(&self, volume: u64, node: usize) -> bool {
        self.volume(volume).in_sync.contains(&me(node))
    }

    pub fn disk(&mut self, node: usize) -> &mut SimulatedDisk {
        let node = &mut self.nodes[node];
        match &mut node.host {
            Some(host) => host.disk_mut(),
            None => node.disk.as_mut().unwrap(),
        }
    }

    pub fn host(&mut self, node: usize) -> &mut TestHost {
        self.nodes[node].host.as_mut().unwrap()
    }

    pub fn status(&self, node: usize, volume: u64) -> VolumeStatus {
        let host = self.nodes[node].host.as_ref().unwrap();
        let all = host.status(Time(self.now));
        let found = all
            .into_iter()
            .find(|status| status.volume == VolumeId(volume));
        found.unwrap()
    }

    pub fn now(&self) -> Time {
        Time(self.now)
    }

    pub fn figures(&self, node: usize, volume: u64) -> VolumeFigures {
        let host = self.nodes[node].host.as_ref().unwrap();
        let mut all = host.figures(Time(self.now), None, 1000);
        all.retain(|figures| figures.status.volume == VolumeId(volume));
        all.pop().unwrap()
    }

    pub fn set_scrub(&mut self, node: usize, bytes_per_second: u64) {
        self.nodes[node].scrub.bytes_per_second = bytes_per_second;
        let (pace, now) = (self.nodes[node].scrub, Time(self.now));
        self.host(node).set_scrub(pace);
        self.host(node).scrub_now(now);
    }

    pub fn has_event(&self, node: usize, text: &str) -> bool {
        self.events
            .iter()
            .any(|(of, event)| *of == node && event.contains(text))
    }

    /// Starts a node's process.
    pub fn start(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let mut disk = node.disk.take().unwrap();
        disk.advance(self.now);
        node.starts += 1;
        let (identity, starts) = (
            Identity {
                node: me(index).node,
                incarnation: me(index).incarnation,
            },
            node.starts,
        );
        let shape = Shape {
            segment_bytes: 4 * MIB,
            segments: self.segments[index],
        };
        let settings = self.settings[index];
        let mut host = Host::open(disk, identity, settings, shape, Time(self.now)).unwrap();
        host.set_scrub(node.scrub);
        host.set_keeps_older_copies(true);
        host.set_writes_streams_once(true);
        self.nodes[index].host = Some(host);
        let ReplicaId { node, incarnation } = me(index);
        // The one before ended by a loss of power.
        let boot = BootId(starts.into());
        self.apply(match self.catalog.level {
            Level::FIRST => Command::Node(NodeCommand::Started {
                node,
                incarnation,
                starts,
                boot: Some(boot),
            }),
            _ => Command::Node(NodeCommand::StartedWith {
                node,
                incarnation,
                starts,
                boot,
                terms: self.terms(index),
            }),
        });
        self.tell_catalog(index);
        if self.nodes[1 - index].host.is_some() {
            self.session_up(1 - index);
            self.session_up(index);
        }
    }

    /// Ends a node's process as by a loss of power.
    pub fn crash(&mut self, index: usize) {
        self.kill(index);
        self.disk(index).crash();
    }

    /// Ends a node's process; its kernel keeps what was written.
    pub fn kill(&mut self, index: usize) {
        let disk = self.nodes[index].host.take().unwrap().into_disk();
        self.nodes[index].disk = Some(disk);
        self.frames.clear();
        self.records.clear();
        let (now, mut outputs) = (Time(self.now), Outputs::default());
        if let Some(other) = &mut self.nodes[1 - index].host {
            other.on_session_down(now, me(index).node, &mut outputs);
            self.take(1 - index, outputs);
        }
    }

    /// What the deaf node has missed, it hears now.
    pub fn hear(&mut self) {
        if let Some(index) = self.deaf.take() {
            self.tell_catalog(index);
        }
    }

    /// The link comes back, with new sessions.
    pub fn reconnect(&mut self) {
        self.frames.clear();
        self.records.clear();
        self.link_is_down = false;
        for index in 0..2 {
            let (now, mut outputs) = (Time(self.now), Outputs::default());
            self.host(index)
                .on_session_down(now, me(1 - index).node, &mut outputs);
            self.take(index, outputs);
        }
        for index in 0..2 {
            self.session_up(index);
        }
    }

    fn session_up(&mut self, index: usize) {
        let (now, mut outputs) = (Time(self.now), Outputs::default());
        self.host(index)
            .on_session_up(now, me(1 - index).node, &mut outputs);
        self.take(index, outputs);
    }

    fn tell_catalog(&mut self, index: usize) {
        let (now, catalog, mut outputs) = (
            Time(self.now),
            Arc::clone(&self.catalog),
            Outputs::default(),
        );
        if self.deaf == Some(index) {
            return;
        }
        if let Some(host) = &mut self.nodes[index].host {
            host.on_catalog(now, catalog, &mut outputs);
            self.take(index, outputs);
        }
    }

    pub fn apply(&mut self, command: Command) -> Answer {
        self.commands += 1;
        let request = Request {
            id: RequestId {
                client: 1,
                number: self.commands,
            },
            cause: Cause {
                who: "test".into(),
                why: String::new(),
                at_ms: 0,
            },
            command,
        };
        let mut catalog = (*self.catalog).clone();
        let answer = catalog.apply(&request);
        if catalog != *self.catalog {
            self.catalog = Arc::new(catalog);
            for index in 0..2 {
                self.tell_catalog(index);
            }
        }
        answer
    }

    fn take(&mut self, index: usize, outputs: Outputs<u64>) {
        for (volume, event) in outputs.events {
            let event = event.words(volume, &self.catalog);
            self.events.push((index, format!("{volume}: {event}")));
        }
        for OutgoingFrame {
            to,
            volume,
            lane,
            head,
            body,
        } in outputs.frames
        {
            if to == SILENT {
                continue;
            }
            if index == 1 && lane == Lane::Resync {
                self.note_asked(&head);
            }
            let mut bytes = BytesMut::from(&head[..]);
            bytes.extend_from_slice(&body);
            if !self.link_is_down {
                self.frames
                    .push_back((1 - index, volume, lane, bytes.freeze()));
            }
        }
        for (number, outcome) in outputs.replies {
            self.replies.insert(number, outcome);
        }
        for volume in outputs.demoted {
            self.demoted.push((index, volume));
            let (now, mut outputs) = (Time(self.now), Outputs::default());
            let replica = self.host(index).replicas().get(&volume);
            if replica.is_some_and(|it| it.status(now).clients > 0) {
                self.host(index).detach(now, volume, &mut outputs);
            }
            self.take(index, outputs);
        }
        for (volume, proposal) in outputs.proposals {
            let command = command_of(volume, me(index), &proposal);
            let refused = matches!(self.apply(command), Answer::Refused(_));
            let (now, mut outputs) = (Time(self.now), Outputs::default());
            self.host(index)
                .on_answer(now, volume, !refused, &mut outputs);
            self.take(index, outputs);
        }
        for (_, command) in outputs.commands {
            self.apply(command);
        }
        if outputs.confirm {
            let (now, catalog, mut outputs) = (
                Time(self.now),
                Arc::clone(&self.catalog),
                Outputs::default(),
            );
            self.host(index)
                .on_confirmed(now, now, Some(&catalog), &mut outputs);
            self.take(index, outputs);
        }
    }

    fn note_asked(&mut self, head: &[u8]) {
        let (copying, _) = wire::decode_value(wire::TAG_COPY, head).unwrap();
        if let wire::Copying::Want { id, .. } = copying
            && !self.asked.contains(&id)
        {
            self.asked.push(id);
        }
    }

    /// Lets a moment pass.
    pub fn step(&mut self) {
        self.now += STEP_NS;
        let now = Time(self.now);
        for index in 0..2 {
            if let Some(host) = &mut self.nodes[index].host {
                host.disk_mut().advance(now.0);
                if self.stopped == Some(index) {
                    continue;
                }
                let mut outputs = Outputs::default();
                host.run(now, &mut outputs);
                self.take(index, outputs);
            }
        }
        if self.link_stands_still {
            return;
        }
        let mut frames = std::mem::take(&mut self.frames);
        if !self.records_take.is_zero() || !self.records.is_empty() {
            let sent = self.since_start();
            frames.retain(|(to, volume, lane, bytes)| {
                let is_record = *to == 1 && *lane == Lane::Write;
                if is_record {
                    self.records.push_back((sent, *volume, bytes.clone()));
                }
                !is_record
            });
            while let Some((sent, _, _)) = self.records.front()
                && self.since_start() >= sent.saturating_add(self.records_take)
                && let Some((_, volume, bytes)) = self.records.pop_front()
            {
                frames.push_back((1, volume, Lane::Write, bytes));
            }
        }
        for (to, volume, lane, bytes) in frames {
            if self.stopped == Some(to) || (self.questions_stand_still && lane == Lane::Resync) {
                self.frames.push_back((to, volume, lane, bytes));
                continue;
            }
            if let Some(rate) = self.answer_bytes_per_second
                && (to, lane) == (1, Lane::Resync)
            {
                if self.now < self.answers_wait_until {
                    self.frames.push_back((to, volume, lane, bytes));
                    continue;
                }
                self.answers_wait_until = self.now + bytes.len() as u64 * 1_000_000_000 / rate;
            }
            let is_altered = self.alter_next_record && wire::is_record(&bytes);
            let bytes = if is_altered {
                self.alter_next_record = false;
                altered(volume, &bytes)
            } else {
                bytes
            };
            if let Some(host) = &mut self.nodes[to].host {
                let mut outputs = Outputs::default();
                host.on_frame(now, me(1 - to).node, volume, lane, &bytes, &mut outputs)
                    .unwrap();
                self.take(to, outputs);
            }
        }
    }

    /// Virtual time.
    pub fn since_start(&self) -> Duration {
        Duration::from_nanos(self.now)
    }

    pub fn run_for(&mut self, duration: Duration) {
        let end = self.now + duration.as_nanos() as u64;
        while self.now < end {
            self.step();
        }
    }

    /// Lets time pass until something is so; fails after a minute.
    pub fn run_until(&mut self, what: &str, mut is_so: impl FnMut(&mut World) -> bool) {
        let end = self.now + 60_000_000_000;
        while !is_so(self) {
            assert!(self.now < end, "{what}: {:#?}", self.events);
            self.step();
        }
    }

    fn answer(&mut self, number: u64) -> Outcome {
        self.run_until("an answer", |world| world.replies.contains_key(&number));
        self.replies.remove(&number).unwrap()
    }

    /// A client opens the volume at a node; tries again as a client does.
    pub fn attach(&mut self, node: usize, volume: u64) {
        for _ in 0..100 {
            if self.try_attach(node, volume).is_ok() {
                return;
            }
        }
        panic!(
            "volume {volume} is not served by {node}: {:#?}",
            self.events
        );
    }

    pub fn try_attach(&mut self, node: usize, volume: u64) -> Result<(), ClientError> {
        self.requests += 1;
        let (number, now, mut outputs) = (self.requests, Time(self.now), Outputs::default());
        self.host(node)
            .attach(now, VolumeId(volume), number, &mut outputs);
        self.take(node, outputs);
        match self.answer(number) {
            Outcome::Attached => Ok(()),
            Outcome::Failed(error) => Err(error),
            other => panic!("{other:?}"),
        }
    }

    pub fn detach(&mut self, node: usize, volume: u64) {
        let (now, mut outputs) = (Time(self.now), Outputs::default());
        self.host(node).detach(now, VolumeId(volume), &mut outputs);
        self.take(node, outputs);
    }

    /// Hands a request over; its answer is asked for by number.
    pub fn submit(&mut self, node: usize, volume: u64, request: ClientRequest) -> u64 {
        self.submit_as(node, volume, Submission::Next, request)
    }

    /// The same for a connection's first request.
    pub fn submit_first(&mut self, node: usize, volume: u64, request: ClientRequest) -> u64 {
        self.submit_as(node, volume, Submission::First, request)
    }

    fn submit_as(
        &mut self,
        node: usize,
        volume: u64,
        how: Submission,
        request: ClientRequest,
    ) -> u64 {
        self.requests += 1;
        let (number, now, mut outputs) = (self.requests, Time(self.now), Outputs::default());
        self.host(node)
            .submit(now, VolumeId(volume), how, number, request, &mut outputs);
        self.take(node, outputs);
        number
    }

    pub fn is_answered(&self, number: u64) -> bool {
        self.replies.contains_key(&number)
    }

    pub fn finish(&mut self, number: u64) -> Result<Bytes, ClientError> {
        match self.answer(number) {
            Outcome::Done => Ok(Bytes::new()),
            Outcome::Data(parts) => Ok(Bytes::from(parts.concat())),
            Outcome::Failed(error) => Err(error),
            other => panic!("{other:?}"),
        }
    }

    /// Fills whole blocks with a byte.
    pub fn write(
        &mut self,
        node: usize,
        volume: u64,
        block: u64,
        count: u64,
        fill: u8,
    ) -> Result<(), ClientError> {
        let request = ClientRequest::Write {
            offset: block * BLOCK_BYTES,
            data: Bytes::from(vec![fill; (count * BLOCK_BYTES) as usize]),
        };
        let number = self.submit(node, volume, request);
        self.finish(number).map(|_| ())
    }

    pub fn read(
        &mut self,
        node: usize,
        volume: u64,
        block: u64,
        count: u64,
    ) -> Result<Bytes, ClientError> {
        let request = ClientRequest::Read {
            offset: block * BLOCK_BYTES,
            length: count * BLOCK_BYTES,
        };
        let number = self.submit(node, volume, request);
        self.finish(number)
    }

    pub fn trim(
        &mut self,
        node: usize,
        volume: u64,
        block: u64,
        count: u64,
    ) -> Result<(), ClientError> {
        let request = ClientRequest::Trim {
            offset: block * BLOCK_BYTES,
            length: count * BLOCK_BYTES,
        };
        let number = self.submit(node, volume, request);
        self.finish(number).map(|_| ())
    }

    /// Whether the blocks hold this byte, and nothing else.
    pub fn holds(&mut self, node: usize, volume: u64, block: u64, count: u64, fill: u8) -> bool {
        let data = self.read(node, volume, block, count).unwrap();
        data.len() as u64 == count * BLOCK_BYTES && data.iter().all(|byte| *byte == fill)
    }

    /// Everything applied is in a checkpoint, and the caches know nothing more than the disk.
    pub fn checkpoint(&mut self, node: usize) {
        self.host(node).checkpoint_all();
        self.run_for(Duration::from_millis(100));
    }
}

/// The same record with other bytes, and nothing wrong with it.
fn altered(volume: VolumeId, frame: &Bytes) -> Bytes {
    let record = wire::decode_record(frame, volume).unwrap();
    let range = record.entry.range;
    let payload = wire::Payload::new(volume, range, vec![0xEE; range.bytes() as usize].into());
    let (epoch, entry, committed) = (record.epoch, &record.entry, record.committed);
    let head = wire::record_head(epoch, entry, committed, &payload.checksums);
    [head, payload.data].concat().into()
}

fn form() -> Command {
    let domain = |id: u32, name: &str, role| {
        let record = DomainRecord {
            name: name.to_owned(),
            role,
            state: DomainState::Active,
            since_ms: 0,
            created_ms: 0,
        };
        (DomainId(id), record)
    };
    let node = |id: u32| {
        let record = NodeEntry {
            name: format!("node-{id}"),
            domain: DomainId(id),
            peer_address: String::new(),
            api_address: String::new(),
            nbd_address: None,
        };
        (NodeId(id), record)
    };
    Command::Cluster(ClusterCommand::Form {
        cluster_name: "disks".to_owned(),
        cluster_id: 7,
        domains: vec![
            domain(1, "site-a", DomainRole::Data),
            domain(2, "site-b", DomainRole::Data),
            domain(3, "witness", DomainRole::Witness),
        ],
        nodes: vec![node(1), node(2), node(3)],
        level: Level::FIRST,
    })
}
