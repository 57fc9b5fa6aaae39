//! `status` and `explain` name the causes that a node can know, and advise nothing that can't help.

use crate::processes::configuration::edit;
use crate::processes::rounds::SOON;
use rustix::mount::{MountFlags, UnmountFlags, mount, mount_remount, unmount};
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use std::fs;
use std::path::PathBuf;
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::patience::within;

/// What a node answers to a command, once these words are in it.
#[track_caller]
pub fn until_said(cluster: &Cluster, node: Node, command: &str, words: &str) -> String {
    let (arguments, mut said) = (Vec::from_iter(command.split(' ')), String::new());
    let found = within(SOON, || {
        said = cluster.domain_ctl_at(node, &arguments).out;
        said.contains(words).then_some(())
    });
    assert!(
        found.is_some(),
        "{} does not say '{words}':\n{said}",
        node.name()
    );
    said
}

#[test]
fn data_disks_that_are_not_mounted_are_named_by_every_node() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    until_said(&cluster, Node::W1, "status", "voters a1, b1, w1");
    cluster.kill_at_once(&Node::ALL);
    for node in Node::DATA {
        fs::remove_dir_all(cluster.folder().join(node.name())).unwrap();
    }
    for node in Node::ALL {
        cluster.start_node(node);
    }
    for node in Node::ALL {
        until_said(&cluster, node, "status", "disk of a1 is not mounted");
        let said = until_said(&cluster, node, "status", "disk of b1 is not mounted");
        for wrong in ["within seconds", "Node w1", "upgrade status"] {
            assert!(!said.contains(wrong), "{said}");
        }
    }
}

/// Gives a node another port in the file of one.
fn tell(cluster: &Cluster, whom: Node, of: Node) {
    let old = cluster.addresses(of).peer();
    let new = format!("{}:9550", old.ip());
    edit(cluster, whom, &old.to_string(), &new);
}

#[test]
fn a_voter_that_has_moved_and_reaches_only_a_follower_comes_back() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    until_said(&cluster, Node::W1, "status", "answering: a1, b1, w1");
    for node in Node::ALL {
        cluster.stop_node(node);
        tell(&cluster, node, node);
    }
    tell(&cluster, Node::A1, Node::B1);
    for node in Node::DATA {
        cluster.start_node(node);
    }
    cluster.until_done(&["expand", "volume", "demo", "--size", "32MiB"], SOON);
    let follower = tests::patience::wait_until("kvdb has a leader", SOON, || {
        let leader = cluster.status()?.kvdb.leader?;
        Node::DATA.into_iter().find(|node| node.name() != leader)
    });
    tell(&cluster, Node::W1, follower);
    cluster.start_node(Node::W1);
    until_said(
        &cluster,
        follower.other(),
        "status",
        "answering: a1, b1, w1",
    );
}

#[test]
fn nodes_that_have_all_moved_are_told_to_learn_each_others_addresses() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    for node in Node::ALL {
        cluster.stop_node(node);
        tell(&cluster, node, node);
    }
    for node in Node::ALL {
        cluster.start_node(node);
    }
    let said = until_said(
        &cluster,
        Node::A1,
        "status",
        "peer_address in the file of a1",
    );
    assert!(!said.contains("--force-new-cluster"), "{said}");
    cluster.stop_node(Node::A1);
    tell(&cluster, Node::A1, Node::B1);
    tell(&cluster, Node::A1, Node::W1);
    cluster.start_node(Node::A1);
    until_said(&cluster, Node::B1, "status", "answering: a1, b1, w1");
    cluster.until_in_sync(SOON);
}

struct Mounted(PathBuf);

impl Drop for Mounted {
    fn drop(&mut self) {
        let _ = unmount(&self.0, UnmountFlags::DETACH);
    }
}

#[test]
fn a_replica_that_finds_no_inodes_is_not_said_to_come_back_by_itself() {
    let options = Options::with_volume(16 << 20);
    let mut cluster = Cluster::lay_out(&options);
    let disk = Mounted(cluster.folder().join("b1"));
    fs::create_dir_all(&disk.0).unwrap();
    mount(
        "tmpfs",
        &disk.0,
        "tmpfs",
        MountFlags::empty(),
        c"size=2g,nr_inodes=200",
    )
    .unwrap();
    for node in Node::ALL {
        cluster.start_node(node);
    }
    cluster.until_ready(&options);
    let fill = |number| fs::write(disk.0.join(format!("other-{number}")), "");
    (0..200).try_for_each(fill).unwrap_err();
    // Room for a file that is replaced, and none for a replica.
    fs::remove_file(disk.0.join("other-0")).unwrap();
    // A node that answers would refuse the volume.
    cluster.stop_node(Node::B1);
    cluster.until_done(&["create", "volume", "more", "--size", "16MiB"], SOON);
    cluster.start_node(Node::B1);
    let cause = "lacks acknowledged writes; b1 can't use its replica: the file system of its data directory is out of inodes";
    let said = until_said(&cluster, Node::A1, "status", cause);
    assert!(!said.contains("resyncs automatically"), "{said}");
    mount_remount(&disk.0, MountFlags::empty(), c"nr_inodes=400").unwrap();
    cluster.until_in_sync(SOON);
}

#[test]
fn a_node_at_its_limit_of_open_files_is_named() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20));
    let id = cluster.process_id(Node::B1);
    let limit = fs::read_dir(format!("/proc/{id}/fd")).unwrap().count() as u64 + 2;
    let low = Rlimit {
        current: Some(limit),
        maximum: Some(limit),
    };
    prlimit(Pid::from_raw(id.cast_signed()), Resource::Nofile, low).unwrap();
    let words = format!("Node b1: it is at or near its limit of {limit} open files");
    let said = until_said(&cluster, Node::A1, "status", &words);
    assert!(!said.contains("Node a1"), "{said}");
}
