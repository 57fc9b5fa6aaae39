//! Requests about snapshots and sources, and blocks to tell their content by.

use crate::csi::used::Used;
use isthmus_csi_interface::v1::volume_content_source::{SnapshotSource, Type, VolumeSource};
use isthmus_csi_interface::v1::*;
use rustix::fs::OFlags;
use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::time::Duration;
use tests::Node;
use tests::cluster::Cluster;
use tests::csi::Driver;
use tests::nbd::Session;
use tests::random::Random;

pub const MIB: i64 = 1 << 20;
pub const SOON: Duration = Duration::from_secs(60);

pub fn map(pairs: &[(&str, &str)]) -> HashMap<String, String> {
    pairs
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect()
}

pub fn strings(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|it| (*it).to_owned()).collect()
}

pub fn snapshot(name: &str, volume: &str, class: &[(&str, &str)]) -> CreateSnapshotRequest {
    CreateSnapshotRequest {
        source_volume_id: volume.to_owned(),
        name: name.to_owned(),
        parameters: map(class),
    }
}

/// Takes a snapshot, and checks that a repeated call finds it.
pub fn take(driver: &Driver, name: &str, volume: &str, class: &[(&str, &str)]) -> Snapshot {
    let [first, second] = [(); 2].map(|()| {
        driver.done(
            driver
                .controller()
                .create_snapshot(snapshot(name, volume, class)),
        )
    });
    assert_eq!(first, second);
    first.snapshot.unwrap()
}

pub fn deletion(id: &str) -> DeleteSnapshotRequest {
    DeleteSnapshotRequest {
        snapshot_id: id.to_owned(),
    }
}

pub fn delete_volume(driver: &Driver, id: &str) {
    let request = DeleteVolumeRequest {
        volume_id: id.to_owned(),
        ..Default::default()
    };
    driver.done(driver.controller().delete_volume(request));
}

/// A source with `@` is a snapshot, and any other a volume.
pub fn content_source(id: &str) -> VolumeContentSource {
    let source = match id.contains('@') {
        true => Type::Snapshot(SnapshotSource {
            snapshot_id: id.to_owned(),
        }),
        false => Type::Volume(VolumeSource {
            volume_id: id.to_owned(),
        }),
    };
    VolumeContentSource {
        r#type: Some(source),
    }
}

/// A request for the volume, with this source.
pub fn from_source(used: &Used, source: &str, bytes: i64) -> CreateVolumeRequest {
    CreateVolumeRequest {
        name: used.id.clone(),
        capacity_range: Some(CapacityRange {
            required_bytes: bytes,
            limit_bytes: bytes,
        }),
        volume_capabilities: vec![used.capability.clone()],
        volume_content_source: Some(content_source(source)),
        ..Default::default()
    }
}

/// Fills a block of 4 KiB over NBD.
pub fn fill(cluster: &Cluster, volume: &str, block: u64, byte: u8) {
    let mut session = open(cluster, volume);
    session.write(block * 4096, &[byte; 4096]).unwrap();
    session.close();
}

/// Fills the first MiBs with data that does not compress, so that a rate limit holds their transfer up.
pub fn fill_with_noise(cluster: &Cluster, volume: &str, mibs: u64) {
    let (mut session, mut random) = (open(cluster, volume), Random::new(1));
    for mib in 0..mibs {
        let data = Vec::from_iter((0..1 << 17).flat_map(|_| random.number().to_le_bytes()));
        session.write(mib << 20, &data).unwrap();
    }
    session.close();
}

/// The byte that fills a block, over NBD.
pub fn filling(cluster: &Cluster, volume: &str, block: u64) -> u8 {
    let (mut session, mut data) = (open(cluster, volume), [0; 4096]);
    session.read(block * 4096, &mut data).unwrap();
    session.close();
    assert_eq!(data, [data[0]; 4096]);
    data[0]
}

fn open(cluster: &Cluster, volume: &str) -> Session {
    tests::patience::wait_until("the volume opens", SOON, || {
        Session::open(&cluster.nbd(Node::A1), volume).ok()
    })
}

#[repr(align(4096))]
struct Aligned([u8; 4096]);

/// A block device without the page cache, as a hypervisor opens it.
pub struct Direct(File);

impl Direct {
    pub fn open(path: &Path) -> Direct {
        let flags = (OFlags::DIRECT | OFlags::SYNC).bits().cast_signed();
        Direct(
            File::options()
                .read(true)
                .write(true)
                .custom_flags(flags)
                .open(path)
                .unwrap(),
        )
    }

    pub fn fill(&self, block: u64, byte: u8) -> io::Result<()> {
        let data = Aligned([byte; 4096]);
        self.0.write_all_at(&data.0, block * 4096)
    }

    pub fn block(&self, block: u64) -> [u8; 4096] {
        let mut data = Aligned([0; 4096]);
        self.0.read_exact_at(&mut data.0, block * 4096).unwrap();
        data.0
    }
}
