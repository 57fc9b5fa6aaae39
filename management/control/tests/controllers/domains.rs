use crate::cluster::{apply, done, formed, report};
use isthmus_catalog::{
    Answer, Catalog, Command, DomainCommand, DomainUpdate, NodeCommand, NodeEntry, ReplicaCommand,
    UpdateEnd, VolumeCommand, VolumePolicy,
};
use isthmus_control::domains::step::{Step, UPDATE_TIME_MAX, Update};
use isthmus_control::{Process, ReplicaReport, Reports, View};
use isthmus_engine::{DomainId, Epoch, Incarnation, NodeId, ReplicaId, Time, VolumeId};
use std::collections::BTreeSet;
use std::time::Duration;

const LEASE: Duration = Duration::from_secs(3);
const START: Time = Time(1_000_000_000_000);

/// a1 serves demo, then site-a is deactivated.
pub fn deactivating() -> (Catalog, DomainUpdate) {
    let mut catalog = formed();
    let policy = VolumePolicy::default();
    let create = Command::Volume(VolumeCommand::Create {
        name: "demo".to_owned(),
        bytes: 1 << 30,
        block_bytes: 4096,
        policy,
        replicas_per_domain: 1,
    });
    let Answer::Volume(volume) = apply(&mut catalog, 10, create) else {
        panic!("no volume")
    };
    let a1 = ReplicaId {
        node: NodeId(1),
        incarnation: Incarnation(1),
    };
    let expected = catalog.volumes[&volume].epoch;
    apply(
        &mut catalog,
        11,
        Command::Replica(ReplicaCommand::Promote {
            volume,
            expected,
            candidate: a1,
        }),
    );
    let epoch = catalog.volumes[&volume].epoch;
    apply(
        &mut catalog,
        12,
        Command::Replica(ReplicaCommand::Opened {
            volume,
            epoch,
            primary: a1,
        }),
    );
    let answering = [NodeId(2), NodeId(3)].into();
    let deactivate = Command::Domain(DomainCommand::Deactivate {
        domain: DomainId(1),
        answering,
        accepted_loss: None,
        name: None,
    });
    assert!(matches!(
        apply(&mut catalog, 13, deactivate),
        Answer::Update(_)
    ));
    let update = catalog.updates.back().unwrap().clone();
    (catalog, update)
}

/// A node that site-a gets besides.
fn one_more(catalog: &Catalog, name: &str) -> (NodeId, Box<NodeEntry>) {
    let record = NodeEntry {
        name: name.to_owned(),
        domain: DomainId(1),
        ..catalog.nodes[&NodeId(2)].clone().into()
    };
    (NodeId(4), Box::new(record))
}

pub fn reports(nodes: &[u32]) -> Reports {
    nodes
        .iter()
        .map(|node| (NodeId(*node), report(*node)))
        .collect()
}

fn step(
    update: &mut Update,
    catalog: &Catalog,
    record: &DomainUpdate,
    seen: &Reports,
    voters: &[u32],
    after: Duration,
) -> Step {
    let voters: BTreeSet<NodeId> = voters.iter().copied().map(NodeId).collect();
    update.step(
        &View {
            catalog,
            voters: &voters,
            roster: None,
            reports: seen,
            now: START + after,
            now_ms: 1_795_341_840_000 + u64::try_from(after.as_millis()).unwrap(),
        },
        record,
    )
}

fn waits(step: &Step, word: &str) {
    assert!(
        matches!(step, Step::Wait(text) if text.contains(word)),
        "{step:?}, not {word}"
    );
}

#[test]
fn a_dead_sites_fence_is_proven_by_the_lease_from_when_its_giver_had_heard() {
    let (catalog, record) = deactivating();
    let mut update = Update::new(&catalog, START, LEASE);
    let mut seen = reports(&[2, 3]);
    seen.get_mut(&NodeId(2)).unwrap().process.acted_on_revision = 1;
    waits(
        &step(
            &mut update,
            &catalog,
            &record,
            &seen,
            &[2],
            Duration::from_secs(60),
        ),
        "b1 has yet to learn",
    );
    let seen = reports(&[2, 3]);
    let heard = Duration::from_secs(61);
    waits(
        &step(&mut update, &catalog, &record, &seen, &[2], heard),
        "run out",
    );
    waits(
        &step(&mut update, &catalog, &record, &seen, &[2], heard + LEASE),
        "run out",
    );
    let done = step(
        &mut update,
        &catalog,
        &record,
        &seen,
        &[2],
        heard + LEASE + LEASE / 100,
    );
    assert_eq!(proof(done), "a1's last lease ended 10:05:04.030 UTC");
}

fn proof(step: Step) -> String {
    match step {
        Step::End(UpdateEnd::Deactivated { proof }) => proof,
        step => panic!("nothing is proven: {step:?}"),
    }
}

#[test]
fn the_proof_says_how_many_volumes_each_survivor_has_updated() {
    let (catalog, record) = deactivating();
    let epoch = catalog.volumes[&VolumeId(1)].epoch;
    let mut update = Update::new(&catalog, START, LEASE);
    let mut seen = reports(&[1, 2, 3]);
    let hold = |seen: &mut Reports, number| {
        let replica = ReplicaReport {
            epoch: Epoch { number, ..epoch },
            ..ReplicaReport::default()
        };
        seen.get_mut(&NodeId(2)).unwrap().replicas = [(VolumeId(1), replica)].into();
    };
    hold(&mut seen, epoch.number - 1);
    let look = |update: &mut Update, seen: &Reports| {
        step(update, &catalog, &record, seen, &[2], Duration::ZERO)
    };
    waits(
        &look(&mut update, &seen),
        "b1 has yet to apply the deactivation",
    );
    hold(&mut seen, epoch.number);
    assert_eq!(
        proof(look(&mut update, &seen)),
        "b1 has applied the deactivation to 1 volume; a1 confirmed at 00:00:00.001 UTC that it serves nothing"
    );
}

#[test]
fn only_the_word_of_who_kvdb_knows_proves_anything() {
    let (catalog, record) = deactivating();
    let look = |seen: &Reports, after| {
        let mut update = Update::new(&catalog, START, LEASE);
        step(&mut update, &catalog, &record, seen, &[2], Duration::ZERO);
        step(&mut update, &catalog, &record, seen, &[2], after)
    };
    let of_another_store = |node: u32| {
        let mut report = report(node);
        report.process.incarnation = Some(Incarnation(77));
        report
    };
    // Another process than the one that served says that it serves nothing.
    let mut seen = reports(&[1, 2, 3]);
    seen.insert(NodeId(1), of_another_store(1));
    waits(&look(&seen, Duration::ZERO), "run out");
    // Another one than the giver says that it has acted: on some other cluster's news, perhaps.
    let mut seen = reports(&[2, 3]);
    seen.insert(NodeId(2), of_another_store(2));
    waits(&look(&seen, LEASE * 2), "b1 has yet to learn");
}

#[test]
fn time_proves_nothing_of_a_node_that_never_registered() {
    let (mut catalog, record) = deactivating();
    let (node, record_of) = one_more(&catalog, "a2");
    let add = Command::Node(NodeCommand::Add {
        node,
        record: record_of,
        is_diskless: false,
    });
    assert_eq!(apply(&mut catalog, 20, add), Answer::Done);
    let seen = reports(&[1, 2, 3]);
    let look = |catalog: &Catalog| {
        let mut update = Update::new(catalog, START, LEASE);
        step(&mut update, catalog, &record, &seen, &[2], Duration::ZERO);
        step(&mut update, catalog, &record, &seen, &[2], LEASE * 2)
    };
    waits(&look(&catalog), "a2 has never registered with this cluster");
    let fence = Command::Node(NodeCommand::Fence { node });
    assert_eq!(apply(&mut catalog, 21, fence), Answer::Done);
    assert!(proof(look(&catalog)).contains("an operator marked a2 as off"));
}

#[test]
fn a_silent_primary_elsewhere_may_still_take_what_the_domains_nodes_forward() {
    let (mut catalog, record) = deactivating();
    let (node, record_of) = one_more(&catalog, "worker-1");
    let add = Command::Node(NodeCommand::Add {
        node,
        record: record_of,
        is_diskless: true,
    });
    assert_eq!(apply(&mut catalog, 20, add), Answer::Done);
    let b1 = ReplicaId {
        node: NodeId(2),
        incarnation: Incarnation(2),
    };
    let promote = Command::Replica(ReplicaCommand::Promote {
        volume: VolumeId(1),
        expected: catalog.volumes[&VolumeId(1)].epoch,
        candidate: b1,
    });
    assert!(!matches!(
        apply(&mut catalog, 21, promote),
        Answer::Refused(_)
    ));
    let look = |seen: &Reports| {
        let mut update = Update::new(&catalog, START, LEASE);
        step(&mut update, &catalog, &record, seen, &[2], Duration::ZERO)
    };
    waits(&look(&reports(&[1, 3])), "b1 has yet to learn");
    let is_done = look(&reports(&[1, 2, 3]));
    assert!(matches!(is_done, Step::End(_)), "{is_done:?}");
}

#[test]
fn a_primary_elsewhere_must_have_heard_although_every_node_of_the_domain_holds_a_replica() {
    let (mut catalog, record) = deactivating();
    let promote = Command::Replica(ReplicaCommand::Promote {
        volume: VolumeId(1),
        expected: catalog.volumes[&VolumeId(1)].epoch,
        candidate: ReplicaId {
            node: NodeId(2),
            incarnation: Incarnation(2),
        },
    });
    done(&mut catalog, promote);
    let look = |acted_on_revision| {
        let mut seen = reports(&[1, 2, 3]);
        seen.get_mut(&NodeId(2)).unwrap().process.acted_on_revision = acted_on_revision;
        let mut update = Update::new(&catalog, START, LEASE);
        step(&mut update, &catalog, &record, &seen, &[2], Duration::ZERO)
    };
    // a1 serves nothing itself, but it may forward clients to b1 while its disk hangs.
    waits(&look(1), "b1 has yet to learn");
    assert!(proof(look(catalog.revision)).contains("a1 confirmed"));
}

#[test]
fn a_site_whose_node_was_declared_off_needs_no_wait() {
    let (mut catalog, record) = deactivating();
    let fence = Command::Node(NodeCommand::Fence { node: NodeId(1) });
    assert_eq!(apply(&mut catalog, 20, fence), Answer::Done);
    let mut update = Update::new(&catalog, START, LEASE);
    let seen = reports(&[2, 3]);
    let done = step(&mut update, &catalog, &record, &seen, &[2], Duration::ZERO);
    assert_eq!(proof(done), "an operator marked a1 as off");
}

/// a1's, as it serves.
fn replica() -> ReplicaReport {
    ReplicaReport {
        may_serve: true,
        ..ReplicaReport::default()
    }
}

#[test]
fn a_site_that_says_that_it_serves_nothing_needs_no_wait() {
    let (catalog, record) = deactivating();
    let mut update = Update::new(&catalog, START, LEASE);
    let mut seen = reports(&[1, 2, 3]);
    seen.get_mut(&NodeId(1))
        .unwrap()
        .replicas
        .insert(VolumeId(1), replica());
    waits(
        &step(&mut update, &catalog, &record, &seen, &[2], Duration::ZERO),
        "run out",
    );
    let done = step(
        &mut update,
        &catalog,
        &record,
        &reports(&[1, 2, 3]),
        &[2],
        Duration::ZERO,
    );
    assert!(
        matches!(done, Step::End(UpdateEnd::Deactivated { .. })),
        "{done:?}"
    );
}

#[test]
fn a_diskless_node_holds_no_fence_up_once_those_who_could_serve_it_have_heard() {
    let (mut catalog, record) = deactivating();
    let (node, record_of) = one_more(&catalog, "worker-1");
    let add = Command::Node(NodeCommand::Add {
        node,
        record: record_of,
        is_diskless: true,
    });
    assert_eq!(apply(&mut catalog, 20, add), Answer::Done);
    let heard_of_it = |seen: &mut Reports, node: u32, revision| {
        let report = seen.get_mut(&NodeId(node)).unwrap();
        report.process.acted_on_revision = revision;
    };
    let look = |seen: &Reports| {
        let mut update = Update::new(&catalog, START, LEASE);
        step(&mut update, &catalog, &record, seen, &[2], Duration::ZERO)
    };
    // The diskless node is silent, and the primary at the other site has not heard: it may take its requests still.
    let mut seen = reports(&[1, 2, 3]);
    heard_of_it(&mut seen, 2, 1);
    waits(&look(&seen), "b1 has yet to learn");
    heard_of_it(&mut seen, 2, u64::MAX);
    assert!(matches!(look(&seen), Step::End(_)), "{:?}", look(&seen));
    // It says itself that it has acted: what it sent before may still be taken there.
    seen.insert(NodeId(4), report(4));
    heard_of_it(&mut seen, 2, 1);
    waits(&look(&seen), "b1 has yet to learn");
    heard_of_it(&mut seen, 2, u64::MAX);
    assert!(matches!(look(&seen), Step::End(_)), "{:?}", look(&seen));
}

#[test]
fn a_node_with_a_store_holds_a_fence_up_while_what_it_forwards_may_be_served() {
    let (mut catalog, record) = deactivating();
    let (node, record_of) = one_more(&catalog, "a2");
    let add = Command::Node(NodeCommand::Add {
        node,
        record: record_of,
        is_diskless: false,
    });
    assert_eq!(apply(&mut catalog, 20, add), Answer::Done);
    let started = Command::Node(NodeCommand::Started {
        node,
        incarnation: Incarnation(4),
        starts: 1,
        boot: None,
    });
    assert_eq!(apply(&mut catalog, 21, started), Answer::Done);
    let mut seen = reports(&[1, 2, 3]);
    seen.insert(NodeId(4), report(4));
    let hears = |seen: &mut Reports, revision| {
        let report = seen.get_mut(&NodeId(2)).unwrap();
        report.process.acted_on_revision = revision;
    };
    let look = |seen: &Reports| {
        let mut update = Update::new(&catalog, START, LEASE);
        step(&mut update, &catalog, &record, seen, &[2], Duration::ZERO)
    };
    hears(&mut seen, 1);
    waits(&look(&seen), "b1 has yet to learn");
    hears(&mut seen, u64::MAX);
    assert!(matches!(look(&seen), Step::End(_)), "{:?}", look(&seen));
}

#[test]
fn who_can_serve_nothing_holds_no_update_up() {
    let (mut catalog, record) = deactivating();
    let (node, record_of) = one_more(&catalog, "worker-1");
    let add = Command::Node(NodeCommand::Add {
        node,
        record: record_of,
        is_diskless: true,
    });
    assert_eq!(apply(&mut catalog, 20, add), Answer::Done);
    let look = |catalog: &Catalog, record: &DomainUpdate, change: fn(&mut Reports)| {
        let mut update = Update::new(catalog, START, LEASE);
        let mut seen = reports(&[1, 2, 3]);
        change(&mut seen);
        step(&mut update, catalog, record, &seen, &[2], Duration::ZERO)
    };
    fn said(seen: &mut Reports, node: u32) -> &mut Process {
        &mut seen.get_mut(&NodeId(node)).unwrap().process
    }
    // The witness has stopped to follow kvdb, or a new disk is in a node that has not registered with it.
    let witness_is_late = |seen: &mut Reports| said(seen, 3).acted_on_revision = 1;
    let is_done = look(&catalog, &record, witness_is_late);
    assert!(matches!(is_done, Step::End(_)), "{is_done:?}");
    let is_new = |seen: &mut Reports| {
        said(seen, 2).acted_on_revision = 1;
        said(seen, 2).incarnation = Some(Incarnation(77));
    };
    let is_done = look(&catalog, &record, is_new);
    assert!(matches!(is_done, Step::End(_)), "{is_done:?}");
}

#[test]
fn a_deactivation_is_not_done_before_the_votes_have_moved() {
    let (catalog, record) = deactivating();
    let mut update = Update::new(&catalog, START, LEASE);
    let seen = reports(&[1, 2, 3]);
    waits(
        &step(
            &mut update,
            &catalog,
            &record,
            &seen,
            &[1, 2, 3],
            Duration::ZERO,
        ),
        "votes move to b1",
    );
    waits(
        &step(
            &mut update,
            &catalog,
            &record,
            &seen,
            &[2, 3],
            Duration::ZERO,
        ),
        "votes move to b1",
    );
    let late = step(
        &mut update,
        &catalog,
        &record,
        &seen,
        &[1, 2, 3],
        UPDATE_TIME_MAX,
    );
    assert!(
        matches!(late, Step::End(UpdateEnd::Failed { .. })),
        "{late:?}"
    );
}

#[test]
fn an_activation_waits_for_a_node_that_has_caught_up_and_for_the_votes() {
    let (mut catalog, _) = deactivating();
    apply(
        &mut catalog,
        20,
        Command::Domain(DomainCommand::Deactivated {
            domain: DomainId(1),
            proof: "test".to_owned(),
        }),
    );
    apply(
        &mut catalog,
        21,
        Command::Domain(DomainCommand::Activate {
            domain: DomainId(1),
            name: None,
        }),
    );
    let record = catalog.updates.back().unwrap().clone();
    let mut update = Update::new(&catalog, START, LEASE);
    waits(
        &step(
            &mut update,
            &catalog,
            &record,
            &reports(&[2, 3]),
            &[2],
            Duration::ZERO,
        ),
        "start a1",
    );
    let mut seen = reports(&[1, 2, 3]);
    seen.get_mut(&NodeId(1)).unwrap().process.acted_on_revision = 1;
    waits(
        &step(&mut update, &catalog, &record, &seen, &[2], Duration::ZERO),
        "a1 catches up",
    );
    let seen = reports(&[1, 2, 3]);
    waits(
        &step(&mut update, &catalog, &record, &seen, &[2], Duration::ZERO),
        "votes move",
    );
    let done = step(
        &mut update,
        &catalog,
        &record,
        &seen,
        &[1, 2, 3],
        Duration::ZERO,
    );
    assert_eq!(done, Step::End(UpdateEnd::Activated));
}

/// After a generation was forced in an inactive site, whose other one is gone: it has to become active to serve.
#[test]
fn an_activation_does_not_wait_for_the_votes_of_nodes_that_do_not_answer() {
    let (mut catalog, _) = deactivating();
    let domain = DomainId(1);
    let proof = String::new();
    apply(
        &mut catalog,
        14,
        Command::Domain(DomainCommand::Deactivated { domain, proof }),
    );
    apply(
        &mut catalog,
        15,
        Command::Domain(DomainCommand::Activate { domain, name: None }),
    );
    let record = catalog.updates.back().unwrap().clone();
    let mut update = Update::new(&catalog, START, LEASE);
    let seen = reports(&[1, 3]);
    let mut vote = |voters: &[u32]| {
        let after = Duration::from_secs(1);
        step(&mut update, &catalog, &record, &seen, voters, after)
    };
    waits(&vote(&[1]), "votes move");
    assert_eq!(vote(&[1, 3]), Step::End(UpdateEnd::Activated));
}
