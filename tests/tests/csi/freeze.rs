//! What the node service does to a mounted file system: freezes it for a snapshot, and trims it.

use crate::csi::requests::{MIB, SOON, from_source, take};
use crate::csi::used::Used;
use isthmus_csi_interface::addons::identity::capability::{self, reclaim_space};
use isthmus_csi_interface::addons::identity::{
    GetCapabilitiesRequest, identity_client::IdentityClient,
};
use isthmus_csi_interface::addons::reclaimspace::reclaim_space_controller_client::ReclaimSpaceControllerClient;
use isthmus_csi_interface::addons::reclaimspace::reclaim_space_node_client::ReclaimSpaceNodeClient;
use isthmus_csi_interface::addons::reclaimspace::{
    ControllerReclaimSpaceRequest, NodeReclaimSpaceRequest,
};
use std::fs;
use std::thread;
use std::time::Duration;
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};
use tests::patience::{pass, wait_until};
use tests::tool::run;
use tonic::Code;

fn mounted(cluster: &Cluster, driver: &Driver) -> Used {
    let used = Used::new(cluster, Node::A1, "files", csi::mounted("ext4"));
    used.create(driver, 64 * MIB);
    used.up(driver);
    used
}

#[test]
fn only_a_class_that_asks_gets_the_writes_that_were_not_synced() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    let [driver, controller] = Node::DATA.map(|node| Driver::start(&cluster, node));
    let used = mounted(&cluster, &driver);
    fs::write(used.target.join("file"), "cached").unwrap();
    take(&controller, "plain", "files", &[]);
    assert!(!driver.logged().contains("was frozen"));
    // A controller that has crashed may have left a snapshot that was not frozen.
    cluster.done(&["create", "snapshot", "frozen", "--volume", "files"]);
    take(&controller, "frozen", "files", &[("freeze", "true")]);
    fs::write(used.target.join("file"), "thawed").unwrap();
    assert!(cluster.volume("files").unwrap().labels.is_empty());

    // Without its journal, the copy shows only what the freeze has written out.
    let copy = Used::new(&cluster, Node::A1, "copy", csi::block());
    driver.done(
        driver
            .controller()
            .create_volume(from_source(&copy, "files@frozen", 64 * MIB)),
    );
    copy.up(&driver);
    let device = copy.target.to_str().unwrap();
    assert!(!run("dumpe2fs", &["-h", device]).contains("needs_recovery"));
    assert_eq!(run("debugfs", &["-R", "cat file", device]).trim(), "cached");
    copy.down(&driver);
    used.down(&driver);
    take(&controller, "unused", "files", &[("freeze", "true")]);
}

#[test]
fn a_driver_that_was_killed_during_a_freeze_is_followed_by_one_that_thaws() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    let mut driver = Driver::start(&cluster, Node::A1);
    let used = mounted(&cluster, &driver);
    let since_ms = cluster.volume("files").unwrap().published[0].since_ms;
    cluster.done(&[
        "label",
        "volume",
        "files",
        &format!("csi.isthmus.dev/freeze={since_ms}-1"),
    ]);
    wait_until("the node answers", SOON, || {
        cluster
            .volume("files")?
            .labels
            .contains_key("csi.isthmus.dev/frozen")
            .then_some(())
    });
    driver.restart();
    let file = used.target.join("file");
    let writer = thread::spawn(move || fs::write(file, "late").unwrap());
    pass(Duration::from_millis(500));
    let has_waited = !writer.is_finished();
    // The long form also lets the lease run out, as it does when the controller is gone.
    if tests::length::short_or_long(true, false) {
        cluster.done(&["label", "volume", "files", "csi.isthmus.dev/freeze-"]);
    }
    let is_thawed = tests::patience::within(SOON, || writer.is_finished().then_some(())).is_some();
    tests::tool::attempt("fsfreeze", &["--unfreeze", used.target.to_str().unwrap()]);
    assert!(has_waited && is_thawed, "{has_waited} {is_thawed}");
    wait_until("the labels are gone", SOON, || {
        cluster.volume("files")?.labels.is_empty().then_some(())
    });
    used.down(&driver);
}

#[test]
fn reclaiming_frees_the_space_of_deleted_files() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    let driver = Driver::start(&cluster, Node::A1);
    let used = mounted(&cluster, &driver);
    fs::write(used.target.join("kept"), "kept").unwrap();
    fs::write(used.target.join("large"), vec![1; 24 << 20]).unwrap();
    run("sync", &["-f", used.target.to_str().unwrap()]);
    fs::remove_file(used.target.join("large")).unwrap();
    let used_mib = || Some(cluster.volume("files")?.used_bytes? >> 20);
    wait_until("the data is counted", SOON, || {
        used_mib().filter(|it| *it >= 24)
    });
    let mut client = ReclaimSpaceNodeClient::new(driver.channel());
    let request = NodeReclaimSpaceRequest {
        volume_id: used.id.clone(),
        ..Default::default()
    };
    driver.done(client.node_reclaim_space(request.clone()));
    wait_until("the space is free", SOON, || {
        used_mib().filter(|it| *it < 12)
    });
    // csi-addons then looks for a controller with this capability, and fails the job without its answer.
    let offline = Some(capability::Type::ReclaimSpace(capability::ReclaimSpace {
        r#type: reclaim_space::Type::Offline.into(),
    }));
    let mut identity = IdentityClient::new(driver.channel());
    let has = driver.done(identity.get_capabilities(GetCapabilitiesRequest {}));
    assert!(has.capabilities.iter().any(|it| it.r#type == offline));
    let mut controller = ReclaimSpaceControllerClient::new(driver.channel());
    let of_controller = || ControllerReclaimSpaceRequest {
        volume_id: used.id.clone(),
    };
    driver.done(controller.controller_reclaim_space(of_controller()));
    used.down(&driver);
    driver.refused(Code::NotFound, client.node_reclaim_space(request));
    driver.refused(
        Code::FailedPrecondition,
        controller.controller_reclaim_space(of_controller()),
    );
    used.up(&driver);
    assert_eq!(
        fs::read_to_string(used.target.join("kept")).unwrap(),
        "kept"
    );
    used.down(&driver);
}
