//! KubeVirt's small claims, and disks that must hold exactly their size. `csi::encryption` unlocks encrypted ones, in a guest.

use super::region::{Region, read, until_only, write};
use crate::csi::requests::{MIB, delete_volume, deletion, fill, take};
use isthmus_csi_interface::v1::volume_capability::access_mode::Mode;
use isthmus_csi_interface::v1::*;
use test_kubernetes::Kubernetes;
use tests::cluster::{Cluster, Options};
use tests::csi;
use tonic::Code;

const ENCRYPTED: &[(&str, &str)] = &[("encrypted", "true")];

#[test]
fn a_claim_is_usable_and_holds_its_size_or_is_refused() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    let kubernetes = Kubernetes::start_with_scheduler();
    let region = Region::start(&cluster, &kubernetes);
    let driver = &region.driver;
    let (block, ext4, xfs) = (csi::block(), csi::mounted("ext4"), csi::mounted("xfs"));
    let state = region.provision(Region::request("state", &xfs, 10 * MIB, &[], None));
    let state = region.run(&cluster, &state);
    assert!(state.bytes(driver) >= 10 * MIB);
    write(&state, "keys");

    let sizes = |request: CreateVolumeRequest| {
        let volume = region.provision(request).volume;
        let bytes = cluster
            .volume(&volume.volume_id)
            .unwrap()
            .bytes
            .cast_signed();
        (volume.capacity_bytes / MIB, bytes / MIB)
    };
    assert_eq!(
        sizes(Region::request("small", &ext4, 10 * MIB, ENCRYPTED, None)),
        (16, 32)
    );
    assert_eq!(
        sizes(Region::request("disk", &block, 64 * MIB, ENCRYPTED, None)),
        (64, 80)
    );
    assert_eq!(take(driver, "monday", "disk", &[]).size_bytes, 64 * MIB);
    let restored = Region::request("restored", &block, 64 * MIB, ENCRYPTED, Some("disk@monday"));
    assert_eq!(sizes(restored), (64, 80));
    let request = ControllerExpandVolumeRequest {
        volume_id: "restored".to_owned(),
        capacity_range: Some(CapacityRange {
            required_bytes: 80 * MIB,
            limit_bytes: 0,
        }),
        ..Default::default()
    };
    assert_eq!(
        driver
            .done(driver.controller().controller_expand_volume(request))
            .capacity_bytes,
        80 * MIB
    );
    assert_eq!(cluster.volume("restored").unwrap().bytes, 96 << 20);

    fill(&cluster, "demo", 100, 1);
    let readers = csi::capability(ext4.access_type.clone().unwrap(), Mode::MultiNodeReaderOnly);
    for (capability, class, source, words) in [
        (&block, ENCRYPTED, Some("demo"), "is not encrypted"),
        (&block, &[], Some("disk@monday"), "is encrypted"),
        (&ext4, &[], Some("state"), "holds xfs"),
        (&ext4, &[], Some("demo"), "neither ext4 nor xfs"),
        (&readers, &[], None, "is empty"),
    ] {
        let request = Region::request("unusable", capability, 300 * MIB, class, source);
        let said = driver.refused(
            Code::InvalidArgument,
            driver.controller().create_volume(request),
        );
        assert!(said.contains(words), "{said}");
    }
    let mut limited = Region::request("unusable", &xfs, 10 * MIB, &[], None);
    limited.capacity_range.as_mut().unwrap().limit_bytes = 100 * MIB;
    driver.refused(Code::OutOfRange, driver.controller().create_volume(limited));

    let clone = region.provision(Region::request("clone", &xfs, 10 * MIB, &[], Some("state")));
    let clone = region.run(&cluster, &clone);
    assert_eq!(read(&clone), "keys");
    [state, clone].iter().for_each(|it| region.delete(it));
    driver.done(driver.controller().delete_snapshot(deletion("disk@monday")));
    ["small", "disk", "restored"]
        .into_iter()
        .for_each(|it| delete_volume(driver, it));
    until_only(&cluster, &["demo"]);
}
