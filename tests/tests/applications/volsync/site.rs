//! A Kubernetes cluster with its operator, on one storage cluster. The test stands in for the snapshot controller and the provisioner.

use crate::applications::sites::until;
use isthmus_api::{Snapshot, SnapshotList};
use isthmus_csi_interface::v1::volume_content_source::{SnapshotSource, Type};
use isthmus_csi_interface::v1::{CreateVolumeRequest, VolumeContentSource};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use tempfile::NamedTempFile;
use test_kubernetes::Kubernetes;
use tests::cluster::Cluster;
use tests::csi::{self, Driver};
use tests::nbd::Session;
use tests::{Node, binaries};

pub const SOURCE: &str = "ReplicationSource";
pub const DESTINATION: &str = "ReplicationDestination";
const SYSTEM: &str = "isthmus-system";

pub struct Site<'a> {
    pub storage: &'a Cluster,
    pub kubernetes: Kubernetes,
    /// Further flags for the next start of the operator.
    pub flags: Vec<String>,
    operator: Option<Child>,
    log: NamedTempFile,
}

impl<'a> Site<'a> {
    /// Starts the operator, with the namespaces blue and red, but without VolSync's definitions.
    pub fn start(storage: &'a Cluster) -> Site<'a> {
        Site::start_in(storage, Kubernetes::start_without_controllers())
    }

    /// The same in this Kubernetes cluster.
    pub fn start_in(storage: &'a Cluster, kubernetes: Kubernetes) -> Site<'a> {
        for file in [
            "namespace",
            "crds",
            "operator-rbac",
            "applications-rbac",
            "volsync-rbac",
            "backups-rbac",
        ] {
            let path = binaries::workspace().join(format!("deploy/kubernetes/{file}.yaml"));
            let text = fs::read_to_string(path).unwrap();
            for mut object in serde_saphyr::from_multiple::<Value>(&text).unwrap() {
                if object["kind"] == "ServiceAccount" {
                    object["metadata"]["namespace"] = SYSTEM.into();
                }
                kubernetes.apply_object(&object).unwrap();
            }
        }
        for name in ["blue", "red"] {
            let namespace =
                json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
            kubernetes.create(&namespace).unwrap();
        }
        let log = NamedTempFile::new().unwrap();
        let mut site = Site {
            storage,
            kubernetes,
            flags: Vec::new(),
            operator: None,
            log,
        };
        site.start_operator();
        site
    }

    pub fn install_definitions(&self) {
        let path = binaries::workspace().join("tests/tests/applications/volsync/definitions.yaml");
        self.kubernetes
            .apply(&fs::read_to_string(path).unwrap())
            .unwrap();
    }

    /// Sets the namespace's annotation for `peers` or `servers`.
    pub fn allow(&self, namespace: &str, what: &str, list: &str) {
        let patch =
            json!({"metadata": {"annotations": {format!("isthmus.dev/volsync-{what}"): list}}});
        self.kubernetes
            .patch("Namespace", "", namespace, &patch)
            .unwrap();
    }

    /// Creates the claim `data` that names this volume. The first such claim is bound to it.
    pub fn claim(&self, namespace: &str, volume: &str) {
        self.claim_as(namespace, "data", volume);
    }

    /// The same under any name.
    pub fn claim_as(&self, namespace: &str, name: &str, volume: &str) {
        let claim = self.kubernetes.create(&json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {"namespace": namespace, "name": name},
            "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "8Mi"}}, "volumeName": volume},
        }));
        if self.get("PersistentVolume", "", volume).is_null() {
            let volume = json!({
                "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": volume},
                "spec": {
                    "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "8Mi"},
                    "csi": {"driver": "csi.isthmus.dev", "volumeHandle": volume},
                    "claimRef": {"namespace": namespace, "name": name, "uid": claim.unwrap()["metadata"]["uid"]},
                },
            });
            self.kubernetes.create(&volume).unwrap();
        }
    }

    /// Creates the object `db`, or merges this into its spec. A source gets the claim `data`.
    pub fn ask(&self, kind: &str, namespace: &str, mut spec: Value) {
        if kind == SOURCE {
            spec["sourcePVC"] = "data".into();
        }
        let object = json!({
            "apiVersion": "volsync.backube/v1alpha1", "kind": kind,
            "metadata": {"namespace": namespace, "name": "db"}, "spec": spec,
        });
        match self.get(kind, namespace, "db").is_null() {
            true => self.kubernetes.create(&object).unwrap(),
            false => self
                .kubernetes
                .patch(kind, namespace, "db", &object)
                .unwrap(),
        };
    }

    /// Null if there is none.
    pub fn get(&self, kind: &str, namespace: &str, name: &str) -> Value {
        match self.kubernetes.get(kind, namespace, name) {
            Err(refusal) if refusal.code == 404 => Value::Null,
            found => found.unwrap(),
        }
    }

    /// Waits until the status of `db` has this text, as JSON, and returns the status.
    #[track_caller]
    pub fn until_status(&self, kind: &str, namespace: &str, text: &str) -> Value {
        until(|| self.status_with(kind, namespace, text))
    }

    /// Waits until the condition of `db` shows an error with this text.
    #[track_caller]
    pub fn until_error(&self, kind: &str, namespace: &str, text: &str) {
        until(|| {
            let status = self.status_with(kind, namespace, text)?;
            let condition = &status["conditions"][0];
            let is_shown = condition["reason"] == "Error" && condition["status"] == "False";
            (is_shown && condition["message"].to_string().contains(text))
                .then_some(())
                .ok_or(format!("no error in {status:#}"))
        });
    }

    /// Sets the manual trigger of blue's `db`, merged with this spec, and waits for that sync.
    #[track_caller]
    pub fn sync(&self, kind: &str, trigger: &str, mut spec: Value) -> Value {
        spec["trigger"]["manual"] = trigger.into();
        self.ask(kind, "blue", spec);
        self.until_status(kind, "blue", &format!(r#""lastManualSync":"{trigger}""#))
    }

    /// The same, but each operator is killed when it tries its second write to Kubernetes. So every step's work in the storage is
    /// done once without being recorded.
    #[track_caller]
    pub fn sync_with_kills(&mut self, kind: &str, trigger: &str, mut spec: Value) -> Value {
        let writes = Arc::new(AtomicU32::new(0));
        let counted = Arc::clone(&writes);
        let _fault = self.kubernetes.fail(500, move |it| {
            let is_ours = it.group == "volsync.backube" || it.group == "snapshot.storage.k8s.io";
            is_ours
                && it.is_write()
                && it.user != "admin"
                && counted.fetch_add(1, Ordering::SeqCst) > 0
        });
        spec["trigger"]["manual"] = trigger.into();
        self.ask(kind, "blue", spec);
        let mut kills = 0;
        let status = until(|| {
            if writes.load(Ordering::SeqCst) > 1 {
                self.kill_operator();
                writes.store(0, Ordering::SeqCst);
                self.start_operator();
                kills += 1;
            }
            self.status_with(kind, "blue", &format!(r#""lastManualSync":"{trigger}""#))
        });
        assert!(kills > 0, "the operator was never killed");
        status
    }

    /// Deletes `db`, and waits until its finalizer is gone.
    #[track_caller]
    pub fn delete(&self, kind: &str, namespace: &str) {
        self.kubernetes.delete(kind, namespace, "db").unwrap();
        until(|| match self.get(kind, namespace, "db") {
            Value::Null => Ok(()),
            object => Err(format!("it is still there: {object:#}")),
        });
    }

    /// Waits until these are all VolumeSnapshots, and only they have contents and holds.
    #[track_caller]
    pub fn until_images(&self, wanted: &[&str]) {
        until(|| {
            let images = self.kubernetes.list("VolumeSnapshot", "").unwrap();
            let images = Vec::from_iter(
                images
                    .iter()
                    .map(|it| it["metadata"]["name"].as_str().unwrap()),
            );
            let contents = self
                .kubernetes
                .list("VolumeSnapshotContent", "")
                .unwrap()
                .len();
            let holds = self.snapshots().into_iter().flat_map(|it| it.holds);
            let holds = holds.filter(|it| it.tag.starts_with("volsync")).count();
            (images == wanted && contents == wanted.len() && holds == wanted.len())
                .then_some(())
                .ok_or(format!("{images:?}, {contents} contents, {holds} holds"))
        });
    }

    pub fn snapshots(&self) -> Vec<Snapshot> {
        self.storage
            .get::<SnapshotList>(&["get", "snapshots"])
            .unwrap()
            .items
    }

    /// The snapshot handle of blue's image.
    pub fn handle(&self, image: &str) -> String {
        let image = self.get("VolumeSnapshot", "blue", image);
        let content = image["spec"]["source"]["volumeSnapshotContentName"]
            .as_str()
            .unwrap();
        let content = &self.get("VolumeSnapshotContent", "", content)["spec"];
        for field in ["namespace", "name", "uid"] {
            assert_eq!(
                content["volumeSnapshotRef"][field],
                image["metadata"][field]
            );
        }
        content["source"]["snapshotHandle"]
            .as_str()
            .unwrap()
            .to_owned()
    }

    /// Has the CSI driver create a volume from blue's image, and returns the byte that fills its first block.
    pub fn provision(&self, driver: &Driver, image: &str, volume: &str) -> u8 {
        let snapshot_id = self.handle(image);
        driver.done(driver.controller().create_volume(CreateVolumeRequest {
            name: volume.to_owned(),
            volume_capabilities: vec![csi::block()],
            volume_content_source: Some(VolumeContentSource {
                r#type: Some(Type::Snapshot(SnapshotSource { snapshot_id })),
            }),
            ..CreateVolumeRequest::default()
        }));
        self.filling(volume)
    }

    /// Fills a volume's first block.
    pub fn fill(&self, volume: &str, byte: u8) {
        let mut session = self.open(volume);
        session.write(0, &[byte; 4096]).unwrap();
        session.close();
    }

    pub fn filling(&self, volume: &str) -> u8 {
        let (mut session, mut block) = (self.open(volume), [0; 4096]);
        session.read(0, &mut block).unwrap();
        session.close();
        assert_eq!(block, [block[0]; 4096]);
        block[0]
    }

    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    fn open(&self, volume: &str) -> Session {
        let nbd = self.storage.nbd(Node::A1);
        until(|| Session::open(&nbd, volume).map_err(|it| format!("{it:?}")))
    }

    /// Also marks each VolumeSnapshot ready whose content exists.
    fn status_with(&self, kind: &str, namespace: &str, text: &str) -> Result<Value, String> {
        for image in self.kubernetes.list("VolumeSnapshot", namespace).unwrap() {
            let content = image["spec"]["source"]["volumeSnapshotContentName"]
                .as_str()
                .unwrap();
            if image["status"].is_null()
                && !self.get("VolumeSnapshotContent", "", content).is_null()
            {
                let name = image["metadata"]["name"].as_str().unwrap();
                let ready = json!({"readyToUse": true});
                self.kubernetes
                    .patch_status("VolumeSnapshot", namespace, name, &ready)
                    .unwrap();
            }
        }
        let status = self.get(kind, namespace, "db")["status"].take();
        match status.to_string().contains(text) {
            true => Ok(status),
            false => Err(format!("{kind} of {namespace} has no {text}: {status:#}")),
        }
    }

    pub fn start_operator(&mut self) {
        let api = format!("http://{}", self.storage.addresses(Node::A1).api());
        let operator = Command::new(binaries::isthmus_operator())
            .args([
                "run",
                "--api",
                &api,
                "--check-interval",
                "1",
                "--kubeconfig",
            ])
            .arg(self.kubernetes.kubeconfig_for(SYSTEM, "isthmus-operator"))
            .args(&self.flags)
            .env("TZ", "UTC")
            .stdin(Stdio::null())
            .stderr(File::options().append(true).open(&self.log).unwrap())
            .spawn();
        self.operator = Some(operator.unwrap());
    }

    pub fn kill_operator(&mut self) {
        if let Some(mut operator) = self.operator.take() {
            let _ = operator.kill();
            let _ = operator.wait();
        }
    }
}

impl Drop for Site<'_> {
    fn drop(&mut self) {
        self.kill_operator();
        if std::thread::panicking() {
            eprintln!("---- the operator\n{}", self.log());
        }
    }
}

/// A spec with this provider of ours.
pub fn external(provider: &str, parameters: Value) -> Value {
    json!({"external": {"provider": format!("isthmus.dev/{provider}"), "parameters": parameters}})
}

/// The name of a destination's latest image.
pub fn latest_image(status: &Value) -> String {
    let image = &status["latestImage"];
    assert_eq!(image["apiGroup"], "snapshot.storage.k8s.io", "{status:#}");
    assert_eq!(image["kind"], "VolumeSnapshot");
    image["name"].as_str().unwrap().to_owned()
}
