//! Random sequences of commands over a cluster small enough that they meet.

use super::snapshots::{self, Word};
use super::*;
use crate::{BootId, Durability, Handover, OnPeerLoss, SnapshotCommand, UpdateEnd};
use isthmus_engine::SnapshotId;
use proptest::prelude::*;

/// A command with its epoch and replicas still to be taken from the state it meets.
#[derive(Clone, Debug)]
struct Step {
    what: u8,
    volume: u64,
    node: u32,
    other: u32,
    domain: u32,
    /// How far the epoch or start count is off: mostly not at all.
    off: u32,
    answering: BTreeSet<u32>,
    accept: bool,
}

fn step() -> impl Strategy<Value = Step> {
    let off = prop_oneof![9 => Just(0_u32), 1 => 1_u32..3];
    (
        0_u8..38,
        1_u64..4,
        1_u32..6,
        1_u32..6,
        1_u32..4,
        off,
        proptest::collection::btree_set(1_u32..6, 0..6),
        any::<bool>(),
    )
        .prop_map(
            |(what, volume, node, other, domain, off, answering, accept)| Step {
                what,
                volume,
                node,
                other,
                domain,
                off,
                answering,
                accept,
            },
        )
}

fn command(catalog: &Catalog, step: &Step) -> Command {
    let volume = VolumeId(step.volume);
    let registered = |node: u32| {
        let incarnation = catalog
            .nodes
            .get(&NodeId(node))
            .and_then(|node| node.incarnation)
            .unwrap_or(Incarnation(u64::from(node)));
        ReplicaId {
            node: NodeId(node),
            incarnation,
        }
    };
    let record = catalog.volumes.get(&volume);
    let epoch = record.map_or(Epoch::ZERO, |record| Epoch {
        number: record.epoch.number.saturating_sub(step.off),
        ..record.epoch
    });
    let primary = record
        .and_then(|record| record.primary)
        .filter(|_| step.off == 0)
        .unwrap_or(registered(step.node));
    let domain = DomainId(step.domain);
    match step.what {
        0 => create(&format!("volume-{}", step.volume)),
        29.. => snapshot_command(catalog, step),
        26 => Command::Volume(VolumeCommand::Discard {
            volume,
            idle: step.accept.then_some(epoch),
            keep_ms: 1,
        }),
        27 => Command::Volume(VolumeCommand::Undelete {
            volume,
            name: format!("volume-{}", step.other),
        }),
        28 if step.accept => Command::Volume(VolumeCommand::Purge {
            volumes: [volume].into(),
        }),
        28 => Command::Volume(VolumeCommand::Label {
            volume,
            changes: [("a".to_owned(), (step.off == 0).then(String::new))].into(),
        }),
        1 if step.accept && step.off > 0 => Command::Volume(VolumeCommand::Delete {
            volume,
            idle: Some(epoch),
        }),
        1 if step.accept => Command::Volume(VolumeCommand::Delete { volume, idle: None }),
        1..=3 => Command::Replica(ReplicaCommand::Promote {
            volume,
            expected: epoch,
            candidate: registered(step.node),
        }),
        4 | 5 => Command::Replica(ReplicaCommand::Opened {
            volume,
            epoch,
            primary,
        }),
        6 => Command::Replica(ReplicaCommand::Shrink {
            volume,
            epoch,
            primary,
            leaving: [registered(step.node), registered(step.other)].into(),
            committed: None,
        }),
        7 => Command::Replica(ReplicaCommand::Shrink {
            volume,
            epoch,
            primary,
            leaving: [registered(step.other)].into(),
            committed: None,
        }),
        8 if step.accept => Command::Replica(ReplicaCommand::BeginCopy {
            volume,
            epoch,
            primary,
            joining: registered(step.other),
        }),
        8 => Command::Replica(ReplicaCommand::Grow {
            volume,
            epoch,
            primary,
            joining: registered(step.other),
        }),
        9 if step.accept => Command::Replica(ReplicaCommand::Renew {
            volume,
            epoch,
            primary,
        }),
        9 => Command::Replica(ReplicaCommand::Release {
            volume,
            epoch,
            primary,
            committed: None,
        }),
        10 => {
            let starts = catalog.nodes.get(&NodeId(step.node)).map_or(1, |node| {
                (node.starts + 1).saturating_sub(u64::from(step.off))
            });
            Command::Node(NodeCommand::Started {
                node: NodeId(step.node),
                incarnation: registered(step.node).incarnation,
                starts,
                boot: Some(BootId(u128::from(step.accept))),
            })
        }
        11 => started(
            step.node,
            u64::from(step.other) * 100 + u64::from(step.off),
            1,
        ),
        12 => Command::Domain(DomainCommand::Deactivate {
            domain,
            answering: step.answering.iter().map(|node| NodeId(*node)).collect(),
            accepted_loss: step.accept.then(Newest::new),
            name: None,
        }),
        13 if step.off > 0 => Command::Domain(DomainCommand::UpdateFailed {
            domain,
            reason: String::new(),
        }),
        13 => Command::Domain(DomainCommand::Deactivated {
            domain,
            proof: String::new(),
        }),
        14 => Command::Domain(DomainCommand::Activate { domain, name: None }),
        15 if step.accept => Command::Domain(DomainCommand::EndUpdate {
            update: (catalog.updates.iter().rev())
                .find(|update| update.domain == domain)
                .map_or_else(String::new, |update| update.name.clone()),
            end: match step.off {
                0 => UpdateEnd::Activated,
                _ => UpdateEnd::Failed {
                    reason: String::new(),
                },
            },
        }),
        15 => Command::Domain(DomainCommand::Activated { domain }),
        16 => Command::Volume(VolumeCommand::Publish {
            volume,
            node: NodeId(step.node),
            read_only: step.accept,
        }),
        17 => Command::Volume(VolumeCommand::Unpublish {
            volume,
            node: NodeId(step.node),
            idle: step.off > 0,
        }),
        18 if step.accept => Command::Volume(VolumeCommand::EndRelocation {
            volume,
            to: NodeId(step.node),
        }),
        18 => Command::Volume(VolumeCommand::Relocate {
            volume,
            to: NodeId(step.node),
        }),
        19 if step.accept => Command::Domain(DomainCommand::NoteFailover {
            name: catalog
                .failovers
                .back()
                .map_or_else(String::new, |report| report.name.clone()),
            positions: vec![(volume, u64::from(step.other))],
        }),
        19 => Command::Domain(DomainCommand::FailOver {
            domain,
            answering: step.answering.iter().map(|node| NodeId(*node)).collect(),
        }),
        20 if step.off > 0 => Command::Cluster(ClusterCommand::ForceGeneration {
            id: u64::from(step.other),
        }),
        20 => Command::Replica(ReplicaCommand::Name {
            volume,
            replica: registered(step.node),
        }),
        21 | 22 if step.accept => Command::Replica(ReplicaCommand::Add {
            volume,
            node: NodeId(step.node),
        }),
        21 | 22 => Command::Replica(ReplicaCommand::Remove {
            volume,
            node: NodeId(step.node),
            answering: step.answering.iter().map(|node| NodeId(*node)).collect(),
        }),
        23 if step.accept => Command::Node(NodeCommand::Remove {
            node: NodeId(step.node),
        }),
        23 => Command::Node(NodeCommand::Add {
            node: NodeId(step.node),
            record: Box::new(NodeEntry {
                name: format!("node-{}", step.node),
                domain,
                peer_address: String::new(),
                api_address: String::new(),
                nbd_address: None,
            }),
            is_diskless: false,
        }),
        24 if step.off > 0 => Command::Replica(ReplicaCommand::NoteOverwritten {
            volume,
            node: NodeId(step.node),
            writes: u64::from(step.other),
            acknowledged_writes: u64::from(step.off),
            bytes: None,
        }),
        24 => Command::Node(NodeCommand::Fence {
            node: NodeId(step.node),
        }),
        _ if step.accept => Command::Volume(VolumeCommand::Expand {
            volume,
            bytes: u64::from(step.other) << 20,
        }),
        _ => Command::Volume(VolumeCommand::ChangePolicy {
            volume,
            on_peer_loss: Some(OnPeerLoss::Suspend),
            durability: (step.off > 0).then_some(Durability::Flush),
            preferred_domain: Some((step.other < 4).then_some(domain)),
        }),
    }
}

fn snapshot_command(catalog: &Catalog, step: &Step) -> Command {
    let (volume, name) = (VolumeId(step.volume), format!("point-{}", step.other));
    let own = || catalog.snapshots.of(volume).map(|(id, _)| id);
    let snapshot = own().nth(step.off as usize).unwrap_or(SnapshotId(0));
    let cutting = catalog
        .snapshots
        .cutting(volume)
        .map_or(snapshot, |(id, _)| id);
    let word = |word, id| snapshots::word(catalog, word, id, volume);
    match (step.what, step.accept) {
        (29, _) => snapshots::take(&name, &[volume, VolumeId(step.domain.into())]),
        (30, _) => snapshots::delete(&name),
        (31 | 32, _) => word(Word::Cut, cutting),
        (33, _) => word(Word::Held, cutting),
        (34, true) => word(Word::Void, cutting),
        (34, false) => Command::Snapshot(SnapshotCommand::Fail {
            snapshot: cutting,
            why: String::new(),
        }),
        (35, _) => clones::clone(&format!("volume-{}", step.other), snapshot, volume),
        (36, force) => Command::Snapshot(SnapshotCommand::Restore {
            volume,
            snapshot,
            before: name,
            force,
        }),
        _ => word(Word::Restored, snapshot),
    }
}

/// Epochs never go back, and each change of a volume's primary to another one, or of its set, has a new one.
fn check_change(before: &Catalog, command: &Command, after: &Catalog) {
    for (id, old) in &before.snapshots {
        let mut members = old.members.keys();
        let is_back =
            |it: &VolumeId| before.is_image_dropped(*id, *it) && !after.is_image_dropped(*id, *it);
        assert!(!members.any(is_back), "a dropped image stays so");
    }
    for (id, old) in &before.volumes {
        let Some(new) = after.volumes.get(id) else {
            let is_idle = matches!(
                command,
                Command::Volume(VolumeCommand::Delete { idle: Some(_), .. })
            );
            assert!(
                old.primary.is_none() || is_idle || old.restore.is_some() || old.deletion.is_some(),
                "only a volume without a primary, or an idle one, is deleted"
            );
            assert!(
                old.deletion.is_some()
                    || matches!(command, Command::Volume(VolumeCommand::Delete { .. })),
                "{command:?} erased a volume that was not deleted"
            );
            continue;
        };
        assert!(new.epoch >= old.epoch, "{old:?} {new:?}");
        assert!(new.bytes >= old.bytes, "a volume does not shrink");
        if new.epoch == old.epoch {
            assert_eq!(
                old.in_sync, new.in_sync,
                "a set changes with the epoch only"
            );
            let opens = new.opened && !old.opened;
            assert!(
                opens || old.opened_set == new.opened_set,
                "the set to go back to changes with the epoch, or when one opens"
            );
            assert!(
                new.primary == old.primary || new.primary.is_none(),
                "a primary begins with an epoch"
            );
            assert!(
                !old.opened || new.opened,
                "only a promotion clears `opened`"
            );
        }
        if old.handover == Handover::Taken && new.handover == Handover::Released {
            assert!(
                old.opened && old.primary.is_some() && new.primary.is_none(),
                "only an opened primary's end ends the wait"
            );
        }
        if old.opened
            && old.primary.is_some()
            && new.primary != old.primary
            && new.handover == Handover::Taken
        {
            assert!(
                new.granted_set.is_superset(&old.in_sync),
                "all that granted are waited for"
            );
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1024, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_rules_hold_after_any_sequence_of_commands(steps in proptest::collection::vec(step(), 1..120), is_upgraded in any::<bool>()) {
        let mut cluster = Cluster::with_volume();
        cluster.done(started(4, 4, 1));
        if is_upgraded {
            cluster.catalog.level = crate::Level::NEWEST;
            let first = cluster.snapshot("point-1", &[DEMO]);
            if steps[0].accept {
                cluster.done(clones::clone("volume-2", first, DEMO));
            }
        }
        cluster.catalog.volumes.get_mut(&super::DEMO).unwrap().policy.durability = Durability::Flush;
        let mut copy = cluster.catalog.clone();
        for (number, step) in steps.iter().enumerate() {
            let before = cluster.catalog.clone();
            let request = Request {
                id: RequestId { client: 2, number: number as u64 },
                cause: Cause { who: "node".to_owned(), why: String::new(), at_ms: number as u64 },
                command: command(&before, step),
            };
            let answer = cluster.catalog.apply(&request);
            prop_assert_eq!(cluster.catalog.broken_rules(), Vec::<String>::new());
            check_change(&before, &request.command, &cluster.catalog);
            if matches!(answer, Answer::Refused(_)) {
                prop_assert_eq!(&before, &cluster.catalog, "a refusal changes nothing");
            } else {
                prop_assert!(cluster.catalog.revision <= before.revision + 1);
                prop_assert_eq!(cluster.catalog.revision == before.revision, before == cluster.catalog);
            }
            // A repeat of what changed something is answered from memory; a copy that applies the same comes to the same.
            let once = cluster.catalog.clone();
            if once != before {
                prop_assert_eq!(cluster.catalog.apply(&request), answer.clone());
                prop_assert_eq!(&once, &cluster.catalog);
            }
            prop_assert_eq!(copy.apply(&Request::decode(&request.encode().unwrap()).unwrap()), answer);
            prop_assert_eq!(&copy, &cluster.catalog);
            copy = Catalog::decode(&copy.encode().unwrap()).unwrap();
        }
    }
}

#[test]
fn a_policy_is_kept_as_it_was_given() {
    let mut cluster = Cluster::new();
    let policy = VolumePolicy {
        on_peer_loss: OnPeerLoss::Suspend,
        preferred_domain: Some(B),
        ..VolumePolicy::default()
    };
    cluster.done(Command::Volume(VolumeCommand::Create {
        name: "demo".to_owned(),
        bytes: 4096,
        block_bytes: 512,
        policy: policy.clone(),
        replicas_per_domain: 1,
    }));
    assert_eq!(cluster.demo().policy, policy);
}

#[test]
fn a_repeated_request_is_applied_once() {
    let mut cluster = Cluster::new();
    let cause = Cause {
        who: "node".to_owned(),
        why: String::new(),
        at_ms: 0,
    };
    let request = Request {
        id: RequestId {
            client: 2,
            number: 1,
        },
        cause,
        command: create("demo"),
    };
    let answer = cluster.catalog.apply(&request);
    let once = cluster.catalog.clone();
    assert_eq!(
        (cluster.catalog.apply(&request), cluster.catalog.clone()),
        (answer, once)
    );
}
