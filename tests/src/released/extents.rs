//! Volumes with a header log: extents format 3, and with a snapshot, format 4.

use super::{SNAPSHOT, SOON, VOLUME, archive, run};
use crate::cluster::Cluster;
use crate::{Node, verify};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// The volume without a snapshot, and the one with a snapshot after the first round.
pub const VOLUMES: [&str; 2] = ["plain", "layered"];
/// The recorded rounds of writes.
pub const ROUNDS: u8 = 3;
/// A checkpoint uses the log from 64 changed headers on, and each MiB has one.
const MIBS: u8 = 72;

/// Writes `extents.tar.xz`.
pub fn keep(to: &Path) {
    let mut options = archive::options(1 << 20);
    for volume in VOLUMES {
        options = options.and_volume(volume, u64::from(MIBS) << 20, &[]);
    }
    let mut cluster = Cluster::start(&options);
    for round in 1..=ROUNDS {
        write(&cluster, round);
        if round == 1 {
            run(
                &cluster,
                &format!("create snapshot {SNAPSHOT} --volume layered"),
            );
        }
        force_checkpoints(&cluster);
    }
    archive::pack(&mut cluster, &to.join("extents.tar.xz"), &[]);
    assert_formats(cluster.folder());
}

/// Writes one more block in each MiB of both volumes.
pub fn write(cluster: &Cluster, round: u8) {
    for volume in VOLUMES {
        let mut session = verify::open(&cluster.nbd(Node::A1), volume, SOON);
        for (offset, data) in blocks(round) {
            session.write(offset as u64, &data).expect("it is served");
        }
        session.close();
    }
}

/// A volume's bytes after this round.
#[must_use]
pub fn image(round: u8) -> Vec<u8> {
    let mut image = vec![0; usize::from(MIBS) << 20];
    for (offset, data) in (1..=round).flat_map(blocks) {
        image[offset..][..data.len()].copy_from_slice(&data);
    }
    image
}

/// Panics unless both data directories in this folder have a newest root of format 3, and one of format 4.
pub fn assert_formats(folder: &Path) {
    for node in Node::DATA {
        let volumes =
            fs::read_dir(folder.join(node.name()).join("volumes")).expect("it has volumes");
        let formats = BTreeSet::from_iter(volumes.flatten().filter_map(|it| format_of(&it.path())));
        assert!(formats.is_superset(&[3, 4].into()), "{node:?}: {formats:?}");
    }
}

/// Decision 3 has the offsets.
fn format_of(volume: &Path) -> Option<u8> {
    let roots = ["root.0", "root.1"].into_iter().filter_map(|name| {
        let root = fs::read(volume.join(name)).ok()?;
        let generation = u64::from_le_bytes(*root.get(16..)?.first_chunk()?);
        Some((generation, root[4]))
    });
    roots.max().map(|(_, format)| format)
}

/// Writes more than the journal holds, so that a replay can't make up for a header log that is misread.
fn force_checkpoints(cluster: &Cluster) {
    let mut session = verify::open(&cluster.nbd(Node::A1), VOLUME, SOON);
    for _ in 0..1280 {
        session.write(0, &[1; 32 << 10]).expect("it is served");
    }
    session.close();
}

fn blocks(round: u8) -> impl Iterator<Item = (usize, Vec<u8>)> {
    (0..MIBS).map(move |mib| {
        (
            (usize::from(mib) << 20) + usize::from(round) * 4096,
            [round, mib].repeat(2048),
        )
    })
}
