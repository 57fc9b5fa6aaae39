//! A raw block volume on a node of each site at once.

use crate::csi::requests::{Direct, MIB, SOON};
use crate::csi::used::Used;
use isthmus_csi_interface::v1::*;
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};
use tests::patience::wait_until;
use tonic::Code;

/// The volume, published and staged at a1 and at b1.
pub fn on_both_sites(cluster: &Cluster) -> [(Driver, Used); 2] {
    Node::DATA.map(|node| {
        let (driver, used) = (
            Driver::start(cluster, node),
            Used::new(cluster, node, "disk", csi::shared_block()),
        );
        used.create(&driver, 16 * MIB);
        used.up(&driver);
        (driver, used)
    })
}

#[test]
fn both_nodes_see_each_others_writes_and_one_that_is_unpublished_writes_no_more() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    let [(a, at_a), (b, at_b)] = on_both_sites(&cluster);
    let [from, to] = [&at_a, &at_b].map(|it| Direct::open(&it.target));
    for round in 1..=20 {
        let (writer, reader) = if round % 2 == 0 {
            (&from, &to)
        } else {
            (&to, &from)
        };
        writer.fill(1, round).unwrap();
        assert_eq!(reader.block(1), [round; 4096]);
    }
    let request = ControllerGetVolumeRequest {
        volume_id: "disk".to_owned(),
    };
    assert_eq!(
        a.done(a.controller().controller_get_volume(request))
            .status
            .unwrap()
            .published_node_ids,
        ["a1", "b1"]
    );
    let alone = Used::new(&cluster, Node::A1, "disk", csi::mounted("ext4"));
    a.refused(
        Code::AlreadyExists,
        a.controller().controller_publish_volume(alone.publishing()),
    );
    a.refused(
        Code::FailedPrecondition,
        a.node().node_stage_volume(alone.staging()),
    );
    let request = DeleteVolumeRequest {
        volume_id: "disk".to_owned(),
        ..Default::default()
    };
    a.refused(
        Code::FailedPrecondition,
        a.controller().delete_volume(request),
    );

    // As Kubernetes does it for a node that it has given up.
    assert_eq!(
        cluster.volume("disk").unwrap().primary.as_deref(),
        Some("a1")
    );
    b.done(
        b.controller()
            .controller_unpublish_volume(at_a.unpublishing()),
    );
    assert!(from.fill(1, 99).is_err());
    wait_until("the primary follows the writer", SOON, || {
        assert_eq!(to.block(1), [20; 4096]);
        to.fill(2, 1).unwrap();
        cluster.volume("disk")?.primary.filter(|it| it == "b1")
    });
    drop((from, to));
    at_a.down(&a);
    at_b.down(&b);
}

#[test]
fn the_other_node_goes_on_when_the_primarys_site_is_lost() {
    let mut cluster = Cluster::start(&Options::with_volume(1 << 20));
    let [(a, at_a), (b, at_b)] = on_both_sites(&cluster);
    Direct::open(&at_a.target).fill(1, 1).unwrap();
    cluster.kill(Node::A1);
    cluster.deactivate(Node::A1);
    let disk = Direct::open(&at_b.target);
    disk.fill(2, 2).unwrap();
    assert_eq!(disk.block(1), [1; 4096]);
    cluster.start_node(Node::A1);
    cluster.activate(Node::A1);
    assert_eq!(Direct::open(&at_a.target).block(2), [2; 4096]);
    drop(disk);
    at_a.down(&a);
    at_b.down(&b);
}
