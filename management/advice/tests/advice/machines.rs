//! Placement and votes on machines with several nodes.

use isthmus_advice::descriptions;
use isthmus_catalog::*;
use isthmus_engine::{DomainId, Incarnation, NodeId, VolumeId};
use std::collections::BTreeSet;

const GIB: u64 = 1 << 30;

/// One site with a node for each letter, which names its machine. `w` is a witness.
pub fn site(machines: &str) -> Catalog {
    let mut catalog = Catalog {
        cluster_id: 1,
        next_volume: 1,
        level: Level::NEWEST,
        ..Catalog::default()
    };
    for (id, role) in [(1, DomainRole::Data), (2, DomainRole::Witness)] {
        let record = DomainRecord {
            name: format!("d{id}"),
            role,
            state: DomainState::Active,
            since_ms: 0,
            created_ms: 0,
        };
        catalog.domains.insert(DomainId(id), record);
    }
    for (id, machine) in (1..).zip(machines.chars()) {
        let entry = NodeEntry {
            name: format!("n{id}"),
            domain: DomainId(1 + u32::from(machine == 'w')),
            peer_address: String::new(),
            api_address: String::new(),
            nbd_address: None,
        };
        let record = NodeRecord {
            incarnation: Some(Incarnation(1)),
            machine: Some(machine.into()),
            ..entry.into()
        };
        catalog.nodes.insert(NodeId(id), record);
    }
    catalog
}

pub fn accepts(catalog: &mut Catalog, command: Command) -> bool {
    let id = RequestId {
        client: 1,
        number: catalog.revision,
    };
    let cause = Cause {
        who: String::new(),
        why: String::new(),
        at_ms: 1,
    };
    let request = Request::decode(&Request { id, cause, command }.encode().unwrap()).unwrap();
    let answer = catalog.apply(&request);
    assert_eq!(
        Catalog::decode(&catalog.encode().unwrap()).unwrap(),
        *catalog
    );
    !matches!(answer, Answer::Refused(_))
}

/// Returns the new volume's nodes.
pub fn create(catalog: &mut Catalog, bytes: u64, placement: &Placement) -> Option<Vec<u32>> {
    let id = VolumeId(catalog.next_volume);
    let command = VolumeCommand::CreatePlaced {
        name: format!("v{}", id.0),
        bytes,
        block_bytes: 512,
        policy: VolumePolicy::default(),
        placement: Box::new(placement.clone()),
    };
    accepts(catalog, Command::Volume(command)).then(|| {
        catalog.volumes[&id]
            .replicas
            .iter()
            .map(|it| it.0)
            .collect()
    })
}

/// From each node's free bytes and clients.
fn measured(disks: &[(u64, u32)]) -> Placement {
    let disks = disks.iter().map(|&(free_bytes, clients)| DiskLoad {
        free_bytes,
        clients,
    });
    Placement {
        disks: (1..).map(NodeId).zip(disks).collect(),
        ..Placement::new(1, None)
    }
}

fn replace(old: u32, new: u32) -> Command {
    Command::Replica(ReplicaCommand::Replace {
        volume: VolumeId(1),
        old: NodeId(old),
        new: NodeId(new),
    })
}

#[test]
fn a_machine_gets_a_second_replica_only_to_replace_its_first() {
    let mut catalog = site("aabbw");
    assert_eq!(create(&mut catalog, GIB, &Placement::new(3, None)), None);
    assert_eq!(
        create(&mut catalog, GIB, &Placement::new(2, None)).unwrap(),
        [1, 3]
    );
    let (volume, node) = (VolumeId(1), NodeId(2));
    assert!(!accepts(
        &mut catalog,
        Command::Replica(ReplicaCommand::Add { volume, node })
    ));
    assert!(!accepts(&mut catalog, replace(1, 4)));
    assert!(!accepts(&mut catalog.vacated(node), replace(1, 2)));
    assert!(accepts(&mut catalog, replace(1, 2)));
    assert_eq!(catalog.doubled_replica(&catalog.volumes[&volume]), None);
    for (name, is_valid) in [("w", false), ("B", false), ("b", true)] {
        let command = NodeCommand::SetMachine {
            node,
            machine: Some(name.to_owned()),
        };
        assert_eq!(accepts(&mut catalog, Command::Node(command)), is_valid);
    }
    assert_eq!(
        catalog.doubled_replica(&catalog.volumes[&volume]),
        Some(NodeId(3))
    );
}

#[test]
fn a_burst_with_one_measurement_spreads_by_free_space() {
    let (mut catalog, placement) = (
        site("aaaa"),
        measured(&[(100 * GIB, 0), (200 * GIB, 0), (400 * GIB, 0)]),
    );
    for _ in 0..70 {
        create(&mut catalog, GIB, &placement).unwrap();
    }
    assert_eq!(
        [1, 2, 3, 4].map(|it| catalog.volumes.replicas_on(NodeId(it))),
        [10, 20, 40, 0]
    );
}

#[test]
fn clients_and_large_volumes_count_as_load() {
    assert_eq!(
        create(&mut site("aa"), GIB, &measured(&[(GIB, 1), (GIB, 0)])).unwrap(),
        [2]
    );
    let (mut catalog, equal) = (site("aa"), measured(&[(GIB - 4096, 0), (GIB, 0)]));
    assert_eq!(
        [100, 1, 100].map(|it| create(&mut catalog, it * GIB, &equal).unwrap()[0]),
        [1, 2, 2]
    );
    let extreme = measured(&[(0, u32::MAX), (u64::MAX, u32::MAX)]);
    assert_eq!(
        create(&mut catalog, Catalog::VOLUME_BYTES_MAX, &extreme).unwrap(),
        [2]
    );
}

#[test]
fn a_disk_selector_binds_moves_and_travels_with_a_backup() {
    let (mut catalog, fast) = (site("abc"), Placement::new(1, Some("tier=nvme".to_owned())));
    assert_eq!(create(&mut catalog, GIB, &fast), None);
    for node in [NodeId(2), NodeId(3)] {
        let changes = [("tier".to_owned(), Some("nvme".to_owned()))].into();
        assert!(accepts(
            &mut catalog,
            Command::Node(NodeCommand::Label { node, changes })
        ));
    }
    for wrong in [String::new(), "tier\n".to_owned(), ["tier"; 30].join(",")] {
        assert_eq!(
            create(&mut catalog, GIB, &Placement::new(1, Some(wrong))),
            None
        );
    }
    assert_eq!(create(&mut catalog, GIB, &fast).unwrap(), [2]);
    assert!(!accepts(&mut catalog, replace(2, 1)));
    assert!(accepts(&mut catalog, replace(2, 3)));
    let described = descriptions::describe(&catalog, VolumeId(1), GIB).unwrap();
    let (copy, notes) = descriptions::new_volume(&catalog, "copy", &described);
    assert_eq!((copy.disk_selector, notes.len()), (fast.disk_selector, 0));
    let (copy, notes) = descriptions::new_volume(&site("a"), "copy", &described);
    assert_eq!((copy.disk_selector, notes.len()), (None, 1));
}

#[test]
fn votes_spread_over_machines_and_then_stay() {
    for (machines, expected) in [
        ("aaabbcw", [1, 4, 6]),
        ("aaabbw", [1, 4, 6]),
        ("aaabb", [1, 2, 4]),
        ("aaaw", [1, 2, 3]),
    ] {
        let catalog = site(machines);
        let all = BTreeSet::from_iter(catalog.nodes.keys().copied());
        let voters = catalog.voters(&all, &[1, 2, 3].map(NodeId).into());
        assert_eq!(voters, expected.map(NodeId).into(), "{machines}");
        assert_eq!(catalog.voters(&all, &voters), voters, "{machines}");
    }
}

#[test]
fn an_undeletion_respects_the_overcommit_limit() {
    for level in [Level::THIRD, Level::FOURTH] {
        let (mut catalog, volume) = (Catalog { level, ..site("a") }, VolumeId(1));
        catalog.upkeep.overcommit_percent_max = Some(100);
        catalog.upkeep.disk_bytes.insert(NodeId(1), GIB);
        create(&mut catalog, GIB, &Placement::new(1, None)).unwrap();
        let discard = VolumeCommand::Discard {
            volume,
            idle: None,
            keep_ms: 1000,
        };
        assert!(accepts(&mut catalog, Command::Volume(discard)));
        let plan = |it: &Catalog| isthmus_advice::deleted::undeletion(it, "1", None, false);
        let (_, overtaken) = plan(&catalog).unwrap();

        create(&mut catalog, GIB, &Placement::new(1, None)).unwrap();
        assert!(plan(&catalog).is_err());
        assert_eq!(accepts(&mut catalog, overtaken), level == Level::THIRD);
    }
}

#[test]
fn nodes_on_one_address_draw_a_warning_until_their_machines_are_named() {
    for (ip, machines, warns) in [
        ("10.0.0.1", [None, None], true),
        ("127.0.0.1", [None, None], false),
        ("10.0.0.1", [None, Some("n1")], false),
        ("10.0.0.1", [Some("x"), Some("y")], false),
    ] {
        let mut catalog = site("ab");
        for (id, machine) in (1..).zip(machines) {
            let node = catalog.nodes.get_mut(&NodeId(id)).unwrap();
            (node.peer_address, node.machine) = (format!("{ip}:{id}"), machine.map(String::from));
        }
        let finding = isthmus_advice::machines::shared_address(&catalog);
        assert_eq!(finding.is_some(), warns, "{ip} {machines:?}");
    }
}
