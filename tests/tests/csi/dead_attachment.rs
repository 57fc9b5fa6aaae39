//! When an attachment's process dies, its pods are warned and replaced, and the new pods get the volume back.

mod api_server;

use crate::csi::used::Used;
use api_server::ApiServer;
use isthmus_csi_interface::v1::VolumeCapability;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};
use tests::patience::wait_until;
use tonic::Code;

const SOON: Duration = Duration::from_secs(30);
/// More than two of the watchdog's intervals.
const TWO_CHECKS: Duration = Duration::from_secs(5);
const DATA: &[u8; 6] = b"synced";

#[test]
fn a_new_pod_gets_the_volume_back_without_an_unstage() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20));
    let driver = Driver::start(&cluster, Node::A1);
    for (id, kind, is_staged_again) in [
        ("files", csi::mounted("ext4"), false),
        ("block", csi::block(), false),
        ("staged", csi::mounted("ext4"), true),
    ] {
        let [old, new] = ["old", "new"].map(|pod| of_pod(&cluster, id, &kind, pod));
        old.create(&driver, 16 << 20);
        old.up(&driver);
        write(&old);
        kill_attachment(&cluster, &driver, id);

        let said = driver.refused(
            Code::FailedPrecondition,
            driver.node().node_publish_volume(new.showing(false)),
        );
        assert!(said.contains("has ended but"), "{said}");
        old.hide(&driver);
        if is_staged_again {
            driver.done(driver.node().node_stage_volume(new.staging()));
        }
        driver.done(driver.node().node_publish_volume(new.showing(false)));
        assert_eq!(&read(&new), DATA);
        write(&new);
        new.down(&driver);
    }
}

#[test]
fn a_recovery_that_fails_halfway_is_retried_after_a_restart_of_the_driver() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20));
    let mut driver = Driver::start(&cluster, Node::A1);
    let kind = csi::mounted("ext4");
    let [old, new] = ["old", "new"].map(|pod| of_pod(&cluster, "data", &kind, pod));
    old.create(&driver, 16 << 20);
    old.up(&driver);
    write(&old);
    kill_attachment(&cluster, &driver, "data");
    old.hide(&driver);

    let failing_mount = driver.programs().join("mount");
    fs::create_dir_all(driver.programs()).unwrap();
    fs::write(&failing_mount, "#!/bin/sh\nexit 32\n").unwrap();
    fs::set_permissions(&failing_mount, fs::Permissions::from_mode(0o755)).unwrap();
    driver.refused(
        Code::Internal,
        driver.node().node_publish_volume(new.showing(false)),
    );
    fs::remove_file(&failing_mount).unwrap();
    driver.restart();
    driver.done(driver.node().node_publish_volume(new.showing(false)));
    assert_eq!(&read(&new), DATA);

    new.unstage(&driver);
    driver.refused(
        Code::FailedPrecondition,
        driver.node().node_publish_volume(new.showing(false)),
    );
    new.down(&driver);
}

#[test]
fn only_a_dead_attachment_gets_its_pods_warned_and_only_replaceable_pods_deleted() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    let server = ApiServer::start(&[
        pod("unrelated", Some(("apps/v1", "StatefulSet"))),
        pod("bare", None),
        pod("job", Some(("batch/v1", "Job"))),
        pod("web", Some(("apps/v1", "StatefulSet"))),
    ]);
    let api = Node::ALL.map(|node| format!("http://{}", cluster.addresses(node).api()));
    let arguments = [
        format!("--node-name={}", Node::A1.name()),
        format!("--api={}", api.join(",")),
        format!("--kubernetes-api={}", server.url),
        "--kubernetes-node=machine".to_owned(),
    ];
    let arguments = arguments.each_ref().map(String::as_str);
    let driver = Driver::start_in(cluster.folder(), Node::A1.name(), &arguments);
    let (names, kind) = (["bare", "job", "web"], csi::mounted("ext4"));
    let [bare, job, web] = names.map(|pod| of_pod(&cluster, "data", &kind, pod));
    web.create(&driver, 16 << 20);
    web.up(&driver);
    for used in [&bare, &job] {
        driver.done(driver.node().node_publish_volume(used.showing(false)));
    }

    cluster.kill(Node::A1);
    assert!(server.is_quiet_for(TWO_CHECKS), "an outage is no death");
    cluster.start_node(Node::A1);

    kill_attachment(&cluster, &driver, "data");
    for name in names {
        let (call, event) = server.next_request();
        assert_eq!(call, "POST /api/v1/namespaces/blue/events");
        assert_eq!(event["type"], "Warning");
        assert_eq!(event["involvedObject"]["name"], name);
        let text = event["message"].as_str().unwrap();
        assert!(text.contains("attaches the volume data"), "{text}");
    }
    let (call, options) = server.next_request();
    assert_eq!(call, "DELETE /api/v1/namespaces/blue/pods/web");
    assert_eq!(options["preconditions"]["uid"], "uid-web");
    assert!(server.is_quiet_for(TWO_CHECKS), "the watchdog backs off");

    bare.hide(&driver);
    job.hide(&driver);
    web.unstage(&driver);
}

fn pod(name: &str, controller: Option<(&str, &str)>) -> Value {
    let owner = controller
        .map(|(version, kind)| json!({"apiVersion": version, "kind": kind, "controller": true}));
    let owners = Vec::from_iter(owner);
    let uid = format!("uid-{name}");
    json!({
        "metadata": {"namespace": "blue", "name": name, "uid": uid, "ownerReferences": owners},
        "status": {"phase": "Running"},
    })
}

/// The volume as one pod uses it, with the pod's UID in the target path.
fn of_pod(cluster: &Cluster, id: &str, kind: &VolumeCapability, pod: &str) -> Used {
    let mut used = Used::new(cluster, Node::A1, id, kind.clone());
    let folder = used.target.with_file_name(format!("uid-{pod}"));
    used.target = folder.join(id);
    used
}

/// Kills the driver's only attachment, and waits until its lock is free.
fn kill_attachment(cluster: &Cluster, driver: &Driver, id: &str) {
    let processes = driver.attach_processes();
    assert_eq!(processes.len(), 1, "{processes:?}");
    kill_process(Pid::from_raw(processes[0]).unwrap(), Signal::KILL).unwrap();
    let lock = format!("csi-{}/{id}.lock", Node::A1.name());
    let lock = File::open(cluster.folder().join(lock)).unwrap();
    wait_until("the process has exited", SOON, || {
        lock.try_lock_shared().ok()
    });
}

/// A file in the file system, or else the block device.
fn data_path(target: &Path) -> PathBuf {
    match target.is_dir() {
        true => target.join("file"),
        false => target.to_owned(),
    }
}

fn write(used: &Used) {
    let mut file = File::create(data_path(&used.target)).unwrap();
    file.write_all(DATA).unwrap();
    file.sync_all().unwrap();
}

fn read(used: &Used) -> [u8; 6] {
    let mut data = [0; 6];
    let mut file = File::open(data_path(&used.target)).unwrap();
    file.read_exact(&mut data).unwrap();
    data
}
