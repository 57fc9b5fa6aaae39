//! Every member of a `flush` volume may have lost its cache (I17).

use super::*;
use crate::{
    BootId, Committed, Durability, Holding, LockId, LossCause, NodeTerms, Sighting, Start,
};
use isthmus_engine::{Position, Seq};

impl Cluster {
    /// Node 1 serves a `flush` volume.
    fn flushing(level: Level) -> Cluster {
        let mut cluster = Cluster::new();
        cluster.catalog.level = level;
        cluster.loses_cache(1);
        cluster.loses_cache(2);
        cluster.done(create("demo"));
        cluster.done(Command::Volume(VolumeCommand::ChangePolicy {
            volume: DEMO,
            on_peer_loss: None,
            durability: Some(Durability::Flush),
            preferred_domain: None,
        }));
        cluster.serve(1);
        cluster
    }

    fn loses_cache(&mut self, node: u32) {
        let starts = self.catalog.nodes[&NodeId(node)].starts + 1;
        self.done(Command::Node(NodeCommand::Start(Box::new(Start {
            replica: replica(node),
            starts,
            earlier: Vec::new(),
            boot: BootId(starts.into()),
            lock: LockId(1),
            terms: NodeTerms {
                newest: Level::NEWEST,
                lease_ms: 3000,
            },
            renewal: None,
        }))));
    }

    fn log_ends(&mut self, node: u32, number: u32, seq: u64) {
        let epoch = Epoch {
            generation: 0,
            number,
        };
        let seq = Seq(seq);
        let holds = Sighting::Holds(Holding::Marked(Position { epoch, seq }));
        self.done(Command::Replica(ReplicaCommand::NoteMarks {
            replica: replica(node),
            sightings: vec![(DEMO, self.epoch(), holds)],
        }));
        let bytes = self.catalog.encode().unwrap();
        assert_eq!(Catalog::decode(&bytes).unwrap(), self.catalog);
    }
}

#[test]
fn the_longest_log_leads_whoever_starts_first_and_the_loss_is_announced() {
    for (first, second) in [(1, 2), (2, 1)] {
        for (longer, shorter) in [(1, 2), (2, 1)] {
            let mut cluster = Cluster::flushing(Level::THIRD);
            cluster.loses_cache(first);
            cluster.loses_cache(second);
            // A later epoch counts before the length.
            cluster.log_ends(shorter, 1, 9);
            cluster.refused(cluster.promote(shorter));
            cluster.refused(cluster.promote(longer));
            cluster.log_ends(longer, 2, 7);
            cluster.refused(cluster.promote(shorter));
            let loss = cluster.demo().loss.clone().unwrap();
            assert_eq!(loss.cause, LossCause::Caches { last: Seq(7) });
            assert_eq!(loss.survivors, nodes(&[longer]));
            let event = &cluster.catalog.audit.back().unwrap().what;
            assert!(event.starts_with("LOSS: volume demo"), "{event}");
            cluster.serve(longer);
        }
    }
}

#[test]
fn a_report_is_void_when_a_cache_is_lost_again() {
    let mut cluster = Cluster::flushing(Level::THIRD);
    cluster.loses_cache(1);
    cluster.loses_cache(2);
    cluster.log_ends(1, 1, 9);
    cluster.loses_cache(1);
    cluster.log_ends(2, 1, 7);
    cluster.log_ends(1, 1, 5);
    assert_eq!(cluster.demo().rebooted, replicas(&[1]));
}

#[test]
fn a_node_that_is_declared_off_is_not_waited_for() {
    let mut cluster = Cluster::flushing(Level::THIRD);
    cluster.loses_cache(1);
    cluster.loses_cache(2);
    cluster.log_ends(2, 1, 7);
    cluster.done(Command::Node(NodeCommand::Fence { node: NodeId(1) }));
    assert!(cluster.demo().log_ends.is_empty(), "it reports again");
    cluster.log_ends(2, 1, 7);
    cluster.done(cluster.promote(2));
}

#[test]
fn a_member_that_was_declared_off_leaves_the_set_once_the_longest_log_is_known() {
    let mut cluster = Cluster::flushing(Level::THIRD);
    cluster.loses_cache(1);
    cluster.loses_cache(2);
    cluster.done(Command::Node(NodeCommand::Fence { node: NodeId(1) }));
    assert_eq!(cluster.demo().opened_set, replicas(&[1, 2]));
    cluster.log_ends(2, 1, 7);
    assert_eq!(cluster.demo().in_sync, replicas(&[2]));
    cluster.serve(2);
}

#[test]
fn a_volume_that_was_released_with_everything_durable_loses_nothing() {
    let mut cluster = Cluster::flushing(Level::THIRD);
    cluster.done(Command::Replica(ReplicaCommand::Release {
        volume: DEMO,
        epoch: cluster.epoch(),
        primary: replica(1),
        committed: Some(Committed::default()),
    }));
    cluster.loses_cache(1);
    cluster.loses_cache(2);
    cluster.serve(1);
    assert_eq!(cluster.demo().loss, None);
}

#[test]
fn a_failover_is_reported_as_lossy_if_its_survivor_loses_its_cache_before_it_opens() {
    for has_opened in [false, true] {
        let mut cluster = Cluster::flushing(Level::THIRD);
        cluster.done(Cluster::deactivate(A, &[2, 3]));
        if has_opened {
            cluster.serve(2);
        }
        cluster.loses_cache(2);
        cluster.log_ends(2, 1, 7);
        let report = cluster.catalog.failovers.back().unwrap();
        assert_eq!(report.volumes[0].lost, !has_opened);
        assert!(cluster.demo().loss.is_some());
    }
}

#[test]
fn level_two_keeps_its_released_rule() {
    let mut cluster = Cluster::flushing(Level::SECOND);
    cluster.loses_cache(1);
    cluster.loses_cache(2);
    cluster.serve(1);
    assert_eq!(cluster.demo().loss, None);
}
