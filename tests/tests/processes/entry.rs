//! Every node is a way in, also one that holds a secondary.

use crate::processes::attaching::machine::Machine;
use crate::processes::evacuation::{add_store, holders};
use crate::processes::rounds::{DEMO, SOON};
use isthmus_api::NbdClientList;
use rustix::process::Signal;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Stdio};
use std::thread;
use std::time::{Duration, Instant};
use tests::Node::{A1, B1};
use tests::cluster::{Cluster, Options};
use tests::link::Condition;
use tests::nbd::Session;
use tests::patience::{wait_until, within};
use tests::{tool, verify};

/// QEMU's NBD client, which knows one address.
struct Guest {
    process: Child,
    output: BufReader<ChildStdout>,
    round: u8,
}

impl Guest {
    fn start(cluster: &Cluster) -> Guest {
        let address = cluster.addresses(A1).nbd();
        let (host, port) = (address.ip(), address.port());
        let disk = format!("driver=nbd,host={host},port={port},export={DEMO},reconnect-delay=60");
        let mut command = tool::command(None, Duration::from_secs(300), "stdbuf");
        command.args(["-oL", "qemu-io", "--image-opts", &disk]);
        let mut process = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let output = BufReader::new(process.stdout.take().unwrap());
        Guest {
            process,
            output,
            round: 0,
        }
    }

    fn run(&mut self, command: &str, answer: &str) {
        writeln!(self.process.stdin.as_mut().unwrap(), "{command}").unwrap();
        let lines = (&mut self.output).lines().take(2).map(Result::unwrap);
        let said = lines.inspect(|it| assert!(!it.contains("failed"), "{command}: {it}"));
        assert!(String::from_iter(said).contains(answer), "{command}");
    }

    /// Verifies the last write, and makes the next.
    fn step(&mut self) {
        self.run(&format!("read -P {} 0 64k", self.round), "read 65536");
        self.round = self.round.wrapping_add(1);
        self.run(&format!("write -P {} 0 64k", self.round), "wrote 65536");
    }

    /// Steps while the command runs, and prints the longest step.
    fn works_during(&mut self, cluster: &Cluster, command: &[&str]) {
        let mut longest = Duration::ZERO;
        thread::scope(|scope| {
            let running = scope.spawn(|| cluster.done(command));
            while !running.is_finished() {
                let begun = Instant::now();
                self.step();
                longest = longest.max(begun.elapsed());
            }
        });
        self.step();
        println!("{}: the longest pause was {longest:.2?}", command.join(" "));
    }
}

impl Drop for Guest {
    fn drop(&mut self) {
        drop(self.process.stdin.take());
        // `timeout` ends it otherwise.
        let _ = self.process.wait();
    }
}

#[track_caller]
fn is_refused_at_b1(cluster: &Cluster) {
    let said = Session::open(&cluster.nbd(B1), DEMO)
        .unwrap_err()
        .to_string();
    assert!(
        said.contains("in use by a client connected to a1"),
        "{said}"
    );
}

fn relocate(cluster: &Cluster, site: &str) {
    cluster.done(&["relocate", "volume", DEMO, "--to", site, "--wait"]);
}

/// Each client's volume, and the node that serves it.
fn clients(cluster: &Cluster) -> Vec<String> {
    let list: NbdClientList = wait_until("the cluster answers", SOON, || {
        cluster.get(&["get", "clients"])
    });
    Vec::from_iter(
        list.items
            .iter()
            .map(|it| format!("{} at {}", it.volume, it.node)),
    )
}

/// Runs `work` while a second writer tries to get in at b1, and fails if it does.
fn with_intruder(cluster: &Cluster, work: impl FnOnce() + Send) {
    thread::scope(|scope| {
        let working = scope.spawn(work);
        while !working.is_finished() {
            assert!(
                Session::open(&cluster.nbd(B1), DEMO).is_err(),
                "a second writer got in"
            );
        }
    });
}

#[test]
fn qemu_keeps_its_disk_when_the_primary_moves_and_a_second_writer_stays_out() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    let mut guest = Guest::start(&cluster);
    guest.step();
    is_refused_at_b1(&cluster);
    let reader = verify::open(&cluster.nbd(B1), &format!("{DEMO}?shared"), SOON);
    is_refused_at_b1(&cluster);
    // The reader does not keep the guest from connecting again.
    drop(guest);
    let mut guest = Guest::start(&cluster);
    guest.run("write -P 0 0 64k", "wrote 65536");
    reader.close();

    for site in ["site-b", "site-a", "site-b"] {
        guest.works_during(
            &cluster,
            &["relocate", "volume", DEMO, "--to", site, "--wait"],
        );
    }
    // Two intruders at once must not vouch for each other.
    thread::scope(|scope| {
        scope.spawn(|| is_refused_at_b1(&cluster));
        is_refused_at_b1(&cluster);
    });
    guest.works_during(
        &cluster,
        &["relocate", "volume", DEMO, "--to", "site-a", "--wait"],
    );
    add_store(&mut cluster);
    guest.works_during(&cluster, &["evacuate", "node", "a1"]);
    let said = cluster
        .domain_ctl(&["maintenance", "node", "a1"])
        .complaints;
    assert!(said.contains("demo still connect through a1"), "{said}");
    drop(guest);

    wait_until("the last move is over", SOON, || {
        cluster.volume(DEMO)?.relocating.is_none().then_some(())
    });
    let session = verify::open(&cluster.nbd(B1), DEMO, SOON);
    assert_eq!(cluster.volume(DEMO).unwrap().primary.unwrap(), "b1");
    session.close();
}

#[test]
fn an_idle_guest_keeps_its_volume_although_it_has_not_reconnected() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20));
    let mut guest = Guest::start(&cluster);
    guest.step();
    cluster.done(&["create", "snapshot", "old", "--volume", DEMO]);
    guest.step();
    for site in ["site-b", "site-a", "site-b"] {
        relocate(&cluster, site);
        let has_ended = || cluster.volume(DEMO)?.relocating.is_none().then_some(());
        assert_eq!(
            within(Duration::from_millis(600), has_ended),
            None,
            "the move waits for a real client"
        );
        is_refused_at_b1(&cluster);
    }
    assert_eq!(clients(&cluster), ["demo at b1"]);
    let said = cluster.refused(&["restore", "volume", DEMO, "--snapshot", "old"]);
    assert!(said.contains("client"), "{said}");
    guest.step();
    assert_eq!(cluster.volume(DEMO).unwrap().primary.unwrap(), "b1");

    // It ends without ever reconnecting.
    relocate(&cluster, "site-a");
    drop(guest);
    Session::open(&cluster.nbd(B1), DEMO).unwrap().close();
}

#[test]
fn an_idle_client_keeps_its_volume_when_its_node_hears_late_that_the_primary_returns() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20).in_namespaces());
    // kvdb's leader commits the move with the witness, and closes the tunnel before the other site learns of the commit.
    let distant = Condition {
        delay: Duration::from_millis(40),
        ..Condition::GOOD
    };
    cluster.set_link(A1, B1, distant);
    for (home, away, sites) in [
        (B1, A1, ["site-a", "site-b"]),
        (A1, B1, ["site-b", "site-a"]),
    ] {
        let idle = verify::open(&cluster.nbd(home), DEMO, SOON);
        for site in sites {
            relocate(&cluster, site);
            let refusal = Session::open(&cluster.nbd(away), DEMO).unwrap_err();
            assert!(refusal.to_string().contains("in use"), "{refusal}");
        }
        drop(idle);
        wait_until("the volume is idle", SOON, || {
            cluster.volume(DEMO)?.primary.is_none().then_some(())
        });
    }
}

#[test]
fn a_writer_that_waits_at_the_target_of_a_move_does_not_get_ahead_of_the_guest() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20));
    let mut guest = Guest::start(&cluster);
    guest.step();
    with_intruder(&cluster, || {
        for site in ["site-b", "site-a", "site-b"] {
            guest.works_during(
                &cluster,
                &["relocate", "volume", DEMO, "--to", site, "--wait"],
            );
        }
    });
}

#[test]
fn a_writer_that_keeps_replacing_its_connection_keeps_others_out() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    let mut session = verify::open(&cluster.nbd(A1), DEMO, SOON);
    with_intruder(&cluster, || {
        within(Duration::from_secs(5), || {
            let next = Session::open(&cluster.nbd(A1), DEMO).unwrap();
            std::mem::replace(&mut session, next).close();
            None::<()>
        });
    });
}

#[test]
fn a_client_that_has_noticed_a_move_may_connect_elsewhere_without_closing_its_socket() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    let mut old = verify::open(&cluster.nbd(A1), DEMO, SOON);
    relocate(&cluster, "site-b");
    old.write(0, &[1; 512]).unwrap_err();
    verify::open(&cluster.nbd(B1), DEMO, SOON).close();
}

#[test]
fn qemu_keeps_its_disk_when_a_rebalance_takes_the_replica_from_its_node() {
    let bytes = 16 << 20;
    let mut cluster = Cluster::start(&Options::with_volume(bytes).and_volume("other", bytes, &[]));
    let mut guest = Guest::start(&cluster);
    let other = verify::open(&cluster.nbd(A1), "other", SOON);
    guest.step();
    add_store(&mut cluster);
    guest.works_during(&cluster, &["rebalance"]);
    assert_eq!(holders(&cluster, DEMO), ["b1", "store-1"]);
    other.close();
}

#[test]
fn opening_an_idle_volume_moves_its_primary_even_if_the_release_is_slow() {
    let patient = Options::with_volume(1 << 20).as_in_production();
    let cluster = Cluster::start(&patient);
    let last = verify::open(&cluster.nbd(B1), DEMO, SOON);
    cluster.signal(B1, Signal::STOP);
    drop(last);
    let session = thread::scope(|scope| {
        let opening = scope.spawn(|| verify::open(&cluster.nbd(A1), DEMO, SOON));
        // Longer than a1 waits before it asks b1, and shorter than their session lasts.
        within(Duration::from_millis(1300), || {
            opening.is_finished().then_some(())
        });
        cluster.signal(B1, Signal::CONT);
        opening.join().unwrap()
    });
    assert_eq!(cluster.volume(DEMO).unwrap().primary.unwrap(), "a1");
    session.close();
}

#[test]
fn a_client_on_its_way_to_a_silent_primary_is_forwarded_to_the_successor() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20).with_workers(&[B1]));
    let _client = verify::open(&cluster.nbd(A1), DEMO, SOON);
    cluster.signal(A1, Signal::STOP);
    thread::scope(|scope| {
        let opening = scope.spawn(|| Session::open(&cluster.worker_nbd(0), DEMO));
        cluster.deactivate(A1);
        opening
            .join()
            .unwrap()
            .unwrap()
            .write(0, &[1; 512])
            .unwrap();
    });
}

#[test]
fn an_idle_client_whose_node_was_away_does_not_take_the_volume_back() {
    let names = [DEMO, "shared", "reused"];
    let options = Options::with_volume(1 << 20)
        .and_volume(names[1], 1 << 20, &[])
        .and_volume(names[2], 1 << 20, &[]);
    let cluster = Cluster::start(&options.with_workers(&[B1]));
    let _idle = names.map(|name| verify::open(&cluster.worker_nbd(0), name, SOON));
    let worker = cluster
        .process_ids()
        .into_iter()
        .find(|it| it.0 == "worker-1")
        .unwrap()
        .1
        .to_string();
    tool::run("kill", &["-STOP", &worker]);
    let mut successors =
        [DEMO, "shared?shared"].map(|name| verify::open(&cluster.nbd(B1), name, SOON));
    successors[1].write(0, &[1; 512]).unwrap();
    cluster.until_done(&["delete", "volume", "reused", "--now"], SOON);
    cluster.done(&["create", "volume", "reused", "--size", "1MiB"]);
    tool::run("kill", &["-CONT", &worker]);
    verify::open(&cluster.worker_nbd(0), "reused?shared", SOON).close();
    wait_until("only the successors are left", SOON, || {
        (clients(&cluster).len() == 2).then_some(())
    });
    for name in [DEMO, "shared"] {
        Session::open(&cluster.worker_nbd(0), name).unwrap_err();
    }
    Session::open(&cluster.nbd(B1), "reused").unwrap();
}

#[test]
fn a_guest_beside_a_shared_holder_keeps_its_disk_when_the_primary_moves() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    let mut guest = Guest::start(&cluster);
    guest.step();
    let b1 = Machine::new(&cluster, "b1", DEMO);
    b1.done("attach --shared");
    relocate(&cluster, "site-b");
    wait_until("the device has followed", SOON, || {
        cluster.volume(DEMO)?.relocating.is_none().then_some(())
    });
    guest.step();
}
