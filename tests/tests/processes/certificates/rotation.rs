//! The authority is replaced under load, while nodes die.

use super::machines::{certificate, file, is_verified, list, read, start};
use crate::processes::causes::until_said;
use crate::processes::rounds::{DEMO, SOON, check_at, history, steady};
use isthmus_api::expiry::RotationStep::{self, Done, Reissuing, Retiring, Trusting};
use isthmus_engine::NodeId;
use isthmus_transport::{Authority, Certificate, NODE_LIFETIME};
use std::fs;
use tests::Node;
use tests::cluster::config::CLUSTER_ID;
use tests::cluster::{Cluster, Options};
use tests::length::short_or_long;
use tests::load::Load;
use tests::patience::wait_until;

const SECTORS: u64 = 4096;

fn rotate(cluster: &Cluster, flags: &str) -> String {
    let words = ["rotate", "authority"].into_iter().chain(flags.split(' '));
    cluster.done(&Vec::from_iter(words))
}

/// Waits for this step, or a later one.
fn until_step(cluster: &Cluster, step: RotationStep) {
    wait_until(&format!("{step:?}"), SOON, || {
        list(cluster)?
            .rotation
            .filter(|it| it.step as u8 >= step as u8)
    });
}

fn restart_leader(cluster: &mut Cluster) {
    let name = wait_until("there is a leader", SOON, || cluster.status()?.kvdb.leader);
    let leader = Node::ALL.into_iter().find(|it| it.name() == name).unwrap();
    cluster.kill(leader);
    cluster.start_node(leader);
}

#[test]
fn a_rotation_waits_for_absent_nodes_and_outlives_its_leaders() {
    let mut cluster = start(&Options::with_volume(SECTORS * 512), &[]);
    let history = history(1);
    let load = Load::start_reconnecting(
        &cluster.nbd(Node::A1),
        DEMO,
        &history,
        &steady(SECTORS, 1),
        SOON,
    )
    .unwrap();
    let old = read(&cluster, Node::W1, "ca.pem");
    assert!(rotate(&cluster, "--dry-run").contains("Its key goes to a1, b1."));
    assert_eq!(list(&cluster).unwrap().rotation, None);

    cluster.kill(Node::B1);
    cluster.until_done(&["rotate", "authority", "--pause", "0s"], SOON);
    until_said(
        &cluster,
        Node::A1,
        "get certificates",
        "2 of 3 nodes\n  waits for b1: it does not answer",
    );
    assert!(
        cluster
            .refused(&["rotate", "authority", "--continue"])
            .contains("waits for b1")
    );
    cluster.start_node(Node::B1);
    for step in short_or_long(&[Reissuing][..], &[Trusting, Reissuing, Retiring]) {
        until_step(&cluster, *step);
        restart_leader(&mut cluster);
    }
    until_step(&cluster, Done);
    load.until_more(20, SOON);
    assert_eq!(load.finish().refused, 0);

    let (new, key) = (
        read(&cluster, Node::W1, "ca.pem"),
        read(&cluster, Node::A1, "ca-key.pem"),
    );
    assert!(new != old && Certificate::all_in(new.as_bytes()).unwrap().len() == 1);
    Authority::load(&file(&cluster, Node::B1, ""), CLUSTER_ID).unwrap();
    let secret = key.lines().nth(1).unwrap();
    for node in Node::ALL {
        assert_eq!(read(&cluster, node, "ca.pem"), new);
        let files = fs::read_dir(file(&cluster, node, "")).unwrap().count();
        assert_eq!(files, if node == Node::W1 { 3 } else { 4 });
        assert!(
            is_verified(&cluster, node, "w1-tls/ca.pem")
                && !is_verified(&cluster, node, "tls/ca.pem")
        );
        let (folder, log) = (
            cluster.folder().join(node.name()),
            format!("{}.log", node.name()),
        );
        let mut grep = tests::tool::command(None, SOON, "grep");
        grep.args(["-rqF", "-e", secret, &log])
            .arg(folder.join("raft"));
        assert_eq!(
            grep.current_dir(cluster.folder()).status().unwrap().code(),
            Some(1)
        );
    }
    check_at(&cluster, Node::A1, &history, SECTORS);
}

#[test]
fn a_rotation_to_an_authority_without_its_key_can_be_cancelled_until_it_has_signed() {
    let cluster = start(&Options::with_volume(1 << 20), &[]);
    let folder = cluster.folder().join("company");
    let company = Authority::create(&folder, CLUSTER_ID).unwrap();
    let flags = format!("--authority {}/ca.pem --pause 0s", folder.display());
    let (old, asked) = (
        read(&cluster, Node::W1, "ca.pem"),
        "have the new authority sign one for w1",
    );
    rotate(&cluster, &flags);
    until_said(&cluster, Node::A1, "get certificates", asked);
    rotate(&cluster, "--cancel");
    wait_until("the file is as it was", SOON, || {
        (read(&cluster, Node::W1, "ca.pem") == old).then_some(())
    });

    rotate(&cluster, &flags);
    until_said(&cluster, Node::A1, "get certificates", asked);
    for (node, id) in Node::ALL.into_iter().zip(1..) {
        let name = format!("{}.pem", node.name());
        let own = &Certificate::all_in(read(&cluster, node, &name).as_bytes()).unwrap()[0];
        let new = company.certify_node(NodeId(id), &own.public_key, &[], NODE_LIFETIME);
        fs::write(file(&cluster, node, &name), new.unwrap()).unwrap();
        until_step(&cluster, Reissuing);
        if node == Node::A1 {
            assert!(
                cluster
                    .refused(&["rotate", "authority", "--cancel"])
                    .contains("no longer")
            );
        }
    }
    assert!(rotate(&cluster, "--continue --wait").contains("is done"));
    assert!(!file(&cluster, Node::A1, "ca-key.pem").exists());
    assert_eq!(certificate(&cluster, Node::A1).unwrap().renews_ms, None);

    // As after a lost key.
    assert!(rotate(&cluster, "--pause 0s --wait").contains("is done"));
    assert_eq!(
        certificate(&cluster, Node::W1).unwrap().signers,
        ["a1", "b1"]
    );
}
