//! Steps that several tests of the page share.

use super::browser::Browser;
use crate::processes::far::steps::{Cluster, Node, SOON, content, wait_until};

pub fn page(cluster: &Cluster, place: &str) -> String {
    format!("http://{}/#/{place}", cluster.addresses(Node::A1).api())
}

/// Presses a dialog's button, after `domain-ctl` has understood the command that the dialog shows.
#[track_caller]
pub fn submit(cluster: &Cluster, browser: &Browser, label: &str) {
    browser.run_command(cluster, "--help");
    browser.click(label);
    let is_closed =
        tests::patience::within(SOON, || browser.text("dialog").is_empty().then_some(()));
    assert!(is_closed.is_some(), "{}", browser.text("dialog"));
}

/// Waits until a restore has ended and the volume has this content.
#[track_caller]
pub fn until_content(cluster: &Cluster, volume: &str, expected: blake3::Hash) {
    wait_until("the restore ends", SOON, || {
        cluster.volume(volume).filter(|it| it.restore.is_none())
    });
    assert_eq!(content(cluster, Node::A1, volume), expected, "{volume}");
}
