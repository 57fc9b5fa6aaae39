//! The nodes, what travels between them, and one client for each volume.

use bytes::Bytes;
use isthmus_advice::reports::report;
use isthmus_advice::telemetry::NodeTelemetry;
use isthmus_advice::telemetry::replica::{self, Moment};
use isthmus_catalog::{
    Answer, BootId, Catalog, Cause, ClusterCommand, Command, Level, NodeCommand, NodeEntry,
    NodeTerms, Request, RequestId, VolumeCommand, VolumePolicy,
};
use isthmus_control::{Agenda, Detail, Policy, Reports, Topic, View};
use isthmus_engine::{DomainId, Incarnation, NodeId, Settings, Time, VolumeId};
use isthmus_host::writers::Submission;
use isthmus_host::{ClientRequest, Host, Identity, Outcome, OutgoingFrame, Outputs};
use isthmus_journal::Shape;
use isthmus_simulated_disk::SimulatedDisk;
use simulation::clock::wall_ms;
use simulation::group::forming::formation;
use simulation::schedule::{MILLISECOND, SECOND, Schedule};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

pub const SITE_A: DomainId = DomainId(1);
pub const SITE_B: DomainId = DomainId(2);
const WITNESS: NodeId = NodeId(1);
const SETTINGS: Settings = Settings {
    lease: Duration::from_secs(3),
    replica_timeout: Duration::from_secs(2),
    tests_own_disk: true,
    stall_timeout: Duration::from_secs(2),
};
/// One way between two nodes. Hosts also wake on multiples of it.
const LINK: u64 = MILLISECOND;
/// A commit or a confirmed read.
const KVDB: u64 = 5 * MILLISECOND;
const PATIENCE: u64 = 120 * SECOND;

/// A request is named by its volume.
type TestHost = Host<SimulatedDisk, VolumeId>;

enum Event {
    Wake(NodeId),
    Frame(NodeId, OutgoingFrame),
    /// With the replica that waits for the answer.
    Commit(Box<Command>, Option<(NodeId, VolumeId)>),
    Answer(NodeId, VolumeId, bool),
    Confirm(NodeId, Time),
    Publish,
    Control,
    Attach(NodeId, VolumeId),
    Reply(NodeId, VolumeId, Outcome),
}

pub struct World {
    pub catalog: Catalog,
    /// The calls into hosts so far.
    pub host_events: u64,
    /// Each with the time of its next run.
    hosts: BTreeMap<NodeId, (TestHost, u64)>,
    schedule: Schedule<Event>,
    agenda: Agenda,
    commands: u64,
    is_publishing: bool,
    /// The byte that clients must read, and the one that they then write.
    bytes: (u8, u8),
    unwritten: usize,
}

impl World {
    pub fn new(nodes_per_site: u32, volumes: u64) -> World {
        let settings = isthmus_control::Settings {
            lease: SETTINGS.lease,
            policy: Policy::default(),
            move_time_max: Duration::from_secs(30),
        };
        let mut world = World {
            catalog: Catalog::default(),
            host_events: 0,
            hosts: BTreeMap::new(),
            schedule: Schedule::default(),
            agenda: Agenda::of(settings, |it| !matches!(it, Topic::Members | Topic::Time)),
            commands: 0,
            is_publishing: false,
            bytes: (0, 0),
            unwritten: 0,
        };
        let (ids, small) = (
            Vec::from_iter((1..=2 * nodes_per_site + 1).map(NodeId)),
            formation(1),
        );
        let entry = |id: &NodeId| {
            let domain = DomainId(if *id == WITNESS { 3 } else { id.0 % 2 + 1 });
            (
                *id,
                NodeEntry {
                    name: format!("node-{}", id.0),
                    domain,
                    ..small.nodes[&WITNESS].clone()
                },
            )
        };
        let (nodes, domains) = (
            ids.iter().map(entry).collect(),
            Vec::from_iter(small.domains.clone()),
        );
        world.must_commit(Command::Cluster(ClusterCommand::Form {
            cluster_name: "large".to_owned(),
            cluster_id: 7,
            domains,
            nodes,
            level: Level::NEWEST,
        }));
        ids.iter().for_each(|it| world.start(*it, &ids));
        for number in 0..volumes {
            let (name, policy) = (format!("v{number}"), VolumePolicy::default());
            world.must_commit(Command::Volume(VolumeCommand::Create {
                name,
                bytes: 1 << 20,
                block_bytes: 4096,
                policy,
                replicas_per_domain: 1,
            }));
        }
        world.schedule.after(KVDB, Event::Control);
        world.pass(10 * SECOND);
        world
    }

    pub fn now(&self) -> u64 {
        self.schedule.now()
    }

    /// Opens every volume at this site, checks that it holds `old`, and writes `new`.
    pub fn use_all(&mut self, site: DomainId, old: u8, new: u8) {
        self.bytes = (old, new);
        for (id, volume) in self.catalog.volumes.iter() {
            let node = volume
                .replicas
                .iter()
                .find(|it| self.catalog.domain_of(**it) == Some(site));
            self.schedule
                .after(2 * KVDB, Event::Attach(*node.unwrap(), *id));
            self.unwritten += 1;
        }
        self.until("all volumes are written", |it| it.unwritten == 0);
    }

    /// Silences a site, and returns the remaining nodes.
    pub fn kill(&mut self, site: DomainId) -> BTreeSet<NodeId> {
        self.hosts
            .retain(|id, _| self.catalog.domain_of(*id) != Some(site));
        self.hosts.keys().copied().collect()
    }

    pub fn pass(&mut self, time: u64) {
        let end = self.now() + time;
        self.until("time passes", |it| it.now() >= end);
    }

    pub fn until(&mut self, what: &str, is_so: impl Fn(&World) -> bool) {
        let end = self.now() + PATIENCE;
        while !is_so(self) {
            assert!(
                self.now() < end,
                "it takes too long until {what}: {:?}",
                self.agenda.waits(Topic::Domains)
            );
            let event = self.schedule.pop().unwrap();
            self.take(event);
        }
    }

    pub fn must_commit(&mut self, command: Command) {
        let answer = self.commit(command);
        assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
    }

    fn start(&mut self, node: NodeId, all: &[NodeId]) {
        let incarnation = Incarnation(node.0.into());
        let terms = NodeTerms {
            newest: Level::NEWEST,
            lease_ms: SETTINGS.lease.as_millis() as u32,
        };
        self.must_commit(Command::Node(NodeCommand::StartedWith {
            boot: BootId(1),
            terms,
            node,
            incarnation,
            starts: 1,
        }));
        let shape = Shape {
            segment_bytes: 2 << 20,
            segments: 4,
        };
        let host = Host::open(
            SimulatedDisk::new(node.0.into()),
            Identity { node, incarnation },
            SETTINGS,
            shape,
            Time(0),
        );
        self.hosts.insert(node, (host.unwrap(), u64::MAX));
        for peer in all.iter().filter(|it| **it != node) {
            self.at(node, |host, now, out| host.on_session_up(now, *peer, out));
        }
    }

    fn commit(&mut self, command: Command) -> Answer {
        self.commands += 1;
        if !std::mem::replace(&mut self.is_publishing, true) {
            self.schedule.after(LINK, Event::Publish);
        }
        let cause = Cause {
            who: "test".to_owned(),
            why: String::new(),
            at_ms: wall_ms(self.now()),
        };
        self.catalog.apply(&Request {
            id: RequestId {
                client: 1,
                number: self.commands,
            },
            cause,
            command,
        })
    }

    fn take(&mut self, event: Event) {
        match event {
            Event::Wake(node) => self.wake(node),
            Event::Frame(from, frame) => self.at(frame.to, |host, now, out| {
                let bytes = Bytes::from([&frame.head[..], &frame.body[..]].concat());
                host.on_frame(now, from, frame.volume, frame.lane, &bytes, out)
                    .unwrap();
            }),
            Event::Commit(command, asker) => {
                let is_done = !matches!(self.commit(*command), Answer::Refused(_));
                if let Some((node, volume)) = asker {
                    self.schedule
                        .after(LINK, Event::Answer(node, volume, is_done));
                }
            }
            Event::Answer(node, volume, is_done) => self.at(node, |host, now, out| {
                host.on_answer(now, volume, is_done, out)
            }),
            Event::Confirm(node, begun) => {
                let catalog = self.catalog.clone();
                self.at(node, |host, now, out| {
                    host.on_confirmed(now, begun, Some(&catalog), out)
                });
            }
            Event::Publish => {
                self.is_publishing = false;
                let catalog = Arc::new(self.catalog.clone());
                for node in Vec::from_iter(self.hosts.keys().copied()) {
                    self.at(node, |host, now, out| {
                        host.on_catalog(now, Arc::clone(&catalog), out)
                    });
                }
            }
            Event::Control => self.control(),
            Event::Attach(node, volume) => {
                self.at(node, |host, now, out| host.attach(now, volume, volume, out))
            }
            Event::Reply(node, volume, outcome) => self.reply(node, volume, outcome),
        }
    }

    fn reply(&mut self, node: NodeId, volume: VolumeId, outcome: Outcome) {
        let request = match outcome {
            Outcome::Attached => ClientRequest::Read {
                offset: 0,
                length: 4096,
            },
            Outcome::Data(data) => {
                assert!(
                    data.concat() == [self.bytes.0; 4096],
                    "{volume} has lost a write"
                );
                ClientRequest::Write {
                    offset: 0,
                    data: vec![self.bytes.1; 4096].into(),
                }
            }
            Outcome::Done => return self.unwritten -= 1,
            _ => {
                return self
                    .schedule
                    .after(100 * MILLISECOND, Event::Attach(node, volume));
            }
        };
        self.at(node, |host, now, out| {
            host.submit(now, volume, Submission::Next, volume, request, out)
        });
    }

    /// Gives a living host an input, and lets it run soon.
    fn at(
        &mut self,
        node: NodeId,
        input: impl FnOnce(&mut TestHost, Time, &mut Outputs<VolumeId>),
    ) {
        let (now, mut outputs) = (self.now(), Outputs::default());
        if let Some((host, _)) = self.hosts.get_mut(&node) {
            input(host, Time(now), &mut outputs);
            self.hand_out(node, outputs, Some(now));
        }
    }

    fn wake(&mut self, node: NodeId) {
        let (now, mut outputs) = (self.now(), Outputs::default());
        let Some((host, due)) = self.hosts.get_mut(&node).filter(|it| it.1 == now) else {
            return;
        };
        *due = u64::MAX;
        host.disk_mut().advance(now);
        let again = host.run(Time(now), &mut outputs).then_some(now);
        let next = [
            again,
            host.deadline().map(|it| it.0),
            host.disk_mut().next_event(),
        ];
        self.hand_out(
            node,
            outputs,
            next.into_iter().flatten().min().map(|it| it.max(now + 1)),
        );
    }

    fn hand_out(&mut self, node: NodeId, outputs: Outputs<VolumeId>, next_run: Option<u64>) {
        self.host_events += 1;
        let (schedule, (host, due)) = (&mut self.schedule, self.hosts.get_mut(&node).unwrap());
        if let Some(at) = next_run
            .map(|it| it.next_multiple_of(LINK))
            .filter(|it| it < due)
        {
            *due = at;
            schedule.at(at, Event::Wake(node));
        }
        for frame in outputs.frames {
            schedule.after(LINK, Event::Frame(node, frame));
        }
        for (volume, outcome) in outputs.replies {
            schedule.after(0, Event::Reply(node, volume, outcome));
        }
        for (volume, proposal) in outputs.proposals {
            schedule.after(
                KVDB,
                Event::Commit(
                    host.command_for(volume, &proposal).into(),
                    Some((node, volume)),
                ),
            );
        }
        for (_, command) in outputs.commands {
            schedule.after(KVDB, Event::Commit(command.into(), None));
        }
        if outputs.confirm {
            schedule.after(KVDB, Event::Confirm(node, Time(schedule.now())));
        }
    }

    fn control(&mut self) {
        self.schedule.after(100 * MILLISECOND, Event::Control);
        let (now, now_ms) = (Time(self.now()), wall_ms(self.now()));
        let voters = &self
            .catalog
            .voters(&self.hosts.keys().copied().collect(), &BTreeSet::new());
        let mut commands =
            Vec::from_iter(self.hosts.values_mut().filter_map(|it| it.0.marks_due(now)));
        for turn in self.agenda.begin(&self.catalog, now) {
            let view = View {
                catalog: &self.catalog,
                voters,
                roster: None,
                reports: &self.reports(turn.detail),
                now,
                now_ms,
            };
            commands.extend(
                self.agenda
                    .look(turn, &view)
                    .commands
                    .into_iter()
                    .map(|it| it.0),
            );
            self.agenda.end(turn);
        }
        for command in commands {
            self.commit(command);
        }
    }

    fn reports(&self, detail: Detail) -> Reports {
        let now = Moment {
            time: Time(self.now()),
            wall_ms: wall_ms(self.now()),
        };
        let of_node = |(id, (host, _)): (&NodeId, &(TestHost, u64))| {
            let replicas = (detail == Detail::Replicas).then(|| host.status(now.time));
            let said = NodeTelemetry {
                node: id.0,
                incarnation: Incarnation(id.0.into()).to_string(),
                starts: 1,
                observed_at_ms: now.wall_ms,
                acted_on_revision: host.catalog().revision,
                volumes: replicas
                    .iter()
                    .flatten()
                    .map(|it| replica::runtime(it, *id, host.catalog(), now))
                    .collect(),
                ..NodeTelemetry::default()
            };
            (*id, report(&self.catalog, *id, &said, now.wall_ms))
        };
        self.hosts.iter().map(of_node).collect()
    }
}
