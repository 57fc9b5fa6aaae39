//! The days that a site has left, and when the verdict warns of them.

use isthmus_advice::facts::Facts;
use isthmus_advice::observation::Observation;
use isthmus_advice::telemetry::NodeTelemetry;
use isthmus_advice::upkeep::capacity;
use isthmus_catalog::{Catalog, DomainRecord, DomainRole, DomainState, NodeEntry, VolumeRecord};
use isthmus_engine::{DomainId, NodeId, VolumeId};
use std::sync::Arc;

/// The days left, and whether they draw a warning, for one node with 140 bytes free whose data was 100 bytes two days ago.
fn outlook(provisioned: u64, data: u64, answers: bool) -> (Option<u64>, bool) {
    let (mut catalog, domain, node) = (Catalog::default(), DomainId(1), NodeId(1));
    let site = DomainRecord {
        name: "site-a".to_owned(),
        role: DomainRole::Data,
        state: DomainState::Active,
        since_ms: 0,
        created_ms: 0,
    };
    let entry = NodeEntry {
        name: "a1".to_owned(),
        domain,
        peer_address: String::new(),
        api_address: String::new(),
        nbd_address: None,
    };
    let volume = VolumeRecord {
        bytes: provisioned,
        replicas: [node].into(),
        ..VolumeRecord::default()
    };
    catalog.domains.insert(domain, site);
    catalog.nodes.insert(node, entry.into());
    catalog.volumes.insert(VolumeId(1), volume);
    catalog
        .upkeep
        .usage
        .insert(domain, vec![(0, 100), (2 * 86_400_000, data)]);
    let runtime = Some(NodeTelemetry {
        store_bytes_total: Some(300),
        store_bytes_free: Some(140),
        ..NodeTelemetry::default()
    });
    let seen = Observation {
        runtime,
        answers,
        ..Observation::default()
    };
    let list = capacity::list(&Facts {
        whole_catalog: Arc::new(catalog.clone()),
        catalog: Arc::new(catalog),
        confirmed: true,
        observations: [(node, seen)].into(),
        kvdb: Default::default(),
        this_node: node,
        now_ms: 0,
    });
    let history = list.items[0].history.iter();
    let history = Vec::from_iter(history.map(|it| (it.at_ms, it.used_bytes)));
    assert_eq!(history, [(0, 100), (2 * 86_400_000, data)]);
    (
        list.items[0].days_left,
        capacity::finding(&list.items[0]).is_some(),
    )
}

#[test]
fn a_site_that_can_fill_within_two_weeks_draws_a_warning() {
    assert_eq!(outlook(1000, 120, true), (Some(14), false));
    assert_eq!(outlook(1000, 140, true), (Some(7), true));
    assert_eq!(outlook(140, 140, true), (Some(7), false));
}

#[test]
fn no_days_are_counted_without_growth_or_without_an_answer() {
    for (data, answers) in [(100, true), (50, true), (140, false)] {
        assert_eq!(outlook(1000, data, answers), (None, false));
    }
}
