//! The catalog's codec, and what a decoded request does when it is applied: no request may stop a node, since it would stop
//! every node (I10).

mod evidence;
mod points;

pub use points::Histories;

use isthmus_catalog::{
    Answer, BootId, Catalog, Cause, ClusterCommand, Command, DomainCommand, DomainRecord,
    DomainRole, DomainState, Durability, Level, Newest, NodeCommand, NodeEntry, OnPeerLoss,
    Refusal, ReplicaCommand, Request, RequestId, UpdateEnd, VolumeCommand, VolumePolicy,
};
use isthmus_engine::{DomainId, Epoch, Incarnation, NodeId, ReplicaId, VolumeId};
use std::collections::BTreeSet;

use super::envelope;
use crate::random::Random;
use crate::target::{Expect, Target, Verdict};

/// serde takes a length's word for 1 MiB at most; a value in memory is larger than its bytes by some factor.
pub(super) fn memory_bytes_max(input_bytes: usize) -> usize {
    (4 << 20) + 256 * input_bytes
}

/// [`Catalog::decode`].
pub struct CatalogBytes;

impl Target for CatalogBytes {
    fn name(&self) -> &'static str {
        "catalog"
    }

    fn seed(&mut self, random: &mut Random) -> Vec<u8> {
        catalog(random).encode().expect("a small catalog")
    }

    fn reseal(&self, bytes: &mut Vec<u8>, _: &mut Random) {
        envelope::reseal(bytes);
    }

    fn memory_bytes_max(&self, input_bytes: usize) -> usize {
        memory_bytes_max(input_bytes)
    }

    fn is_sealed(&self) -> bool {
        true
    }

    fn refuses_prefixes(&self) -> bool {
        true
    }

    fn run(&mut self, input: &[u8], _: Expect) -> Verdict {
        let Ok(catalog) = Catalog::decode(input) else {
            return Verdict::Refused;
        };
        let again = catalog.encode().expect("what was decoded fits");
        assert_eq!(Catalog::decode(&again).as_ref(), Ok(&catalog));
        // What a snapshot of a peer brings may break rules; looking at it must not panic.
        let _ = catalog.broken_rules();
        Verdict::Accepted
    }
}

/// [`Request::decode`], then [`Catalog::apply`].
pub struct Requests {
    catalogs: Vec<Catalog>,
}

impl Requests {
    /// With some catalogs to apply requests to.
    #[must_use]
    pub fn new() -> Requests {
        let mut random = Random::new(1);
        let mut catalogs = vec![Catalog::default()];
        catalogs.extend((0..15).map(|_| catalog(&mut random)));
        Requests { catalogs }
    }
}

impl Default for Requests {
    fn default() -> Requests {
        Requests::new()
    }
}

impl Target for Requests {
    fn name(&self) -> &'static str {
        "catalog-request"
    }

    fn share(&self) -> u64 {
        48
    }

    fn seed(&mut self, random: &mut Random) -> Vec<u8> {
        request(random).encode().expect("a small request")
    }

    fn reseal(&self, bytes: &mut Vec<u8>, _: &mut Random) {
        envelope::reseal(bytes);
    }

    fn memory_bytes_max(&self, input_bytes: usize) -> usize {
        memory_bytes_max(input_bytes)
    }

    fn is_sealed(&self) -> bool {
        true
    }

    fn refuses_prefixes(&self) -> bool {
        true
    }

    fn run(&mut self, input: &[u8], _: Expect) -> Verdict {
        let Ok(request) = Request::decode(input) else {
            return Verdict::Refused;
        };
        let again = request.encode().expect("what was decoded fits");
        assert_eq!(Request::decode(&again).as_ref(), Ok(&request));
        // Which one it meets follows from the input, so that a replay meets the same.
        let choice = crc32fast::hash(input) as usize % self.catalogs.len();
        apply_checked(&self.catalogs[choice], &request);
        Verdict::Accepted
    }
}

fn apply_checked(before: &Catalog, request: &Request) -> Catalog {
    let mut after = before.clone();
    let answer = after.apply(request);
    assert_eq!(after.broken_rules(), Vec::<String>::new());
    if matches!(answer, Answer::Refused(_)) {
        assert_eq!(before, &after, "a refusal changes nothing");
    }
    assert!(after.revision <= before.revision + 1);
    let bytes = after.encode().expect("a catalog within its bounds fits");
    assert_eq!(Catalog::decode(&bytes).as_ref(), Ok(&after));
    after
}

/// [`Answer::decode`].
pub struct Answers;

impl Target for Answers {
    fn name(&self) -> &'static str {
        "catalog-answer"
    }

    fn seed(&mut self, random: &mut Random) -> Vec<u8> {
        let answer = match random.below(5) {
            0 => Answer::Done,
            1 => Answer::Volume(VolumeId(random.number())),
            2 => Answer::Epoch(epoch(random)),
            3 => Answer::Update(random.name()),
            _ => Answer::Refused(Refusal::WouldLose {
                domain: random.name(),
                volumes: (0..random.below(4)).map(|_| random.name()).collect(),
            }),
        };
        answer.encode().expect("a small answer")
    }

    fn reseal(&self, bytes: &mut Vec<u8>, _: &mut Random) {
        envelope::reseal(bytes);
    }

    fn memory_bytes_max(&self, input_bytes: usize) -> usize {
        memory_bytes_max(input_bytes)
    }

    fn is_sealed(&self) -> bool {
        true
    }

    fn refuses_prefixes(&self) -> bool {
        true
    }

    fn run(&mut self, input: &[u8], _: Expect) -> Verdict {
        let Ok(answer) = Answer::decode(input) else {
            return Verdict::Refused;
        };
        let again = answer.encode().expect("what was decoded fits");
        assert_eq!(Answer::decode(&again).as_ref(), Ok(&answer));
        if let Answer::Refused(refusal) = answer {
            assert!(!refusal.to_string().contains("{}"));
        }
        Verdict::Accepted
    }
}

/// A catalog that random commands came to, some of them refused.
pub(super) fn catalog(random: &mut Random) -> Catalog {
    let mut catalog = Catalog::default();
    let mut number = 0;
    let mut apply = |command: Command, random: &mut Random| {
        number += 1;
        catalog.apply(&Request {
            id: RequestId { client: 1, number },
            cause: cause(random),
            command,
        });
        catalog.clone()
    };
    apply(form(), random);
    for node in 1..=5 {
        let started = Command::Node(NodeCommand::Started {
            node: NodeId(node),
            incarnation: Incarnation(u64::from(node)),
            starts: 1,
            boot: None,
        });
        apply(started, random);
    }
    for _ in 0..random.below(3) {
        apply(create(random), random);
    }
    let mut now = apply(create(random), random);
    for _ in 0..random.below(12) {
        let command = command(&now, random);
        now = apply(command, random);
    }
    now
}

/// A catalog, and requests that come one after the other, each made for what the ones before have come to.
#[must_use]
pub fn log(seed: u64, length: usize) -> (Catalog, Vec<Request>) {
    let mut random = Random::new(seed);
    let start = catalog(&mut random);
    let mut now = start.clone();
    let requests = (0..length as u64).map(|number| {
        let request = Request {
            id: RequestId { client: 2, number },
            cause: cause(&mut random),
            command: command(&now, &mut random),
        };
        now.apply(&request);
        request
    });
    let requests = requests.collect();
    (start, requests)
}

/// A request that some catalog takes, or nearly.
pub(super) fn request(random: &mut Random) -> Request {
    let catalog = catalog(&mut Random::new(random.below(16)));
    Request {
        id: RequestId {
            client: random.next_u64(),
            number: random.number(),
        },
        cause: cause(random),
        command: command(&catalog, random),
    }
}

fn cause(random: &mut Random) -> Cause {
    Cause {
        who: random.name(),
        why: random.name(),
        at_ms: random.number(),
    }
}

fn epoch(random: &mut Random) -> Epoch {
    Epoch {
        generation: random.below(2) as u32,
        number: random.number() as u32,
    }
}

fn domain(id: u32, role: DomainRole) -> (DomainId, DomainRecord) {
    let record = DomainRecord {
        name: format!("site-{id}"),
        role,
        state: DomainState::Active,
        since_ms: 0,
        created_ms: 0,
    };
    (DomainId(id), record)
}

fn node(id: u32, domain: u32) -> (NodeId, NodeEntry) {
    let record = NodeEntry {
        name: format!("node-{id}"),
        domain: DomainId(domain),
        peer_address: format!("10.0.0.{id}:9540"),
        api_address: String::new(),
        nbd_address: (domain < 3).then(|| format!("10.0.0.{id}:10809")),
    };
    (NodeId(id), record)
}

/// Nodes 1 and 4 in one data domain, 2 and 5 in the other, 3 the witness.
pub(super) fn form() -> Command {
    Command::Cluster(ClusterCommand::Form {
        cluster_name: "fuzzed".to_owned(),
        cluster_id: 7,
        domains: vec![
            domain(1, DomainRole::Data),
            domain(2, DomainRole::Data),
            domain(3, DomainRole::Witness),
        ],
        nodes: vec![node(1, 1), node(2, 2), node(3, 3), node(4, 1), node(5, 2)],
        level: Level::FIRST,
    })
}

pub(super) fn create(random: &mut Random) -> Command {
    Command::Volume(VolumeCommand::Create {
        name: random.name(),
        bytes: (random.below(100) + 1) << 20,
        block_bytes: if random.once_in(2) { 512 } else { 4096 },
        policy: VolumePolicy {
            on_peer_loss: if random.once_in(4) {
                OnPeerLoss::Suspend
            } else {
                OnPeerLoss::Degrade
            },
            durability: if random.once_in(2) {
                Durability::Flush
            } else {
                Durability::Acknowledged
            },
            preferred_domain: random.once_in(3).then_some(DomainId(1)),
        },
        replicas_per_domain: 1,
    })
}

fn command(catalog: &Catalog, random: &mut Random) -> Command {
    let volume = VolumeId(random.below(4));
    let record = catalog.volumes.get(&volume);
    let replica = |random: &mut Random| {
        let node = random.below(6) as u32;
        ReplicaId {
            node: NodeId(node),
            incarnation: Incarnation(u64::from(node)),
        }
    };
    let epoch = record.map_or_else(|| epoch(random), |record| record.epoch);
    let primary = record
        .and_then(|record| record.primary)
        .unwrap_or_else(|| replica(random));
    let domain = DomainId(random.below(5) as u32);
    let nodes = |random: &mut Random| -> BTreeSet<NodeId> {
        (0..random.below(6))
            .map(|_| NodeId(random.below(6) as u32))
            .collect()
    };
    match random.below(40) {
        31.. => evidence::command(catalog, (volume, epoch, primary), random),
        0 => form(),
        1 => create(random),
        2 if random.once_in(2) => Command::Volume(VolumeCommand::Delete {
            volume,
            idle: Some(epoch),
        }),
        2 => Command::Volume(VolumeCommand::Delete { volume, idle: None }),
        3..=5 => Command::Replica(ReplicaCommand::Promote {
            volume,
            expected: epoch,
            candidate: replica(random),
        }),
        6..=7 => Command::Replica(ReplicaCommand::Opened {
            volume,
            epoch,
            primary,
        }),
        8 => Command::Replica(ReplicaCommand::Shrink {
            volume,
            epoch,
            primary,
            leaving: (0..random.below(3)).map(|_| replica(random)).collect(),
            committed: None,
        }),
        9 => Command::Replica(ReplicaCommand::Grow {
            volume,
            epoch,
            primary,
            joining: replica(random),
        }),
        10 => Command::Replica(ReplicaCommand::Renew {
            volume,
            epoch,
            primary,
        }),
        11 if random.once_in(4) => Command::Replica(ReplicaCommand::CaughtUp {
            volume,
            epoch,
            primary,
            replicas: [primary].into(),
        }),
        11 => Command::Replica(ReplicaCommand::Release {
            volume,
            epoch,
            primary,
            committed: None,
        }),
        12 if random.once_in(2) => Command::Node(NodeCommand::Started {
            node: NodeId(random.below(7) as u32),
            incarnation: Incarnation(random.number()),
            starts: random.number(),
            boot: Some(BootId(u128::from(random.below(3)))),
        }),
        12 => Command::Node(NodeCommand::Started {
            node: NodeId(random.below(7) as u32),
            incarnation: Incarnation(random.number()),
            starts: random.number(),
            boot: None,
        }),
        13 => Command::Domain(DomainCommand::Deactivate {
            domain,
            answering: nodes(random),
            accepted_loss: random.once_in(2).then(Newest::new),
            name: None,
        }),
        14 => Command::Domain(DomainCommand::Deactivated {
            domain,
            proof: random.name(),
        }),
        15 => Command::Domain(DomainCommand::Activate { domain, name: None }),
        16 => Command::Domain(DomainCommand::Activated { domain }),
        17 => Command::Volume(VolumeCommand::Expand {
            volume,
            bytes: random.number(),
        }),
        18 => Command::Volume(VolumeCommand::Publish {
            volume,
            node: primary.node,
            read_only: random.once_in(2),
        }),
        19 => Command::Volume(VolumeCommand::Unpublish {
            volume,
            node: primary.node,
            idle: random.once_in(2),
        }),
        20 if random.once_in(2) => Command::Volume(VolumeCommand::EndRelocation {
            volume,
            to: replica(random).node,
        }),
        20 => Command::Volume(VolumeCommand::Relocate {
            volume,
            to: replica(random).node,
        }),
        21 => Command::Domain(DomainCommand::FailOver {
            domain,
            answering: nodes(random),
        }),
        22 => Command::Domain(DomainCommand::NoteFailover {
            name: random.name(),
            positions: vec![(volume, random.number())],
        }),
        23 => Command::Node(NodeCommand::Add {
            node: NodeId(random.below(9) as u32),
            record: Box::new(NodeEntry {
                name: random.name(),
                domain,
                peer_address: random.name(),
                api_address: random.name(),
                nbd_address: random.once_in(2).then(|| random.name()),
            }),
            is_diskless: true,
        }),
        24 => Command::Node(NodeCommand::Fence { node: primary.node }),
        25 => Command::Domain(DomainCommand::Activate {
            name: Some(random.name()),
            domain,
        }),
        26 => Command::Domain(DomainCommand::Deactivate {
            name: Some(random.name()),
            domain,
            answering: nodes(random),
            accepted_loss: random.once_in(2).then(Newest::new),
        }),
        27 => Command::Replica(ReplicaCommand::NoteOverwritten {
            volume,
            node: primary.node,
            writes: random.number(),
            acknowledged_writes: random.number(),
            bytes: random.once_in(2).then(|| random.number()),
        }),
        28 => Command::Domain(DomainCommand::Deactivate {
            name: random.once_in(2).then(|| random.name()),
            domain,
            answering: nodes(random),
            accepted_loss: Some([(volume, primary.node)].into()),
        }),
        29 => Command::Domain(DomainCommand::EndUpdate {
            update: (catalog.updates.back())
                .map_or_else(|| random.name(), |last| last.name.clone()),
            end: match random.below(3) {
                0 => UpdateEnd::Deactivated {
                    proof: random.name(),
                },
                1 => UpdateEnd::Activated,
                _ => UpdateEnd::Failed {
                    reason: random.name(),
                },
            },
        }),
        _ => Command::Domain(DomainCommand::UpdateFailed {
            domain,
            reason: random.name(),
        }),
    }
}
