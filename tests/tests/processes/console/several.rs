//! The table of volumes: long names in it, and changes of several volumes at once.

use super::browser::{Browser, ENTER, Screen};
use super::steps::page;
use super::volumes::MARKUP;
use crate::processes::backups::store::{Store, backups};
use crate::processes::far::steps::*;
use isthmus_api::ObservedSnapshot;
use serde_json::json;

const LONG: &str = "pvc-3f2a9c1e-7b4d-4e8a-9c55-0d1e2f3a4b5c";
const LONG_LABEL: &str = "app.kubernetes.io/instance=shop-postgresql-primary-production";
/// The texts in the table that take more than one line.
const WRAPPED: &str = "
    const texts = document.createTreeWalker(document.querySelector('tbody'), NodeFilter.SHOW_TEXT);
    const wrapped = [];
    while (texts.nextNode()) {
        const range = new Range();
        range.selectNode(texts.currentNode);
        if (range.getClientRects().length > 1) wrapped.push(texts.currentNode.data);
    }
    return wrapped;";

#[test]
fn the_page_changes_the_selected_volumes_and_shows_each_result() {
    let options = Options::with_volume(MIB as u64)
        .and_volume("shop-db", MIB as u64, &[])
        .and_volume("shop-wal", MIB as u64, &[])
        .and_volume(LONG, 64 << 20, &[])
        .with_configuration(super::SLOW_LINKS_ARE_FINE);
    let cluster = Cluster::start(&options);
    let store = Store::start();
    store.add_to(&cluster);
    run(&cluster, &format!("label volume {LONG} {LONG_LABEL}"));
    run(&cluster, "publish volume shop-db --node a1");
    let browser = Browser::start(Screen::Desk, &cluster.folder().join("tls/ca.pem"));
    browser.open(&page(&cluster, "volumes"));
    browser.sees("tbody", LONG_LABEL);
    assert_eq!(browser.run(WRAPPED), json!([]));

    browser.tick("Select all on this page");
    browser.sees(".selection", "4 volumes selected");
    browser.inspect_both("selection");
    browser.fill("search", "shop-");
    browser.tick(&format!("Select {LONG}"));
    browser.sees(".selection", "2 volumes selected; 1 hidden by the search");
    label_and_copy(&cluster, &browser);
    one_volume_refuses(&cluster, &browser);
}

fn label_and_copy(cluster: &Cluster, browser: &Browser) {
    let finish = |button| {
        browser.click(button);
        browser.sees("dialog", "Done for 2 volumes");
        browser.click("Close");
    };
    browser.click("Labels");
    browser.fill("labels", "tier=db old=yes");
    browser.fill("reason", MARKUP);
    browser.run_command(cluster, "");
    browser.fill("labels", &format!("gold{ENTER}"));
    browser.sees("dialog [role=alert]", "label 'gold' is incomplete");
    browser.fill("labels", "app=shop old-");
    finish("Save");
    let labels = |name| json!(cluster.volume(name).unwrap().labels);
    let expected = json!({"app": "shop", "tier": "db"});
    assert_eq!(
        ["shop-db", "shop-wal", DEMO].map(labels),
        [expected.clone(), expected, json!({})]
    );

    browser.click("Take snapshot");
    browser.fill("name", "both");
    browser.run_command(cluster, "--help");
    finish("Take");
    let group: ObservedSnapshot = cluster.get(&["describe", "snapshot", "both"]).unwrap();
    let names = Vec::from_iter(group.snapshot.volumes.iter().map(|it| &it.name));
    assert_eq!(names, ["shop-db", "shop-wal"]);

    browser.click("Back up");
    browser.run_command(cluster, "--help");
    finish("Back up");
    let saved = backups(cluster);
    let names = Vec::from_iter(saved[0].volumes.iter().map(|it| &it.name));
    assert_eq!(names, ["shop-db", "shop-wal"]);
}

/// `shop-db` is published, so it can neither move nor be deleted. It comes first, and must not stop the other.
fn one_volume_refuses(cluster: &Cluster, browser: &Browser) {
    let finish = |button, done| {
        browser.click(button);
        browser.sees("dialog .notice.down", "Of 2 volumes: 1 failed, 1 done");
        browser.sees("li[data-key=shop-db]", "is published to node a1");
        browser.sees("li[data-key=shop-wal]", done);
    };
    browser.click("Relocate");
    browser.select("to", "site-b");
    finish("Relocate", "served by b1");
    browser.inspect_both("results");
    browser.click("Close");
    assert_eq!(cluster.volume("shop-wal").unwrap().primary.unwrap(), "b1");

    // The new primary waits for a client.
    write(cluster, Node::B1, "shop-wal", (0, MIB), 1);
    wait_until("the volume is idle", SOON, || {
        cluster.volume("shop-wal").filter(|it| it.primary.is_none())
    });
    browser.click("Delete");
    browser.sees("dialog [aria-disabled]", "Delete");
    browser.fill("typed", "2 volumes");
    finish("Delete", "deleted");
    browser.click("Close");
    let exists = |name| cluster.volume(name).is_some();
    assert_eq!(
        ["shop-db", "shop-wal", DEMO].map(exists),
        [true, false, true]
    );

    run(cluster, "create volume shop-wal --size 2MiB");
    browser.sees("[aria-label=volumes]", "2 MiB");
    browser.sees(".selection", "1 volume selected");
}
