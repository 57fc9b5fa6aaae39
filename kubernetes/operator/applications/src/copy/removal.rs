//! Deleting an object without taking a claim or a volume's data with it.

use super::change::Failure;
use super::ownership::Owner;
use super::survey::{Task, started};
use crate::claims::{self, is_retained};
use crate::collect::holder;
use crate::finalizers::{self, FINALIZERS};
use crate::kinds::{CLAIM, Kind, MACHINE, VOLUME};
use crate::object::{Object, text};
use crate::{hypershift, store, workload};
use isthmus_resources::Error;
use kube::api::PropagationPolicy;
use std::collections::BTreeSet;
use std::time::Duration;

/// They hold a claim or volume while it is in use, which we have checked ourselves. Their controller may not run.
const PROTECTIONS: [&str; 2] = [
    "kubernetes.io/pvc-protection",
    "kubernetes.io/pv-protection",
];
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// Controllers get 20 s to finish with an object; then its finalizers are removed.
const LOOKS_WITH_FINALIZERS: usize = 80;
const LOOKS_MAX: usize = 120;

/// Deletes this version of the object.
pub(super) async fn remove(task: Task<'_>, object: &Object) -> Result<(), Failure> {
    if workload::is_activated(object) {
        return Err(Failure::Run(started(object)));
    }
    let cluster = task.target(&object.kind);
    let is_storage = matches!(object.id(), CLAIM | VOLUME);
    let mut dependents = PropagationPolicy::Background;
    if is_storage {
        refuse_unless_harmless(task, object).await?;
    } else if object.kind.namespaced {
        dependents = spare_claims(task, object).await?;
    }
    // A restore links its objects to their owners again, if the backup still has those.
    let restored = task.restore.iter().flat_map(|it| it.existing.all());
    for dependent in restored.filter(|it| it.is_owned_by(object) && Owner::has_written(it)) {
        store::edit(cluster, dependent, &|it| disown(it, object)).await?;
    }
    // Their finalizers would clean up infrastructure that the other cluster uses.
    let is_restored = task.restore.is_some() && object.kind.is_custom() && object.id() != MACHINE;
    if hypershift::has_kind(&object.kind) || is_restored {
        return Ok(finalizers::delete_without(cluster, object).await?);
    }
    store::delete(cluster, object, dependents).await?;
    if is_storage {
        drop_finalizers(task, object, |name| PROTECTIONS.contains(&name)).await?;
    }
    Ok(())
}

/// Waits until the name of a deleted object is free.
pub(super) async fn await_gone(task: Task<'_>, object: &Object) -> Result<(), Failure> {
    for look in 0..LOOKS_MAX {
        let now = store::refresh(task.target(&object.kind), object).await?;
        if now.is_none_or(|now| now.uid() != object.uid()) {
            return Ok(());
        }
        if look == LOOKS_WITH_FINALIZERS {
            // Without `orphan`, the claims that it owns would be deleted after all.
            drop_finalizers(task, object, |name| name != "orphan").await?;
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Err(Failure::refused(
        "it was deleted in order to be recreated, but still exists; check its finalizers, then migrate again",
    ))
}

async fn refuse_unless_harmless(task: Task<'_>, object: &Object) -> Result<(), Failure> {
    let (volume, (namespace, claim)) = if object.id() == VOLUME {
        (Some(object.clone()), holder(object))
    } else {
        let volume = match object.text(&["spec", "volumeName"]) {
            "" => None,
            name => store::get(task.admin(), &Kind::volume(), "", name).await?,
        };
        (volume, (object.namespace(), object.name()))
    };
    if let Some(volume) = volume.filter(|volume| !is_retained(volume)) {
        return Err(Failure::refused(format!(
            "deleting it would delete the data of {}; give that the reclaim policy Retain in the other cluster",
            volume.full_name()
        )));
    }
    if object.id() == VOLUME {
        let holder = store::get(&task.route.to, &Kind::claim(), namespace, claim).await?;
        return match holder.filter(|holder| holder.text(&["spec", "volumeName"]) == object.name()) {
            Some(_) => Err(Failure::refused(format!(
                "claim {namespace}/{claim} in the other cluster still holds it"
            ))),
            None => Ok(()),
        };
    }
    let users = claims::users(&task.route.to, &BTreeSet::from([(namespace, claim)])).await?;
    match users.first() {
        Some(pod) => Err(Failure::refused(format!(
            "it has to be deleted in the other cluster, but pod {pod} uses it there; stop that pod"
        ))),
        None => Ok(()),
    }
}

/// Keeps the garbage collector from the claims that an object owns.
async fn spare_claims(task: Task<'_>, owner: &Object) -> Result<PropagationPolicy, Error> {
    let cluster = &task.route.to;
    let claims = store::list(cluster, &Kind::claim(), &[owner.namespace().to_owned()]).await?;
    let mut dependents = PropagationPolicy::Background;
    for claim in &claims {
        if claim.is_owned_by(owner) {
            store::edit(cluster, claim, &|it| disown(it, owner)).await?;
        }
        // A machine owns its claims through DataVolumes, which we can't disown. An original's volume may be deleted
        // with its claim.
        let has_other_owner = claim.owners().iter().any(|link| link["uid"] != owner.uid());
        if !task.makes_copies() && owner.kind.is_custom() && has_other_owner {
            dependents = PropagationPolicy::Orphan;
        }
    }
    Ok(dependents)
}

#[expect(clippy::unnecessary_wraps, reason = "an edit may fail")]
fn disown(dependent: &mut Object, owner: &Object) -> Result<(), Error> {
    let mut owners = dependent.owners().to_vec();
    owners.retain(|link| link["uid"] != owner.uid());
    dependent.set_items(&["metadata", "ownerReferences"], owners);
    Ok(())
}

async fn drop_finalizers(
    task: Task<'_>,
    object: &Object,
    goes: fn(&str) -> bool,
) -> Result<(), Error> {
    let change = |now: &mut Object| {
        if now.uid() == object.uid() {
            let mut finalizers = now.items(FINALIZERS).to_vec();
            finalizers.retain(|name| !goes(text(name)));
            now.set_items(FINALIZERS, finalizers);
        }
        Ok(())
    };
    store::edit(task.target(&object.kind), object, &change).await?;
    Ok(())
}
