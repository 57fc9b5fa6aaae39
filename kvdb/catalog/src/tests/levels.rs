//! The cluster's level: when it rises, and what is refused before and after.

use super::*;
use crate::{BootId, Level, NodeReport, NodeTerms, Obstacle};
use std::collections::BTreeMap;
use std::time::Duration;

const SECOND: Level = Level(2);

fn terms(newest: Level, lease_ms: u32) -> NodeTerms {
    NodeTerms { newest, lease_ms }
}

fn report(starts: u64, newest: Level, lease_ms: u32) -> NodeReport {
    let terms = terms(newest, lease_ms);
    NodeReport { starts, terms }
}

/// Of the three nodes that have started.
pub(super) fn reports() -> BTreeMap<NodeId, NodeReport> {
    let known = (1..=3).map(|node| (NodeId(node), report(1, SECOND, 3000)));
    known.collect()
}

pub(super) fn raise(reports: BTreeMap<NodeId, NodeReport>) -> Command {
    Command::Cluster(ClusterCommand::RaiseLevel {
        to: SECOND,
        reports,
    })
}

fn started_with(node: u32, starts: u64, terms: NodeTerms) -> Command {
    Command::Node(NodeCommand::StartedWith {
        node: NodeId(node),
        incarnation: Incarnation(u64::from(node)),
        starts,
        boot: BootId(1),
        terms,
    })
}

fn refusal(answer: &Answer) -> String {
    match answer {
        Answer::Refused(Refusal::Invalid(text)) => text.clone(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_level_rises_only_when_every_node_that_was_started_knows_it() {
    let mut cluster = Cluster::new();
    let mut silent = reports();
    silent.remove(&NodeId(2));
    assert!(refusal(&cluster.apply(raise(silent))).contains("node-2 does not answer"));
    let mut older = reports();
    older.insert(NodeId(3), report(1, Level::FIRST, 3000));
    assert!(refusal(&cluster.apply(raise(older.clone()))).contains("node-3 knows level 1"));
    let plan = cluster.catalog.plan_level(&older);
    assert_eq!(plan.to, Level::FIRST);
    let waits_for = [(1, SECOND), (2, SECOND), (3, Level::FIRST)];
    let waits_for = waits_for.map(|(node, level)| (NodeId(node), Obstacle::Older(level)));
    assert_eq!(plan.waits_for, BTreeMap::from(waits_for));
    cluster.done(raise(reports()));
    assert_eq!(cluster.catalog.level, SECOND);
    assert_eq!(cluster.catalog.lease_max(), Some(Duration::from_secs(3)));
}

/// It may have gone back to the older version since it spoke.
#[test]
fn what_a_node_said_before_it_was_started_anew_does_not_count() {
    let mut cluster = Cluster::new();
    cluster.done(started(2, 2, 2));
    let answer = cluster.apply(raise(reports()));
    assert!(refusal(&answer).contains("node-2 does not answer"));
}

#[test]
fn a_node_that_is_declared_off_does_not_hold_the_level_down() {
    let mut cluster = Cluster::new();
    cluster.done(Command::Node(NodeCommand::Fence { node: NodeId(2) }));
    let mut others = reports();
    others.remove(&NodeId(2));
    cluster.done(raise(others));
    // It comes back with the version that it had.
    let answer = cluster.apply(started(2, 2, 2));
    assert!(refusal(&answer).contains("node node-2 runs a version of isthmusd that knows level 1"));
    cluster.done(started_with(2, 2, terms(SECOND, 5000)));
    assert_eq!(cluster.catalog.lease_max(), Some(Duration::from_secs(5)));
}

#[test]
fn nothing_of_a_level_is_done_before_it() {
    let mut cluster = Cluster::new();
    let answer = cluster.apply(started_with(1, 2, terms(SECOND, 3000)));
    assert!(refusal(&answer).contains("this needs level 2 of the cluster"));
}

#[test]
fn the_longest_lease_is_that_of_the_last_starts() {
    let mut cluster = Cluster::new();
    let mut longer = reports();
    longer.insert(NodeId(1), report(1, SECOND, 30_000));
    cluster.done(raise(longer));
    assert_eq!(cluster.catalog.lease_max(), Some(Duration::from_secs(30)));
    cluster.done(started_with(1, 2, terms(SECOND, 2000)));
    assert_eq!(cluster.catalog.lease_max(), Some(Duration::from_secs(3)));
    // The same start, said again, changes nothing.
    cluster.done(started_with(1, 2, terms(SECOND, 9000)));
    assert_eq!(cluster.catalog.lease_max(), Some(Duration::from_secs(3)));
}

/// The envelope's schema is at byte 4.
#[test]
fn a_catalog_is_written_as_all_nodes_of_its_level_read_it() {
    let mut cluster = Cluster::with_volume();
    let bytes = cluster.catalog.encode().unwrap();
    assert_eq!(bytes[4..6], [6, 0]);
    assert_eq!(Catalog::decode(&bytes).unwrap(), cluster.catalog);
    cluster.done(raise(reports()));
    let bytes = cluster.catalog.encode().unwrap();
    assert_eq!(bytes[4..6], [11, 0]);
    assert_eq!(Catalog::decode(&bytes).unwrap(), cluster.catalog);
}
