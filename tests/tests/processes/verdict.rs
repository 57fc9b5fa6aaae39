//! The verdict through the loss of a site and its return, following its own advice.

use crate::processes::rounds::{SOON, history, load_at, steady};
use isthmus_api::Volume;
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::link::Condition;
use tests::patience::{wait_until, within};

/// Waits until `status --check` at b1 exits with this code and begins with these words; gives its first line.
#[track_caller]
fn until_verdict(cluster: &Cluster, code: i32, beginning: &str) -> String {
    let mut last = None;
    let line = within(SOON, || {
        let said = last.insert(cluster.domain_ctl_at(Node::B1, &["status", "--check"]));
        let fits = said.code == Some(code) && said.out.starts_with(beginning);
        said.out.lines().next().filter(|_| fits).map(str::to_owned)
    });
    line.unwrap_or_else(|| panic!("not {code} and {beginning}: {last:#?}"))
}

/// Runs the command that a verdict's line ends with.
#[track_caller]
fn follow(cluster: &Cluster, line: &str) {
    let (_, command) = line.rsplit_once("domain-ctl ").unwrap();
    cluster.done(&Vec::from_iter(command.split(' ')));
}

#[test]
fn following_the_verdict_leads_from_a_lost_site_back_to_ok() {
    let options = Options::with_volume(16 << 20).in_namespaces();
    // On a busy machine the emulated link is slow, and the verdict would say so.
    let mut cluster = Cluster::start(&options.with_configuration("[link]\nmax_rtt_ms = 1000\n"));
    until_verdict(&cluster, 0, "OK\n");
    let load = load_at(&cluster, Node::A1, &history(0x47), &steady(4096, 1), 20);
    // b1 can't tell a cut link from a dead site, but the witness can.
    cluster.set_link(Node::A1, Node::B1, Condition::CUT);
    wait_until("the link is blamed", SOON, || {
        let line = until_verdict(&cluster, 1, "WARNING: ");
        line.contains("next: repair the network between b1 and a1")
            .then_some(())
    });
    // Otherwise the verdict may be OK just before the commit that drops b1, and the deactivation below would be refused.
    wait_until("b1 has left the in-sync set", SOON, || {
        let volume: Volume = cluster.get_at(Node::A1, &["describe", "volume", "demo"])?;
        (volume.in_sync == ["a1"]).then_some(())
    });
    cluster.switch().heal();
    until_verdict(&cluster, 0, "OK\n");

    cluster.kill(Node::A1);
    let _ = load.abandon();
    let down = "DOWN: demo has no primary, its I/O waits since ";
    let line = until_verdict(&cluster, 2, down);
    assert!(cluster.done(&["status"]).starts_with("DOWN: "));
    follow(&cluster, &line);
    cluster.start_node(Node::A1);
    cluster.until_done(&["get", "nodes"], SOON);
    follow(
        &cluster,
        &until_verdict(&cluster, 1, "WARNING: site-a is inactive"),
    );
    until_verdict(&cluster, 0, "OK\n");

    cluster.kill(Node::W1);
    until_verdict(&cluster, 1, "WARNING: the witness w1 does not answer");
    cluster.kill(Node::A1);
    until_verdict(&cluster, 2, "DOWN: b1 reaches no majority");
    cluster.kill(Node::B1);
    until_verdict(&cluster, 2, "DOWN: the cluster's state is not known");
    assert_eq!(cluster.domain_ctl(&["status"]).code, Some(1));
}
