//! A pass of the scrub that an operator starts.

use crate::processes::rounds::{DEMO, SOON};
use isthmus_api::ScrubOutcome::{Disabled, Started, Unreachable};
use isthmus_api::{DiskState, ScrubBegun, ScrubVolume};
use std::fs::File;
use std::os::unix::fs::FileExt;
use tests::cluster::{Cluster, Options, config};
use tests::patience::wait_until;
use tests::{Node, http, verify};

/// The disks of both replicas, once each has finished a pass after `after_ms` and runs none.
fn until_scrubbed(cluster: &Cluster, after_ms: u64) -> Vec<DiskState> {
    wait_until("both passes end", SOON, || {
        let replicas = cluster.volume(DEMO)?.replicas.into_iter();
        let disks = replicas.map(|replica| {
            let (scrub, compared) = (replica.disk.scrub?, replica.disk.comparison.as_ref()?);
            let ended_ms = scrub.finished_at_ms.min(compared.passed_at_ms)?;
            (!scrub.running && ended_ms > after_ms).then_some(replica.disk)
        });
        disks.collect()
    })
}

fn scrub(cluster: &Cluster) -> anyhow::Result<ScrubBegun> {
    let path = format!("/v1/volumes/{DEMO}/scrub");
    http::post(
        cluster.addresses(Node::A1).api(),
        &path,
        &ScrubVolume::default(),
    )
}

#[test]
fn a_requested_scrub_repairs_a_bad_block_before_the_regular_pass_is_due() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    let mut session = verify::open(&cluster.nbd(Node::A1), DEMO, SOON);
    session.write(0, &[7; 8192]).unwrap();
    session.close();
    let data = cluster.folder().join("b1/volumes/1/data");
    let data = File::options().read(true).write(true).open(data).unwrap();
    let until_intact = || {
        wait_until("the block is intact on disk", SOON, || {
            let mut byte = [0];
            data.read_exact_at(&mut byte, 5000).ok()?;
            (byte == [7]).then_some(())
        });
    };
    until_intact();
    let disks = until_scrubbed(&cluster, 0);
    let ends = disks.iter().filter_map(|it| it.scrub?.finished_at_ms);
    let regular_pass_ended_ms = ends.max().unwrap();
    data.write_all_at(&[6], 5000).unwrap();

    let outcomes = |begun: ScrubBegun| Vec::from_iter(begun.replicas.iter().map(|it| it.outcome));
    assert_eq!(outcomes(scrub(&cluster).unwrap()), [Started, Started]);
    until_intact();
    until_scrubbed(&cluster, regular_pass_ended_ms);
    wait_until("the repair is counted", SOON, || {
        let disk = cluster.volume(DEMO)?.replicas.pop()?.disk;
        ((disk.repaired_blocks, disk.bad_blocks) == (1, 0)).then_some(())
    });

    cluster.stop_node(Node::B1);
    assert_eq!(outcomes(scrub(&cluster).unwrap()), [Started, Unreachable]);
    config::add(cluster.folder(), Node::B1, "[scrub]\nmib_per_second = 0\n").unwrap();
    cluster.start_node(Node::B1);
    wait_until("b1 says that its scrub is off", SOON, || {
        (outcomes(scrub(&cluster).ok()?)[1] == Disabled).then_some(())
    });
    cluster.stop_node(Node::A1);
    let path = format!("/v1/volumes/{DEMO}/scrub");
    let at = cluster.addresses(Node::B1).api();
    let refusal = http::post::<ScrubBegun>(at, &path, &ScrubVolume::default()).unwrap_err();
    assert_eq!(http::status(&refusal), Some(409), "{refusal:#}");
    assert!(
        format!("{refusal:?}").contains("turned off on b1"),
        "{refusal:?}"
    );
}
