//! No volume takes clients with half of a restore, and a group is restored whole or not at all.

use super::jobs::{FIRST, cancel};
use super::snapshots::{WAL, Word, delete, take};
use super::*;
use crate::{JobOutcome, SnapshotCommand};

const ACCEPT: Command = Command::Snapshot(SnapshotCommand::AcceptHalfRestore { volume: DEMO });

impl Cluster {
    /// Node 2 left during the restore, and node 1 finished it.
    fn restored_alone() -> Cluster {
        let mut cluster = Cluster::writing();
        cluster.done(cluster.shrink(1, &[2]));
        cluster.say(Word::Restored, "old", DEMO);
        assert!(!cluster.demo().is_closed_by_restore());
        cluster
    }

    pub(super) fn give_up_first_site(&mut self) {
        self.done(Command::Domain(DomainCommand::Deactivate {
            domain: self.catalog.domain_of(NodeId(1)).unwrap(),
            answering: nodes(&[2, 3]),
            accepted_loss: Some([(DEMO, NodeId(2))].into()),
            name: None,
        }));
        assert_eq!(self.demo().in_sync, replicas(&[2]));
    }

    fn begin_copy_to_second(&mut self) {
        self.done(Command::Replica(ReplicaCommand::BeginCopy {
            volume: DEMO,
            epoch: self.epoch(),
            primary: replica(1),
            joining: replica(2),
        }));
    }

    /// Job 1 restores `demo` and `wal` to `old`, and `wal` is written.
    fn restoring_group() -> Cluster {
        let mut cluster = Cluster::with_two();
        cluster.raise_to_third();
        let snapshot = cluster.snapshot("old", &[DEMO, WAL]);
        cluster.done(Command::Snapshot(SnapshotCommand::RestoreGroup {
            volumes: [DEMO, WAL].into(),
            snapshot,
            before: "before".to_owned(),
            force: false,
        }));
        [DEMO, WAL].into_iter().for_each(|it| cluster.lead(it));
        for word in [Word::Cut, Word::Held] {
            for volume in [DEMO, WAL] {
                cluster.say(word, "before", volume);
            }
        }
        cluster.say(Word::Restored, "old", WAL);
        cluster
    }

    fn closed(&self) -> [bool; 2] {
        [DEMO, WAL].map(|it| self.catalog.volumes[&it].is_closed_by_restore())
    }
}

#[test]
fn a_replica_that_left_during_a_restore_finishes_or_undoes_it_before_it_serves() {
    for (deleted, target) in [
        (None, "old"),
        (Some("before"), "old"),
        (Some("old"), "before"),
    ] {
        let mut cluster = Cluster::restored_alone();
        if let Some(name) = deleted {
            cluster.done(delete(name));
        }
        cluster.give_up_first_site();
        assert_eq!(
            cluster.demo().restore.map(|it| it.to),
            Some(cluster.id(target))
        );
        assert_eq!(cluster.catalog.jobs.running().count(), 1);
        cluster.serve(2);
        cluster.say(Word::Restored, target, DEMO);
        assert!(!cluster.demo().is_closed_by_restore());
    }
}

#[test]
fn a_restore_that_an_accepted_loss_undoes_is_reported_as_failed() {
    for (deleted, target, is_undone) in [("before", "old", false), ("old", "before", true)] {
        let mut cluster = Cluster::restored_alone();
        cluster.catalog.level = Level::FOURTH;
        cluster.done(delete(deleted));
        cluster.give_up_first_site();
        let (job, _) = cluster.catalog.jobs.restore_of(DEMO).unwrap();
        cluster.serve(2);
        cluster.say(Word::Restored, target, DEMO);
        let last = cluster.demo().last_restore.clone().unwrap();
        let has_failed = matches!(cluster.outcome(job), Some(JobOutcome::Failed(_)));
        assert_eq!((last.failure.is_some(), has_failed), (is_undone, is_undone));
        assert!(!cluster.demo().is_closed_by_restore());
        let (_, snapshot) = cluster.catalog.snapshots.named(target).unwrap();
        assert!(snapshot.members.contains_key(&DEMO));
    }
}

#[test]
fn where_a_restore_cannot_be_resumed_safely_the_operator_is_asked() {
    type Doubt<'a> = &'a dyn Fn(&mut Cluster);
    let doubts: [Doubt<'_>; 2] = [
        &|it| {
            ["old", "before"]
                .into_iter()
                .for_each(|name| _ = it.done(delete(name)))
        },
        // It may have caught up, and hold newer writes.
        &Cluster::begin_copy_to_second,
    ];
    for doubt in doubts {
        let mut cluster = Cluster::restored_alone();
        doubt(&mut cluster);
        cluster.give_up_first_site();
        assert!(cluster.demo().is_half_restored());
        cluster.refused(take("mixture", &[DEMO]));
        cluster.done(ACCEPT);
        assert!(!cluster.demo().is_closed_by_restore());
    }
}

#[test]
fn a_replica_that_was_resynced_since_is_not_restored_again() {
    let mut cluster = Cluster::restored_alone();
    cluster.begin_copy_to_second();
    cluster.done(cluster.grow(1, replica(2)));
    cluster.done(cluster.shrink(1, &[2]));
    cluster.give_up_first_site();
    assert!(!cluster.demo().is_closed_by_restore());
}

#[test]
fn a_restore_that_can_go_neither_way_keeps_clients_out_until_another_succeeds() {
    let mut cluster = Cluster::writing();
    cluster.fail_restore("old");
    assert_eq!(cluster.outcome(FIRST), None);
    cluster.fail_restore("before");
    assert!(matches!(
        cluster.outcome(FIRST),
        Some(JobOutcome::Failed(_))
    ));
    for (before, is_cancelled) in [("second", true), ("third", false)] {
        assert!(cluster.demo().is_half_restored());
        cluster.done(Command::Snapshot(SnapshotCommand::Restore {
            volume: DEMO,
            snapshot: cluster.id("old"),
            before: before.to_owned(),
            force: false,
        }));
        cluster.say(Word::Cut, before, DEMO);
        if is_cancelled {
            cluster.done(cancel(cluster.catalog.jobs.restore_of(DEMO).unwrap().0));
        }
        cluster.say(
            Word::Restored,
            if is_cancelled { before } else { "old" },
            DEMO,
        );
    }
    assert!(!cluster.demo().is_closed_by_restore());
}

#[test]
fn a_forced_generation_keeps_clients_from_a_volume_that_was_being_restored() {
    let mut cluster = Cluster::writing();
    cluster.force_generation();
    assert!(cluster.demo().is_half_restored());
}

#[test]
fn a_group_takes_clients_only_when_all_are_restored() {
    let mut cluster = Cluster::restoring_group();
    assert_eq!(cluster.closed(), [true, true]);
    cluster.refused(cluster.restore("before", false));
    cluster.say(Word::Restored, "old", DEMO);
    assert_eq!(cluster.closed(), [false, false]);
    assert_eq!(cluster.outcome(FIRST), Some(JobOutcome::Succeeded));
}

#[test]
fn when_one_volume_of_a_group_fails_all_go_back() {
    let mut cluster = Cluster::restoring_group();
    cluster.fail_restore("old");
    cluster.say(Word::Restored, "before", DEMO);
    assert_eq!(cluster.closed(), [false, true]);
    cluster.say(Word::Restored, "before", WAL);
    assert_eq!(cluster.closed(), [false, false]);
    let outcome = cluster.outcome(FIRST).unwrap().to_string();
    assert_eq!(
        outcome,
        "failed: it was undone, because of volume demo: a bad block"
    );
}

#[test]
fn a_disk_that_is_reverted_after_a_restore_may_hold_half_of_it() {
    for level in [crate::Level::THIRD, crate::Level::FOURTH] {
        let mut cluster = Cluster::writing();
        cluster.catalog.level = level;
        cluster.say(Word::Restored, "old", DEMO);
        cluster.done(cluster.shrink(1, &[2]));
        cluster.done(super::evidence::returns(2, false));
        assert!(!cluster.demo().is_closed_by_restore());
        cluster.done(Command::Domain(DomainCommand::Deactivate {
            domain: cluster.catalog.domain_of(NodeId(1)).unwrap(),
            answering: nodes(&[2, 3]),
            accepted_loss: Some([(DEMO, NodeId(2))].into()),
            name: None,
        }));
        assert_eq!(
            cluster.demo().is_half_restored(),
            level == crate::Level::FOURTH
        );
        cluster.done(ACCEPT);
        assert!(!cluster.demo().is_closed_by_restore());
    }
}
