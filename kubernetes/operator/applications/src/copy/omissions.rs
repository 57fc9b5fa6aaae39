//! Naming what a copy leaves behind. What the user has excluded, and what a controller makes again, is not named.

use super::change::Change;
use super::survey::{Side, Task};
use crate::inventory::Inventory;
use crate::kinds::{Kind, Origin};
use crate::object::Object;
use crate::{claims, collect, hypershift, references, workload};
use isthmus_resources::Error;
use serde_json::json;
use std::collections::BTreeSet;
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
    let stranded = collect::stranded(&from.objects, selection).into_iter();
    let why = "its owner is not copied; create that in the other cluster, or register this kind";
    changes.extend(stranded.map(|it| Change::skip(it, why)));
    changes.extend(missing(task, from));
    for (kind, why) in from.objects.unreadable.iter().chain(&left.unreadable) {
        let all = Object::new(kind, json!({"metadata": {"name": "*"}}));
        let why = format!("its objects, if there are any, can't be listed: {why}");
        changes.push(Change::skip(&all, &why));
    }
    Ok(changes)
}

/// The objects that a selected workload needs, and that don't exist.
fn missing(task: Task<'_>, from: &Side) -> Vec<Change> {
    let (mut changes, mut named) = (Vec::new(), BTreeSet::new());
    for user in collect::objects(&from.objects, task.selection) {
        for reference in references::missing(user, &from.objects) {
            let kind = from.kinds.iter().find(|it| it.id == reference.id);
            if let Some(kind) = kind.filter(|_| named.insert((user.namespace(), reference))) {
                let name =
                    json!({"metadata": {"namespace": user.namespace(), "name": reference.name}});
                let why = format!("it does not exist, but {} needs it", user.full_name());
                changes.push(Change::skip(&Object::new(kind, name), &why));
            }
        }
    }
    changes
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
