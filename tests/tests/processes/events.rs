//! What nodes saw happen, as `get events` tells it.

use crate::processes::rounds::SOON;
use isthmus_api::{EventList, SeenEvent, SeenKind};
use tests::cluster::{Cluster, Options};
use tests::patience::wait_until;
use tests::{Node, http, verify};

/// Waits until the witness tells that this is the last that a1 saw of the subject.
fn seen(cluster: &Cluster, kind: SeenKind, subject: &str) -> SeenEvent {
    wait_until(&kind.words(subject), SOON, || {
        let list: EventList = cluster.get_at(Node::W1, &["get", "events"])?;
        let mut seen = list.seen.into_iter();
        seen.rfind(|it| it.from == "a1" && it.subject == subject)
            .filter(|it| it.kind == kind)
    })
}

/// How many events of a kind a1 tells Prometheus of.
fn counted(cluster: &Cluster, kind: &str) -> Option<u64> {
    let page = http::text(cluster.addresses(Node::A1).api(), "/metrics").ok()?;
    let mut lines = page
        .lines()
        .filter(|it| it.starts_with("isthmus_events_total{"));
    let line = lines.find(|it| it.contains(&format!("kind=\"{kind}\"")))?;
    line.rsplit_once(' ')?.1.parse().ok()
}

#[test]
fn a_death_and_the_freeze_that_it_causes_are_told_with_their_ends() {
    let options =
        Options::with_volume(16 << 20).and_volume("held", 16 << 20, &["--on-peer-loss", "suspend"]);
    let mut cluster = Cluster::start(&options);
    let mut session = verify::open(&cluster.nbd(Node::A1), "held", SOON);
    session.write(0, &[7; 4096]).unwrap();

    cluster.kill(Node::B1);
    let down = seen(&cluster, SeenKind::NodeDown, "b1");
    let frozen = seen(&cluster, SeenKind::IoFrozen, "held");
    assert!(frozen.reason.contains("the replica on b1"), "{frozen:?}");
    assert!(frozen.since_ms < frozen.at_ms, "{frozen:?}");
    wait_until("explain gives the same reason", SOON, || {
        let said = cluster.done(&["explain", "volume", "held"]);
        (said.contains(&frozen.reason) && said.contains("frozen since ")).then_some(())
    });

    cluster.start_node(Node::B1);
    assert_eq!(
        seen(&cluster, SeenKind::NodeBack, "b1").since_ms,
        down.at_ms
    );
    seen(&cluster, SeenKind::IoThawed, "held");
    for kind in ["node_down", "node_back", "io_frozen", "io_thawed"] {
        wait_until(kind, SOON, || counted(&cluster, kind).filter(|it| *it > 0));
    }
    assert_eq!(counted(&cluster, "stopped"), Some(0));
    let table = cluster.done(&["get", "events"]);
    println!("{table}");
    for line in [
        "node b1 is down",
        "node b1 is back after",
        "held froze at",
        "held thawed after",
    ] {
        assert!(table.contains(line), "{line}");
    }
}
