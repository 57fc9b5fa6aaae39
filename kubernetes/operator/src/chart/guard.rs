//! A drain guard: an idle pod on a data machine, with a disruption budget that forbids its eviction.
//!
//! `kubectl drain` skips the pods of DaemonSets, such as the node's. It waits for this one until the agent deletes it.

use super::release::{self, Placement, Release};
use isthmus_resources::Error;
use k8s_openapi::api::core::v1::{Node, Pod};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::ResourceExt;
use kube::api::{ListParams, PostParams};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

const APP: &str = "isthmus-drain-guard";
/// A label's value is too short for some machines' names.
const ID_LABEL: &str = "isthmus.dev/guard";
const MACHINE: &str = "isthmus.dev/machine";

/// Creates what is missing of the guard on the machine of this agent. Returns whether it protects the machine already.
pub async fn ensure(release: &Release, agent: &Pod) -> Result<bool, Error> {
    let machine = release::machine_of(agent);
    let (name, labels) = (name(machine), json!({"app": APP, ID_LABEL: id(machine)}));
    let budgets = release.api::<PodDisruptionBudget>();
    let budget = match budgets.get_opt(&name).await? {
        Some(found) => found,
        None => {
            let wanted = object(json!({
                "metadata": {"name": name, "labels": labels, "annotations": {MACHINE: machine}, "ownerReferences": release::owners_like(agent)},
                // The guard of a dead machine is not ready, and must not block its drain.
                "spec": {"minAvailable": 1, "selector": {"matchLabels": labels}, "unhealthyPodEvictionPolicy": "AlwaysAllow"},
            }));
            budgets.create(&PostParams::default(), &wanted).await?
        }
    };
    let pods = release.api::<Pod>();
    if let Some(pod) = pods.get_opt(&name).await? {
        if matches!(
            pod.status.as_ref().and_then(|it| it.phase.as_deref()),
            Some("Failed" | "Succeeded")
        ) {
            release.delete(&pod).await?;
        }
        return Ok(release::is_ready(&pod));
    }
    let wanted = pod(agent, &budget);
    pods.create(&PostParams::default(), &wanted).await?;
    Ok(false)
}

fn pod(agent: &Pod, budget: &PodDisruptionBudget) -> Pod {
    let name = budget.name_any();
    let like = agent.spec.clone().unwrap_or_default();
    let container = like.containers.into_iter().next().unwrap_or_default();
    object(json!({
        "metadata": {
            "name": name,
            "labels": budget.labels(),
            // A drain refuses pods without a controller.
            "ownerReferences": [{"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "name": name, "uid": budget.uid(), "controller": true}],
        },
        "spec": {
            "nodeName": release::machine_of(agent),
            "hostNetwork": true,
            "automountServiceAccountToken": false,
            "terminationGracePeriodSeconds": 1,
            "priorityClassName": like.priority_class_name,
            "imagePullSecrets": like.image_pull_secrets,
            "securityContext": like.security_context,
            // Autoscalers don't wait for a pod that tolerates the taint by which they empty a machine.
            "tolerations": [{"operator": "Exists", "effect": "NoExecute"}],
            "containers": [{
                "name": "guard",
                "image": container.image,
                "imagePullPolicy": container.image_pull_policy,
                "securityContext": container.security_context,
                // A first process that ignored SIGTERM would hold up the machine's shutdown.
                "command": ["sh", "-c", "trap exit TERM; sleep infinity & wait"],
                "resources": {"requests": {"cpu": "1m", "memory": "8Mi"}},
            }],
        },
    }))
}

/// Lets a drain of the machine finish.
pub async fn lift(release: &Release, machine: &str) -> Result<(), Error> {
    if let Some(pod) = release.api::<Pod>().get_opt(&name(machine)).await? {
        release.delete(&pod).await?;
    }
    match release
        .api::<PodDisruptionBudget>()
        .get_opt(&name(machine))
        .await?
    {
        Some(budget) => release.delete(&budget).await,
        None => Ok(()),
    }
}

/// Lifts the guards of machines that no longer have an agent to do so.
pub async fn sweep(
    release: &Release,
    placement: &Placement,
    machines: &[Node],
) -> Result<(), Error> {
    let wanted = ListParams::default().labels(&format!("app={APP}"));
    for budget in release.api::<PodDisruptionBudget>().list(&wanted).await? {
        if let Some(machine) = budget.annotations().get(MACHINE)
            && !machines
                .iter()
                .any(|it| it.name_any() == *machine && placement.is_data_machine(it))
        {
            lift(release, machine).await?;
        }
    }
    Ok(())
}

fn name(machine: &str) -> String {
    format!(
        "{APP}-{:.100}-{:.6}",
        machine.split('.').next().unwrap_or_default(),
        id(machine)
    )
}

fn id(machine: &str) -> String {
    format!("{:.32}", crate::names::hash(&[machine]))
}

fn object<K: DeserializeOwned>(json: Value) -> K {
    serde_json::from_value(json).expect("the fields are those of its kind")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_guard_does_not_tolerate_an_autoscalers_taint() {
        let budget = object(json!({"metadata": {"name": "guard", "uid": "1"}}));
        let tolerations = pod(&Pod::default(), &budget).spec.unwrap().tolerations;
        let effects = Vec::from_iter(tolerations.into_iter().flatten().map(|it| it.effect));
        assert_eq!(effects, [Some("NoExecute".to_owned())]);
    }
}
