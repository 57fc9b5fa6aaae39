//! Site-a dies under a writing client, and with it the node that served the page.

use super::browser::{Browser, Screen};
use crate::processes::access::{in_the_trail, start, token, url};
use crate::processes::rounds::{check_at, history, load_at};
use rustix::process::Signal;
use tests::Node;
use tests::load::Pattern;

const SECTORS: u64 = 2048;

#[test]
fn a_failover_is_done_and_undone_on_the_page() {
    fail_over_and_back(Screen::Desk);
}

#[test]
fn the_same_on_a_phone_when_the_site_falls_silent_without_closing_a_connection() {
    fail_over_and_back(Screen::Phone);
}

fn fail_over_and_back(screen: Screen) {
    let mut cluster = start(super::SLOW_LINKS_ARE_FINE);
    let browser = Browser::start(screen, &cluster.folder().join("tls/ca.pem"));
    let choose = |label| match screen {
        Screen::Desk => browser.choose_by_keyboard(label),
        Screen::Phone => browser.click(label),
    };
    browser.open(&url(&cluster, Node::A1, "/"));
    browser.log_in("isthmus_wrong");
    browser.sees("[role=alert]", "does not know the token");
    browser.inspect("login");
    browser.log_in(&token(&cluster, "oncall --role operator"));

    let history = history(0x22);
    let pattern = |seed| Pattern {
        depth: 1,
        ..crate::processes::rounds::steady(SECTORS, seed)
    };
    let load = load_at(&cluster, Node::A1, &history, &pattern(1), 50);
    browser.sees("h1", "OK");
    browser.sees(".left .served", "demo");
    browser.sees(".mirror", "mirrored from site-a to site-b");
    browser.sees("footer", "stops answering, this page switches to");
    browser.inspect("well");

    match screen {
        Screen::Desk => cluster.kill(Node::A1),
        Screen::Phone => cluster.signal(Node::A1, Signal::STOP),
    }
    browser.sees("h1", "DOWN");
    browser.sees(".next code", "domain-ctl deactivate clusterdomain site-a");
    browser.sees("footer", "in place of a1");
    browser.sees(".mirror", "no link");
    browser.sees(".votes", "no link to site-a");
    browser.inspect("down");
    browser.click("demo waits");
    browser.sees(".ways", "b1 serves every acknowledged write");
    browser.inspect("why");

    choose("Deactivate site-a");
    browser.sees("dialog .plan", "volumes demo: their primary stops");
    browser.fill("reason", "fire");
    browser.sees(
        "dialog code",
        "domain-ctl deactivate clusterdomain site-a --wait --reason fire",
    );
    browser.inspect("plan");
    choose("Deactivate");
    browser.sees(".update", "No acknowledged write was lost");
    let proof = cluster.updates().unwrap().items.pop().unwrap().detail;
    assert!(proof.contains("a1"), "{proof}");
    browser.sees(".update", &proof);
    in_the_trail(&cluster, "oncall from", "fire");

    if cluster.runs(Node::A1) {
        cluster.kill(Node::A1);
    }
    let _ = load.join();
    check_at(&cluster, Node::B1, &history, SECTORS);
    let load = load_at(&cluster, Node::B1, &history, &pattern(2), 50);
    browser.sees(".right .served", "demo");
    browser.sees(".unprotected", "demo since");
    browser.inspect("failed-over");

    cluster.start_node(Node::A1);
    browser.click("Activate site-a");
    browser.click("Activate");
    browser.sees("h1", "OK");
    browser.sees(".mirror", "mirrored from site-b to site-a");
    browser.click("Move volumes");
    browser.click("Move");
    browser.sees(".left .served", "demo");
    let _ = load.join();
    check_at(&cluster, Node::A1, &history, SECTORS);

    for (section, place, words) in [
        ("nodes", "tbody", "w1"),
        ("links", ".spark", "s"),
        ("events", "tbody", "node a1 is down or cut off"),
        ("volumes", "tbody", "in sync"),
    ] {
        browser.click(section);
        browser.sees(place, words);
        browser.inspect(section);
    }
    browser.click("demo");
    browser.sees(".charts", "Write latency");
    browser.inspect("volume");
    assert_eq!(browser.text("button[aria-disabled]"), "Delete (admin only)");
    cluster.done(&["revoke", "oncall"]);
    browser.sees(".login", "was revoked");
}
