//! Replicas that differ though all checksums fit.

use crate::processes::rounds::{DEMO, SOON};
use std::fs::File;
use std::os::unix::fs::FileExt;
use tests::cluster::{Cluster, Options};
use tests::patience::wait_until;
use tests::{Node, http, verify};

/// Added to a block, the polynomial of CRC-32 leaves its checksum as it is.
const POLYNOMIAL: [u8; 5] = [0x41, 0x06, 0x71, 0xdb, 0x01];

#[test]
fn a_difference_in_an_idle_volume_is_an_alarm_until_the_operator_answers() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    let written = vec![7; 1 << 20];
    let mut session = verify::open(&cluster.nbd(Node::A1), DEMO, SOON);
    // In short writes, which go to the first slot.
    for (number, piece) in (0..).zip(written.chunks(32 << 10)) {
        session.write(number << 15, piece).unwrap();
    }
    session.write(8 << 20, &[8; 4096]).unwrap();
    session.close();
    wait_until("it is idle", SOON, || {
        cluster
            .volume(DEMO)
            .filter(|volume| volume.primary.is_none())
    });
    let data = cluster.folder().join("b1/volumes/1/data");
    let data = File::options().read(true).write(true).open(data).unwrap();
    wait_until("it is in the extents", SOON, || {
        let mut byte = [0];
        data.read_exact_at(&mut byte, 70_000).ok()?;
        (byte == [7]).then_some(())
    });
    data.write_all_at(&POLYNOMIAL.map(|byte| byte ^ 7), 70_000)
        .unwrap();
    // A start begins a pass. That of b1 would replay the write.
    cluster.stop_node(Node::A1);
    cluster.start_node(Node::A1);

    let alarm = "a1 differs from b1 within bytes 65536 to 131071";
    wait_until("the alarm", SOON, || {
        cluster
            .volume(DEMO)
            .filter(|volume| volume.reason.contains(alarm))
    });
    for command in [
        &["status"][..],
        &["describe", "volume", DEMO],
        &["explain", "volume", DEMO],
    ] {
        let said = cluster.done(command);
        println!("{said}");
        assert!(said.contains(alarm) && said.contains("mend volume demo --from"));
        assert!(!said.contains("fails now: YES"));
    }
    wait_until("the metric", SOON, || {
        let page = http::text(cluster.addresses(Node::B1).api(), "/metrics").unwrap_or_default();
        page.contains(r#"isthmus_volume_differing_bytes{volume="demo",node="b1"} 65536"#)
            .then_some(())
    });

    let refusal = cluster.refused(&["mend", "volume", DEMO, "--from", "w1"]);
    assert!(refusal.contains("w1 holds no in-sync replica"), "{refusal}");
    cluster.done(&["mend", "volume", DEMO, "--from", "a1"]);
    wait_until("the alarm is over", SOON, || {
        cluster
            .volume(DEMO)
            .filter(|volume| volume.reason.is_empty())
    });
    assert!(cluster.done(&["get", "events"]).contains("on a1 as right"));
    let mut read = vec![0; written.len()];
    let mut session = verify::open(&cluster.nbd(Node::B1), DEMO, SOON);
    session.read(0, &mut read).unwrap();
    assert!(read == written, "b1 holds what was written");
}
