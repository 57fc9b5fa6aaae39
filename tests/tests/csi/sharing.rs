//! A raw block volume on a node of each site at once.

use crate::csi::requests::{Direct, MIB, SOON};
use crate::csi::used::Used;
use isthmus_csi_interface::v1::*;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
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

#[test]
fn a_cluster_that_was_failed_over_can_not_publish_beside_the_new_one() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    let [old, new] = Node::DATA.map(|node| Driver::start(&cluster, node));
    let [at_a, at_b] =
        Node::DATA.map(|node| Used::new(&cluster, node, "disk", csi::shared_block()));
    at_a.create(&old, 16 * MIB);
    old.done(
        old.controller()
            .controller_publish_volume(at_a.publishing()),
    );
    cluster.deactivate(Node::A1);
    new.done(
        new.controller()
            .controller_publish_volume(at_b.publishing()),
    );
    cluster.activate(Node::A1);
    old.done(
        old.controller()
            .controller_unpublish_volume(at_a.unpublishing()),
    );
    old.refused(
        Code::FailedPrecondition,
        old.controller()
            .controller_publish_volume(at_a.publishing()),
    );

    let from_all_nodes = ControllerUnpublishVolumeRequest {
        node_id: String::new(),
        ..at_a.unpublishing()
    };
    old.done(old.controller().controller_unpublish_volume(from_all_nodes));
    assert_eq!(cluster.volume("disk").unwrap().attachments.len(), 1);

    // The owner itself may migrate to the old site.
    new.done(
        new.controller()
            .controller_publish_volume(at_a.publishing()),
    );
    for used in [&at_a, &at_b] {
        new.done(
            new.controller()
                .controller_unpublish_volume(used.unpublishing()),
        );
    }
    old.done(
        old.controller()
            .controller_publish_volume(at_a.publishing()),
    );
}

#[test]
fn the_controllers_of_one_kubernetes_cluster_share_a_volume_and_another_cluster_does_not() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    let controller = |name: &str, node: Node, uid: &'static str| {
        let api = format!("--api=http://{}", cluster.addresses(node).api());
        let kubernetes = format!("--kubernetes-api={}", answering_once(uid));
        Driver::start_in(
            cluster.folder(),
            name,
            &["--controller", "--kubernetes-owner", &api, &kubernetes],
        )
    };
    let (first, second) = (
        controller("first", Node::A1, "1-a"),
        controller("second", Node::B1, "1-a"),
    );
    let other = controller("other", Node::B1, "2-b");
    let [at_a, at_b] =
        Node::DATA.map(|node| Used::new(&cluster, node, "disk", csi::shared_block()));
    at_a.create(&first, 16 * MIB);
    first.done(
        first
            .controller()
            .controller_publish_volume(at_a.publishing()),
    );
    other.refused(
        Code::FailedPrecondition,
        other
            .controller()
            .controller_publish_volume(at_b.publishing()),
    );
    second.done(
        second
            .controller()
            .controller_publish_volume(at_b.publishing()),
    );
    other.done(
        other
            .controller()
            .controller_unpublish_volume(at_b.unpublishing()),
    );
    assert_eq!(cluster.volume("disk").unwrap().attachments.len(), 2);
    other.refused(
        Code::FailedPrecondition,
        other
            .controller()
            .controller_publish_volume(at_b.publishing()),
    );
    assert_eq!(
        cluster.volume("disk").unwrap().ownership.unwrap().owner,
        "kubernetes/1-a"
    );
}

/// The address of an API server whose namespace `kube-system` has this UID.
fn answering_once(uid: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        let (stream, _) = listener.accept().unwrap();
        let lines = BufReader::new(&stream).lines().map(Result::unwrap);
        let head = Vec::from_iter(lines.take_while(|it| !it.is_empty()));
        assert!(
            head[0].starts_with("GET /api/v1/namespaces/kube-system "),
            "{head:?}"
        );
        let body = format!(r#"{{"metadata":{{"uid":"{uid}"}}}}"#);
        write!(
            &stream,
            "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        )
        .unwrap();
    });
    url
}
