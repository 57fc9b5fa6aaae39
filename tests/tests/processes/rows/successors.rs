//! Row 25: a client dies with requests under way while I/O is frozen, and another one comes.

use crate::processes::rounds::SOON;
use isthmus_api::NodeRuntime;
use std::time::Duration;
use tests::cluster::{Cluster, Options, Signal};
use tests::nbd::endpoint::Endpoint;
use tests::nbd::request::WRITE;
use tests::patience::wait_until;
use tests::{Node, http, verify};

/// A volume that freezes, and stays so, when a site does not answer.
const VOLUME: &str = "suspended";
const BLOCK_BYTES: usize = 4096;
/// More than a node takes of a client at once (256), and no more than the sockets hold besides.
const WRITES: usize = 256 + 64;

fn options() -> Options {
    Options::with_volume(16 << 20).and_volume(VOLUME, 16 << 20, &["--on-peer-loss", "suspend"])
}

/// How many clients the volume has at its primary.
fn clients(cluster: &Cluster) -> Option<u32> {
    let node: NodeRuntime = http::get(cluster.addresses(Node::A1).api(), "/v1/node").ok()?;
    let id = cluster.volume(VOLUME)?.id;
    let volume = node.volumes.iter().find(|volume| volume.volume == id)?;
    Some(volume.clients)
}

/// One client dies while I/O is frozen, another one comes and writes the same blocks: these stay as it wrote them.
fn check(cluster: &Cluster, (first, second): (&Endpoint, &Endpoint), option: &str) {
    let mut dies = verify::open(first, VOLUME, SOON);
    dies.write(0, &[0xaa; BLOCK_BYTES]).expect("it is served");
    cluster.signal(Node::B1, Signal::STOP);
    for number in 0..WRITES {
        let (cookie, offset) = (number as u64, (number * BLOCK_BYTES) as u64);
        dies.send(
            WRITE,
            0,
            cookie,
            offset,
            BLOCK_BYTES as u32,
            &[0xaa; BLOCK_BYTES],
        )
        .expect("the sockets take them");
    }
    drop(dies);

    let mut succeeds = verify::open(second, &format!("{VOLUME}{option}"), SOON);
    let written = vec![0xbb; WRITES * BLOCK_BYTES];
    succeeds
        .send(WRITE, 0, 1, 0, written.len() as u32, &written)
        .expect("the sockets take it");
    cluster.signal(Node::B1, Signal::CONT);
    assert_eq!(succeeds.receive().expect("it is answered").error, 0);
    wait_until("the dead client is gone", SOON, || {
        (clients(cluster)? == 1).then_some(())
    });
    let mut read = vec![0; written.len()];
    succeeds.read(0, &mut read).expect("it is served");
    let wrong = read.iter().filter(|byte| **byte != 0xbb).count();
    assert_eq!(wrong, 0, "bytes of the dead client came later");
    succeeds.close();
}

#[test]
fn row_25_nothing_of_a_dead_client_comes_after_its_successors_first_answer() {
    let cluster = Cluster::start(&options());
    let at_primary = cluster.nbd(Node::A1);
    check(&cluster, (&at_primary, &at_primary), "");
}

#[test]
fn row_25_the_same_through_nodes_that_forward() {
    let cluster = Cluster::start(&options().with_workers(&[Node::A1, Node::A1]));
    let [one, other] = [0, 1].map(|worker| cluster.worker_nbd(worker));
    check(&cluster, (&one, &one), "");
    check(&cluster, (&one, &cluster.nbd(Node::A1)), "");
    check(&cluster, (&cluster.nbd(Node::A1), &other), "");
    check(&cluster, (&cluster.nbd(Node::A1), &other), "?shared");
}

#[test]
fn a_dead_client_behind_full_sockets_does_not_keep_its_successor_out() {
    let cluster = Cluster::start(&options().with_workers(&[Node::A1]));
    let mut dies = verify::open(&cluster.worker_nbd(0), VOLUME, SOON);
    dies.write(0, &[0xaa; BLOCK_BYTES]).expect("it is served");
    cluster.signal(Node::B1, Signal::STOP);
    // The end of its stream then waits behind unread requests, where no node sees it.
    dies.set_send_timeout(Duration::from_secs(1)).unwrap();
    let data = [0xaa; BLOCK_BYTES];
    let mut sends = (0..1 << 16).map(|it| dies.send(WRITE, 0, it, 0, BLOCK_BYTES as u32, &data));
    assert!(sends.any(|it| it.is_err()), "the sockets took all writes");
    drop(dies);
    let mut succeeds = verify::open(&cluster.nbd(Node::A1), VOLUME, SOON);
    cluster.signal(Node::B1, Signal::CONT);
    succeeds.write(0, &[0xbb; BLOCK_BYTES]).unwrap();
    wait_until("the dead client is gone", SOON, || {
        (clients(&cluster)? == 1).then_some(())
    });
    let mut read = [0; BLOCK_BYTES];
    succeeds.read(0, &mut read).unwrap();
    assert!(read == [0xbb; BLOCK_BYTES]);
}
