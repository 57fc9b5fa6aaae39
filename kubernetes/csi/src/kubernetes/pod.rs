//! The few fields of a pod that decide whether the driver may delete it.

use serde::Deserialize;
use std::path::Path;

/// Controllers that always replace a deleted pod. A Job counts the deletion as a failure and may give up. Other controllers are unknown.
const REPLACING_CONTROLLERS: [(&str, &str); 4] = [
    ("apps/v1", "DaemonSet"),
    ("apps/v1", "ReplicaSet"),
    ("apps/v1", "StatefulSet"),
    ("v1", "ReplicationController"),
];

/// A pod.
#[derive(Debug, Deserialize)]
pub struct Pod {
    pub(super) metadata: Metadata,
    #[serde(default)]
    status: PodStatus,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Metadata {
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) uid: String,
    deletion_timestamp: Option<String>,
    #[serde(default)]
    owner_references: Vec<Owner>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Owner {
    api_version: String,
    kind: String,
    controller: Option<bool>,
}

#[derive(Debug, Default, Deserialize)]
struct PodStatus {
    phase: Option<String>,
}

impl Pod {
    /// `NAMESPACE/NAME`.
    pub fn full_name(&self) -> String {
        format!("{}/{}", self.metadata.namespace, self.metadata.name)
    }

    /// Whether it has not finished, and is not being deleted.
    pub fn is_active(&self) -> bool {
        let has_finished = matches!(self.status.phase.as_deref(), Some("Succeeded" | "Failed"));
        !has_finished && self.metadata.deletion_timestamp.is_none()
    }

    /// Whether a controller creates a new pod if this one is deleted.
    pub fn is_replaceable(&self) -> bool {
        self.metadata.owner_references.iter().any(|owner| {
            let kind = (owner.api_version.as_str(), owner.kind.as_str());
            owner.controller == Some(true) && REPLACING_CONTROLLERS.contains(&kind)
        })
    }

    /// Whether kubelet made this mount point for the pod. Its paths for file systems and for block devices both contain the pod's UID.
    pub fn owns(&self, mount_point: &Path) -> bool {
        let uid = self.metadata.uid.as_str();
        mount_point.iter().any(|part| part == uid)
    }
}
