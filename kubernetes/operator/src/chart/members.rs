//! Labels the storage nodes of this Kubernetes cluster, and removes the diskless ones whose machines are gone.

use super::release::Placement;
use crate::storage::Storage;
use isthmus_api::{KUBERNETES_LABEL, LabelNode, Node, NodeRole, ReasonQuery, endpoints};
use isthmus_resources::Error;
use k8s_openapi::api::core::v1::Node as Machine;
use kube::ResourceExt;

/// The UID of a storage node's Kubernetes Node. A machine that is set up anew under its old name gets another.
const MACHINE_LABEL: &str = "isthmus.dev/kubernetes-node";

/// Whether the chart of this Kubernetes cluster runs the node.
pub fn is_ours(node: &Node, cluster_id: &str) -> bool {
    node.labels
        .get(KUBERNETES_LABEL)
        .is_some_and(|it| it == cluster_id)
}

/// Whether an agent's own node, which has this name, is the one that it is placed for. A worker's may not have stopped yet.
pub fn is_node_of(placement: &Placement, name: &str, node: &Node) -> bool {
    node.name == name && node.domain == placement.site && node.role.as_str() == placement.role
}

/// Records that a node runs on this machine, unless that is known.
pub async fn label(
    storage: &Storage,
    node: &Node,
    cluster_id: &str,
    machine: &Machine,
) -> Result<(), Error> {
    if is_ours(node, cluster_id) && node.labels.get(MACHINE_LABEL) == machine.metadata.uid.as_ref()
    {
        return Ok(());
    }
    let labels = [
        (KUBERNETES_LABEL, Some(cluster_id.to_owned())),
        (MACHINE_LABEL, machine.uid()),
    ];
    let change = LabelNode {
        labels: labels.map(|(key, value)| (key.to_owned(), value)).into(),
        reason: String::new(),
    };
    storage
        .call(endpoints::label_node(&node.name, &change))
        .await
        .map(drop)
}

/// Tends all diskless nodes. `machines` must be listed after `nodes`, or a machine that has just joined would look gone.
pub async fn reconcile(
    storage: &Storage,
    placement: &Placement,
    cluster_id: &str,
    nodes: &[Node],
    machines: &[Machine],
) -> Result<(), Error> {
    let mut outcome = Ok(());
    for node in nodes.iter().filter(|it| it.role == NodeRole::Diskless) {
        let machine = machines
            .iter()
            .find(|it| placement.node_name(&it.name_any()) == node.name);
        let step = match (machine, why_gone(placement, cluster_id, node, machine)) {
            (_, Some(why)) => {
                // The cluster refuses while a volume is published or attached there.
                let reason = why.to_owned();
                storage
                    .call(endpoints::remove_node(&node.name, &ReasonQuery { reason }))
                    .await
                    .map(drop)
            }
            (Some(machine), None) if node.answers && has_address_of(machine, node) => {
                label(storage, node, cluster_id, machine).await
            }
            _ => Ok(()),
        };
        outcome = outcome.and(step);
    }
    outcome
}

fn why_gone(
    placement: &Placement,
    cluster_id: &str,
    node: &Node,
    machine: Option<&Machine>,
) -> Option<&'static str> {
    if node.role != NodeRole::Diskless
        || node.answers
        || !is_ours(node, cluster_id)
        || node.domain != placement.site
    {
        return None;
    }
    let Some(machine) = machine else {
        return Some("its Kubernetes Node is gone");
    };
    if placement.is_data_machine(machine) {
        return Some("its machine has become a data machine");
    }
    let known = node.labels.get(MACHINE_LABEL);
    (known.is_some() && known != machine.metadata.uid.as_ref())
        .then_some("its Kubernetes Node was replaced")
}

fn has_address_of(machine: &Machine, node: &Node) -> bool {
    let ip = node
        .peer_address
        .parse()
        .map(|it: std::net::SocketAddr| it.ip());
    let mut addresses = machine.status.iter().flat_map(|it| &it.addresses).flatten();
    addresses.any(|it| ip.is_ok() && it.address.parse() == ip)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn worker(change: &Value) -> Node {
        let mut node = json!({
            "name": "c1.site-a", "id": 7, "domain": "site-a", "role": "diskless", "domain_state": "Active", "peer_address": "",
            "api_address": "", "starts": 1, "voter": false, "leader": false, "answers": false, "reason": "", "next": "",
            "labels": {KUBERNETES_LABEL: "ours", MACHINE_LABEL: "first"},
        });
        node.as_object_mut()
            .unwrap()
            .extend(change.as_object().unwrap().clone());
        serde_json::from_value(node).unwrap()
    }

    #[test]
    fn a_data_machines_agent_does_not_take_a_diskless_node_for_its_own() {
        let is_own = |change| is_node_of(&Placement::example(), "c1.site-a", &worker(&change));
        assert!(is_own(json!({"role": "data"})));
        assert!(!is_own(json!({})));
    }

    fn is_removed(change: &Value, machine_uid: Option<&str>) -> bool {
        let machine = machine_uid.map(|it| {
            serde_json::from_value(json!({"metadata": {"name": "c1", "uid": it}})).unwrap()
        });
        why_gone(
            &Placement::example(),
            "ours",
            &worker(change),
            machine.as_ref(),
        )
        .is_some()
    }

    #[test]
    fn only_our_silent_diskless_node_without_its_machine_is_removed() {
        assert!(is_removed(&json!({}), None));
        assert!(is_removed(&json!({}), Some("second")));
        assert!(!is_removed(&json!({}), Some("first")));
        for kept in [
            json!({"role": "data"}),
            json!({"role": "witness"}),
            json!({"answers": true}),
            json!({"labels": {}}),
            json!({"labels": {KUBERNETES_LABEL: "theirs"}}),
            json!({"domain": "site-b"}),
        ] {
            assert!(!is_removed(&kept, None), "{kept}");
        }
    }
}
