//! Lives, marks, and what becomes of a store that went back.

use super::*;
use crate::{
    BootId, Committed, Finding, Handover, Holding, Level, LockId, NodeTerms, Renewal, Sighting,
    Start,
};
use isthmus_engine::{Position, Seq};

const fn life(count: u64, random: u64) -> u64 {
    count | random << 32
}

fn start(node: u32, starts: u64, earlier: &[u64]) -> Box<Start> {
    Box::new(Start {
        replica: replica(node),
        starts,
        earlier: earlier.to_vec(),
        boot: BootId(1),
        lock: LockId(1),
        terms: NodeTerms {
            newest: Level::NEWEST,
            lease_ms: 3000,
        },
        renewal: None,
    })
}

fn renewed(node: u32) -> ReplicaId {
    ReplicaId {
        incarnation: Incarnation(100),
        ..replica(node)
    }
}

pub(super) fn returns(node: u32, with_all: bool) -> Command {
    let (mut start, former) = (start(node, life(3, 3), &[]), replica(node).incarnation);
    start.replica = renewed(node);
    start.renewal = Some(Renewal {
        former,
        seat: former,
        finding: Finding::Life,
        copied_ms: 0,
        with_all,
    });
    Command::Node(NodeCommand::Start(start))
}

fn through(seq: u64) -> Committed {
    Committed {
        last: Position {
            epoch: Epoch::ZERO,
            seq: Seq(seq),
        },
        digest: None,
    }
}

impl Cluster {
    /// Node 1 serves, and has marked record 5.
    fn marked() -> Cluster {
        let mut cluster = Cluster::with_volume();
        cluster.catalog.level = Level::NEWEST;
        for node in 1..=3 {
            cluster.done(Command::Node(NodeCommand::Start(start(
                node,
                life(2, 7),
                &[1],
            ))));
        }
        cluster.serve(1);
        cluster.sights(replica(1), Sighting::Committed(through(5)));
        cluster
    }

    fn sights(&mut self, replica: ReplicaId, sighting: Sighting) {
        let sightings = vec![(DEMO, self.epoch(), sighting)];
        self.done(Command::Replica(ReplicaCommand::NoteMarks {
            replica,
            sightings,
        }));
    }
}

#[test]
fn another_past_is_refused_at_every_try_and_unheard_starts_are_not() {
    for (second, is_refused) in [(life(2, 8), true), (life(2, 7), false)] {
        let mut earlier = vec![1, second];
        for count in 3..13 {
            let answer = Cluster::marked().apply(Command::Node(NodeCommand::Start(start(
                2,
                life(count, 9),
                &earlier,
            ))));
            assert_eq!(
                matches!(answer, Answer::Refused(Refusal::RolledBack { .. })),
                is_refused
            );
            earlier.push(life(count, 9));
        }
    }
}

#[test]
fn a_store_that_went_back_leaves_the_set_and_its_old_incarnation_is_over() {
    let mut cluster = Cluster::marked();
    cluster.done(returns(2, false));
    assert_eq!(cluster.demo().in_sync, replicas(&[1]));
    assert_eq!(cluster.catalog.seat_of(NodeId(2)), Some(Incarnation(2)));
    cluster.refused(Command::Node(NodeCommand::Start(start(
        2,
        life(9, 9),
        &[life(2, 7)],
    ))));
    let bytes = cluster.catalog.encode().unwrap();
    assert_eq!(Catalog::decode(&bytes).unwrap(), cluster.catalog);
}

#[test]
fn only_the_same_boot_and_lock_spare_the_next_primary_a_lease() {
    for (boot, lock, handover) in [
        (1, 1, Handover::Released),
        (2, 1, Handover::Taken),
        (1, 2, Handover::Taken),
    ] {
        let (mut cluster, mut start) = (Cluster::marked(), start(1, life(3, 1), &[life(2, 7)]));
        (start.boot, start.lock) = (BootId(boot), LockId(lock));
        cluster.done(Command::Node(NodeCommand::Start(start)));
        assert_eq!(cluster.demo().handover, handover);
        assert!(!cluster.demo().granted_set.contains(&replica(1)));
    }
}

#[test]
fn a_primary_behind_the_mark_throws_nobody_out() {
    let mut cluster = Cluster::marked();
    let epoch = cluster.epoch();
    let shrink = |seq| {
        Command::Replica(ReplicaCommand::Shrink {
            volume: DEMO,
            epoch,
            primary: replica(1),
            leaving: replicas(&[2]),
            committed: Some(through(seq)),
        })
    };
    cluster.refused(shrink(4));
    cluster.done(shrink(6));
    cluster.sights(replica(2), Sighting::Committed(through(9)));
    assert_eq!(cluster.catalog.mark(DEMO).unwrap().committed, through(6));
}

#[test]
fn a_stranded_volume_goes_on_only_without_loss_or_where_all_were_restored() {
    let (older, marked) = (
        Holding::Older(through(4).last),
        Holding::Marked(through(5).last),
    );
    for case @ (is_released, with_all, holding, goes_on) in [
        (true, [false, false], marked, true),
        (false, [false, false], marked, false),
        (true, [false, false], older, false),
        (true, [true, false], older, false),
        (true, [false, true], older, false),
        (true, [true, true], older, true),
    ] {
        let mut cluster = Cluster::marked();
        if is_released {
            cluster.done(Command::Replica(ReplicaCommand::Release {
                volume: DEMO,
                epoch: cluster.epoch(),
                primary: replica(1),
                committed: Some(through(5)),
            }));
        }
        cluster.done(returns(2, with_all[0]));
        cluster.done(returns(1, with_all[1]));
        cluster.sights(renewed(1), Sighting::Holds(Holding::Older(through(3).last)));
        assert!(cluster.catalog.is_unproven(DEMO), "{case:?}");
        cluster.sights(renewed(2), Sighting::Holds(holding));
        assert_eq!(
            cluster.demo().in_sync == [renewed(2)].into(),
            goes_on,
            "{case:?}"
        );
        assert_eq!(cluster.catalog.is_unproven(DEMO), !goes_on, "{case:?}");
    }
}
