//! A Kubernetes cluster of one node, with the real scheduler and volume binder. The test acts as the CSI sidecars and as kubelet.

use crate::applications::sites::until;
use crate::csi::requests::{content_source, delete_volume, map};
use crate::csi::used::Used;
use isthmus_api::{DeletedVolumeList, ProtectionList, VolumeList};
use isthmus_csi_interface::v1::*;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::Write;
use test_kubernetes::Kubernetes;
use tests::Node;
use tests::cluster::Cluster;
use tests::csi::Driver;

pub const NAMESPACE: &str = "shop";

pub struct Region<'a> {
    pub driver: Driver,
    pub kubernetes: &'a Kubernetes,
}

/// A provisioned claim, as Ramen stores it.
#[derive(Clone)]
pub struct Claim {
    pub volume: Volume,
    pub capability: VolumeCapability,
}

impl<'a> Region<'a> {
    /// Adds the node to a cluster that has a scheduler.
    pub fn start(storage: &Cluster, kubernetes: &'a Kubernetes) -> Region<'a> {
        let driver = Driver::start(storage, Node::A1);
        let info = driver.done(driver.node().node_get_info(NodeGetInfoRequest {}));
        let labels = info.accessible_topology.unwrap().segments;
        for object in [
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}),
            json!({
                "apiVersion": "v1", "kind": "Node", "metadata": {"name": info.node_id, "labels": labels},
                "status": {"allocatable": {"pods": "20", "cpu": "1", "memory": "1Gi"}},
            }),
        ] {
            kubernetes.create(&object).unwrap();
        }
        let is_ready = json!({"spec": {"taints": null}});
        kubernetes
            .patch("Node", "", &info.node_id, &is_ready)
            .unwrap();
        Region { driver, kubernetes }
    }

    /// The provisioner's request. It has no limit, and `source` is a snapshot or a volume.
    pub fn request(
        name: &str,
        capability: &VolumeCapability,
        bytes: i64,
        class: &[(&str, &str)],
        source: Option<&str>,
    ) -> CreateVolumeRequest {
        CreateVolumeRequest {
            name: name.to_owned(),
            capacity_range: Some(CapacityRange {
                required_bytes: bytes,
                limit_bytes: 0,
            }),
            volume_capabilities: vec![capability.clone()],
            parameters: map(class),
            volume_content_source: source.map(content_source),
            ..Default::default()
        }
    }

    /// Creates the volume. A repeated call must find it.
    pub fn provision(&self, request: CreateVolumeRequest) -> Claim {
        let create = || {
            self.driver
                .done(self.driver.controller().create_volume(request.clone()))
        };
        let volume = create().volume.unwrap();
        assert_eq!(create().volume.unwrap(), volume);
        let capability = request.volume_capabilities[0].clone();
        Claim { volume, capability }
    }

    /// Creates the claim with its PersistentVolume and a pod, all named after the volume.
    pub fn apply(&self, claim: &Claim) {
        let name = &claim.volume.volume_id;
        let term = |it: &Topology| {
            let each = it
                .segments
                .iter()
                .map(|(key, value)| json!({"key": key, "operator": "In", "values": [value]}));
            json!({"matchExpressions": Vec::from_iter(each)})
        };
        let terms = Vec::from_iter(claim.volume.accessible_topology.iter().map(term));
        let (size, metadata) = (
            json!({"storage": claim.volume.capacity_bytes.to_string()}),
            json!({"namespace": NAMESPACE, "name": name}),
        );
        for (kind, metadata, spec) in [
            (
                "PersistentVolume",
                &json!({"name": name}),
                json!({
                    "accessModes": ["ReadWriteOnce"], "capacity": size, "claimRef": metadata,
                    "persistentVolumeReclaimPolicy": "Delete",
                    "csi": {"driver": "csi.isthmus.dev", "volumeHandle": name},
                    "nodeAffinity": {"required": {"nodeSelectorTerms": terms}},
                }),
            ),
            (
                "PersistentVolumeClaim",
                &metadata,
                json!({
                    "accessModes": ["ReadWriteOnce"], "volumeName": name, "resources": {"requests": size},
                }),
            ),
            (
                "Pod",
                &metadata,
                json!({
                    "containers": [{"name": "main", "image": "none"}],
                    "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": name}}],
                }),
            ),
        ] {
            let object =
                json!({"apiVersion": "v1", "kind": kind, "metadata": metadata, "spec": spec});
            self.kubernetes.create(&object).unwrap();
        }
    }

    /// Waits until the claim's pod has a node, and brings the volume up there.
    #[track_caller]
    pub fn start_pod(&self, storage: &Cluster, claim: &Claim) -> Used {
        let name = &claim.volume.volume_id;
        let node = until(|| {
            let pod = self.pod(name);
            let node = pod["spec"]["nodeName"].as_str().map(str::to_owned);
            node.ok_or(format!("the pod has no node: {:#}", pod["status"]))
        });
        let used = Used::at(storage, &node, name, claim.capability.clone());
        used.up(&self.driver);
        used
    }

    /// Both of the above.
    #[track_caller]
    pub fn run(&self, storage: &Cluster, claim: &Claim) -> Used {
        self.apply(claim);
        self.start_pod(storage, claim)
    }

    pub fn pod(&self, name: &str) -> Value {
        self.kubernetes.get("Pod", NAMESPACE, name).unwrap()
    }

    /// The pod ends, and the provisioner deletes its volume.
    pub fn delete(&self, used: &Used) {
        used.down(&self.driver);
        delete_volume(&self.driver, &used.id);
    }
}

/// Writes a pod's file, and syncs only that. A snapshot then has it in the file system's journal.
pub fn write(used: &Used, text: &str) {
    let mut file = File::create(used.target.join("file")).unwrap();
    file.write_all(text.as_bytes()).unwrap();
    file.sync_all().unwrap();
}

pub fn read(used: &Used) -> String {
    fs::read_to_string(used.target.join("file")).unwrap()
}

/// Waits until the cluster has no protection, only these volumes, and no deleted one that a hold would keep.
#[track_caller]
pub fn until_only(storage: &Cluster, volumes: &[&str]) {
    until(|| {
        let live = storage
            .get::<VolumeList>(&["get", "volumes"])
            .ok_or("no answer")?
            .items;
        let deleted = storage
            .get::<DeletedVolumeList>(&["get", "volumes", "--deleted"])
            .ok_or("no answer")?
            .items;
        let protections = storage
            .get::<ProtectionList>(&["get", "protections"])
            .ok_or("no answer")?
            .items;
        let live = Vec::from_iter(live.into_iter().map(|it| it.name));
        let held = Vec::from_iter(deleted.into_iter().flat_map(|it| it.held_snapshots));
        (live == volumes && held.is_empty() && protections.is_empty())
            .then_some(())
            .ok_or(format!("left over: {live:?}, {held:?}, {protections:#?}"))
    });
}
