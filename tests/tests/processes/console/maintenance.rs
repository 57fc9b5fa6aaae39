//! Starting, extending and ending a maintenance on the page.

use super::browser::{Browser, Screen};
use super::steps::{page, submit};
use crate::processes::far::steps::*;
use isthmus_api::MaintenanceList;
use std::collections::BTreeMap;
use tests::{http, verify};

#[test]
fn a_maintenance_on_the_page_shows_what_a_stop_would_interrupt() {
    let options = Options::with_volume(MIB as u64).with_configuration(super::SLOW_LINKS_ARE_FINE);
    let mut cluster = Cluster::start(&options);
    cluster.add_disk(Node::B1, "d2");
    let _client = verify::open(&cluster.nbd(Node::A1), DEMO, SOON);
    let browser = Browser::start(Screen::Desk, &cluster.folder().join("tls/ca.pem"));
    browser.open(&page(&cluster, "nodes"));

    browser.click_in_row("a1", "Maintenance");
    browser.sees("dialog .plan", "It is the primary of demo");
    submit(&cluster, &browser, "Start");
    browser.sees(".maintenance", "You can stop a1 now");
    assert_ne!(cluster.volume(DEMO).unwrap().primary.as_deref(), Some("a1"));
    let first_ms = deadlines(&cluster)["a1"];
    browser.click("Extend");
    browser.select("seconds", "900");
    browser.sees("dialog .notice", "This shortens the maintenance");
    browser.select("seconds", "14400");
    submit(&cluster, &browser, "Extend");
    assert!(deadlines(&cluster)["a1"] >= first_ms + 3 * 3_600_000);

    browser.click_in_row("2 disks", "Maintenance");
    submit(&cluster, &browser, "Start");
    assert_eq!(deadlines(&cluster).len(), 3);
    let machine = "[data-key='machine b1']";
    browser.sees(machine, "Stopping b1 would interrupt service");
    browser.sees(machine, "volume demo would have no in-sync replica left");
    browser.sees(machine, "kvdb would lose its majority");
    assert!(!browser.text("main").contains("You can stop"));
    browser.inspect_both("maintenance");

    browser.click("End");
    submit(&cluster, &browser, "End");
    assert!(!deadlines(&cluster).contains_key("a1"));
    browser.sees(".maintenance:first-of-type", "machine b1");
    browser.click("End");
    submit(&cluster, &browser, "End");
    assert_eq!(deadlines(&cluster), BTreeMap::new());
}

/// When the maintenance of each node ends.
fn deadlines(cluster: &Cluster) -> BTreeMap<String, u64> {
    let list: MaintenanceList =
        http::get(cluster.addresses(Node::A1).api(), "/v1/maintenance").unwrap();
    list.items
        .into_iter()
        .map(|it| (it.node, it.until_ms))
        .collect()
}
