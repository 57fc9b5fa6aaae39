//! At each limit of its machine a node refuses what is new and names the limit, goes on with what is there, and recovers by itself.

use crate::processes::causes::until_said;
use crate::processes::rounds::{DEMO, SOON};
use rustix::mount::{MountFlags, UnmountFlags, mount, mount_remount, unmount};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use tests::cluster::{Cluster, Options};
use tests::lossy::Faults;
use tests::nbd::{OpenError, Session, request};
use tests::patience::wait_until;
use tests::tool::run;
use tests::{Node, binaries, verify};

const CREATE: [&str; 5] = ["create", "volume", "more", "--size", "16MiB"];
/// Root has no limit of processes.
const OTHER_USER: [&str; 3] = ["--reuid=54321", "--regid=54321", "--clear-groups"];

/// Sets a soft limit of a node that runs.
pub fn set_limit(cluster: &Cluster, node: Node, name: &str, value: &str) {
    let process = cluster.process_id(node).to_string();
    run(
        "prlimit",
        &["--pid", &process, &format!("--{name}={value}:")],
    );
}

/// A client of the volume at a1.
pub fn client(cluster: &Cluster) -> Session {
    verify::open(&cluster.nbd(Node::A1), DEMO, SOON)
}

/// It reads what it writes.
pub fn assert_served(session: &mut Session, bytes: usize) {
    for byte in [1, 2] {
        let (written, mut read) = (vec![byte; bytes], vec![0; bytes]);
        session.write(0, &written).unwrap();
        session.read(0, &mut read).unwrap();
        assert!(read == written);
    }
}

fn options() -> Options {
    Options::with_volume(64 << 20)
}

fn start(cluster: &mut Cluster) {
    for node in Node::ALL {
        cluster.start_node(node);
    }
    cluster.until_ready(&options());
}

/// From its next start on, a1 runs as another user, and under these arguments of `prlimit`.
fn confine(cluster: &Cluster, limits: &str) {
    let script = cluster.folder().join("confined");
    let (user, program) = (OTHER_USER.join(" "), binaries::isthmusd());
    let access = "--inh-caps=+dac_override --ambient-caps=+dac_override";
    fs::write(
        &script,
        format!("#!/bin/sh\nexec setpriv {user} {access} prlimit {limits} {program:?} \"$@\"\n"),
    )
    .unwrap();
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).unwrap();
    run("chown", &["54321", cluster.folder().to_str().unwrap()]);
    cluster.choose_program(Node::A1, Some(&script));
}

/// A figure of a1's memory.
fn bytes_of(cluster: &Cluster, key: &str) -> u64 {
    let status =
        fs::read_to_string(format!("/proc/{}/status", cluster.process_id(Node::A1))).unwrap();
    let mut words = status.split_whitespace().skip_while(|word| *word != key);
    words.nth(1).unwrap().parse::<u64>().unwrap() << 10
}

#[track_caller]
fn assert_volume_refused(cluster: &Cluster, limit: &str) {
    until_said(cluster, Node::B1, "status", limit);
    for node in Node::ALL {
        let said = cluster.domain_ctl_at(node, &CREATE);
        for words in ["was not created", "node a1", limit] {
            assert!(said.complaints.contains(words), "{said:?}");
        }
    }
    assert_eq!(wait_until("a status", SOON, || cluster.status()).volumes, 1);
}

#[track_caller]
fn assert_client_refused(cluster: &Cluster, limit: &str) {
    let opened = Session::open(&cluster.nbd(Node::A1), DEMO);
    let Err(OpenError::Refused { message, .. }) = opened else {
        panic!("{opened:?}")
    };
    assert!(
        message.contains("node a1") && message.contains(limit),
        "{message}"
    );
}

fn assert_recovered(cluster: &Cluster) {
    cluster.done(&CREATE);
    cluster.until_in_sync(SOON);
    assert_served(
        &mut verify::open(&cluster.nbd(Node::A1), "more", SOON),
        4096,
    );
    wait_until("no problem is left", SOON, || {
        cluster.status()?.node_problems.is_empty().then_some(())
    });
}

#[test]
fn at_the_limit_of_open_files_volumes_and_clients_are_refused() {
    let cluster = Cluster::start(&options());
    let mut session = client(&cluster);
    let open = fs::read_dir(format!("/proc/{}/fd", cluster.process_id(Node::A1)));
    let limit = open.unwrap().count() + 8;
    set_limit(&cluster, Node::A1, "nofile", &limit.to_string());
    let words = format!("limit of {limit} open files");
    assert_volume_refused(&cluster, &words);
    assert_client_refused(&cluster, &words);
    assert_served(&mut session, 4096);
    set_limit(&cluster, Node::A1, "nofile", "1024");
    assert_recovered(&cluster);
}

#[test]
fn clients_leave_the_node_files_for_its_own_work() {
    let cluster = Cluster::start(&options());
    let mut session = client(&cluster);
    set_limit(&cluster, Node::A1, "nofile", "300");
    let open = |_| Session::open(&cluster.nbd(Node::A1), DEMO).ok();
    let attached = Vec::from_iter((0..300).map_while(open));
    assert!(attached.len() * 2 < 300 * 3 / 8, "{}", attached.len());
    let silent = Vec::from_iter((0..400).map(|_| cluster.nbd(Node::A1).connect().unwrap()));
    assert_client_refused(&cluster, "limit of 300 open files");
    let said = cluster.domain_ctl_at(Node::A1, &CREATE);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert_served(&mut session, 4096);
    drop((attached, silent));
    assert_served(&mut client(&cluster), 4096);
}

#[test]
fn at_the_limit_of_threads_volumes_are_refused_and_clients_are_served() {
    let mut cluster = Cluster::lay_out(&options());
    confine(&cluster, "--nproc=1000");
    start(&mut cluster);
    let process = cluster.process_id(Node::A1).to_string();
    let set = |limit| {
        run(
            "setpriv",
            &[&OTHER_USER[..], &["prlimit", "--pid", &process, limit]].concat(),
        )
    };
    set("--nproc=1:");
    assert_volume_refused(&cluster, "limit of processes and threads");
    assert_served(&mut client(&cluster), 1 << 20);
    set("--nproc=1000:");
    assert_recovered(&cluster);
    set("--nproc=1:");
    assert_eq!(cluster.stop_node(Node::A1), Some(0));
}

#[test]
fn near_a_limit_of_memory_volumes_and_clients_are_refused() {
    let cluster = Cluster::start(&options());
    let mut session = client(&cluster);
    for (name, key) in [("as", "VmSize:"), ("data", "VmData:")] {
        let limit = bytes_of(&cluster, key) + (20 << 20);
        set_limit(&cluster, Node::A1, name, &limit.to_string());
        let words = format!("memory limit of {} MiB", limit >> 20);
        assert_volume_refused(&cluster, &words);
        assert_client_refused(&cluster, &words);
        assert_served(&mut session, 1 << 20);
        set_limit(&cluster, Node::A1, name, "unlimited");
    }
    assert_recovered(&cluster);
}

#[test]
fn stalled_clients_take_neither_all_memory_nor_the_turn_of_others() {
    let mut cluster = Cluster::lay_out(&options());
    confine(&cluster, &format!("--as={}", 1 << 30));
    start(&mut cluster);
    let mut session = client(&cluster);
    let mut stalled = Vec::from_iter((0..64).map(|_| client(&cluster)));
    // Twice the limit, in writes whose payload never comes and reads that nobody takes.
    for (stalled, kind) in stalled
        .iter_mut()
        .zip([request::WRITE, request::READ].iter().cycle())
    {
        stalled.send(*kind, 0, 1, 32 << 20, 32 << 20, &[]).unwrap();
    }
    assert_served(&mut session, 4096);
    assert_served(&mut session, 2 << 20);
    // The first two hold what a request as large as theirs waits for.
    stalled.truncate(2);
    assert_served(&mut session, 32 << 20);
}

pub struct Mounted(pub PathBuf);

impl Drop for Mounted {
    fn drop(&mut self) {
        let _ = unmount(&self.0, UnmountFlags::DETACH);
    }
}

#[test]
fn without_space_or_inodes_volumes_are_refused_and_clients_are_served() {
    let mut cluster = Cluster::lay_out(&options());
    let (disk, flags) = (Mounted(cluster.folder().join("a1")), MountFlags::empty());
    fs::create_dir_all(&disk.0).unwrap();
    mount("tmpfs", &disk.0, "tmpfs", flags, c"size=2g,nr_inodes=400").unwrap();
    start(&mut cluster);
    assert_served(&mut client(&cluster), 4096);
    let now = rustix::fs::statvfs(&disk.0).unwrap();
    let bytes = (now.f_blocks - now.f_bfree) * now.f_frsize + (20 << 20);
    let inodes = now.f_files - now.f_ffree + 2;
    for (option, words) in [
        (format!("size={bytes}"), "out of space"),
        (format!("nr_inodes={inodes}"), "out of inodes"),
    ] {
        mount_remount(&disk.0, flags, option).unwrap();
        assert_volume_refused(&cluster, words);
        assert_served(&mut client(&cluster), 4096);
        mount_remount(&disk.0, flags, c"size=2g,nr_inodes=400").unwrap();
    }
    assert_recovered(&cluster);
}

#[test]
fn under_a_small_file_size_limit_volumes_are_refused() {
    let cluster = Cluster::start(&options());
    let mut session = client(&cluster);
    // A whole extent goes to the front of the volume's file: the kernel lets nothing be written behind the limit.
    // The first window of the link to b1 would split it.
    cluster.deactivate(Node::B1);
    assert_served(&mut session, 1 << 20);
    cluster.activate(Node::B1);
    cluster.until_in_sync(SOON);
    set_limit(&cluster, Node::A1, "fsize", "7340032");
    assert_volume_refused(&cluster, "file size limit is 7340032");
    assert_served(&mut session, 4096);
    set_limit(&cluster, Node::A1, "fsize", "unlimited");
    assert_recovered(&cluster);
}

#[test]
fn a_limit_too_low_to_start_with_is_named() {
    let mut cluster = Cluster::lay_out(&options());
    for (limit, words) in [
        ("--nofile=40", "limit of 40 open files"),
        ("--nproc=1", "limit of processes and threads"),
        ("--as=209715200", "memory limit of 200 MiB"),
        ("--data=52428800", "memory limit of 50 MiB"),
        ("--fsize=1000000", "file size limit is 1000000"),
    ] {
        confine(&cluster, limit);
        cluster.start_node(Node::A1);
        assert_eq!(cluster.ended_by_itself(Node::A1, SOON), Some(1), "{limit}");
        let log = fs::read_to_string(cluster.folder().join("a1.log")).unwrap();
        assert!(log.lines().last().unwrap().contains(words), "{log}");
    }
}

#[test]
fn a_volume_whose_replicas_cannot_be_made_is_neither_reported_created_nor_in_sync() {
    let cluster = Cluster::start(&options().on_lossy_disks(1 << 30));
    let set = |read_only| {
        for node in Node::DATA {
            let below = "volumes/".to_owned();
            cluster.disk(node).set_faults(Faults {
                below,
                read_only,
                ..Faults::none()
            });
        }
    };
    set(true);
    let said = cluster.refused(&CREATE);
    assert!(said.contains("lacks a replica: node a1"), "{said}");
    let status = wait_until("a status", SOON, || cluster.status());
    assert!(status.volumes_in_sync < status.volumes, "{status:?}");
    set(false);
    cluster.until_in_sync(SOON);
}
