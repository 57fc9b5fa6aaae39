//! A repository's backups on the page: those of an erased volume, restores, long lists, and what a viewer may do.

use super::browser::{Browser, ENTER, ESCAPE, Screen};
use super::steps::{page, until_content};
use crate::processes::access::{start, token, url};
use crate::processes::backups::store::{Store, back_up};
use crate::processes::far::steps::*;

const ERASED: &str = "ledger";
/// Counts the page's requests, and repeats the repository's backups to make 5,000.
const MANY_BACKUPS: &str = "
    const original = window.fetch;
    window.requests = {listings: 0, polls: 0};
    window.fetch = async (url, options) => {
        const answer = await original(url, options);
        if (url.includes('/v1/status')) requests.polls += 1;
        if (!url.includes('/v1/backups?repository')) return answer;
        requests.listings += 1;
        const list = await answer.json();
        const items = Array.from({length: 5000}, (_, index) =>
            ({...list.items[0], id: String(10000000 + index), time_ms: 1000 * index, set: '<b>set</b>'}));
        return Response.json({...list, items});
    };";

#[test]
fn the_page_lists_backups_and_restores_them_also_of_an_erased_volume() {
    let cluster = start(super::SLOW_LINKS_ARE_FINE);
    let store = Store::start();
    store.add_to(&cluster);
    run(&cluster, &format!("create volume {ERASED} --size 1MiB"));
    let [demo, erased] = [(DEMO, 1), (ERASED, 2)].map(|(volume, seed)| {
        write(&cluster, Node::A1, volume, (0, MIB), seed);
        content(&cluster, Node::A1, volume)
    });
    let backup = back_up(&cluster, &[DEMO, ERASED]);
    write(&cluster, Node::A1, DEMO, (0, MIB), 3);
    wait_until("the volume is erased", SOON, || {
        let said = cluster.domain_ctl(&["delete", "volume", ERASED, "--now"]);
        (said.code == Some(0)).then_some(())
    });

    let browser = Browser::start(Screen::Desk, &cluster.folder().join("tls/ca.pem"));
    browser.open(&page(&cluster, ""));
    browser.click("1 of 1 volume, and 1 deleted volume");
    browser.sees("[aria-label=Volumes] tbody", &format!("{ERASED}\ndeleted"));
    browser.inspect_both("backups");
    an_erased_volume_returns(&cluster, &browser, erased);
    browser.open(&page(&cluster, "protection/offsite"));
    beside_and_in_place(&cluster, &browser, &backup.id[..8], demo);
    thousands_are_listed_once(&browser);
    a_viewer_changes_nothing(&cluster, &browser);
}

fn an_erased_volume_returns(cluster: &Cluster, browser: &Browser, saved: blake3::Hash) {
    browser.click(ERASED);
    browser.sees("[aria-label=Backups]", "in offsite");
    browser.inspect_both("erased");
    browser.click("Restore");
    browser.click("Restore");
    browser.click(&format!("Open {ERASED}"));
    browser.sees("body:not(:has(dialog)) dl", "1 MiB");
    until_content(cluster, ERASED, saved);
}

fn beside_and_in_place(cluster: &Cluster, browser: &Browser, id: &str, saved: blake3::Hash) {
    let present = content(cluster, Node::A1, DEMO);
    browser.click_in_row(id, "Restore");
    browser.sees("dialog code", "restore volume demo-restored ");
    browser.fill("name", &format!("{DEMO}{ENTER}"));
    browser.sees("dialog [role=alert]", "already exists");
    browser.fill("name", "beside");
    browser.run_command(cluster, "--dry-run");
    browser.click("Restore");
    browser.sees("dialog", "succeeded");
    browser.click("Close");
    until_content(cluster, "beside", saved);
    assert_eq!(content(cluster, Node::A1, DEMO), present);

    wait_until("the volume is idle", SOON, || {
        cluster.volume(DEMO).filter(|it| it.primary.is_none())
    });
    browser.click_in_row(id, "Restore");
    browser.select("how", "in-place");
    browser.fill("typed", DEMO);
    // The restored volume is a new one, and the typed name confirms only its own volume.
    browser.select("from", ERASED);
    browser.sees(
        "dialog .notice",
        "It is of another volume with the same name",
    );
    browser.sees("dialog [aria-disabled]", "Overwrite");
    browser.inspect_both("overwrite");
    browser.select("from", DEMO);
    browser.click("Overwrite");
    browser.sees("dialog", "The previous content is kept as snapshot");
    browser.sees("dialog", "succeeded");
    browser.press(ESCAPE);
    until_content(cluster, DEMO, saved);
}

fn thousands_are_listed_once(browser: &Browser) {
    browser.run(MANY_BACKUPS);
    browser.click("List again");
    browser.sees(".toolbar", "5,000 backups");
    let rows = browser.text("[aria-label=Backups] tbody");
    assert_eq!(rows.matches("schedule <b>set</b>").count(), 20, "{rows}");
    browser.fill("search", "10000123");
    browser.sees(".toolbar", "1 of 5,000 backups");
    browser.click("protection");
    browser.sees("[aria-label=Repositories]", "and 1 deleted volume");
    browser.click("offsite");
    browser.run("requests.polls = 0");
    wait_until("the page has polled", SOON, || {
        (browser.run("return requests.polls >= 2") == true).then_some(())
    });
    assert_eq!(browser.run("return requests.listings"), 1);
}

fn a_viewer_changes_nothing(cluster: &Cluster, browser: &Browser) {
    run(cluster, "create schedule daily --every 1d --volume demo");
    browser.open(&url(cluster, Node::A1, "/#/protection/offsite"));
    browser.log_in(&token(cluster, "guest --role viewer"));
    let is_off = |words| browser.sees("button[aria-disabled]", words);
    is_off("Restore\n(admin only)");
    browser.click("protection");
    is_off("Edit\n(admin only)");
    is_off("Delete\n(operator only)");
    browser.click("nodes");
    is_off("Maintenance\n(operator only)");
    browser.click("volumes");
    browser.tick("Select demo");
    is_off("Delete (admin only)");
    assert_eq!(
        browser.text(".selection button:not([aria-disabled])"),
        "Clear"
    );
}
