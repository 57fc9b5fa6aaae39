//! The content of recorded volumes, in numbered versions. Recordings depend on these bytes, so they must never change.
//!
//! Version 1 has 8 KiB of incompressible data in each MiB. Version `n` overwrites half of that in MiB `n`, and zeroes the other half.

use super::SOON;
use crate::cluster::Cluster;
use crate::{Node, verify};

/// The size of such a volume.
pub const BYTES: u64 = 8 << 20;
/// The data in version 1. A full copy can't be smaller.
pub const DATA_BYTES: u64 = 8 * PIECE_BYTES as u64;
const PIECE_BYTES: usize = 8192;
const MIB: usize = 1 << 20;

/// Turns the previous version into this one.
pub fn write(cluster: &Cluster, volume: &str, version: u8) {
    let mut session = verify::open(&cluster.nbd(Node::A1), volume, SOON);
    for (offset, data) in changes(version) {
        session.write(offset as u64, &data).expect("it is served");
    }
    session.close();
}

/// All bytes of a version. Version 0 is empty.
#[must_use]
pub fn image(version: u8) -> Vec<u8> {
    let mut image = vec![0; BYTES as usize];
    for (offset, data) in (1..=version).flat_map(changes) {
        image[offset..][..data.len()].copy_from_slice(&data);
    }
    image
}

/// Panics unless both sites serve this version.
#[track_caller]
pub fn check(cluster: &Cluster, export: &str, version: u8) {
    for node in Node::DATA {
        check_at(cluster, node, export, &image(version));
    }
}

/// Panics unless the node serves these bytes.
#[track_caller]
pub fn check_at(cluster: &Cluster, node: Node, export: &str, image: &[u8]) {
    let mut session = verify::open(&cluster.nbd(node), export, SOON);
    let mut data = vec![0; MIB];
    for (mib, expected) in (0..).zip(image.chunks(MIB)) {
        session.read(mib << 20, &mut data).expect("it is served");
        assert!(
            data == expected,
            "MiB {mib} of {export} is wrong at {node:?}"
        );
    }
    session.close();
}

fn changes(version: u8) -> impl Iterator<Item = (usize, Vec<u8>)> {
    let (mibs, length) = match version {
        1 => (0..8, PIECE_BYTES),
        _ => (version..version + 1, PIECE_BYTES / 2),
    };
    mibs.map(move |mib| {
        let mut data = vec![0; PIECE_BYTES];
        blake3::Hasher::new()
            .update(&[version, mib])
            .finalize_xof()
            .fill(&mut data[..length]);
        (usize::from(mib) * MIB, data)
    })
}
