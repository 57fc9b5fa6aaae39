//! Special handling of HyperShift's hosted clusters, besides their pause fields.
//!
//! A pause ends no pod, and a paused owner creates nothing. So the objects that these kinds own are copied, stopped and
//! started like any others. Machines stand for real servers, and must never be created a second time.

use crate::kinds::Kind;
use crate::object::{Object, text};
use crate::selection::Selection;
use serde_json::Value;

pub(crate) const HOSTED_CLUSTER: &str = "HostedCluster.hypershift.openshift.io";
pub(crate) const CONTROL_PLANE: &str = "HostedControlPlane.hypershift.openshift.io";
pub(crate) const NODE_POOL: &str = "NodePool.hypershift.openshift.io";

/// On a HostedCluster, it makes HyperShift run its recovery steps.
pub(crate) const RESTORED: &str = "hypershift.openshift.io/restored-from-backup";

const GROUPS: [&str; 4] = [
    "hypershift.openshift.io",
    "cluster.x-k8s.io",
    "infrastructure.cluster.x-k8s.io",
    "capi-provider.agent-install.openshift.io",
];

/// Whether it is a kind of HyperShift or of Cluster API.
pub(crate) fn has_kind(kind: &Kind) -> bool {
    GROUPS.contains(&kind.group.as_str())
}

/// Whether an owner reference names such a kind.
pub(crate) fn is_owner(link: &Value) -> bool {
    (text(&link["apiVersion"]).split_once('/')).is_some_and(|(group, _)| GROUPS.contains(&group))
}

/// Whether it is a node pool's Secret. HyperShift deletes one that arrives before its NodePool.
pub(crate) fn needs_node_pool(secret: &Object) -> bool {
    let pool = secret.annotation("hypershift.openshift.io/nodePool");
    pool.is_some()
}

/// The namespace in which HyperShift runs a HostedCluster's control plane.
pub(crate) fn control_plane_namespace(namespace: &str, name: &str) -> String {
    format!("{namespace}-{}", name.replace('.', "-"))
}

/// The name of a HostedCluster, or of the one that a NodePool belongs to.
pub(crate) fn cluster_name(object: &Object) -> Option<&str> {
    match object.id() {
        HOSTED_CLUSTER => Some(object.name()),
        NODE_POOL => Some(object.text(&["spec", "clusterName"])),
        _ => None,
    }
}

/// Whether it belongs to a hosted cluster that only shares its namespace with the selected ones.
pub(crate) fn is_neighbour(object: &Object, selection: &Selection) -> bool {
    cluster_name(object).is_some_and(|name| {
        // An action starts one namespace at a time, and then only the spec names the others.
        let selected = || (selection.namespaces.iter()).chain(&selection.spec.namespaces);
        let own = control_plane_namespace(object.namespace(), name);
        let prefix = control_plane_namespace(object.namespace(), "");
        selected().any(|it| it.starts_with(&prefix)) && selected().all(|it| *it != own)
    })
}
