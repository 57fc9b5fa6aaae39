//! The steps that the restore tests share.

use crate::applications::sites::until;
pub use crate::applications::volsync::site::Site;
use isthmus_api::VolumeList;
use serde_json::{Value, json};
use std::fs;
use std::time::Duration;
use tempfile::TempDir;
use test_kubernetes::Client;
use test_s3::{Faults, KEY_ID, SECRET, Server};
use tests::{binaries, scratch, tool};

pub const ADMIN: &str = "kube-system";
pub const RESTORE: &str = "ApplicationRestore";

pub struct Bucket {
    server: Server,
    _folder: TempDir,
}

impl Bucket {
    pub fn start() -> Bucket {
        let folder = scratch::folder(false);
        fs::create_dir(folder.path().join("bucket")).unwrap();
        let server = Server::start(folder.path(), 0, None, Faults::default()).unwrap();
        Bucket {
            server,
            _folder: folder,
        }
    }

    /// Creates the BackupLocation `hub`, and lets the operator write custom kinds.
    pub fn locate(&self, site: &Site<'_>, namespace: &str) {
        // No controller aggregates roles here.
        site.kubernetes.apply_object(&json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": "isthmus-registered-kinds"},
            "rules": [{
                "apiGroups": ["example.com", "volsync.backube", "apps.open-cluster-management.io", "authentication.open-cluster-management.io", "cluster.open-cluster-management.io", "work.open-cluster-management.io"],
                "resources": ["*"], "verbs": example("all-custom-kinds")["rules"][0]["verbs"],
            }],
        })).unwrap();
        site.kubernetes
            .apply_object(&self.location(namespace))
            .unwrap();
    }

    /// The BackupLocation `hub`.
    pub fn location(&self, namespace: &str) -> Value {
        let keys = json!({"endpoint": self.server.endpoint(), "accessKeyID": KEY_ID, "secretAccessKey": SECRET, "disableSSL": true});
        json!({
            "apiVersion": "stork.libopenstorage.org/v1alpha1", "kind": "BackupLocation", "metadata": {"name": "hub", "namespace": namespace},
            "location": {"type": "s3", "path": "bucket/hub", "repositoryPassword": "correct horse", "s3Config": keys},
        })
    }
}

/// Runs `domain-ctl` in the admin namespace, and returns its output.
#[track_caller]
pub fn ctl(site: &Site<'_>, line: &str) -> String {
    let mut command = tool::command(None, Duration::from_secs(120), binaries::domain_ctl());
    command
        .args(line.split(' '))
        .args(["-n", ADMIN, "--kubeconfig"]);
    let output = command.arg(site.kubernetes.kubeconfig()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

pub fn example(name: &str) -> Value {
    let path = binaries::workspace().join(format!("deploy/kubernetes/examples/{name}.yaml"));
    serde_saphyr::from_str(&fs::read_to_string(path).unwrap()).unwrap()
}

pub fn create(site: &Site<'_>, kind: &str, namespace: &str, name: &str, object: Value) {
    create_in(&site.kubernetes, kind, namespace, name, object);
}

pub fn create_in(cluster: &Client, kind: &str, namespace: &str, name: &str, mut object: Value) {
    object["apiVersion"] = "stork.libopenstorage.org/v1alpha1".into();
    object["kind"] = kind.into();
    object["metadata"] = json!({"name": name, "namespace": namespace});
    cluster.apply_object(&object).unwrap();
}

/// Waits until the object's status meets a condition, and returns that status.
#[track_caller]
pub fn until_status(
    site: &Site<'_>,
    kind: &str,
    namespace: &str,
    name: &str,
    is_met: impl Fn(&Value) -> bool,
) -> Value {
    until(|| {
        let status = site.get(kind, namespace, name)["status"].take();
        if is_met(&status) {
            Ok(status)
        } else {
            Err(format!("{kind} {name}: {status:#}"))
        }
    })
}

/// Waits for the end of a backup or restore, and checks its outcome.
#[track_caller]
pub fn ended(site: &Site<'_>, kind: &str, namespace: &str, name: &str, outcome: &str) -> Value {
    let status = until_status(site, kind, namespace, name, |it| it["stage"] == "Final");
    assert_eq!(status["status"], outcome, "{status:#}");
    status
}

/// The volume of the claim `data`.
pub fn volume(site: &Site<'_>, namespace: &str) -> String {
    let claim = site.get("PersistentVolumeClaim", namespace, "data");
    let volume = site.get(
        "PersistentVolume",
        "",
        claim["spec"]["volumeName"].as_str().unwrap(),
    );
    assert_eq!(volume["spec"]["claimRef"]["namespace"], namespace);
    volume["spec"]["csi"]["volumeHandle"]
        .as_str()
        .unwrap()
        .to_owned()
}

/// The replicas of the Deployment `db`, and the byte that fills its volume's first block.
pub fn state(site: &Site<'_>, namespace: &str) -> (u64, u8) {
    let replicas = site.get("Deployment", namespace, "db")["spec"]["replicas"].as_u64();
    (replicas.unwrap(), site.filling(&volume(site, namespace)))
}

pub fn volume_count(site: &Site<'_>) -> usize {
    site.storage
        .get::<VolumeList>(&["get", "volumes"])
        .unwrap()
        .items
        .len()
}
