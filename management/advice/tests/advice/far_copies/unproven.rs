//! When a copy without a chosen replica may be deleted.

use super::*;
use isthmus_advice::far::{unproven, view};
use isthmus_advice::telemetry::replica;

/// As after a recovery of kvdb.
fn with_unproven_copy() -> Cluster {
    let mut cluster = Cluster::receiving();
    cluster.catalog.level = Level::FOURTH;
    let mut volume = cluster.catalog.volumes[&DB].clone();
    volume.is_set_void = true;
    cluster.catalog.volumes.insert(DB, volume);
    cluster
}

#[test]
fn a_copy_is_not_deleted_while_a_replica_may_be_chosen() {
    let refusal = |facts: &Facts| Some(unproven::check_deletion(facts, DB).err()?.error.next);
    let mut cluster = with_unproven_copy();
    let mut facts = cluster.facts();
    assert_eq!(refusal(&facts), None, "its node has no replica");

    let replica = serde_json::json!({
        "volume": DB.0, "epoch": [0, 1], "role": "Idle", "may_serve": false, "committed_seq": 0, "clients": 0, "whole": true,
    });
    let said = &mut facts.observations.get_mut(&NODE).unwrap().runtime;
    said.as_mut().unwrap().volumes = vec![serde_json::from_value(replica).unwrap()];
    assert!(refusal(&facts).unwrap().contains("recover volume db"));

    let said = &mut facts.observations.get_mut(&NODE).unwrap().runtime;
    said.as_mut().unwrap().volumes = vec![replica::closed(DB, "a file is immutable")];
    assert!(refusal(&facts).unwrap().contains("explain volume db"));

    facts.observations.clear();
    assert!(refusal(&facts).unwrap().contains("fence node f1"));
    cluster
        .catalog
        .nodes
        .get_mut(&NODE)
        .unwrap()
        .is_declared_off = true;
    facts.whole_catalog = Arc::new(cluster.catalog);
    assert_eq!(refusal(&facts), None);
}

#[test]
fn the_advice_says_what_a_deletion_gives_up() {
    let next = |role| {
        let mut cluster = with_unproven_copy();
        cluster.catalog.far.protections["shop"].standing.role = role;
        let shown = view::protections(&cluster.facts()).remove(0);
        let mut steps = shown.problems.into_iter().map(|it| it.next);
        steps.find(|it| it.contains("delete volume db")).unwrap()
    };
    assert!(next(Role::Receiver).contains("may have its points"));
    let superseded = next(Role::Superseded);
    assert!(superseded.contains("may have writes that the peer lacks"));
    assert!(superseded.contains("then domain-ctl reverse protection shop"));
}

#[test]
fn below_level_4_the_advice_leads_to_finishing_the_upgrade() {
    let mut cluster = with_unproven_copy();
    cluster.catalog.level = Level::THIRD;
    let facts = cluster.facts();
    let problems = view::protections(&facts).remove(0).problems;
    assert!(problems.iter().any(|it| {
        it.next
            .contains("upgrade finish and then domain-ctl delete volume db")
    }));
    let refusal = unproven::check_deletion(&facts, DB).unwrap_err();
    assert!(refusal.error.next.contains("upgrade finish"));
}
