//! Editing, suspending, resuming and deleting schedules on the page.

use super::browser::{Browser, ESCAPE, Screen};
use super::steps::{page, submit};
use crate::processes::backups::store::Store;
use crate::processes::far::steps::*;
use isthmus_api::schedules::{ObservedSchedule, Schedule};

#[test]
fn an_edit_on_the_page_keeps_hidden_settings_and_warns_of_deletions() {
    let options = Options::with_volume(MIB as u64).with_configuration(super::SLOW_LINKS_ARE_FINE);
    let cluster = Cluster::start(&options);
    let store = Store::start();
    store.add_to(&cluster);
    run(
        &cluster,
        "create schedule yearly --cron @yearly --time-zone Europe/Berlin --selector app --repository offsite --limit 1000001B/s --keep-monthly 6",
    );
    let browser = Browser::start(Screen::Desk, &cluster.folder().join("tls/ca.pem"));
    browser.open(&page(&cluster, "protection"));
    hidden_settings_stay(&cluster, &browser);
    narrower_rules_need_consent(&cluster, &browser);

    browser.click_in_row("snapshot at @yearly", "Suspend");
    submit(&cluster, &browser, "Suspend");
    assert!(schedule(&cluster, "often").unwrap().suspended);
    browser.click("Resume");
    submit(&cluster, &browser, "Resume");
    assert!(!schedule(&cluster, "often").unwrap().suspended);
    browser.click_in_row("snapshot at @yearly", "Delete");
    submit(&cluster, &browser, "Delete");
    assert_eq!(schedule(&cluster, "often"), None);
    assert!(cluster.volume(DEMO).unwrap().snapshots > 0);
}

fn schedule(cluster: &Cluster, name: &str) -> Option<Schedule> {
    let shown: ObservedSchedule = cluster.get(&["describe", "schedule", name])?;
    Some(shown.schedule)
}

fn hidden_settings_stay(cluster: &Cluster, browser: &Browser) {
    let plan = || schedule(cluster, "yearly").unwrap().plan;
    let mut expected = plan();
    browser.click_in_row("backup to offsite", "Edit");
    browser.fill("monthly", "5");
    browser.sees("dialog .notice", "Older backups that no rule keeps");
    browser.fill("monthly", "12");
    assert_eq!(browser.text("dialog .notice"), "");
    submit(cluster, browser, "Save");
    expected.keep.monthly = 12;
    assert_eq!(plan(), expected);

    // The shown command keeps them too. For the open dialog, it is somebody else's edit.
    browser.sees("[aria-label=Schedules]", "12 monthly");
    browser.click_in_row("backup to offsite", "Edit");
    browser.fill("weekly", "4");
    browser.run_command(cluster, "");
    expected.keep.weekly = 4;
    browser.fill("weekly", "1");
    browser.click("Save");
    browser.sees(
        "dialog [role=alert]",
        "was changed since this dialog opened",
    );
    browser.press(ESCAPE);
    assert_eq!(plan(), expected);
}

fn narrower_rules_need_consent(cluster: &Cluster, browser: &Browser) {
    run(
        cluster,
        "create schedule often --every 1s --volume demo --keep 50 --max-space 1GiB",
    );
    let often = || schedule(cluster, "often");
    wait_until("there are snapshots", SOON, || {
        often().filter(|it| it.snapshots > 2)
    });
    browser.click_in_row("snapshot every 1s", "Edit");
    browser.fill("when", "@yearly");
    browser.fill("last", "1");
    browser.sees("dialog .notice", "last 50 to 1. Older snapshots");
    browser.sees("dialog [aria-disabled]", "Save");
    browser.inspect_both("edit-schedule");
    browser.tick("deletes");
    submit(cluster, browser, "Save");
    let plan = wait_until("one snapshot is left", SOON, || {
        often().filter(|it| it.snapshots == 1)
    })
    .plan;
    assert_eq!(
        (plan.every_seconds, plan.space_bytes_max),
        (None, Some(1 << 30))
    );
}
