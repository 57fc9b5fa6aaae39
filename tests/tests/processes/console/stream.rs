//! The stream of events, read with curl.

use crate::processes::rounds::SOON;
use isthmus_api::{EventList, SeenKind};
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use tests::cluster::{Cluster, Options};
use tests::{Node, tool};

#[test]
fn a_stream_brings_each_event_once_and_resumes_after_an_id() {
    let mut cluster = Cluster::start(&Options::with_volume(1 << 20));
    let known: EventList = cluster.get(&["get", "events"]).unwrap();
    let after = known.items.last().unwrap().revision;
    let mut curl = tool::command(None, SOON, "curl");
    curl.args([
        "-q",
        "-sN",
        "--noproxy",
        "*",
        "-H",
        "accept: text/event-stream",
        "-H",
    ])
    .arg(format!("last-event-id: {after}"))
    .arg(format!(
        "http://{}/v1/events",
        cluster.addresses(Node::A1).api()
    ));
    let mut curl = curl.stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(curl.stdout.take().unwrap()).lines();
    let mut messages = lines.filter_map(|line| {
        serde_json::from_str::<EventList>(line.ok()?.strip_prefix("data: ")?).ok()
    });
    let mut all = vec![messages.next().unwrap()];
    let mut until = |is_it: &dyn Fn(&EventList) -> bool| {
        while !all.iter().any(is_it) {
            all.push(
                messages
                    .next()
                    .expect("the event comes before the stream ends"),
            );
        }
    };
    cluster.kill(Node::B1);
    until(&|list| {
        list.seen
            .iter()
            .any(|it| it.kind == SeenKind::NodeDown && it.subject == "b1")
    });
    cluster.done(&["deactivate", "clusterdomain", "site-b", "--reason", "flood"]);
    until(&|list| list.items.iter().any(|it| it.why == "flood"));

    let revisions = all
        .iter()
        .flat_map(|list| &list.items)
        .map(|it| it.revision);
    assert!(
        [after]
            .into_iter()
            .chain(revisions)
            .is_sorted_by(|one, next| one < next),
        "{all:?}"
    );
    let seen: Vec<_> = all.iter().flat_map(|list| &list.seen).collect();
    assert!(
        (1..seen.len()).all(|at| !seen[..at].contains(&seen[at])),
        "{seen:?}"
    );
    drop(cluster);
    curl.wait().unwrap();
}
