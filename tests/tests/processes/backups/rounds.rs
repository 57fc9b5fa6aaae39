//! Many backups in a row, with something else between each two.

use super::store::*;
use crate::processes::rounds::{DEMO, SOON, history, load_at, steady};
use isthmus_api::ObservedJob;
use std::time::{Duration, Instant};
use tests::cluster::{Cluster, Options};
use tests::length::short_or_long;
use tests::{Node, nbd, verify};

/// A backup that yields to the test's load could take longer than [`finished`] waits.
fn begin_backup(cluster: &Cluster) -> String {
    let out = cluster.done(&[
        "backup",
        "volume",
        DEMO,
        "--repository",
        NAME,
        "--limit",
        "none",
        "-o",
        "json",
    ]);
    serde_json::from_str::<ObservedJob>(&out).unwrap().job.id
}

/// Waits for the job, and returns its backup's id.
fn finished(cluster: &Cluster, job: &str) -> String {
    cluster.until_done(
        &["describe", "job", job, "--wait", "--timeout", "20s"],
        SOON,
    );
    let shown: ObservedJob = cluster.get(&["describe", "job", job]).unwrap();
    shown.job.backup.unwrap()
}

#[test]
fn every_increment_restores_exactly_whatever_happened_before_it() {
    let (mut cluster, store) = (
        Cluster::start(&Options::with_volume(16 * MIB as u64)),
        Store::start(),
    );
    store.add_to(&cluster);
    write(&cluster, Node::A1, DEMO, (0, 12 * MIB), 1);
    cluster.done(&["create", "snapshot", "early", "--volume", DEMO]);
    let (mut at, mut taken) = (Node::A1, Vec::new());
    for round in 0..short_or_long(4, 100) {
        let load = load_at(&cluster, at, &history(round), &steady(4096, round), 20);
        let job = begin_backup(&cluster);
        let backup = finished(&cluster, &job);
        let _ = load.finish();
        let bytes = cluster.volume(DEMO).unwrap().bytes;
        // The job's snapshot stays until the next backup.
        taken.push((
            backup,
            hash_of(&cluster, at, &format!("{DEMO}@backup-{job}"), bytes),
        ));
        let offset = (round * 1_234_567 % (8 << 20)) / 512 * 512 + 2 * MIB as u64;
        match round % 6 {
            0 => {
                let mut session = verify::open(&cluster.nbd(at), DEMO, SOON);
                session
                    .call(nbd::request::TRIM, 0, offset, 1_500_160, &[])
                    .unwrap();
                session.close();
            }
            1 => {
                cluster.done(&[
                    "expand",
                    "volume",
                    DEMO,
                    "--size",
                    &(bytes + 1_052_672).to_string(),
                ]);
                write(
                    &cluster,
                    at,
                    DEMO,
                    (bytes as usize - 4096, 300 << 10),
                    round as u8,
                );
            }
            2 => cluster.until_done(&["restore", "volume", DEMO, "--snapshot", "early"], SOON),
            3 => write(&cluster, at, DEMO, (offset as usize, 3 * MIB), round as u8),
            4 => {
                let older = &taken[taken.len() / 2].0;
                cluster.until_done(&restore(DEMO, &["--in-place", "--backup", older]), SOON);
            }
            _ => {
                cluster.kill(at);
                cluster.deactivate(at);
                cluster.start_node(at);
                cluster.activate(at);
                cluster.until_in_sync(SOON);
                at = if at == Node::A1 { Node::B1 } else { Node::A1 };
            }
        }
    }
    store.restic(&["check", "--read-data"]);
    for (round, (backup, expected)) in taken.iter().enumerate() {
        let name = format!("copy-{round}");
        cluster.done(&restore(&name, &["--backup", backup]));
        assert_eq!(content(&cluster, at, &name), *expected, "round {round}");
        cluster.until_done(&["delete", "volume", &name, "--now"], SOON);
    }
}

#[test]
fn the_repository_stays_sound_wherever_its_workers_are_killed() {
    let (mut cluster, store) = (
        Cluster::start(&Options::with_volume(16 * MIB as u64)),
        Store::start(),
    );
    store.add_to(&cluster);
    let requests = || store.server.as_ref().unwrap().faults().requests;
    // A backup of this size makes fewer than 40 requests.
    for step in short_or_long(12..13, 1..40) {
        write(
            &cluster,
            Node::A1,
            DEMO,
            (0, short_or_long(MIB, 10 * MIB)),
            step as u8,
        );
        let expected = content(&cluster, Node::A1, DEMO);
        let (before, job, begun) = (requests(), begin_backup(&cluster), Instant::now());
        // A pause would let several requests pass.
        while requests() < before + step && begun.elapsed() < Duration::from_secs(5) {
            std::thread::yield_now();
        }
        cluster.kill_at_once(&Node::DATA);
        store.restic(&["check", "--no-lock"]);
        Node::DATA.into_iter().for_each(|it| cluster.start_node(it));
        let backup = finished(&cluster, &job);
        assert_eq!(
            blake3::hash(&store.restic(&["dump", "--no-lock", &backup, "/demo.img"])),
            expected
        );
        cluster.until_in_sync(SOON);
    }
    cluster.done(&["prune", "repository", NAME]);
    store.restic(&["check", "--read-data"]);
    assert_eq!(backups(&cluster).len(), short_or_long(1, 39));
}
