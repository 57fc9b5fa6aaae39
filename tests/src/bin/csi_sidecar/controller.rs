//! The provisioner and the attacher, for ext4 volumes whose sizes are in Mi or Gi. They have the rights of their pod.

use anyhow::{Context, Result, ensure};
use isthmus_csi_interface::v1::controller_client::ControllerClient;
use isthmus_csi_interface::v1::{
    CapacityRange, ControllerGetVolumeRequest, ControllerPublishVolumeRequest,
    ControllerUnpublishVolumeRequest, CreateVolumeRequest, DeleteVolumeRequest,
};
use serde_json::{Value, json};
use std::process::Command;
use std::time::Duration;
use tests::csi::mounted;
use tokio::time::interval;
use tonic::transport::{Channel, Endpoint};

const DRIVER: &str = "csi.isthmus.dev";
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const STORAGE: &str = "apis/storage.k8s.io/v1";
const VOLUMES: &str = "api/v1/persistentvolumes";
const POLL_EVERY: Duration = Duration::from_secs(1);

type Driver = ControllerClient<Channel>;

pub async fn provision(socket: &str) -> Result<()> {
    let (driver, mut rounds) = (connect(socket)?, interval(POLL_EVERY));
    loop {
        rounds.tick().await;
        for_each("api/v1/persistentvolumeclaims", &driver, create).await;
        for_each(VOLUMES, &driver, delete).await;
    }
}

pub async fn attach(socket: &str) -> Result<()> {
    let (driver, mut rounds) = (connect(socket)?, interval(POLL_EVERY));
    loop {
        rounds.tick().await;
        for_each(&format!("{STORAGE}/volumeattachments"), &driver, publish).await;
    }
}

fn connect(socket: &str) -> Result<Driver> {
    let endpoint = Endpoint::try_from(format!("unix://{socket}"))?;
    Ok(ControllerClient::new(endpoint.connect_lazy()))
}

/// One round. Failures are printed, and the next round tries again.
async fn for_each(path: &str, driver: &Driver, work: impl AsyncFn(Driver, &Value) -> Result<()>) {
    let listed = get(path)
        .inspect_err(|error| eprintln!("{error:#}"))
        .unwrap_or_default();
    for object in listed["items"].as_array().into_iter().flatten() {
        if let Err(error) = work(driver.clone(), object).await {
            eprintln!("{}: {error:#}", object["metadata"]["name"]);
        }
    }
}

async fn create(mut driver: Driver, claim: &Value) -> Result<()> {
    let (metadata, spec) = (&claim["metadata"], &claim["spec"]);
    let provisioner = &metadata["annotations"]["volume.kubernetes.io/storage-provisioner"];
    if provisioner != DRIVER || spec["volumeName"].is_string() {
        return Ok(());
    }
    let class = get(&format!(
        "{STORAGE}/storageclasses/{}",
        text(&spec["storageClassName"])
    ))?;
    let size = text(&spec["resources"]["requests"]["storage"]);
    let (number, unit) = size.split_at(size.len().saturating_sub(2));
    let name = format!("pvc-{}", text(&metadata["uid"]));
    let request = CreateVolumeRequest {
        name: name.clone(),
        capacity_range: Some(CapacityRange {
            required_bytes: number.parse::<i64>()? << if unit == "Gi" { 30 } else { 20 },
            limit_bytes: 0,
        }),
        volume_capabilities: vec![mounted("ext4")],
        parameters: serde_json::from_value(class["parameters"].clone())?,
        ..CreateVolumeRequest::default()
    };
    let volume = driver
        .create_volume(request)
        .await?
        .into_inner()
        .volume
        .context("no volume")?;
    let persistent = json!({
        "metadata": {"name": name, "annotations": {"pv.kubernetes.io/provisioned-by": DRIVER}},
        "spec": {
            "accessModes": spec["accessModes"],
            "storageClassName": spec["storageClassName"],
            "capacity": {"storage": volume.capacity_bytes},
            "claimRef": {"namespace": metadata["namespace"], "name": metadata["name"], "uid": metadata["uid"]},
            "persistentVolumeReclaimPolicy": class["reclaimPolicy"],
            "csi": {"driver": DRIVER, "fsType": "ext4", "volumeHandle": volume.volume_id, "volumeAttributes": volume.volume_context},
        },
    });
    send("POST", VOLUMES, &persistent).map(drop)
}

async fn delete(mut driver: Driver, volume: &Value) -> Result<()> {
    let spec = &volume["spec"];
    if volume["status"]["phase"] == "Released" && spec["persistentVolumeReclaimPolicy"] == "Delete"
    {
        let request = DeleteVolumeRequest {
            volume_id: text(&spec["csi"]["volumeHandle"]),
            ..DeleteVolumeRequest::default()
        };
        driver.delete_volume(request).await?;
        send(
            "DELETE",
            &format!("{VOLUMES}/{}", text(&volume["metadata"]["name"])),
            &json!({}),
        )?;
    }
    Ok(())
}

async fn publish(mut driver: Driver, attachment: &Value) -> Result<()> {
    let (metadata, spec) = (&attachment["metadata"], &attachment["spec"]);
    let is_deleted = metadata["deletionTimestamp"].is_string();

    let path = format!("{STORAGE}/volumeattachments/{}", text(&metadata["name"]));
    let volume = get(&format!(
        "{VOLUMES}/{}",
        text(&spec["source"]["persistentVolumeName"])
    ))?;
    let node = get(&format!("{STORAGE}/csinodes/{}", text(&spec["nodeName"])))?;
    let volume_id = text(&volume["spec"]["csi"]["volumeHandle"]);
    let node_id = text(&node["spec"]["drivers"][0]["nodeID"]);
    // An empty node would stand for all nodes.
    ensure!(!node_id.is_empty(), "the driver is not registered yet");
    let set_finalizers =
        |all: Value| send("PATCH", &path, &json!({"metadata": {"finalizers": all}}));
    if is_deleted {
        let request = ControllerUnpublishVolumeRequest {
            volume_id,
            node_id,
            ..Default::default()
        };
        driver.controller_unpublish_volume(request).await?;
        return set_finalizers(Value::Null).map(drop);
    }
    if attachment["status"]["attached"] == true {
        // Like the real attacher, it publishes again what the storage has unpublished, as a failover does.
        let request = ControllerGetVolumeRequest {
            volume_id: volume_id.clone(),
        };
        let status = driver
            .controller_get_volume(request)
            .await?
            .into_inner()
            .status;
        if status.is_some_and(|it| it.published_node_ids.contains(&node_id)) {
            return Ok(());
        }
    }
    set_finalizers(json!(["external-attacher/csi-isthmus-dev"]))?;
    let request = ControllerPublishVolumeRequest {
        volume_id,
        node_id,
        volume_capability: Some(mounted("ext4")),
        ..ControllerPublishVolumeRequest::default()
    };
    let context = driver
        .controller_publish_volume(request)
        .await?
        .into_inner()
        .publish_context;
    let status = json!({"status": {"attached": true, "attachmentMetadata": context}});
    send("PATCH", &format!("{path}/status"), &status).map(drop)
}

fn get(path: &str) -> Result<Value> {
    send("GET", path, &json!({}))
}

fn send(method: &str, path: &str, body: &Value) -> Result<Value> {
    let token = std::fs::read_to_string(format!("{ACCOUNT}/token"))?;
    let format = if method == "PATCH" {
        "merge-patch+json"
    } else {
        "json"
    };
    let answer = Command::new("curl")
        .args([
            "--silent",
            "--fail-with-body",
            "--max-time",
            "30",
            "--request",
            method,
        ])
        .args([
            "--cacert",
            &format!("{ACCOUNT}/ca.crt"),
            "--oauth2-bearer",
            &token,
        ])
        .args(["--header", &format!("content-type: application/{format}")])
        .args(["--data-raw", &body.to_string()])
        .arg(format!(
            "https://{}/{path}",
            std::env::var("KUBERNETES_SERVICE_HOST")?
        ))
        .output()?;
    let said = String::from_utf8_lossy(&answer.stdout);
    ensure!(
        answer.status.success(),
        "{method} {path}: curl's {}: {said}",
        answer.status
    );
    Ok(serde_json::from_str(&said)?)
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
