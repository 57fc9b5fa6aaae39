//! Two data nodes and a witness.

use isthmus_catalog::{
    Answer, Catalog, Cause, ClusterCommand, Command, DomainRecord, DomainRole, DomainState, Level,
    NodeCommand, NodeEntry, RequestId, VolumeCommand, VolumePolicy,
};
use isthmus_control::{Controller, Findings, Process, Report, Reports, View};
use isthmus_engine::{DomainId, Incarnation, NodeId, Time, VolumeId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub const NODES: [(u32, &str, &str); 3] = [
    (1, "a1", "site-a"),
    (2, "b1", "site-b"),
    (3, "w1", "witness"),
];

/// Of a node that is well, and has acted on everything.
pub fn report(node: u32) -> Report {
    Report {
        snapshots_read: [].into(),
        transfers: [].into(),
        secret_keys: [].into(),
        schedule_bytes: [].into(),
        process: Process {
            incarnation: Some(Incarnation(u64::from(node))),
            starts: 1,
            acted_on_revision: u64::MAX,
            has_kvdb: true,
        },
        heard_at_ms: 1,
        uptime: Duration::from_secs(1),
        clock_ms: None,
        is_short_of_room: false,
        is_at_limit: false,
        space: None,
        rotation: None,
        terms: None,
        sessions: Some(BTreeSet::new()),
        replicas: BTreeMap::new(),
    }
}

pub fn apply(catalog: &mut Catalog, number: u64, command: Command) -> Answer {
    let cause = Cause {
        who: "test".to_owned(),
        why: String::new(),
        at_ms: 1_000,
    };
    catalog.apply(&isthmus_catalog::Request {
        id: RequestId { client: 1, number },
        cause,
        command,
    })
}

/// A formed cluster whose nodes have registered.
pub fn formed() -> Catalog {
    let mut catalog = Catalog::default();
    let domains = NODES.map(|(id, _, domain)| {
        let role = if id == 3 {
            DomainRole::Witness
        } else {
            DomainRole::Data
        };
        let record = DomainRecord {
            name: domain.to_owned(),
            role,
            state: DomainState::Active,
            since_ms: 1_000,
            created_ms: 1_000,
        };
        (DomainId(id), record)
    });
    let nodes = NODES.map(|(id, name, _)| {
        let record = NodeEntry {
            name: name.to_owned(),
            domain: DomainId(id),
            peer_address: format!("127.0.0.1:{}", 9539 + id),
            api_address: format!("127.0.0.1:{}", 9439 + id),
            nbd_address: (id != 3).then(|| format!("127.0.0.1:{}", 10808 + id)),
        };
        (NodeId(id), record)
    });
    let form = Command::Cluster(ClusterCommand::Form {
        cluster_name: "test".to_owned(),
        cluster_id: 7,
        domains: domains.to_vec(),
        nodes: nodes.to_vec(),
        level: Level::FIRST,
    });
    assert_eq!(apply(&mut catalog, 1, form), Answer::Done);
    for (id, ..) in NODES {
        let started = Command::Node(NodeCommand::Started {
            node: NodeId(id),
            incarnation: Incarnation(u64::from(id)),
            starts: 1,
            boot: None,
        });
        assert!(!matches!(
            apply(&mut catalog, 1 + u64::from(id), started),
            Answer::Refused(_)
        ));
    }
    catalog
}

/// Applies a command that is not refused.
pub fn done(catalog: &mut Catalog, command: Command) {
    let answer = apply(catalog, 100 + catalog.revision, command);
    assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
    assert_eq!(catalog.broken_rules(), Vec::<String>::new());
}

/// The cluster at the newest level, with these volumes, numbered from 1. None has a primary.
pub fn with_volumes(names: &[&str]) -> Catalog {
    let mut catalog = formed();
    catalog.level = Level::NEWEST;
    for name in names {
        let create = VolumeCommand::Create {
            name: (*name).to_owned(),
            bytes: 4096,
            block_bytes: 512,
            policy: VolumePolicy::default(),
            replicas_per_domain: 1,
        };
        done(&mut catalog, Command::Volume(create));
    }
    catalog
}

/// Makes a1 the volume's primary.
pub fn serve(catalog: &mut Catalog, volume: VolumeId) {
    let mut record = catalog.volumes[&volume].clone();
    record.primary = record.in_sync.first().copied();
    (record.served, record.granted_set) = (true, record.in_sync.clone());
    catalog.volumes.insert(volume, record);
}

/// What the nodes that answer let a controller decide at this second.
pub fn look(
    controller: &mut dyn Controller,
    catalog: &Catalog,
    reports: &Reports,
    second: u64,
) -> Findings {
    controller.look(&View {
        catalog,
        voters: &[1, 2, 3].map(NodeId).into(),
        roster: None,
        reports,
        now: Time(0) + Duration::from_secs(second),
        now_ms: u64::MAX,
    })
}
