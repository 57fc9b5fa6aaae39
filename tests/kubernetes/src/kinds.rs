//! The kinds that a server knows: those built in, and those of definitions.

use crate::json::{items, text};

use serde_json::Value;
use std::sync::LazyLock;

/// By group and version. `*` marks a kind outside of namespaces, `+` one with a status subresource.
const BUILT_IN: [(&str, &str, &str); 13] = [
    (
        "",
        "v1",
        "*+Namespace *+Node *+PersistentVolume +PersistentVolumeClaim +Pod +Service +ResourceQuota \
                +ReplicationController ConfigMap Endpoints Event LimitRange Secret ServiceAccount",
    ),
    (
        "apps",
        "v1",
        "+Deployment +StatefulSet +ReplicaSet +DaemonSet ControllerRevision",
    ),
    ("batch", "v1", "+Job +CronJob"),
    ("autoscaling", "v2", "+HorizontalPodAutoscaler"),
    ("policy", "v1", "+PodDisruptionBudget"),
    ("networking.k8s.io", "v1", "+Ingress NetworkPolicy"),
    ("discovery.k8s.io", "v1", "EndpointSlice"),
    ("coordination.k8s.io", "v1", "Lease"),
    ("scheduling.k8s.io", "v1", "*PriorityClass"),
    (
        "storage.k8s.io",
        "v1",
        "*StorageClass *CSIDriver *CSINode *+VolumeAttachment",
    ),
    (
        "rbac.authorization.k8s.io",
        "v1",
        "Role RoleBinding *ClusterRole *ClusterRoleBinding",
    ),
    (
        "admissionregistration.k8s.io",
        "v1",
        "*ValidatingWebhookConfiguration *MutatingWebhookConfiguration",
    ),
    ("apiextensions.k8s.io", "v1", "*+CustomResourceDefinition"),
];

/// One kind at one version.
#[derive(Clone, Debug)]
pub struct Kind {
    pub group: String,
    pub version: String,
    pub name: String,
    pub plural: String,
    pub is_namespaced: bool,
    pub has_status: bool,
}

pub fn built_in() -> &'static [Kind] {
    static KINDS: LazyLock<Vec<Kind>> = LazyLock::new(|| {
        let mut kinds = Vec::new();
        for (group, version, names) in BUILT_IN {
            for marked in names.split_whitespace() {
                let name = marked.trim_start_matches(['*', '+']);
                let plural = match name.to_lowercase() {
                    word if word.ends_with("ss") => word + "es",
                    word if word.ends_with('s') => word,
                    word if word.ends_with('y') => format!("{}ies", &word[..word.len() - 1]),
                    word => word + "s",
                };
                kinds.push(Kind {
                    group: group.to_owned(),
                    version: version.to_owned(),
                    name: name.to_owned(),
                    plural,
                    is_namespaced: !marked.contains('*'),
                    has_status: marked.contains('+'),
                });
            }
        }
        kinds
    });
    &KINDS
}

/// The versions that a CustomResourceDefinition serves.
pub fn defined_by(definition: &Value) -> impl Iterator<Item = Kind> {
    let spec = &definition["spec"];
    let served = items(&spec["versions"])
        .iter()
        .filter(|version| version["served"] == true);
    served.map(|version| Kind {
        group: text(&spec["group"]).to_owned(),
        version: text(&version["name"]).to_owned(),
        name: text(&spec["names"]["kind"]).to_owned(),
        plural: text(&spec["names"]["plural"]).to_owned(),
        is_namespaced: spec["scope"] == "Namespaced",
        has_status: version["subresources"]["status"].is_object(),
    })
}

impl Kind {
    pub fn api_version(&self) -> String {
        format!("{}/{}", self.group, self.version)
            .trim_start_matches('/')
            .to_owned()
    }
}
