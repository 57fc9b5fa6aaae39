//! A pod on a machine with a node for each disk.

use crate::csi::used::Used;
use isthmus_csi_interface::v1::{ControllerGetVolumeRequest, GetCapacityRequest};
use std::fs;
use tests::Node::A1;
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};

#[test]
fn a_volume_is_published_to_the_disk_that_holds_it_under_the_name_of_the_machine() {
    let mut cluster = Cluster::start(&Options::with_volume(4 << 20));
    cluster.add_disk(A1, "d2");
    cluster.add_disk(A1, "d3");
    let driver = Driver::start(&cluster, A1);
    let capacity = || {
        let request = GetCapacityRequest {
            parameters: [("diskSelector".to_owned(), "tier=nvme".to_owned())].into(),
            ..Default::default()
        };
        driver
            .done(driver.controller().get_capacity(request))
            .available_capacity
    };
    cluster.done(&["label", "node", "b1", "tier=nvme"]);
    assert_eq!(capacity(), 0);
    cluster.done(&["label", "node", "a1-d3", "tier=nvme"]);
    assert!(capacity() > 0);

    let used = Used::new(&cluster, A1, "data", csi::mounted(""));
    used.create_with(&driver, 64 << 20, &[("diskSelector", "tier=nvme")]);
    used.up(&driver);
    driver.done(
        driver
            .controller()
            .controller_publish_volume(used.publishing()),
    );
    fs::write(used.target.join("file"), "direct").unwrap();
    let volume = cluster.volume("data").unwrap();
    assert_eq!(volume.disk_selector.as_deref(), Some("tier=nvme"));
    assert_eq!(volume.published[0].node, "a1-d3");
    assert_eq!(volume.primary.as_deref(), Some("a1-d3"));
    let request = ControllerGetVolumeRequest {
        volume_id: volume.name,
    };
    let shown = driver.done(driver.controller().controller_get_volume(request));
    assert_eq!(shown.status.unwrap().published_node_ids, ["a1"]);
    used.down(&driver);
    assert_eq!(cluster.volume("data").unwrap().published, []);

    // The replica moves to another disk of its machine.
    cluster.done(&["label", "node", "a1-d2", "tier=nvme"]);
    cluster.done(&["evacuate", "node", "a1-d3"]);
    used.up(&driver);
    assert_eq!(cluster.volume("data").unwrap().published[0].node, "a1-d2");
    assert_eq!(fs::read(used.target.join("file")).unwrap(), b"direct");
    used.down(&driver);
}
