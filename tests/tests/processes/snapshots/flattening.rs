//! `flatten volume` with real clients, while one site is away.

use super::twin::Twin;
use crate::processes::rounds::{DEMO, SOON};
use isthmus_api::{JobState, ObservedJob, SnapshotList};
use tests::Node::{self, A1, B1};
use tests::cluster::{Cluster, Options};
use tests::patience::within;

const BYTES: u64 = 20 << 20;
const BOTH: &[Node] = &[B1, A1];

#[test]
fn a_clone_is_flattened_without_one_site_and_outlives_its_origin_at_both() {
    let mut cluster = Cluster::start(&Options::with_volume(BYTES));
    let volume = Twin::new(&cluster, DEMO, BYTES);
    volume.apply(&cluster, A1, &["write -P 1 4k 12M"]);
    let base = volume.snapshot(&cluster, "base");
    volume.apply(&cluster, A1, &["write -P 2 4k 3M"]);
    let until_exclusive = |cluster: &Cluster, bytes| {
        let exclusive = || {
            let list: SnapshotList = cluster.get(&["get", "snapshots", "base"]).unwrap();
            list.items[0].exclusive_bytes
        };
        let found = within(SOON, || exclusive().filter(|it| *it == bytes));
        assert!(found.is_some(), "{:?}, not {bytes}", exclusive());
    };
    until_exclusive(&cluster, 3 << 20);
    assert!(
        cluster
            .refused(&["flatten", "volume", DEMO])
            .contains("not a clone")
    );

    cluster.done(&["create", "volume", "child", "--from-snapshot", "base"]);
    until_exclusive(&cluster, 0);
    let child = base.copy("child");
    child.apply(&cluster, A1, &["write -P 3 1536 1M", "discard 2M 1536k"]);
    let own = child.snapshot(&cluster, "own");
    cluster.kill(B1);
    child.apply(&cluster, A1, &["write -P 4 5M 1M", "discard 8M 2M"]);
    let words = ["flatten", "volume", "child", "--wait"];
    let ended: ObservedJob = cluster.get(&words).unwrap();
    assert_eq!(ended.job.state, JobState::Succeeded);
    assert_eq!(
        cluster.done(&words),
        "Volume child flattened successfully\n"
    );
    until_exclusive(&cluster, 3 << 20);
    cluster.until_done(&["delete", "volume", DEMO, "--now"], SOON);

    cluster.start_node(B1);
    cluster.until_in_sync(SOON);
    child.check(&cluster, BOTH);
    own.check(&cluster, BOTH);
    let origins = Node::DATA.map(|node| cluster.folder().join(node.name()).join("volumes/1"));
    let are_gone = within(SOON, || origins.iter().all(|it| !it.exists()).then_some(()));
    assert!(are_gone.is_some(), "the origin's files stay");
}
