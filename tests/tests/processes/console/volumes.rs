//! Volumes on the page of a loopback listener: changes, refusals, users' text, long lists; and a page without a cluster.

use super::browser::{Browser, ENTER, ESCAPE, Screen};
use crate::processes::access::curl;
use crate::processes::rounds::DEMO;
use isthmus_api::VolumeCreated;
use serde_json::json;
use tests::cluster::{Cluster, Options};
use tests::length::short_or_long;
use tests::{Node, http};

pub const MARKUP: &str = "<img src=x onerror=alert(1)> it's $(exit 1) &amp;";

#[test]
fn the_page_changes_volumes_as_the_command_line_does() {
    let options = Options::with_volume(1 << 20).with_configuration(super::SLOW_LINKS_ARE_FINE);
    let mut cluster = Cluster::start(&options);
    let browser = Browser::start(Screen::Desk, &cluster.folder().join("tls/ca.pem"));
    let page = format!("http://{}/", cluster.addresses(Node::A1).api());
    browser.open(&page);
    browser.sees("h1", "OK");
    it_is_small_and_keeps_to_itself(&cluster, &browser, &page);
    changes_and_refusals(&cluster, &browser);
    long_lists(&cluster, &browser);

    browser.click("overview");
    cluster.kill_at_once(&[Node::A1, Node::W1]);
    browser.sees(".banner", "what b1 knew last");
    browser.inspect("no-majority");
    cluster.kill(Node::B1);
    browser.sees(".banner", "No node answers");
    browser.sees("h1", "UNKNOWN");
    browser.inspect("no-answer");
}

fn it_is_small_and_keeps_to_itself(cluster: &Cluster, browser: &Browser, page: &str) {
    let loaded = browser.run(
        "return performance.getEntries().filter((it) => 'decodedBodySize' in it && it.initiatorType !== 'fetch')
            .map((it) => [it.name, it.decodedBodySize])",
    );
    let loaded: Vec<(String, u64)> = serde_json::from_value(loaded).unwrap();
    assert!(
        loaded.iter().all(|(url, _)| url.starts_with(page)),
        "{loaded:?}"
    );
    let bytes: u64 = loaded.iter().map(|(_, bytes)| bytes).sum();
    assert!((10_000..300_000).contains(&bytes), "{loaded:?}");

    // A link from elsewhere may lead to the page, but only a sibling's page may use the API.
    let (status, head) = curl(cluster, page, &["-I", "-H", "sec-fetch-site: cross-site"]);
    assert!(
        status == 200 && head.contains("default-src 'none'; script-src 'self';"),
        "{head}"
    );
    let sibling = format!("origin: http://{}", cluster.addresses(Node::B1).api());
    for (origin, is_allowed) in [(sibling.clone(), true), (sibling + "0", false)] {
        for method in ["OPTIONS", "GET"] {
            let (status, said) = curl(
                cluster,
                &format!("{page}v1/whoami"),
                &["-i", "-X", method, "-H", &origin],
            );
            let outcome = (status < 300, said.contains("access-control-allow-origin"));
            assert_eq!(outcome, (is_allowed, is_allowed), "{origin}: {said}");
        }
    }
}

fn changes_and_refusals(cluster: &Cluster, browser: &Browser) {
    browser.click("volumes");
    browser.click("Create volume");
    browser.fill("name", &format!("{DEMO}{ENTER}"));
    let refusal = cluster.refused(&["create", "volume", DEMO, "--size", "10GiB"]);
    browser.sees("dialog [role=alert]", DEMO);
    let shown = browser.text("dialog .sentence").to_lowercase();
    assert!(
        refusal.to_lowercase().contains(&shown),
        "{shown} / {refusal}"
    );

    // The command that the page shows is run by a shell, and the page then makes a twin.
    browser.fill("name", "typed");
    browser.fill("size", "1.5 MiB");
    browser.fill("reason", MARKUP);
    browser.run_command(cluster, "");
    browser.fill("name", "clicked");
    browser.inspect("create");
    browser.click("Create");
    browser.sees("h1", "clicked");
    let [typed, clicked] = ["typed", "clicked"].map(|name| {
        let it = cluster.volume(name).unwrap();
        (
            it.bytes,
            it.block_bytes,
            it.on_peer_loss,
            it.durability,
            it.replicas.len(),
        )
    });
    assert_eq!(typed, clicked);

    browser.click("Expand");
    browser.fill("size", &format!("2 MB{ENTER}"));
    browser.sees("dialog [role=alert]", "ambiguous");
    browser.fill("size", &format!("2M{ENTER}"));
    browser.sees("dl", "2 MiB");
    browser.click("Delete");
    browser.fill("typed", &format!("clicke{ENTER}"));
    browser.press(ESCAPE);
    browser.click("Delete");
    assert!(cluster.volume("clicked").is_some());
    browser.fill("typed", &format!("clicked{ENTER}"));
    browser.sees(".toolbar", "2 volumes");

    browser.click("events");
    browser.fill("search", "onerror");
    browser.sees(".toolbar", "2 of");
    assert_eq!(browser.text("tbody .detail"), format!("{MARKUP}\n{MARKUP}"));
    browser.run("location.hash = '#/volumes/<b>x%'");
    browser.sees("main", "not found");
    assert_eq!(browser.text("main img, h1 b"), "");
}

fn long_lists(cluster: &Cluster, browser: &Browser) {
    let count: u64 = short_or_long(60, 2000);
    for number in 1..=count {
        let wanted = json!({"name": format!("vm{number}"), "bytes": number << 20});
        http::post::<VolumeCreated>(cluster.addresses(Node::A1).api(), "/v1/volumes", &wanted)
            .unwrap();
    }
    browser.click("volumes");
    browser.sees(".toolbar", short_or_long("62 volumes", "2,002 volumes"));
    assert_eq!(
        browser.text("tbody tr").matches("in sync").count(),
        50,
        "one page is drawn"
    );
    browser.click("Size");
    browser.click("Size");
    browser.sees("tbody tr:first-child", &format!("vm{count}"));
    browser.click("Next");
    browser.sees("tbody tr:first-child", &format!("vm{}", count - 50));
    browser.fill("search", &format!("VM{count}"));
    browser.sees(".toolbar", "1 of");
}
