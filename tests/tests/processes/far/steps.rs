//! What the tests of far copies do and check, for the protection [`NAME`].

pub use crate::processes::backups::store::{MIB, assert_says, content, hash_of, write};
pub use crate::processes::rounds::{DEMO, SOON};
pub use isthmus_api::{Protection, ProtectionRole as Role};
pub use tests::Node;
pub use tests::cluster::{Cluster, Options};
pub use tests::pair::{Pair, WITHIN};
pub use tests::patience::wait_until;

use tests::nbd::{OpenError, Session};

pub const NAME: &str = "shop";

/// Runs `domain-ctl` with these words, which must succeed.
#[track_caller]
pub fn run(cluster: &Cluster, line: &str) -> String {
    cluster.done(&Vec::from_iter(line.split(' ')))
}

/// Runs `domain-ctl` with these words, which must be refused.
#[track_caller]
pub fn refused(cluster: &Cluster, line: &str) -> String {
    cluster.refused(&Vec::from_iter(line.split(' ')))
}

/// Creates the protection with a pace so slow that only the test cuts points.
#[track_caller]
pub fn protect(pair: &Pair, flags: &str) {
    run(
        &pair.near,
        &format!("create protection {NAME} --peer far --cron @yearly {flags}"),
    );
}

#[track_caller]
pub fn until(cluster: &Cluster, holds: impl Fn(&Protection) -> bool) -> Protection {
    cluster.until_protection(NAME, holds)
}

/// Waits for a problem with these words.
#[track_caller]
pub fn until_problem(cluster: &Cluster, words: &str) -> Protection {
    until(cluster, |it| {
        it.problems.iter().any(|it| it.reason.contains(words))
    })
}

/// Waits until the ends agree on these roles, and the source serves.
#[track_caller]
pub fn until_roles(source: &Cluster, receiver: &Cluster) {
    until(source, |it| {
        it.role == Role::Source && it.serves && it.peer_role == Some(Role::Receiver)
    });
    until(receiver, |it| {
        it.role == Role::Receiver && it.peer_role == Some(Role::Source)
    });
}

/// Cuts a point and waits for it. Returns the protection at the receiver.
#[track_caller]
pub fn sync(source: &Cluster, receiver: &Cluster) -> Protection {
    run(source, &format!("sync protection {NAME} --wait"));
    let far_point = until(source, |it| it.far_point.is_some())
        .far_point
        .unwrap();
    until(receiver, |it| {
        it.points
            .last()
            .is_some_and(|it| it.number >= far_point.number)
    })
}

/// Syncs, and compares the receiver's newest point with these volumes at the source. Returns the protection at the receiver.
#[track_caller]
pub fn sync_and_compare(source: &Cluster, receiver: &Cluster, volumes: &[&str]) -> Protection {
    let protection = sync(source, receiver);
    let point = protection.points.last().unwrap();
    assert_eq!(point.volumes as usize, volumes.len(), "{protection:#?}");
    for volume in volumes {
        let bytes = source.volume(volume).unwrap().bytes;
        let export = format!("{volume}@{}", point.snapshot);
        assert_eq!(
            hash_of(receiver, data_node(receiver), &export, bytes),
            hash_of(source, data_node(source), volume, bytes),
            "{export}"
        );
    }
    protection
}

fn data_node(cluster: &Cluster) -> Node {
    Node::DATA.into_iter().find(|it| cluster.runs(*it)).unwrap()
}

/// The bytes of all finished transfers.
pub fn total_bytes(protection: &Protection) -> usize {
    protection
        .last_transfer
        .map_or(0, |it| it.total_bytes as usize)
}

/// Both sites must refuse a client of this volume.
#[track_caller]
pub fn assert_closed(cluster: &Cluster, volume: &str) {
    for node in Node::DATA {
        let opened = Session::open(&cluster.nbd(node), volume);
        assert!(
            matches!(opened, Err(OpenError::Refused { .. })),
            "{volume} at {node:?}: {opened:?}"
        );
    }
}
