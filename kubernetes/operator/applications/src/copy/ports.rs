//! Node ports that another Service holds in the cluster that is written.

use super::change::{Change, Failure, Verb};
use super::receipts;
use super::survey::Task;
use super::write::{protection, put};
use crate::inventory::Inventory;
use crate::object::Object;
use crate::store;
use isthmus_resources::Error;

/// In the API server's refusal, both for a port's node port and for that of a health check.
const TAKEN: &str = "port is already allocated";
/// What a Service of the type ClusterIP may not have.
const OUTWARD_FIELDS: [&str; 5] = [
    "allocateLoadBalancerNodePorts",
    "externalTrafficPolicy",
    "healthCheckNodePort",
    "loadBalancerClass",
    "loadBalancerSourceRanges",
];

/// Writes the Services again that were refused a node port, after taking it from a holder that is out of date.
pub(super) async fn retry(
    task: Task<'_>,
    from: &Inventory,
    to: &mut Inventory,
    changes: &mut [Change],
) -> Result<(), Error> {
    let (mut places, mut refused) = (Vec::new(), Vec::new());
    for (place, change) in changes.iter().enumerate() {
        let name = &change.object;
        let source = from.get("Service", &name.namespace, &name.name);
        if let Some(source) = source.filter(|source| source.full_name() == *name)
            && is_refused(change)
        {
            places.push(place);
            refused.push(source);
        }
    }
    for (place, source) in places.into_iter().zip(&refused) {
        let mut notes = Vec::new();
        for holder in holders(source, to) {
            if !is_outdated(task, &holder, source, from, &refused) {
                continue;
            }
            let name = holder.full_name();
            match store::replace(&task.route.to, &without_node_ports(holder)).await {
                Ok(freed) => {
                    to.insert(freed);
                    notes.push(format!("node port taken from {name}"));
                }
                Err(error) => {
                    // Unless it ends the run, the refusal below names the holder.
                    Change::failed(source, Verb::Update, Failure::from(error))?;
                }
            }
        }
        let mut done = put(task, source, to.twin(source)).await?;
        done.change.notes.extend(notes);
        if is_refused(&done.change) {
            let advice = advice(holders(source, to).first());
            done.change.error = (done.change.error).map(|error| format!("{error}; {advice}"));
        }
        changes[place] = done.change;
        if let Some(written) = done.object {
            to.insert(written);
        }
    }
    Ok(())
}

fn is_refused(change: &Change) -> bool {
    (change.error.as_ref()).is_some_and(|error| error.contains(TAKEN))
}

fn node_ports(service: &Object) -> Vec<u64> {
    let ports = service.items(&["spec", "ports"]).iter();
    let all = ports.map(|port| &port["nodePort"]);
    let all = all.chain([service.at(&["spec", "healthCheckNodePort"])]);
    all.filter_map(serde_json::Value::as_u64).collect()
}

fn share_a_port(one: &Object, other: &Object) -> bool {
    let ports = node_ports(one);
    node_ports(other).iter().any(|port| ports.contains(port))
}

/// Those of the selected namespaces. A holder elsewhere is not this application's.
fn holders(source: &Object, to: &Inventory) -> Vec<Object> {
    let mut others = to.of("Service");
    others.retain(|other| other.full_name() != source.full_name() && share_a_port(source, other));
    others.into_iter().cloned().collect()
}

fn is_outdated(
    task: Task<'_>,
    holder: &Object,
    source: &Object,
    from: &Inventory,
    refused: &[&Object],
) -> bool {
    let twin = from.twin(holder);
    if protection(task, holder, holder).is_some()
        || twin.is_some_and(|twin| share_a_port(twin, source))
    {
        return false;
    }
    if !task.is_back() {
        return holder.is_copy();
    }
    // An original gives way only if this run is about to rewrite or purge it.
    match twin {
        Some(twin) => refused.contains(&twin),
        None => {
            let namespace = from.get("Namespace", "", holder.namespace());
            task.selection.spec.purge_deleted_resources
                && namespace.is_some_and(|namespace| receipts::has_arrived(holder, namespace))
        }
    }
}

/// Only a change of type frees them: the API server puts back a node port that is merely left out.
fn without_node_ports(mut service: Object) -> Object {
    service.set(&["spec", "type"], "ClusterIP");
    for field in OUTWARD_FIELDS {
        service.remove(&["spec", field]);
    }
    for port in service.items_mut(&["spec", "ports"]) {
        port.remove("nodePort");
    }
    service
}

fn advice(holder: Option<&Object>) -> String {
    let holder = holder.map_or_else(
        || "a Service that `kubectl get services -A` shows".to_owned(),
        |holder| holder.full_name().to_string(),
    );
    format!(
        "in the other cluster, {holder} holds it; give one of the two another nodePort, or delete the holder there"
    )
}
