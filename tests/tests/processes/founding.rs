//! One set of configuration files makes one cluster: `bootstrap = true` on all nodes, which are started in any order, killed while they form it,
//! or lost for good.

use crate::processes::rounds::{SOON, check_at, history, load_at, steady};
use isthmus_api::NodeList;
use std::fs;
use std::path::PathBuf;
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::length::short_or_long;
use tests::patience::wait_until;
use tests::random::Random;

const SECTORS: u64 = (16 << 20) / 512;

/// A cluster of which no node was started, with `bootstrap = true` in all files.
fn laid_out(options: &Options) -> Cluster {
    let cluster = Cluster::lay_out(options);
    for node in Node::ALL {
        change_file(&cluster, node, "bootstrap = false", "bootstrap = true");
    }
    cluster
}

fn change_file(cluster: &Cluster, node: Node, from: &str, to: &str) {
    let file = cluster.folder().join(format!("{}.toml", node.name()));
    let text = fs::read_to_string(&file).unwrap();
    fs::write(file, text.replace(from, to)).unwrap();
}

fn data(cluster: &Cluster, node: Node) -> PathBuf {
    cluster.folder().join(node.name())
}

/// Waits until the node has promised itself to a founder.
#[track_caller]
fn until_promised(cluster: &Cluster, node: Node) {
    let promise = data(cluster, node).join("founding");
    wait_until("it has promised itself", SOON, || {
        promise.exists().then_some(())
    });
}

/// Waits until `domain-ctl status` says this at a node.
#[track_caller]
fn until_said(cluster: &Cluster, node: Node, words: &str) {
    wait_until(words, SOON, || {
        let said = cluster.domain_ctl_at(node, &["status"]);
        said.out.contains(words).then_some(())
    });
}

/// Waits until these nodes have registered with the cluster that `at` belongs to. (Two of them have one vote: one may be lost then.)
#[track_caller]
fn until_registered(cluster: &Cluster, at: Node, wanted: &[Node]) {
    wait_until("they have registered", SOON, || {
        let nodes: NodeList = cluster.get_at(at, &["get", "nodes"])?;
        let registered = nodes.items.iter().filter(|node| node.incarnation.is_some());
        let names: Vec<&str> = registered.map(|node| node.name.as_str()).collect();
        wanted
            .iter()
            .all(|node| names.contains(&node.name()))
            .then_some(())
    });
}

#[test]
fn files_that_all_say_bootstrap_make_one_cluster_in_any_order_and_through_kills() {
    let options = Options::with_volume(16 << 20);
    for round in 0..short_or_long(1, 3) {
        let mut cluster = laid_out(&options);
        let mut random = Random::new(round);
        let mut order = Node::ALL;
        for place in (1..order.len()).rev() {
            order.swap(place, random.below(place as u64 + 1) as usize);
        }
        for node in order {
            cluster.start_node(node);
        }
        // One of them is killed in the middle of it.
        let killed = order[random.below(3) as usize];
        until_promised(&cluster, killed);
        cluster.kill(killed);
        cluster.start_node(killed);
        cluster.until_ready(&options);

        let history = history(0x0f0 + round);
        let load = load_at(&cluster, Node::A1, &history, &steady(SECTORS, round), 100);
        assert_eq!(load.finish().refused, 0);
        cluster.deactivate(Node::A1);
        assert!(
            tests::nbd::Session::open(&cluster.nbd(Node::A1), "demo").is_err(),
            "site-a is deactivated, and serves on"
        );
        check_at(&cluster, Node::B1, &history, SECTORS);
    }
}

#[test]
fn a_founder_that_is_lost_half_way_is_left_out_by_name_and_comes_back_as_a_new_node() {
    let options = Options::with_volume(16 << 20);
    let mut cluster = laid_out(&options);
    cluster.start_node(Node::B1);
    until_said(
        &cluster,
        Node::B1,
        "waiting for a1, which forms the cluster and has not answered yet",
    );
    cluster.start_node(Node::A1);
    until_promised(&cluster, Node::B1);
    until_said(
        &cluster,
        Node::A1,
        "waiting for w1, which has not answered yet",
    );
    cluster.kill(Node::A1);
    fs::remove_dir_all(data(&cluster, Node::A1)).unwrap();
    cluster.start_node(Node::W1);
    until_said(&cluster, Node::W1, "--form-without a1");

    cluster.stop_node(Node::B1);
    cluster.start_node_with(Node::B1, &["--form-without", "a1"]);
    until_registered(&cluster, Node::B1, &[Node::B1, Node::W1]);
    cluster.start_node(Node::A1);
    cluster.until_ready(&options);
}

#[test]
fn files_that_differ_form_nothing_and_are_named() {
    let options = Options::with_volume(16 << 20);
    let mut cluster = laid_out(&options);
    change_file(&cluster, Node::W1, "name = \"test\"", "name = \"prod\"");
    for node in Node::ALL {
        cluster.start_node(node);
    }
    for node in [Node::A1, Node::W1] {
        let words = "the files of a1 and w1 call the cluster differently: a1's test; w1's prod";
        until_said(&cluster, node, words);
    }
    change_file(&cluster, Node::W1, "name = \"prod\"", "name = \"test\"");
    cluster.stop_node(Node::W1);
    cluster.start_node(Node::W1);
    cluster.until_ready(&options);
}

#[test]
fn two_clusters_with_one_id_are_named_and_neither_proves_anything_to_the_other() {
    let options = Options::with_volume(16 << 20);
    let mut cluster = laid_out(&options);
    // By an operator's two words that contradict each other.
    cluster.start_node_with(Node::A1, &["--form-without", "b1"]);
    cluster.start_node(Node::W1);
    until_registered(&cluster, Node::A1, &[Node::A1, Node::W1]);
    cluster.kill_at_once(&[Node::A1, Node::W1]);
    cluster.start_node_with(Node::B1, &["--form-without", "a1", "--form-without", "w1"]);
    until_registered(&cluster, Node::B1, &[Node::B1]);
    cluster.start_node(Node::A1);
    cluster.start_node(Node::W1);
    until_said(
        &cluster,
        Node::A1,
        "b1 (of another cluster with the same id)",
    );
    until_said(
        &cluster,
        Node::B1,
        "a1 (of another cluster with the same id)",
    );
    let why = cluster.domain_ctl_at(Node::A1, &["explain", "clusterdomain", "site-b"]);
    assert!(
        why.out
            .contains("b1 is reachable but belongs to another cluster"),
        "{why:?}"
    );

    // b1 may serve by the rights of the other cluster: nothing here proves that it does not.
    cluster.done(&["deactivate", "clusterdomain", "site-b"]);
    wait_until("what the proof waits for", SOON, || {
        let updates = cluster.updates()?.items;
        let waits = updates
            .iter()
            .any(|update| update.detail.contains("b1 has never registered"));
        waits.then_some(())
    });
    cluster.done(&["fence", "node", "b1", "--i-know-it-is-off"]);
    wait_until("the word proves it", SOON, || {
        let updates = cluster.updates()?.items;
        let done = updates
            .iter()
            .any(|update| update.detail.contains("an operator marked"));
        done.then_some(())
    });
    // Emptied, it comes to the cluster that counts.
    cluster.kill(Node::B1);
    fs::remove_dir_all(data(&cluster, Node::B1)).unwrap();
    cluster.start_node(Node::B1);
    cluster.activate(Node::B1);
    cluster.until_ready(&options);
}
