//! Naming what a copy leaves behind. What the user has excluded, and what a controller makes again, is not named.

use super::change::Change;
use super::survey::{Side, Task};
use crate::inventory::Inventory;
use crate::kinds::{Kind, Origin};
use crate::object::Object;
use crate::{claims, collect, hypershift, workload};
use isthmus_resources::Error;
use serde_json::json;
use std::sync::Arc;

/// `others` are the kinds that the cluster which is read serves, and that the copy does not take.
pub(super) async fn list(
    task: Task<'_>,
    from: &Side,
    mut others: Vec<Arc<Kind>>,
) -> Result<Vec<Change>, Error> {
    let selection = task.selection;
    if !selection.spec.include_resources {
        return Ok(Vec::new());
    }
    others.retain(|kind| !selection.excludes_kind(kind));
    // Missing rights for Jobs must not fail a copy that does not take them.
    for kind in others.iter_mut().filter(|kind| kind.id == "Job") {
        Arc::make_mut(kind).origin = Origin::Added;
    }
    let left = Inventory::read(&task.route.from, &others, &selection.namespaces).await?;
    let mut changes = Vec::new();
    for object in left.all().chain(from.objects.of("NetworkPolicy")) {
        let is_wanted = selection.admits(object) && !object.is_being_deleted();
        let why = reason(task, object).filter(|_| is_wanted);
        changes.extend(why.map(|why| Change::skip(object, why)));
    }
    let neighbours = from
        .objects
        .all()
        .filter(|it| hypershift::is_neighbour(it, selection));
    changes.extend(
        neighbours.map(|it| Change::skip(it, "its control plane's namespace is not selected")),
    );
    for (kind, why) in from.objects.unreadable.iter().chain(&left.unreadable) {
        let all = Object::new(kind, json!({"metadata": {"name": "*"}}));
        let why = format!("its objects, if there are any, can't be listed: {why}");
        changes.push(Change::skip(&all, &why));
    }
    Ok(changes)
}

fn reason(task: Task<'_>, object: &Object) -> Option<&'static str> {
    Some(match object.id() {
        "NetworkPolicy" if collect::lacks_consent(object, task.selection) => {
            "it names an address range, so the other cluster does not enforce it; set includeNetworkPolicyWithCIDR"
        }
        "NetworkPolicy" => return None,
        _ if !object.owners().is_empty() => return None,
        "Pod" if claims::has_ended(object) => return None,
        "Job" if workload::has_ended(object) => return None,
        "Pod" => {
            "a pod without a controller is not copied; run it from a Deployment or a StatefulSet"
        }
        "Job" => "Jobs are copied only if includeOptionalResourceTypes has Job",
        _ if object.kind.origin == Origin::Found => {
            "its kind is not registered; add an ApplicationRegistration, or set includeCustomResources"
        }
        _ => "its kind describes this cluster's own state, and is never copied",
    })
}
