//! Nothing dies: what is written is read.

use crate::processes::rounds::{DEMO, SOON, check_at, history, load_at, pattern};
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::length::short_or_long;
use tests::random::Random;

const REGION_SECTORS: u64 = 64 << 11;

#[test]
fn overlapping_and_unaligned_writes_lose_nothing() {
    let cluster = Cluster::start(&Options::with_volume(64 << 20));
    let history = history(0x5e4f);
    for round in 0..short_or_long(5, 15) {
        let mut random = Random::new(200 + round);
        let pattern = pattern(&mut random, REGION_SECTORS, round);
        println!("round {round}: {pattern:?}");
        let load = load_at(&cluster, Node::A1, &history, &pattern, 400);
        assert_eq!(load.finish().refused, 0);
        check_at(&cluster, Node::A1, &history, REGION_SECTORS);
    }
}

#[test]
fn a_write_as_long_as_the_journal_is_served() {
    let smallest = Options::with_volume(64 << 20)
        .as_in_production()
        .with_configuration("[journal]\nsegment_mib = 8\nsegments = 4\n");
    let cluster = Cluster::start(&smallest);
    let (mut written, mut read) = (vec![0; 32 << 20], vec![0; 32 << 20]);
    tests::stamp::fill(&mut written, 1, 1, 1);
    let mut session = tests::verify::open(&cluster.nbd(Node::A1), DEMO, SOON);
    session.write(512, &written).unwrap();
    session.close();
    let mut session = tests::verify::open(&cluster.nbd(Node::B1), DEMO, SOON);
    session.read(512, &mut read).unwrap();
    assert!(read == written);
}
