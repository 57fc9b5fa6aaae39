//! Stopping and starting an application's workloads.
//!
//! A stopped workload keeps the value to start with in an annotation, written together with the field. So every step can
//! be repeated, and none needs a memory outside the object.

use crate::inventory::{self, Inventory};
use crate::kinds::{Kind, Origin};
use crate::object::{Object, ObjectName};
use crate::selection::Selection;
use crate::{cloudnativepg, collect, hypershift, machines, store, workload};
use isthmus_resources::marks::{ACTIVATED, STOPPED_BY};
use isthmus_resources::{Cluster, Error};
use serde::Serialize;
use std::fmt;
use std::sync::Arc;

/// What to do with the workloads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wish {
    /// Stop them, and keep what they ran with.
    Stop {
        /// The action that does it.
        by: Option<String>,
    },
    /// Start them with what was kept.
    Start {
        /// If given, only what this action stopped.
        stopped_by: Option<String>,
    },
}

/// Which workloads a wish is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Originals and copies.
    All,
    /// Only what a migration wrote.
    Copies,
}

/// The change of one workload.
#[derive(Clone, Debug, Serialize)]
pub struct Step {
    /// The workload.
    pub object: ObjectName,
    /// Such as `replicas 0 -> 3`.
    pub change: String,
    /// The GitOps tool that manages it.
    #[serde(skip)]
    pub manager: Option<&'static str>,
    #[serde(skip)]
    kind: Arc<Kind>,
    #[serde(skip)]
    wish: Wish,
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", self.object, self.change)
    }
}

/// The steps that a wish needs, [in order](put_in_order). Workloads that are as wished have none. It writes nothing.
///
/// # Errors
/// If the workloads can't be listed.
pub async fn plan(
    cluster: &Cluster,
    selection: &Selection,
    wish: &Wish,
    scope: Scope,
) -> Result<Vec<Step>, Error> {
    let inventory = workloads(cluster, selection).await?;
    let mut steps = Vec::new();
    for before in collect::objects(&inventory, selection) {
        if workload::is_revision(before) || (scope == Scope::Copies && !before.is_copy()) {
            continue;
        }
        let mut after = before.clone();
        grant(wish, &mut after);
        if after != *before || (wish.starts() && machines::is_to_start(before)) {
            steps.push(Step {
                manager: workload::manager(before),
                object: before.full_name(),
                change: describe(before, &after),
                kind: Arc::clone(&before.kind),
                wish: wish.clone(),
            });
        }
    }
    put_in_order(&mut steps);
    Ok(steps)
}

/// CronJobs stop first and start last. Custom kinds stop before the others, which may be their controllers, and start after them.
/// A HostedCluster stops before the other custom kinds, which its controller would otherwise unpause.
pub fn put_in_order(steps: &mut [Step]) {
    steps.sort_by_key(|step| {
        let place = 3 * i8::from(step.is_cron_job())
            + i8::from(step.is_custom())
            + i8::from(step.is_hosted_cluster());
        if step.wish.starts() { place } else { -place }
    });
}

/// The running workloads that are not Ready; none if no workload runs.
///
/// # Errors
/// If the workloads can't be listed.
pub async fn not_ready(
    cluster: &Cluster,
    selection: &Selection,
) -> Result<Option<Vec<String>>, Error> {
    let inventory = workloads(cluster, selection).await?;
    let mut running = collect::objects(&inventory, selection);
    running.retain(|it| workload::runs(it) && !workload::is_revision(it));
    let late = running.iter().filter(|it| !workload::is_ready(it));
    Ok((!running.is_empty()).then(|| late.map(|it| it.full_name().to_string()).collect()))
}

/// The objects of all selected kinds that can be stopped.
pub(crate) async fn workloads(
    cluster: &Cluster,
    selection: &Selection,
) -> Result<Inventory, Error> {
    let mut kinds = Kind::all(&inventory::registrations(cluster).await?);
    if selection.spec.include_custom_resources {
        kinds.extend(inventory::others(cluster, &kinds).await?);
    }
    // A custom kind without a switch may still own workloads.
    kinds.retain(|kind| {
        selection.takes_kind(kind)
            && (kind.is_workload() || kind.is_registered() || kind.origin == Origin::Found)
    });
    let kinds = inventory::served(cluster, kinds).await?;
    Inventory::read(cluster, &kinds, &selection.namespaces).await
}

impl Wish {
    /// Whether it starts workloads.
    #[must_use]
    pub fn starts(&self) -> bool {
        matches!(self, Wish::Start { .. })
    }
}

impl Step {
    /// Whether a controller outside of Kubernetes itself carries it out.
    #[must_use]
    pub fn is_custom(&self) -> bool {
        self.kind.is_custom()
    }

    /// Whether a registration names its kind.
    #[must_use]
    pub fn is_registered(&self) -> bool {
        self.kind.is_registered()
    }

    /// Whether it suspends or resumes a CronJob.
    #[must_use]
    pub fn is_cron_job(&self) -> bool {
        self.kind.id == "CronJob"
    }

    pub(crate) fn id(&self) -> &str {
        &self.kind.id
    }

    pub(crate) fn is_hosted_cluster(&self) -> bool {
        self.kind.id == hypershift::HOSTED_CLUSTER
    }

    pub(crate) fn is_node_pool(&self) -> bool {
        self.kind.id == hypershift::NODE_POOL
    }

    /// A step of the same workload, for another wish.
    #[must_use]
    pub fn for_wish(self, wish: &Wish) -> Step {
        Step {
            change: String::new(),
            wish: wish.clone(),
            ..self
        }
    }

    /// Grants the wish on the workload as it is now, and says what storkctl would. A repeat changes nothing.
    ///
    /// # Errors
    /// If the workload can't be read or written. It is no error that it was deleted.
    pub async fn apply(&self, cluster: &Cluster) -> Result<String, Error> {
        let name = &self.object;
        let metadata = serde_json::json!({"name": name.name, "namespace": name.namespace});
        let named = Object::new(&self.kind, serde_json::json!({ "metadata": metadata }));
        let change = |object: &mut Object| {
            grant(&self.wish, object);
            Ok(())
        };
        let Some(object) = store::edit(cluster, &named, &change).await? else {
            return Ok(format!("Skipped {name}: it was deleted"));
        };
        if self.wish.starts() && machines::is_to_start(&object) {
            match machines::start(cluster, &object).await {
                // The rights that 0.2 installed lack this one. The other workloads must start all the same.
                Err(error) if error.code() == Some(403) => {
                    return Ok(format!(
                        "Updated CR for {name}, but can't start it: {error}"
                    ));
                }
                started => started?,
            }
        }
        let Some(switch) = self.kind.switches.first() else {
            return Ok(format!("Updated CR for {name}"));
        };
        let now = workload::position(&object, switch);
        Ok(match object.id() {
            _ if switch.is_replicas() => format!("Updated replicas for {name} to {now}"),
            "CronJob" | "Job" => format!("Updated suspend option for {name} to {now}"),
            "DaemonSet" => format!("Updated node selector for {name}"),
            _ => format!("Updated CR for {name}"),
        })
    }
}

fn grant(wish: &Wish, object: &mut Object) {
    match wish {
        Wish::Stop { by } => stop(object, by.as_deref()),
        Wish::Start { stopped_by: None } => start(object),
        Wish::Start { stopped_by } if object.annotation(STOPPED_BY) == stopped_by.as_deref() => {
            start(object);
        }
        Wish::Start { .. } => {}
    }
}

fn stop(object: &mut Object, by: Option<&str>) {
    if !workload::runs(object) && !workload::is_activated(object) {
        return;
    }
    machines::note_if_running(object);
    for switch in workload::switches(object) {
        let wanted = workload::wanted(object, &switch);
        workload::turn_off(object, &switch, &wanted);
    }
    object.remove_annotation(ACTIVATED);
    match by {
        Some(action) => object.annotate(STOPPED_BY, action),
        None => object.remove_annotation(STOPPED_BY),
    }
}

fn start(object: &mut Object) {
    let switches = workload::switches(object);
    if switches.is_empty() {
        return;
    }
    for switch in &switches {
        // The field itself: a machine that was started a moment ago still has the status Stopped.
        let is_off = *object.at(&switch.path) == switch.off || object.at(&switch.path).is_null();
        match workload::kept(object, switch) {
            Some(kept) if is_off && workload::position(object, switch) == switch.off => {
                workload::turn(object, switch, &kept);
            }
            _ => {}
        }
        if !object.is_copy() {
            object.remove_annotation(&switch.annotation);
        }
    }
    cloudnativepg::release(object);
    object.remove_annotation(STOPPED_BY);
    if object.is_copy() {
        object.annotate(ACTIVATED, "true");
    }
}

fn describe(before: &Object, after: &Object) -> String {
    // The status tells of the time before the step.
    let mut after = after.clone();
    after.remove(&["status"]);
    let switches = workload::switches(before);
    let moves = switches.iter().map(|switch| {
        let from = workload::position(before, switch);
        switch.describe(&from, &workload::position(&after, switch))
    });
    moves.collect::<Vec<_>>().join(", ")
}
