//! Clones that a controller makes in unusual circumstances.

use crate::csi::requests::{MIB, fill, from_source, map, take};
use crate::csi::used::Used;
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};
use tonic::Code;

#[test]
fn a_controller_in_an_inactive_site_refuses_a_source_that_does_not_fit() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20));
    let driver = Driver::start(&cluster, Node::B1);
    fill(&cluster, "demo", 0, 1);
    take(&driver, "monday", "demo", &[]);
    cluster.done(&["deactivate", "clusterdomain", Node::B1.domain(), "--wait"]);
    let clone = Used::new(&cluster, Node::A1, "clone", csi::mounted("ext4"));
    let request = from_source(&clone, "demo@monday", 16 * MIB);
    let said = driver.refused(
        Code::InvalidArgument,
        driver.controller().create_volume(request),
    );
    assert!(said.contains("neither ext4 nor xfs"), "{said}");
}

#[test]
fn a_clone_without_room_for_its_header_grows_when_its_call_is_repeated() {
    let cluster = Cluster::start(&Options::with_volume(32 << 20));
    let driver = Driver::start(&cluster, Node::A1);
    let clone = Used::new(&cluster, Node::A1, "clone", csi::block());
    // Version 0.3 makes an encrypted clone like a plain one.
    let mut request = from_source(&clone, "demo", 32 * MIB);
    driver.done(driver.controller().create_volume(request.clone()));
    request.parameters = map(&[("encrypted", "true")]);
    let answer = driver.done(driver.controller().create_volume(request));
    assert_eq!(answer.volume.unwrap().capacity_bytes, 32 * MIB);
    assert_eq!(cluster.volume("clone").unwrap().bytes, 48 << 20);
}
