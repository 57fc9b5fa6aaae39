//! `isthmusd attach`: a volume as a block device. NBD over TLS and the unit are tested in `installing`.

pub mod machine;
mod owners;

use crate::processes::rounds::{DEMO, SOON};
use machine::{Machine, Writer};
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use tests::Node::{A1, B1};
use tests::cluster::{Cluster, Options};
use tests::length::short_or_long;
use tests::nbd::Session;
use tests::patience::wait_until;
use tests::{tool, verify};

const BYTES: u64 = 32 << 20;

/// The stable names are this whole machine's, so each test has a volume name of its own.
fn cluster(test: &str) -> (Cluster, String) {
    cluster_with(test, &[])
}

fn cluster_with(test: &str, arguments: &[&str]) -> (Cluster, String) {
    let volume = format!("{test}-{}.img", std::process::id());
    let options = Options::with_volume(1 << 20).and_volume(&volume, BYTES, arguments);
    (Cluster::start(&options.with_workers(&[B1])), volume)
}

#[test]
fn a_mounted_file_system_loses_nothing_to_restarts_moves_and_failovers() {
    // With a write cache, and so with resends. The other tests' devices have none.
    let (mut cluster, volume) = cluster_with("mounted", &["--durability", "flush"]);
    let [a1, b1, w1] = ["a1", "b1", "w1"].map(|node| Machine::new(&cluster, node, &volume));
    let device = a1.done("attach");
    assert_eq!(a1.done("attach"), device);
    let names = ["/dev/isthmus", "/run/isthmus-volumes"].map(|it| Path::new(it).join(&volume));
    for name in &names {
        assert_eq!(fs::read_link(name).unwrap(), Path::new(&device));
    }
    tool::run("mkfs.ext4", &["-q", &device]);
    a1.mount(&device);
    let writer = Writer::start(&a1.mount_point);
    let served_by = |cluster: &Cluster, node: &str| {
        writer.goes_on();
        assert_eq!(cluster.volume(&volume).unwrap().primary.unwrap(), node);
    };
    let relocate = |cluster: &Cluster, to: tests::Node| {
        cluster.until_in_sync(SOON);
        cluster.done(&["relocate", "volume", &volume, "--to", to.domain(), "--wait"]);
        served_by(cluster, to.name());
    };
    served_by(&cluster, "a1");

    relocate(&cluster, B1);
    // Growing takes a new connection, which must not bring the primary back.
    cluster.done(&["expand", "volume", &volume, "--size", "64MiB"]);
    a1.done("attach");
    assert_eq!(
        tool::run("blockdev", &["--getsize64", &device]).trim(),
        (64 << 20).to_string()
    );
    served_by(&cluster, "b1");

    // Its connection stays open, and says nothing.
    cluster.signal(B1, Signal::STOP);
    cluster.deactivate(B1);
    served_by(&cluster, "a1");
    cluster.signal(B1, Signal::CONT);
    cluster.activate(B1);
    cluster.until_in_sync(SOON);

    cluster.kill(A1);
    assert!(b1.refused("attach").contains("is attached at a1"));
    cluster.deactivate(A1);
    served_by(&cluster, "b1");
    assert!(b1.refused("attach").contains("is attached at a1"));
    cluster.start_node(A1);
    cluster.activate(A1);
    relocate(&cluster, A1);

    for node in short_or_long(vec![A1], vec![A1, B1, A1, B1]) {
        cluster.stop_node(node);
        cluster.start_node(node);
        writer.goes_on();
        cluster.until_in_sync(SOON);
    }
    assert!(a1.refused("detach").contains("mounted at"));
    let written = writer.stop();
    a1.unmount();
    a1.done("detach");
    a1.done("detach");
    assert!(names.iter().all(|name| !name.is_symlink()));

    let device = w1.done("attach --read-only");
    assert!(write(&device, 1).is_err());
    tool::run("e2fsck", &["-fn", &device]);
    w1.mount(&device);
    Writer::check(&w1.mount_point, written);
}

#[test]
fn a_device_finds_a_replica_that_was_made_while_its_own_node_was_down() {
    let (mut cluster, volume) = cluster("rebuilt");
    crate::processes::evacuation::add_store(&mut cluster);
    let a1 = Machine::new(&cluster, "a1", &volume);
    // On loopback, the other nodes' APIs would count as this machine's.
    let device = a1.done(&format!(
        "attach --api http://{}",
        cluster.addresses(A1).api()
    ));
    tool::run("mkfs.ext4", &["-q", &device]);
    a1.mount(&device);
    let writer = Writer::start(&a1.mount_point);
    cluster.done(&["relocate", "volume", &volume, "--to", "site-b", "--wait"]);
    cluster.stop_node(A1);
    cluster.done(&["evacuate", "node", "a1"]);
    wait_until("a1's vote has moved", SOON, || {
        (cluster.status()?.kvdb.quorum_margin == Some(1)).then_some(())
    });
    writer.goes_on();

    cluster.signal(B1, Signal::STOP);
    cluster.deactivate(B1);
    writer.goes_on();
    Writer::check(&a1.mount_point, writer.stop());
}

#[test]
fn a_primary_returns_to_its_mounted_device_unless_it_was_relocated() {
    if short_or_long(true, false) {
        return;
    }
    let (mut cluster, volume) = cluster("returning");
    let a1 = Machine::new(&cluster, "a1", &volume);
    let device = a1.done("attach");
    tool::run("mkfs.ext4", &["-q", &device]);
    a1.mount(&device);
    let writer = Writer::start(&a1.mount_point);
    let is_at =
        |cluster: &Cluster, node: &str| (cluster.volume(&volume)?.primary? == node).then_some(());
    let restart_a1 = |cluster: &mut Cluster| {
        cluster.stop_node(A1);
        wait_until("b1 serves", SOON, || is_at(cluster, "b1"));
        writer.goes_on();
        cluster.start_node(A1);
        cluster.until_in_sync(SOON);
    };
    let patience = std::time::Duration::from_secs(50);
    restart_a1(&mut cluster);
    wait_until("the primary is back", patience, || is_at(&cluster, "a1"));
    writer.goes_on();

    restart_a1(&mut cluster);
    cluster.done(&["relocate", "clusterdomain", "site-a"]);
    restart_a1(&mut cluster);
    assert_eq!(
        tests::patience::within(patience, || is_at(&cluster, "a1")),
        None
    );
    assert!(
        cluster
            .done(&["explain", "volume", &volume])
            .contains("it was relocated there")
    );
    Writer::check(&a1.mount_point, writer.stop());
}

#[test]
fn one_machine_has_a_volume_unless_all_share_it() {
    let (mut cluster, volume) = cluster("taken");
    let [a1, b1, worker] =
        ["a1", "b1", "worker-1"].map(|node| Machine::new(&cluster, node, &volume));
    let old = a1.done("attach");
    write(&old, 1).unwrap();
    assert!(
        cluster
            .refused(&["delete", "volume", &volume])
            .contains("attached at a1")
    );
    assert!(worker.refused("attach --shared").contains("--force"));
    let new = worker.done("attach --force");
    assert_eq!(read(&new), 1);
    write(&new, 2).unwrap();
    assert!(write(&old, 3).is_err());
    assert_eq!(a1.listed()["state"], "Ended");
    a1.done("detach");
    assert_eq!(worker.listed()["state"], "Connected");

    let open = File::open(&new).unwrap();
    assert!(
        worker
            .refused("detach --timeout 0")
            .contains("open in process")
    );
    drop(open);
    kill_process(process_of(&cluster, &volume), Signal::KILL).unwrap();
    wait_until("its end is seen", SOON, || {
        (worker.listed()["state"] == "Ended").then_some(())
    });
    let first = worker.done("attach --shared");
    assert_eq!(read(&first), 2);
    assert!(a1.refused("attach").contains("is attached at worker-1"));
    let second = b1.done("attach --shared");
    write(&second, 4).unwrap();
    assert_eq!(read(&first), 4);
    b1.done("detach");

    // The primary serves only an attachment's newest connection, however it came.
    let export = format!("{volume}?attachment={}", id(&cluster, &volume));
    let pid = process_of(&cluster, &volume);
    kill_process(pid, Signal::KILL).unwrap();
    let mut earlier = verify::open(&cluster.worker_nbd(0), &export, SOON);
    let mut later = verify::open(&cluster.worker_nbd(0), &export, SOON);
    assert!(earlier.write(0, &[5; 512]).is_err());
    later.write(0, &[6; 512]).unwrap();
    a1.done("detach --node worker-1 --force");
    wait_until("it is cut off", SOON, || later.write(0, &[6; 512]).err());
    assert!(Session::open(&cluster.nbd(A1), &export).is_err());

    let stranger = verify::open(&cluster.nbd(B1), DEMO, SOON);
    let said = Machine::new(&cluster, "a1", DEMO).refused("attach --timeout 0");
    assert!(said.contains("NBD clients at b1"), "{said}");
    stranger.close();

    if short_or_long(false, true) {
        // A machine that went down with its site is replaced without --force, once that is inactive.
        write(&a1.done("attach"), 7).unwrap();
        kill_process(process_of(&cluster, &volume), Signal::KILL).unwrap();
        cluster.kill(A1);
        assert!(b1.refused("attach").contains("is attached at a1"));
        cluster.deactivate(A1);
        assert_eq!(read(&b1.done("attach")), 7);
    }
}

#[test]
fn no_other_machine_writes_while_a_volume_is_attached_or_published() {
    let (mut cluster, volume) = cluster("held");
    let worker = Machine::new(&cluster, "worker-1", &volume);
    let is_cut_off = |mut session: Session| session.write(0, &[9; 512]).is_err();
    let refusal = |cluster: &Cluster| {
        let opened = Session::open(&cluster.nbd(A1), &volume);
        opened.unwrap_err().to_string()
    };
    let shared = format!("{volume}?shared");
    let earlier = [&volume, &shared].map(|it| verify::open(&cluster.nbd(A1), it, SOON));
    write(&worker.done("attach --force"), 1).unwrap();
    assert!(earlier.into_iter().all(is_cut_off));

    // The holder is away, and the node restarts.
    kill_process(process_of(&cluster, &volume), Signal::KILL).unwrap();
    cluster.kill(A1);
    cluster.start_node(A1);
    let mut reader = verify::open(&cluster.nbd(A1), &shared, SOON);
    assert!(reader.write(0, &[9; 512]).is_err());
    let mut data = [0; 512];
    reader.read(0, &mut data).unwrap();
    assert_eq!(data, [1; 512]);
    reader.close();
    let said = refusal(&cluster);
    let remedy = ["detach", "volume", &volume, "--node", "worker-1", "--force"];
    assert!(said.contains(&remedy.join(" ")), "{said}");
    cluster.done(&remedy);

    let earlier = verify::open(&cluster.nbd(A1), &volume, SOON);
    cluster.done(&["publish", "volume", &volume, "--node", "b1"]);
    assert!(is_cut_off(earlier));
    assert!(refusal(&cluster).contains("is published to b1"));

    if short_or_long(false, true) {
        wait_until("it is released", SOON, || {
            cluster.volume(&volume)?.primary.is_none().then_some(())
        });
        cluster.done(&["unpublish", "volume", &volume, "--node", "b1"]);
        cluster.until_in_sync(SOON);
        worker.done("attach");
        kill_process(process_of(&cluster, &volume), Signal::KILL).unwrap();
        cluster.deactivate(B1);
        assert!(refusal(&cluster).contains("is attached at worker-1"));
        verify::open(&cluster.nbd(A1), &volume, SOON * 2).close();
        assert!(cluster.volume(&volume).unwrap().attachments.is_empty());
    }
}

#[test]
fn partitions_get_names_and_detach_says_what_holds_the_device() {
    let (cluster, volume) = cluster("parts");
    let a1 = Machine::new(&cluster, "a1", &volume);
    let part = |number: u8| format!("/dev/isthmus/{volume}-part{number}");
    let mut table = [0; 512];
    table[450..462].copy_from_slice(&[0x83, 0, 0, 0, 0, 8, 0, 0, 0, 0x40, 0, 0]);
    table[510..].copy_from_slice(&[0x55, 0xaa]);
    fs::write(a1.done("attach"), table).unwrap();
    a1.done("detach");
    let device = a1.done("attach");
    assert_eq!(
        fs::read_link(part(1)).unwrap(),
        Path::new(&format!("{device}p1"))
    );
    tool::run("addpart", &[&device, "2", "20480", "2048"]);
    wait_until("a new partition has a name", SOON, || {
        fs::read_link(part(2)).ok()
    });

    let refusal = || a1.refused("detach --timeout 0");
    let upper = tool::run("losetup", &["--find", "--show", &part(2)]);
    let said = refusal();
    tool::run("losetup", &["--detach", upper.trim()]);
    assert!(
        said.contains(&format!("p2 is held by {}", upper.trim())),
        "{said}"
    );
    tool::run("mkfs.ext4", &["-q", &part(1)]);
    a1.mount(&part(1));
    let said = refusal();
    assert!(said.contains("p1 is mounted at") && !said.contains("--force"));

    // The connection stays open, and the unmount hangs.
    fs::write(a1.mount_point.join("file"), "unsynced").unwrap();
    let signal = |signal| [A1, B1].map(|node| cluster.signal(node, signal));
    signal(Signal::STOP);
    std::thread::scope(|scope| {
        scope.spawn(|| a1.unmount());
        let waits = || Some(refusal()).filter(|it| it.contains("unmounted. Its I/O waits"));
        let said = tests::patience::within(SOON, waits);
        signal(Signal::CONT);
        assert!(said.unwrap().contains("--force"));
    });
    a1.done("detach");
    assert!(!Path::new(&part(1)).is_symlink() && !Path::new(&part(2)).is_symlink());
}

fn id(cluster: &Cluster, volume: &str) -> String {
    cluster.volume(volume).unwrap().attachments.remove(0).id
}

/// The process of the volume's only attachment.
fn process_of(cluster: &Cluster, volume: &str) -> Pid {
    process_with(volume, &id(cluster, volume))
}

fn process_with(volume: &str, id: &str) -> Pid {
    let file = format!("/run/isthmus-attach/{volume}@{id}/_status.json");
    let status: serde_json::Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
    Pid::from_raw(status["process"].as_i64().unwrap().try_into().unwrap()).unwrap()
}

fn write(device: &str, byte: u8) -> std::io::Result<()> {
    let file = File::options().write(true).open(device)?;
    file.write_all_at(&[byte; 4096], 0)?;
    file.sync_all()
}

fn read(device: &str) -> u8 {
    let input = format!("if={device}");
    tool::run("dd", &[&input, "iflag=direct", "bs=4096", "count=1"]).as_bytes()[0]
}
