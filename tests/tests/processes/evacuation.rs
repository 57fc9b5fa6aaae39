//! Moving all replicas off a node, and the support bundle.

use crate::processes::rounds::{DEMO, SOON, history, load_at, steady};
use isthmus_api::{Evacuation, NodeList, VolumeList};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use tests::cluster::{Cluster, Options};
use tests::load::Load;
use tests::patience::wait_until;
use tests::{Node, verify};

const SECTORS: u64 = (16 << 20) / 512;
pub const EVACUATE: [&str; 3] = ["evacuate", "node", "a1"];

pub fn add_store(cluster: &mut Cluster) -> usize {
    let store = cluster.add_store(Node::A1);
    wait_until("the node has come", SOON, || {
        let nodes: NodeList = cluster.get(&["get", "nodes"])?;
        let mut nodes = nodes.items.into_iter();
        let node = nodes.find(|node| node.name == cluster.worker(store).name)?;
        node.store_bytes_free.and(node.incarnation)
    });
    store
}

pub fn holders(cluster: &Cluster, name: &str) -> Vec<String> {
    let volume = wait_until("it is shown", SOON, || cluster.volume(name));
    volume.replicas.into_iter().map(|it| it.node).collect()
}

/// Kills b1 while the volume is idle. With the policy `suspend`, nobody can open it, so no copy of it finishes until b1 is back.
pub fn hold_copies(cluster: &mut Cluster, name: &str) {
    wait_until("it is idle", SOON, || {
        cluster.volume(name).filter(|it| it.primary.is_none())
    });
    cluster.kill(Node::B1);
}

pub fn until_copying(cluster: &Cluster, name: &str, target: &str) {
    wait_until("its copy has begun", SOON, || {
        holders(cluster, name).into_iter().find(|it| it == target)
    });
}

#[test]
fn a_node_is_evacuated_under_a_writer_through_an_interruption_and_a_dead_target() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    let (history, pattern) = (history(0xe7ac), steady(SECTORS, 1));
    assert_eq!(
        load_at(&cluster, Node::A1, &history, &pattern, 300)
            .finish()
            .refused,
        0
    );
    let said = cluster.refused(&EVACUATE);
    assert!(said.contains("its site has no other data node"), "{said}");
    let first = add_store(&mut cluster);

    cluster.done(&["publish", "volume", DEMO, "--node", "store-1"]);
    let said = cluster.refused(&EVACUATE);
    assert!(said.contains("move its pod away"), "{said}");
    cluster.until_done(&["unpublish", "volume", DEMO, "--node", "store-1"], SOON);

    // One volume that can't move keeps all where they are.
    cluster.done(&["create", "volume", "full", "--size", "4MiB"]);
    cluster.done(&["add", "replica", "volume", "full", "--node", "a1", "--wait"]);
    let said = cluster.refused(&EVACUATE);
    assert!(said.contains("store-1: it has a replica already"), "{said}");
    assert_eq!(holders(&cluster, DEMO), ["a1", "b1"]);

    // Its site has as many replicas of that one as it may.
    let stores = [first, add_store(&mut cluster), add_store(&mut cluster)];
    cluster.done(&[
        "add", "replica", "volume", "full", "--node", "store-2", "--wait",
    ]);
    let plan: Evacuation = cluster
        .get(&[&EVACUATE[..], &["--dry-run"]].concat())
        .unwrap();
    assert_eq!(plan.moves.len(), 2, "{plan:?}");
    assert_eq!(holders(&cluster, DEMO), ["a1", "b1"]);

    // The job begins without a command that follows it. Then a target dies: that of `full` only, as `demo` has a replica there.
    cluster.done(&[
        "add", "replica", "volume", DEMO, "--node", "store-3", "--wait",
    ]);
    cluster.done(&["set", "volume", "full", "--on-peer-loss", "suspend"]);
    hold_copies(&mut cluster, "full");
    verify::open(&cluster.nbd(Node::A1), DEMO, SOON).close();
    let load = Load::start_reconnecting(
        &cluster.nbd(Node::A1),
        DEMO,
        &history,
        &steady(SECTORS, 2),
        SOON,
    )
    .unwrap();
    let url = format!(
        "http://{}/v1/nodes/a1/evacuate",
        cluster.addresses(Node::A1).api()
    );
    let step = [
        "-sf",
        "-H",
        "content-type: application/json",
        "-d",
        "{}",
        &url,
    ];
    assert!(
        Command::new("curl")
            .args(step)
            .output()
            .unwrap()
            .status
            .success()
    );
    until_copying(&cluster, "full", "store-3");
    wait_until("demo has moved", SOON, || {
        (!holders(&cluster, DEMO).contains(&"a1".to_owned())).then_some(())
    });
    cluster.until_done(
        &["remove", "replica", "volume", DEMO, "--node", "store-3"],
        SOON,
    );
    cluster.kill_worker(stores[2]);
    let said = cluster.refused(&EVACUATE);
    assert!(
        said.contains("its target store-3 does not answer"),
        "{said}"
    );
    assert!(holders(&cluster, "full").contains(&"a1".to_owned()));

    // Another node takes its place.
    cluster.start_node(Node::B1);
    add_store(&mut cluster);
    cluster.until_done(&EVACUATE, SOON);
    load.until_more(100, SOON);
    assert!(load.reconnections() > 0);
    let _ = load.finish();
    assert_eq!(
        holders(&cluster, "full"),
        ["b1", "store-1", "store-2", "store-4"]
    );
    cluster.start_worker(stores[2]);
    cluster.until_in_sync(SOON);
    cluster.done(&["create", "volume", "later", "--size", "4MiB"]);
    let volumes: VolumeList = cluster.get(&["get", "volumes"]).unwrap();
    for volume in volumes.items {
        assert_eq!(
            volume.in_sync.len(),
            if volume.name == "full" { 4 } else { 2 },
            "{volume:?}"
        );
        assert!(
            volume.replicas.iter().all(|it| it.node != "a1"),
            "{volume:?}"
        );
    }

    // The new replica has every acknowledged write.
    cluster.kill(Node::A1);
    cluster.until_done(&["remove", "node", "a1"], SOON);
    let holder = holders(&cluster, DEMO).pop().unwrap();
    let store = (0..4)
        .find(|it| cluster.worker(*it).name == holder)
        .unwrap();
    cluster.done(&["relocate", "volume", DEMO, "--to", &holder, "--wait"]);
    let mut session = verify::open(&cluster.worker_nbd(store), DEMO, SOON);
    verify::check(&mut session, &mut tests::load::lock(&history), 0..SECTORS);
    session.close();
}

/// Makes a support bundle at b1; gives what it says, and all that is in it.
fn bundle(cluster: &Cluster, name: &str) -> (String, String) {
    let file = cluster.folder().join(name);
    let command = ["support-bundle", "--output", file.to_str().unwrap()];
    let said = cluster.domain_ctl_at(Node::B1, &command);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert!(cluster.refused(&command).contains("can't write"));
    let tar = |flags| {
        Command::new("tar")
            .arg(flags)
            .arg(&file)
            .output()
            .unwrap()
            .stdout
    };
    (
        said.out,
        String::from_utf8([tar("-tf"), tar("-xOf")].concat()).unwrap(),
    )
}

#[test]
fn a_support_bundle_has_every_node_that_answers_and_no_secret() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    let data = "what a client has written ".repeat(2000);
    let source = cluster.folder().join("data.txt");
    std::fs::write(&source, &data[..8192]).unwrap();
    let uri = format!("nbd://{}/{DEMO}", cluster.addresses(Node::A1).nbd());
    assert!(
        Command::new("nbdcopy")
            .arg(&source)
            .arg(uri)
            .status()
            .unwrap()
            .success()
    );
    let token = cluster.done(&["create", "token", "anna", "--role", "operator"]);
    let token = token
        .split_whitespace()
        .max_by_key(|word| word.len())
        .unwrap();

    let (_, all) = bundle(&cluster, "all.tar.gz");
    for node in ["a1", "b1", "w1"] {
        for file in ["log.txt", "config.toml", "metrics.txt", "kernel.txt"] {
            assert!(
                all.contains(&format!("/nodes/{node}/{file}\n")),
                "{node} {file}"
            );
        }
    }
    assert_eq!(all.matches("node is up").count(), 3);
    assert!(!all.contains("Missing: "));
    let config = std::fs::read_to_string(cluster.folder().join("a1.toml")).unwrap();
    let config: toml::Table = config.parse().unwrap();
    let key = cluster
        .folder()
        .join(config["tls"]["key"].as_str().unwrap());
    let key = std::fs::read_to_string(key).unwrap();
    for secret in key.lines().chain([token, &data[..26]]) {
        assert!(!all.contains(secret), "{secret}");
    }

    cluster.kill_at_once(&[Node::A1, Node::W1]);
    let (said, left) = bundle(&cluster, "left.tar");
    assert!(
        said.contains("Missing: node a1") && said.contains("Missing: node w1"),
        "{said}"
    );
    assert!(left.contains("/nodes/b1/log.txt\n") && left.contains("/explain/volume-demo.json\n"));
}
