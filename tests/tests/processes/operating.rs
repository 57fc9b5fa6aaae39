//! What an operator looks at: figures, links, configuration files, and the runbook's commands as they stand there.

use crate::processes::rounds::{self, DEMO, SOON, history, load_at};
use isthmus_api::{LinkState, ProtectionRole, VerdictLevel};
use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;
use tests::cluster::{Cluster, Options, config};
use tests::link::Condition;
use tests::pair::{Pair, WITHIN};
use tests::patience::wait_until;
use tests::{Node, binaries, http};

/// Where a node answers Prometheus apart from its admin API.
const METRICS_PORT: u16 = 9464;

/// The series that docs/reference/metrics.md lists; a unit test compares that with the code.
fn documented() -> BTreeSet<String> {
    let text = fs::read_to_string(binaries::workspace().join("docs/reference/metrics.md")).unwrap();
    let rows = text.lines().filter_map(|line| line.strip_prefix("| `"));
    rows.filter_map(|row| row.split('`').next())
        .map(str::to_owned)
        .collect()
}

/// The series that only a paired cluster has.
fn of_far_copies() -> BTreeSet<String> {
    let is_far = |it: &String| it.contains("_protection_") || it == "isthmus_peer_reachable";
    documented().into_iter().filter(is_far).collect()
}

/// The series of a page.
fn served(page: &str) -> BTreeSet<String> {
    let lines = page.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    lines
        .filter_map(|line| line.split(' ').next())
        .map(str::to_owned)
        .collect()
}

/// A value of a page.
fn value(page: &str, series: &str) -> Option<f64> {
    let line = page
        .lines()
        .find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    line?.parse().ok()
}

fn page(cluster: &Cluster, node: Node) -> String {
    http::text(cluster.addresses(node).api(), "/metrics").unwrap_or_default()
}

#[test]
fn a_node_tells_prometheus_every_series_that_is_documented() {
    let mut cluster = Cluster::start(&Options::with_volume(64 << 20));
    let own = SocketAddr::new(cluster.addresses(Node::B1).api().ip(), METRICS_PORT);
    assert_eq!(cluster.stop_node(Node::B1), Some(0));
    let table = format!("[metrics]\nlisten = \"{own}\"\n");
    config::add(cluster.folder(), Node::B1, &table).unwrap();
    cluster.start_node(Node::B1);
    cluster.until_in_sync(SOON);
    cluster.done(&["create", "token", "monitor", "--role", "viewer"]);
    cluster.until_done(
        &[
            "create", "schedule", "rare", "--cron", "@yearly", "-l", "app",
        ],
        SOON,
    );
    cluster.until_done(&["maintenance", "node", "b1"], SOON);

    let history = history(0x0e11);
    let pattern = rounds::steady(8 << 11, 1);
    let load = load_at(&cluster, Node::A1, &history, &pattern, 200);
    let missing = wait_until("all series but those of a lost replica", SOON, || {
        let mut names = served(&page(&cluster, Node::A1));
        names.extend(served(&http::text(own, "/metrics").ok()?));
        // Only a running job has these; the tests of jobs check them.
        names.extend(["isthmus_job_done_bytes", "isthmus_job_size_bytes"].map(str::to_owned));
        // The tests of backups check these.
        names.extend(crate::processes::backups::SERIES.map(str::to_owned));
        names.extend(of_far_copies());
        // It needs an hour of samples; the unit test of the page checks it.
        names.insert("isthmus_site_daily_growth_bytes".to_owned());
        let missing: BTreeSet<String> = documented().difference(&names).cloned().collect();
        (missing.len() <= 4).then_some(missing)
    });
    let of_lost_replicas = [
        "dirty_bytes",
        "resync_left_bytes",
        "resync_bytes_per_second",
        "resync_seconds_left",
    ];
    let of_lost_replicas = of_lost_replicas.map(|name| format!("isthmus_volume_{name}"));
    assert_eq!(missing, BTreeSet::from(of_lost_replicas));
    let said = page(&cluster, Node::A1);
    let of_demo = |name: &str| {
        value(
            &said,
            &format!("isthmus_volume_{name}{{volume=\"demo\",node=\"a1\"}}"),
        )
    };
    assert!(of_demo("writes_total") >= Some(100.0), "{said}");
    for part in ["write", "journal", "wire", "peer_journal"] {
        assert!(
            of_demo(&format!("{part}_seconds_count")) >= Some(1.0),
            "{part} in {said}"
        );
    }
    assert!(
        http::text(own, "/v1/status").is_err(),
        "nothing else is there"
    );

    cluster.kill(Node::B1);
    wait_until("what the lost replica lacks is told", SOON, || {
        load.until_more(10, SOON);
        let said = page(&cluster, Node::A1);
        let dirty = "isthmus_volume_dirty_bytes{volume=\"demo\",node=\"a1\",replica=\"b1\"}";
        let risk = "isthmus_volume_at_risk_bytes{volume=\"demo\",node=\"a1\"}";
        let shrinks =
            "isthmus_volume_epoch_changes_total{volume=\"demo\",node=\"a1\",reason=\"shrink\"}";
        let all = value(&said, dirty) > Some(0.0)
            && value(&said, risk) > Some(0.0)
            && value(&said, shrinks) >= Some(1.0);
        all.then_some(())
    });
    assert_eq!(load.finish().refused, 0);
}

#[test]
fn a_link_that_is_too_slow_is_reported_until_it_is_not() {
    let options = Options::with_volume(16 << 20).in_namespaces();
    let cluster = Cluster::start(&options.with_configuration("[link]\nwindow_seconds = 5\n"));
    let link = || {
        let status = cluster.status()?;
        assert_eq!(
            status.links.len(),
            1,
            "one between the two sites: {status:#?}"
        );
        status.links.into_iter().next()
    };
    wait_until("the link is good", SOON, || {
        link().filter(|link| link.state == LinkState::Good && link.p50_us < Some(10_000))
    });
    cluster.set_link(
        Node::A1,
        Node::B1,
        Condition::slow(Duration::from_millis(25)),
    );
    let slow = wait_until("the link is reported", SOON, || {
        link().filter(|link| link.state == LinkState::LatencyExceeded)
    });
    assert!(slow.reason.contains("max_rtt_ms"), "{slow:#?}");
    assert!(slow.p99_us >= Some(50_000), "{slow:#?}");
    let shown = cluster.done(&["status"]);
    assert!(shown.contains("LatencyExceeded for"), "{shown}");
    cluster.switch().heal();
    wait_until("the link is good again", SOON, || {
        link().filter(|link| link.state == LinkState::Good)
    });
    cluster.set_link(Node::A1, Node::B1, Condition::CUT);
    wait_until("the link is down", SOON, || {
        link().filter(|link| link.state == LinkState::Down)
    });
    let log = fs::read_to_string(cluster.folder().join("a1.log")).unwrap();
    assert!(
        log.contains("the median round trip of the last 5 s"),
        "{log}"
    );
}

/// Runs a block of the runbook as it stands there, each command with success.
fn run(cluster: &Cluster, block: &str) {
    let text =
        fs::read_to_string(binaries::workspace().join("docs/operate/procedures.md")).unwrap();
    let (_, rest) = text
        .split_once(&format!("<!-- tested: {block} -->\n```sh\n"))
        .unwrap();
    let (block, _) = rest.split_once("```").unwrap();
    // Files are made where the cluster is, and gone with it; addresses are those of this machine.
    let file = cluster.folder().join("kvdb-copy.json");
    let (peer, api) = (
        cluster.next_addresses().peer().to_string(),
        cluster.next_addresses().api().to_string(),
    );
    for line in block.lines() {
        let command = line.split(" #").next().unwrap_or_default();
        let place = |word| match word {
            "kvdb-copy.json" => file.to_str().unwrap(),
            "10.1.0.12:9540" | "10.3.0.9:9540" => peer.as_str(),
            word => word,
        };
        let words: Vec<&str> = command.split_whitespace().map(place).collect();
        if words[0] == "isthmusd" {
            let mut program = Command::new(binaries::isthmusd());
            program.args(&words[1..]).args(["--api", &api]);
            let output = program.current_dir(cluster.folder()).output().unwrap();
            assert!(output.status.success(), "{command}: {output:?}");
        } else {
            assert_eq!(words[0], "domain-ctl", "{line}");
            println!("{command}\n{}", cluster.done(&words[1..]));
        }
    }
}

#[test]
fn every_block_of_the_runbook_is_run_by_a_test() {
    let text =
        fs::read_to_string(binaries::workspace().join("docs/operate/procedures.md")).unwrap();
    let own = binaries::workspace().join("tests/tests/processes/operating.rs");
    let own = fs::read_to_string(own).unwrap();
    // `backups::total_loss` runs this one.
    let mut blocks = text.matches("<!-- total loss -->").count();
    for line in text.lines() {
        if let Some(name) = line.strip_prefix("<!-- tested: ") {
            let name = name.strip_suffix(" -->").unwrap();
            assert!(
                own.lines()
                    .any(|it| it.contains(" run(&") && it.contains(&format!("\"{name}\""))),
                "{name}"
            );
            blocks += 1;
        }
    }
    assert_eq!(
        blocks,
        text.matches("```sh").count(),
        "nobody runs the others"
    );
}

#[test]
fn the_runbooks_way_to_another_node_and_another_witness_needs_no_restart() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    let history = history(0x0b00);
    let pattern = rounds::steady(8 << 11, 1);
    let load = load_at(&cluster, Node::A1, &history, &pattern, 200);
    cluster.kill(Node::A1);
    let _ = load.abandon();
    run(&cluster, "a1 is off");
    let load = load_at(&cluster, Node::B1, &history, &pattern, 200);
    run(&cluster, "a2 is made");
    cluster.start_made("a2", 4, Node::A1);
    until_answers(&cluster, "a2");
    run(&cluster, "a2 takes the place of a1");
    until_voting(&cluster, &["a2", "b1", "w1"]);
    cluster.kill(Node::W1);
    run(&cluster, "w2 is made");
    cluster.start_made("w2", 5, Node::W1);
    until_answers(&cluster, "w2");
    run(&cluster, "w2 takes the place of w1");
    until_voting(&cluster, &["a2", "b1", "w2"]);
    cluster.until_in_sync(SOON);
    load.until_more(100, SOON);
    assert_eq!(load.finish().refused, 0);
    let status = cluster.status().unwrap();
    assert_eq!(status.links.len(), 1, "{status:#?}");
    rounds::check_at(&cluster, Node::B1, &history, 8 << 11);
}

fn until_answers(cluster: &Cluster, name: &str) {
    wait_until("the node has come", SOON, || {
        let nodes: isthmus_api::NodeList = cluster.get(&["get", "nodes"])?;
        let node = nodes.items.into_iter().find(|node| node.name == name)?;
        (node.answers && node.incarnation.is_some()).then_some(())
    });
}

fn until_voting(cluster: &Cluster, names: &[&str]) {
    wait_until("the votes are theirs", SOON, || {
        let mut voters = cluster.status()?.kvdb.voters;
        voters.sort();
        (voters == names).then_some(())
    });
}

#[test]
fn the_runbooks_way_on_without_a_majority_works_as_it_stands_there() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    cluster.kill_at_once(&[Node::A1, Node::W1]);
    run(&cluster, "site-a and the witness are lost");
    run(&cluster, "site-b goes on");
    rounds::check_at(&cluster, Node::B1, &history(1), 4096);
}

#[test]
fn the_runbooks_commands_work_as_they_stand_there() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    run(&cluster, "all is well");
    run(&cluster, "a link is slow");
    run(&cluster, "a copy of kvdb");
    cluster.kill(Node::B1);
    run(&cluster, "site-b is lost");
    cluster.start_node(Node::B1);
    run(&cluster, "site-b is back");
    cluster.until_in_sync(SOON);
    assert_eq!(cluster.volume(DEMO).unwrap().in_sync, ["a1", "b1"]);
    run(&cluster, "between two restarts");
    run(&cluster, "site-a is taken down");
}

#[test]
fn the_runbooks_way_to_a_far_cluster_and_back_works_as_it_stands_there() {
    let mut pair = Pair::start(&Options::with_volume(16 << 20));
    let create = "create protection shop --peer far --volume demo --every 1h";
    pair.near.done(&Vec::from_iter(create.split(' ')));
    let until_protected = |cluster: &Cluster, role| {
        cluster.until_protection("shop", |it| {
            it.role == role && it.far_point.is_some() && it.transfer.is_none()
        });
        until_verdict(cluster, VerdictLevel::Ok);
    };
    until_protected(&pair.far, ProtectionRole::Receiver);
    until_protected(&pair.near, ProtectionRole::Source);
    for cluster in [&pair.near, &pair.far] {
        wait_until("all series of far copies", SOON, || {
            of_far_copies()
                .is_subset(&served(&page(cluster, Node::A1)))
                .then_some(())
        });
        let shown = cluster.done(&["status"]);
        assert!(
            shown.contains("\nProtection shop, ") && shown.contains("(target 2h)"),
            "{shown}"
        );
    }
    let shown = pair.far.done(&["describe", "volume", DEMO]);
    assert!(
        shown.contains("Standby\n") && shown.contains("is a far copy"),
        "{shown}"
    );

    pair.near.kill_at_once(&Node::ALL);
    run(&pair.far, "the region is lost");
    assert_eq!(pair.far.volume(DEMO).unwrap().standby, None);
    Node::ALL
        .into_iter()
        .for_each(|node| pair.near.start_node(node));
    pair.near
        .until_protection("shop", |it| it.role == ProtectionRole::Superseded);
    until_verdict(&pair.near, VerdictLevel::Down);
    run(&pair.near, "the region is back");
    until_protected(&pair.near, ProtectionRole::Receiver);
    until_protected(&pair.far, ProtectionRole::Source);
    run(&pair.near, "the service moves back");
    assert_eq!(pair.near.volume(DEMO).unwrap().standby, None);
    until_protected(&pair.far, ProtectionRole::Receiver);
}

fn until_verdict(cluster: &Cluster, level: VerdictLevel) {
    wait_until(level.as_str(), WITHIN, || {
        cluster.status()?.verdict.filter(|it| it.level == level)
    });
}

#[test]
fn config_check_says_everything_that_is_wrong() {
    let folder = tempfile::tempdir().unwrap();
    let loopback = std::net::Ipv4Addr::LOCALHOST.into();
    let addresses = [config::Addresses::new(loopback, loopback); 3];
    config::write(
        folder.path(),
        config::CLUSTER_ID,
        &addresses,
        &config::Timing::USUAL,
        false,
        "",
        &[],
    )
    .unwrap();
    let check = |file: &str| {
        let mut command = Command::new(binaries::isthmusd());
        let output = command
            .args(["config", "check"])
            .arg(folder.path().join(file))
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        (output.status.code(), text)
    };
    // All three at one address: each member after the first one is a problem.
    let (code, said) = check("a1.toml");
    assert_eq!((code, said.lines().count()), (Some(1), 2), "{said}");
    let text = fs::read_to_string(folder.path().join("a1.toml")).unwrap();
    let mut ports = 9540..;
    let sound: Vec<String> = text
        .lines()
        .map(|line| match line.starts_with("peer_address") {
            true => format!("peer_address = \"127.0.0.1:{}\"", ports.next().unwrap()),
            false => line.to_owned(),
        })
        .collect();
    fs::write(folder.path().join("sound.toml"), sound.join("\n")).unwrap();
    let (code, said) = check("sound.toml");
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("node a1 (id 1)"), "{said}");
    let wrong = sound
        .join("\n")
        .replace("lease_ms", "lease_seconds")
        .replace("a1-key.pem", "gone.pem");
    fs::write(
        folder.path().join("wrong.toml"),
        wrong.replace("role = \"witness\"", "role = 3"),
    )
    .unwrap();
    let (code, said) = check("wrong.toml");
    assert_eq!((code, said.lines().count()), (Some(1), 2), "{said}");
    assert!(
        said.contains("timing.lease_seconds") && said.contains("domain[2].role"),
        "{said}"
    );
    fs::write(
        folder.path().join("wrong.toml"),
        sound.join("\n").replace("a1-key.pem", "gone.pem"),
    )
    .unwrap();
    let (code, said) = check("wrong.toml");
    assert_eq!(code, Some(1));
    assert!(
        said.contains("tls.key") && said.contains("gone.pem"),
        "{said}"
    );
}
