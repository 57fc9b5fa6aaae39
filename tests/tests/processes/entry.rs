//! Every node is a way in, also one that holds a secondary.

use crate::processes::rounds::{DEMO, SOON};
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Stdio};
use std::time::{Duration, Instant};
use tests::Node::{A1, B1};
use tests::cluster::{Cluster, Options};
use tests::nbd::Session;
use tests::patience::wait_until;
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
        std::thread::scope(|scope| {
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

#[test]
fn qemu_keeps_its_disk_when_the_primary_moves_and_a_second_writer_stays_out() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    let is_refused_at_b1 = |cluster: &Cluster| {
        let said = Session::open(&cluster.nbd(B1), DEMO)
            .unwrap_err()
            .to_string();
        assert!(
            said.contains("in use by a client connected to a1"),
            "{said}"
        );
    };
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
    std::thread::scope(|scope| {
        scope.spawn(|| is_refused_at_b1(&cluster));
        is_refused_at_b1(&cluster);
    });
    guest.works_during(
        &cluster,
        &["relocate", "volume", DEMO, "--to", "site-a", "--wait"],
    );
    crate::processes::evacuation::add_store(&mut cluster);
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
