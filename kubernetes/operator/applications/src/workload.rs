//! Reading and moving the switches of one workload.

use crate::kinds::MACHINE;
use crate::object::{Object, items};
use crate::switch::Switch;
use isthmus_resources::marks::ACTIVATED;
use serde_json::{Value, json};

/// On a manual machine that has to be started.
pub(crate) const WAS_RUNNING: &str = "isthmus.dev/was-running";
const RUNNING: &[&str] = &["spec", "running"];

/// The switches that apply. DaemonSets and Jobs without a claim harm nobody by running at both sites.
pub(crate) fn switches(object: &Object) -> Vec<Switch> {
    let applies = |switch: &&Switch| match object.id() {
        _ if object.annotation(&switch.annotation).is_some() => true,
        "DaemonSet" | "Job" => !claims(pod_spec(object)).is_empty(),
        _ => !switch.is_safeguard() || object.at(&switch.path) == "Delete",
    };
    let all = object.kind.switches.iter();
    all.filter(applies).cloned().collect()
}

/// The spec of the pods that an object makes; null if it makes none.
pub(crate) fn pod_spec(object: &Object) -> &Value {
    match object.id() {
        "CronJob" => object.at(&["spec", "jobTemplate", "spec", "template", "spec"]),
        _ => object.at(&["spec", "template", "spec"]),
    }
}

/// The claims that a pod's spec names.
pub(crate) fn claims(pod_spec: &Value) -> Vec<&str> {
    let volumes = items(&pod_spec["volumes"]).iter();
    volumes
        .filter_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str())
        .collect()
}

/// Whether it is a copy that was started. A Deployment hands its annotations down to its ReplicaSets; those don't count.
pub(crate) fn is_activated(object: &Object) -> bool {
    object.kind.is_workload() && object.annotation(ACTIVATED).is_some() && !is_revision(object)
}

/// Whether it is one of a Deployment's ReplicaSets.
pub(crate) fn is_revision(object: &Object) -> bool {
    let mut owners = object.owners().iter();
    object.id() == "ReplicaSet" && owners.any(|owner| owner["kind"] == "Deployment")
}

/// Whether any switch is on.
pub(crate) fn runs(object: &Object) -> bool {
    (switches(object).iter())
        .any(|switch| !switch.is_safeguard() && position(object, switch) != switch.off)
}

/// Where a switch stands. What has run to its end counts as off, so that it does not run again elsewhere.
pub(crate) fn position(object: &Object, switch: &Switch) -> Value {
    match (object.id(), object.at(&switch.path)) {
        (MACHINE, strategy) => json!(run_strategy(object, strategy.as_str())),
        ("Job", _) if has_ended(object) => switch.off.clone(),
        (_, Value::Null) => switch.unset.clone(),
        (_, value) => value.clone(),
    }
}

/// The value that was kept when the switch was turned off.
pub(crate) fn kept(object: &Object, switch: &Switch) -> Option<Value> {
    switch.decode(object.annotation(&switch.annotation)?)
}

/// Where a switch stands while the application runs. If a started copy is off, its user wants it so.
pub(crate) fn wanted(object: &Object, switch: &Switch) -> Value {
    let now = position(object, switch);
    if now == switch.off && !is_activated(object) {
        return kept(object, switch).unwrap_or(now);
    }
    now
}

/// Turns a switch off, and keeps the value to start with.
pub(crate) fn turn_off(object: &mut Object, switch: &Switch, wanted: &Value) {
    turn(object, switch, &switch.off);
    object.annotate(&switch.annotation, &switch.encode(wanted));
}

/// Moves a switch. A machine that uses `running` goes on doing so: KubeVirt refuses both fields at once.
pub(crate) fn turn(object: &mut Object, switch: &Switch, value: &Value) {
    let had_running = object.id() == MACHINE && object.remove(RUNNING).is_some();
    if had_running && (value == "Always" || value == "Halted") {
        object.remove(&switch.path);
        object.set(RUNNING, value == "Always");
    } else if !value.is_null() {
        object.set(&switch.path, value.clone());
    } else if object.id() == "DaemonSet" {
        object.remove_entry(&switch.path);
    } else {
        object.remove(&switch.path);
    }
}

/// Whether a machine has stopped. One that is just being started still shows Stopped.
pub(crate) fn is_shut_down(machine: &Object) -> bool {
    let observed = machine.at(&["status", "runStrategy"]);
    machine.text(&["status", "printableStatus"]) == "Stopped"
        && machine.items(&["status", "stateChangeRequests"]).is_empty()
        && (observed.is_null() || observed == machine.at(&["spec", "runStrategy"]))
}

/// Whether all that a running workload should have is Ready, as far as its status tells.
pub(crate) fn is_ready(object: &Object) -> bool {
    let number = |part: &str, field: &str| object.at(&[part, field]).as_u64();
    let has = |field: &str, wanted: Option<u64>| {
        number("status", "observedGeneration") >= number("metadata", "generation")
            && number("status", field).or(Some(0)) >= wanted
    };
    match object.id() {
        "CronJob" | "Job" => true,
        "DaemonSet" => has("numberReady", number("status", "desiredNumberScheduled")),
        MACHINE => {
            object.at(&["status", "ready"]) == true
                || (is_shut_down(object)
                    && !object.is_marked(WAS_RUNNING)
                    && object.at(&["spec", "runStrategy"]) == "Manual")
        }
        _ if object.kind.is_custom() => (object.items(&["status", "conditions"]).iter())
            .all(|it| it["type"] != "Ready" || it["status"] == "True"),
        _ => has("readyReplicas", number("spec", "replicas")),
    }
}

/// The GitOps tool whose mark it carries.
pub(crate) fn manager(object: &Object) -> Option<&'static str> {
    let marks = [
        (
            "Argo CD",
            object.annotation("argocd.argoproj.io/tracking-id"),
        ),
        ("Argo CD", object.label("argocd.argoproj.io/instance")),
        ("Flux", object.label("kustomize.toolkit.fluxcd.io/name")),
        ("Flux", object.label("helm.toolkit.fluxcd.io/name")),
    ];
    marks
        .into_iter()
        .find_map(|(tool, mark)| mark.map(|_| tool))
}

fn run_strategy<'a>(machine: &Object, strategy: Option<&'a str>) -> &'a str {
    match strategy {
        None if machine.at(RUNNING) == true => "Always",
        None => "Halted",
        Some("Once" | "RerunOnFailure") if is_shut_down(machine) => "Halted",
        Some(strategy) => strategy,
    }
}

pub(crate) fn has_ended(job: &Object) -> bool {
    job.items(&["status", "conditions"]).iter().any(|state| {
        state["status"] == "True" && (state["type"] == "Complete" || state["type"] == "Failed")
    })
}
