//! Daily work on the page of a cluster with a peer and a repository, up to the loss of that cluster.

use super::browser::{Browser, ESCAPE, Screen};
use super::steps::{page, submit, until_content};
use crate::processes::backups::store::{self, Store};
use crate::processes::far::steps::*;

const BYTES: usize = 2 * MIB;
/// The volume that nothing protects.
const BARE: &str = "scratch";

/// The content of [`DEMO`] in each of its copies.
struct Contents {
    snapshot: blake3::Hash,
    backup: blake3::Hash,
    point: blake3::Hash,
}

#[test]
fn copies_are_taken_cloned_restored_and_failed_over_to_on_the_page() {
    let options = Options::with_volume(BYTES as u64)
        .and_volume(BARE, 16 << 20, &[])
        .with_configuration(super::SLOW_LINKS_ARE_FINE);
    let mut pair = Pair::start(&options);
    let store = Store::start();
    store.add_to(&pair.near);
    let browser = Browser::start(Screen::Desk, &pair.near.folder().join("tls/ca.pem"));
    browser.open(&page(&pair.near, "protection"));
    browser.sees(".notice", "2 volumes have no snapshot, far copy or backup");

    let contents = take_copies(&pair, &browser);
    coverage(&browser);
    drills(&pair.near, &browser);
    clone_and_restore(&pair.near, &browser, &contents);
    undelete(&pair.near, &browser, &contents);
    cancel_a_job(&pair.near, &browser);
    schedule_by_label(&pair.near, &browser);
    usage(&browser);
    a_joining_volume_has_no_far_copy_yet(&pair.near, &browser);
    loss_is_offered_only_if_there_is_one(&mut pair.near, &browser);

    pair.near.kill_at_once(&[Node::A1, Node::W1]);
    fail_over(&pair.far, &browser);
    assert_eq!(content(&pair.far, Node::A1, DEMO), contents.point);
}

fn overwrite(cluster: &Cluster, seed: u8) -> blake3::Hash {
    write(cluster, Node::A1, DEMO, (0, BYTES), seed);
    content(cluster, Node::A1, DEMO)
}

fn take_copies(pair: &Pair, browser: &Browser) -> Contents {
    let near = &pair.near;
    let snapshot = overwrite(near, 1);
    browser.click(DEMO);
    browser.click("Take snapshot");
    browser.fill("name", "monday");
    submit(near, browser, "Take");
    browser.sees("tbody", "Snapshot monday");

    let backup = overwrite(near, 2);
    browser.click("Back up");
    submit(near, browser, "Back up");
    browser.sees("tbody", "succeeded");

    let point = overwrite(near, 3);
    protect(pair, &format!("--volume {DEMO}"));
    sync(near, &pair.far);
    overwrite(near, 4);
    browser.click("overview");
    browser.sees(".outside", "newest point");
    browser.sees(".outside", "newest backup");
    browser.sees(".outside", "this cluster sends to far");
    browser.sees(".policy", "Failover is manual");
    browser.inspect_both("outside");
    Contents {
        snapshot,
        backup,
        point,
    }
}

fn coverage(browser: &Browser) {
    browser.click("protection");
    browser.sees(".notice", "1 volume has no snapshot");
    let rows = browser.text("[aria-label=volumes] tbody tr");
    let (bare, demo) = rows.split_once(DEMO).unwrap();
    assert!(
        bare.contains(BARE) && bare.contains("replicas only"),
        "{rows}"
    );
    assert_eq!(demo.matches(" old").count(), 3, "{rows}");
    browser.inspect_both("protection");
}

fn drills(near: &Cluster, browser: &Browser) {
    let row = format!("tr[data-key={DEMO}]");
    browser.sees(&row, "never proven");
    run(near, "drill --repository offsite");
    browser.sees(&row, " ago");
    refused(near, "drill site-b --volume demo --check false");
    browser.sees(&row, "site-b: drill failed");
    run(
        near,
        "create schedule prove --cron @yearly --drill-site site-b",
    );
    browser.sees("[aria-label=Schedules]", "drill of site site-b");
    browser.inspect_both("drills");
    browser.click_in_row("drill of site", "Edit");
    browser.fill("when", "@monthly");
    submit(near, browser, "Save");
    browser.sees("[aria-label=Schedules]", "drill of site site-b at @monthly");
    run(near, "delete schedule prove");
    run(near, "drill site-b --volume demo");
    browser.sees(&row, "site-b: proven");
}

/// The limit keeps the next point on its way for two minutes.
fn a_joining_volume_has_no_far_copy_yet(near: &Cluster, browser: &Browser) {
    run(near, "set peer far --limit 128KiB/s");
    run(
        near,
        &format!("set protection {NAME} --volume {DEMO} --volume {BARE}"),
    );
    run(near, &format!("sync protection {NAME}"));
    browser.click("protection");
    browser.sees(&format!("tr[data-key={BARE}]"), "none yet");
    browser.sees(&format!("tr[data-key={BARE}]"), "replicas only");
}

fn clone_and_restore(near: &Cluster, browser: &Browser, contents: &Contents) {
    browser.click(DEMO);
    browser.sees("tbody", "the newest at far");
    browser.sees("tbody", &format!("in {}", store::NAME));
    browser.inspect_both("timeline");
    let rows = [
        ("Snapshot monday", "snapshot", contents.snapshot),
        ("in offsite", "backup", contents.backup),
        ("the newest at far", "point", contents.point),
    ];
    for (row, kind, expected) in rows {
        let [typed, clicked] = ["typed", "clicked"].map(|how| format!("{kind}-{how}"));
        browser.open(&page(near, &format!("volumes/{DEMO}")));
        browser.click_in_row(row, "Clone");
        browser.fill("name", &typed);
        browser.run_command(near, "");
        browser.fill("name", &clicked);
        submit(near, browser, "Clone");
        until_content(near, &typed, expected);
        until_content(near, &clicked, expected);
    }
    browser.open(&page(near, &format!("volumes/{DEMO}")));
    for (row, kind, expected) in &rows[..2] {
        browser.sees(".heading", "idle");
        browser.click_in_row(row, "Restore");
        browser.sees("dialog [aria-disabled]", "Restore");
        browser.fill("typed", DEMO);
        browser.inspect_both(&format!("restore-{kind}"));
        submit(near, browser, "Restore");
        until_content(near, DEMO, *expected);
    }
}

fn undelete(near: &Cluster, browser: &Browser, contents: &Contents) {
    wait_until("the clone is idle", SOON, || {
        near.volume("snapshot-typed")
            .filter(|it| it.primary.is_none())
    });
    run(near, "delete volume snapshot-typed");
    browser.click("volumes");
    browser.sees("tbody", "clone of demo");
    browser.sees("[aria-label='Deleted volumes']", "snapshot-typed");
    browser.inspect_both("deleted");
    browser.click("Undelete");
    browser.fill("name", "back");
    submit(near, browser, "Undelete");
    browser.sees("dl", "demo, snapshot monday");
    until_content(near, "back", contents.snapshot);
}

fn cancel_a_job(near: &Cluster, browser: &Browser) {
    write(near, Node::A1, BARE, (0, 16 * MIB), 5);
    let slow = format!("backup volume {BARE} --repository offsite --limit 128KiB/s");
    run(near, &slow);
    browser.click("jobs");
    browser.sees("tbody tr:first-child .progress", "of 16 MiB");
    browser.inspect_both("jobs");
    browser.click_in_row(BARE, "Cancel job");
    submit(near, browser, "Cancel the job");
    browser.sees("tbody tr:first-child", "cancelled");
}

fn schedule_by_label(near: &Cluster, browser: &Browser) {
    browser.open(&page(near, "volumes/back"));
    browser.click("Labels");
    browser.fill("labels", "app=shop, tier=db");
    submit(near, browser, "Save");
    browser.sees("dl", "tier=db");
    browser.click("Labels");
    browser.fill("labels", "app=shop");
    browser.sees("dialog code", "domain-ctl label volume back tier-");
    submit(near, browser, "Save");
    assert_eq!(near.volume("back").unwrap().labels.len(), 1);

    browser.click("protection");
    browser.click("Create schedule");
    browser.fill("name", "hourly");
    browser.fill("volumes", "app=shop");
    browser.inspect_both("schedule");
    submit(near, browser, "Create");
    browser.sees("[aria-label=Schedules]", "snapshot every 1h");
    browser.sees("[aria-label=Schedules]", "app=shop (1 volume)");
    browser.click("Suspend");
    submit(near, browser, "Suspend");
    browser.sees("[aria-label=volumes]", "hourly is suspended");
    browser.inspect_both("schedules");
}

fn usage(browser: &Browser) {
    browser.click("usage");
    browser.sees(".capacity", "Provisioned");
    browser.sees(".chart:nth-child(2) figcaption", "iB/s");
    browser.sees(".chart:nth-child(3) figcaption", "up to");
    browser.inspect_both("usage");
    // The same points once more, three days earlier.
    browser.run(
        "const original = window.fetch;
        window.fetch = async (url, options) => {
            const answer = await original(url, options);
            if (!url.endsWith('/v1/latencies?seconds=604800')) return answer;
            const list = await answer.json();
            for (const it of list.items) it.points.unshift(...it.points.map((point) => ({...point, at_ms: point.at_ms - 3 * 86400000})));
            return Response.json(list);
        };",
    );
    browser.click("Show a week");
    browser.sees(".chart .axis", "3 days ago");
    browser.inspect_both("week");
    browser.click("Show six hours");
    browser.click("nodes");
    browser.sees(".disks", "free");
    browser.inspect_both("machines");
}

fn loss_is_offered_only_if_there_is_one(near: &mut Cluster, browser: &Browser) {
    near.until_in_sync(SOON);
    browser.click("overview");
    browser.click("Deactivate site-a");
    browser.sees("dialog .plan", "Dry run");
    assert!(!browser.text("dialog").contains("Accept data loss"));
    browser.press(ESCAPE);

    near.kill(Node::B1);
    overwrite(near, 6);
    browser.click("Deactivate site-a");
    browser.sees("dialog .tick", "Accept data loss");
    browser.press(ESCAPE);
}

fn fail_over(far: &Cluster, browser: &Browser) {
    browser.open(&page(far, ""));
    browser.sees(".outside", "unreachable since");
    browser.inspect_both("peer-lost");
    browser.click("Fail over");
    let number = until(far, |_| true).far_point.unwrap().number;
    browser.sees(
        "dialog .plan",
        &format!("demo: back to point {number}, cut at"),
    );
    browser.sees("dialog .plan", "can't be fenced");
    assert_eq!(until(far, |_| true).role, Role::Receiver, "only a dry run");
    browser.fill("typed", NAME);
    browser.inspect_both("far-failover");
    browser.run_command(far, "--dry-run");
    submit(far, browser, "Fail over");
    until(far, |it| it.role == Role::Source && it.serves);
    browser.sees(".outside", "this cluster sends to");
}

#[test]
fn a_receiver_does_not_call_its_far_copies_in_sync() {
    let options = Options::with_volume(MIB as u64)
        .and_volume(BARE, MIB as u64, &[])
        .with_configuration(super::SLOW_LINKS_ARE_FINE);
    let pair = Pair::start(&options);
    protect(&pair, &format!("--volume {DEMO} --volume {BARE}"));
    sync(&pair.near, &pair.far);
    run(
        &pair.near,
        &format!("set protection {NAME} --volume {DEMO}"),
    );
    sync(&pair.near, &pair.far);
    let browser = Browser::start(Screen::Desk, &pair.far.folder().join("tls/ca.pem"));
    browser.open(&page(&pair.far, ""));
    browser.sees(
        "h1",
        "OK 1 far copy, updated asynchronously. 1 former far copy, no longer updated.",
    );
    browser.sees(".outside", "this cluster receives from");
    browser.inspect_both("receiver");
    browser.click("volumes");
    browser.sees("tbody", &format!("{BARE}\nformer far copy"));
}
