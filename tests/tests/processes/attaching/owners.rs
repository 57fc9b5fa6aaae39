//! `attach --force` and `attach --hand-over`.

use super::machine::Machine;
use super::{cluster, cluster_with, read, write};
use crate::processes::causes::until_said;
use crate::processes::dead_disks::hanging;
use crate::processes::rounds::SOON;
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::Duration;
use tests::Node::{A1, B1};
use tests::cluster::{Cluster, Options};
use tests::lossy::Faults;
use tests::nbd::Session;
use tests::patience::{wait_until, within};
use tests::{tool, verify};

#[test]
fn a_shared_take_over_evicts_devices_and_nbd_clients_and_keeps_them_out() {
    let (cluster, volume) = cluster("evicted");
    let [a1, b1, worker] =
        ["a1", "b1", "worker-1"].map(|node| Machine::new(&cluster, node, &volume));
    let shared = format!("{volume}?shared");
    let old = a1.done("attach --shared");
    let mut client = verify::open(&cluster.nbd(A1), &shared, SOON);
    let new = b1.done("attach --shared --force");
    write(&new, 1).unwrap();
    assert!(write(&old, 2).is_err() && client.write(0, &[2; 512]).is_err());

    assert!(
        a1.refused("attach --shared")
            .contains("taken over by machine b1")
    );
    assert!(Session::open(&cluster.nbd(A1), &volume).is_err());
    assert!(
        verify::open(&cluster.nbd(A1), &shared, SOON)
            .write(0, &[2; 512])
            .is_err()
    );
    assert!(
        cluster
            .done(&["describe", "volume", &volume])
            .contains("machine/a1")
    );
    assert_eq!(read(&new), 1);

    // A machine that has the device takes over without losing it.
    let third = worker.done("attach --shared");
    let open = fs::File::open(&third).unwrap();
    assert_eq!(worker.done("attach --shared --force"), third);
    assert!(write(&new, 3).is_err());
    write(&third, 4).unwrap();
    drop(open);
    assert_eq!(read(&a1.done("attach --shared --hand-over")), 4);
}

#[test]
fn a_lost_machine_does_not_share_the_volume_with_the_nbd_client_that_replaced_it() {
    let (cluster, volume) = cluster("yielded");
    post_attach(&cluster, &volume, r#"{"node":"a1"}"#);
    cluster.deactivate(A1);
    cluster.done(&["detach", "volume", &volume, "--node", "a1", "--force"]);
    let client = verify::open(&cluster.nbd(B1), &volume, SOON);
    let said = post_attach(&cluster, &volume, r#"{"node":"a1","shared":true}"#);
    assert!(said.contains("--shared --hand-over"), "{said}");
    client.close();
}

#[test]
fn a_take_over_that_would_fail_evicts_nobody() {
    let (mut cluster, volume) = cluster("checked");
    let [a1, b1] = ["a1", "b1"].map(|node| Machine::new(&cluster, node, &volume));
    let key = cluster.folder().join("key");
    fs::write(&key, "secret").unwrap();
    cluster.done(&["publish", "volume", &volume, "--node", "a1"]);
    b1.refused(&format!(
        "attach --force --read-only --key-file {}",
        key.display()
    ));
    assert_eq!(cluster.volume(&volume).unwrap().published.len(), 1);
    let old = a1.done("attach --force");
    write(&old, 1).unwrap();
    let said = b1.refused(&format!("attach --force --key-file {}", key.display()));
    assert!(
        said.contains("was not taken over: it can't be unlocked: it is not empty"),
        "{said}"
    );

    // site-a has no other node, so its loss needs a deactivation.
    cluster.kill(A1);
    let said = b1.refused("attach --force --timeout 1");
    assert!(said.contains("deactivate clusterdomain site-a"), "{said}");
    let said = post_attach(&cluster, &volume, r#"{"node":"b1","force":true}"#);
    assert!(said.contains("can't be served now"), "{said}");
    cluster.start_node(A1);
    write(&old, 2).unwrap();
}

#[test]
fn a_wrong_key_evicts_no_holder_that_is_out_of_reach() {
    let (mut cluster, volume) = cluster("absent");
    let b1 = Machine::new(&cluster, "b1", &volume);
    let key = cluster.folder().join("key");
    fs::write(&key, "secret").unwrap();
    let is_refused = |command: &str| {
        let said = b1.refused(&format!(
            "{command} --read-only --key-file {}",
            key.display()
        ));
        assert!(
            said.contains("was not taken over: it can't be unlocked"),
            "{said}"
        );
    };
    cluster.done(&["publish", "volume", &volume, "--node", "worker-1"]);
    cluster.kill_worker(0);
    is_refused("attach --force");
    assert_eq!(cluster.volume(&volume).unwrap().published.len(), 1);
    let mut inspector = verify::open(&cluster.nbd(A1), &format!("{volume}?inspect"), SOON);
    assert!(inspector.write(0, &[1; 512]).is_err());
    post_attach(&cluster, &volume, r#"{"node":"a1","force":true}"#);
    drop(inspector);

    cluster.kill(A1);
    cluster.deactivate(A1);
    for command in ["attach", "attach --force"] {
        is_refused(command);
        assert_eq!(cluster.volume(&volume).unwrap().attachments[0].node, "a1");
    }
    write(&b1.done("attach --force"), 1).unwrap();
}

#[test]
fn a_take_over_outlasts_its_timeout_once_it_has_evicted() {
    let (mut cluster, volume) = cluster("outlasting");
    let b1 = Machine::new(&cluster, "b1", &volume);
    post_attach(&cluster, &volume, r#"{"node":"a1"}"#);
    let (api, evictions) = relay_that_holds_the_eviction(cluster.addresses(B1).api());
    thread::scope(|scope| {
        let attaching =
            scope.spawn(|| b1.done(&format!("attach --force --timeout 3 --api http://{api}")));
        let held = evictions.recv_timeout(SOON).unwrap();
        cluster.kill_worker(0);
        cluster.kill_at_once(&[A1, B1]);
        drop(held);
        let gave_up = within(Duration::from_secs(4), || {
            attaching.is_finished().then_some(())
        });
        assert_eq!(gave_up, None);
        cluster.start_node(A1);
        cluster.start_node(B1);
        write(&attaching.join().unwrap(), 1).unwrap();
    });
}

/// A way to this API. An answer that names b1 as the owner waits until the sender that announces it is dropped.
fn relay_that_holds_the_eviction(api: SocketAddr) -> (SocketAddr, Receiver<Sender<()>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let (announce, evictions) = mpsc::channel();
    let announce = std::sync::Arc::new(std::sync::Mutex::new(Some(announce)));
    let relay = move |mut client: TcpStream| -> io::Result<()> {
        let mut node = TcpStream::connect(api)?;
        let (mut from, mut to) = (client.try_clone()?, node.try_clone()?);
        thread::spawn(move || io::copy(&mut from, &mut to));
        let mut buffer = vec![0; 1 << 16];
        while let Ok(count @ 1..) = node.read(&mut buffer) {
            if String::from_utf8_lossy(&buffer[..count]).contains("machine/b1")
                && let Some(announce) = announce.lock().unwrap().take()
            {
                let (held, released) = mpsc::channel();
                announce.send(held).unwrap();
                released.recv().unwrap_err();
            }
            client.write_all(&buffer[..count])?;
        }
        client.shutdown(std::net::Shutdown::Both)
    };
    thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            let relay = relay.clone();
            thread::spawn(move || relay(client));
        }
    });
    (address, evictions)
}

#[test]
fn a_hand_over_waits_for_the_first_holders_flush_and_interrupts_neither_holder() {
    let (cluster, volume) = cluster_with("handed", &["--durability", "flush"]);
    let [a1, b1, worker] =
        ["a1", "b1", "worker-1"].map(|node| Machine::new(&cluster, node, &volume));
    let first = a1.done("attach");
    write(&first, 1).unwrap();

    // A device that can't confirm may still resend its writes.
    let process = process_at(&cluster, &volume, "a1");
    kill_process(process, Signal::STOP).unwrap();
    let said = b1.attempt("attach --hand-over --timeout 2");
    kill_process(process, Signal::CONT).unwrap();
    assert!(
        String::from_utf8_lossy(&said.stderr).contains("has not confirmed"),
        "{said:?}"
    );
    assert_eq!(cluster.volume(&volume).unwrap().attachments.len(), 1);

    // The target's command is interrupted before it has a device.
    let said = post_attach(&cluster, &volume, r#"{"node":"b1","hand_over":true}"#);
    assert!(said.contains(r#""node":"b1""#), "{said}");
    b1.done("detach");

    // A migration that fails, and one that succeeds.
    assert_eq!(read(&b1.done("attach --hand-over")), 1);
    b1.done("detach");
    write(&first, 2).unwrap();
    assert!(b1.refused("attach").contains("is attached at a1"));
    let second = b1.done("attach --hand-over");
    assert!(
        worker
            .refused("attach --hand-over")
            .contains("already being handed over")
    );

    // The first device reconnects before its own flush is due, and must not resend. After each connection it reads the catalog again.
    for site in ["site-b", "site-a", "site-b"] {
        write_unflushed(&first);
        kill_process(process, Signal::STOP).unwrap();
        let written = write(&second, 4);
        let moved = cluster.domain_ctl(&["relocate", "volume", &volume, "--to", site, "--wait"]);
        kill_process(process, Signal::CONT).unwrap();
        assert!(
            written.is_ok() && moved.code == Some(0),
            "{written:?}, {moved:?}"
        );
        assert_eq!((read(&first), read(&second)), (4, 4));
    }

    a1.done("detach");
    write(&second, 5).unwrap();
    assert!(a1.refused("attach").contains("is attached at b1"));
    let owner = cluster.volume(&volume).unwrap().ownership.unwrap().owner;
    assert_eq!(owner, "machine/b1");
    wait_until("only b1 is connected", SOON, || {
        (b1.listed()["state"] == "Connected").then_some(())
    });
}

#[test]
fn a_suspend_volume_is_not_taken_over_while_it_could_not_be_opened_again() {
    let volume = format!("hung-{}.img", std::process::id());
    let options =
        Options::with_volume(1 << 20).and_volume(&volume, 1 << 20, &["--on-peer-loss", "suspend"]);
    let cluster = Cluster::start(&options.on_lossy_disks(1 << 30));
    let a1 = Machine::new(&cluster, "a1", &volume);
    let old = a1.done("attach");
    write(&old, 1).unwrap();
    cluster.disk(B1).set_faults(hanging(""));
    until_said(&cluster, B1, "status", "b1: its disk hangs");
    let said = post_attach(&cluster, &volume, r#"{"node":"w1","force":true}"#);
    cluster.disk(B1).set_faults(Faults::none());
    assert!(said.contains("can't be served now"), "{said}");
    write(&old, 2).unwrap();
}

/// The answer to an attach request that no device follows.
fn post_attach(cluster: &Cluster, volume: &str, body: &str) -> String {
    let api = cluster.addresses(B1).api();
    let url = format!("http://{api}/v1/volumes/{volume}/attach");
    tool::run(
        "curl",
        &[
            "-s",
            "-H",
            "content-type: application/json",
            "-d",
            body,
            &url,
        ],
    )
}

/// Writes zeroes, and sends no flush.
fn write_unflushed(device: &str) {
    let output = format!("of={device}");
    tool::run(
        "dd",
        &[
            "if=/dev/zero",
            &output,
            "oflag=direct",
            "bs=4096",
            "count=1",
        ],
    );
}

fn process_at(cluster: &Cluster, volume: &str, node: &str) -> Pid {
    let attachments = cluster.volume(volume).unwrap().attachments;
    super::process_with(
        volume,
        &attachments.iter().find(|it| it.node == node).unwrap().id,
    )
}
