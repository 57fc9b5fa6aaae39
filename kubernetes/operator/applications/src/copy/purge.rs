//! Deleting what the cluster that is read no longer has.
//!
//! An object counts as gone only if its kind was listed, its namespace exists, and the list lacks its name. One that is
//! merely no longer selected stays.

use super::change::{Change, Failure, Verb};
use super::survey::{Side, Task};
use super::{receipts, removal};
use crate::collect::{self, handle, holder, is_selected_subject};
use crate::kinds::{CLAIM, VOLUME};
use crate::object::Object;
use crate::store::{self, CONFLICTS_MAX};
use crate::workload;
use isthmus_resources::Error;

/// What to purge, in order, and the changes that tell of workloads that stay.
pub(super) fn choose<'a>(
    task: Task<'_>,
    from: &Side,
    to: &'a Side,
) -> (Vec<&'a Object>, Vec<Change>) {
    let selection = task.selection;
    let is_gone = |object: &Object, namespace: &str| {
        from.serves(&object.kind)
            && from.objects.twin(object).is_none()
            && from.objects.get("Namespace", "", namespace).is_some()
    };
    let mut gone = collect::objects(&to.objects, selection);
    if task.is_back() {
        gone.retain(|object| is_gone(object, object.namespace()));
        let (purged, mut kept) = choose_originals(task, from, gone);
        let claims = collect::claims(&to.objects, selection).into_iter();
        let why = "the other cluster lacks it, and a failback deletes no claim; delete it if you don't want it";
        let claims = claims.filter(|(claim, _)| is_gone(claim, claim.namespace()));
        kept.extend(claims.map(|(claim, _)| Change::skip(claim, why)));
        return (purged, kept);
    }
    if !selection.spec.purge_deleted_resources {
        return (Vec::new(), Vec::new());
    }
    gone.retain(|object| {
        if object.kind.namespaced {
            return is_gone(object, object.namespace());
        }
        let mut subjects = object.items(&["subjects"]).iter();
        (selection.namespaces.iter()).all(|namespace| is_gone(object, namespace))
            && subjects.all(|subject| is_selected_subject(subject, selection))
    });
    // Controllers hand annotations down to what they make, so a mark on an owned object proves nothing.
    gone.retain(|object| object.is_copy() && object.owners().is_empty());
    let mut claims = to.objects.of(CLAIM);
    claims.retain(|claim| {
        claim.is_copy()
            && selection.takes_kind(&claim.kind)
            && selection.admits(claim)
            && is_gone(claim, claim.namespace())
    });
    let mut volumes = to.objects.of(VOLUME);
    volumes.retain(|volume| {
        let (namespace, name) = holder(volume);
        let is_released = to.objects.get(CLAIM, namespace, name).is_none_or(|claim| {
            claim.text(&["spec", "volumeName"]) != volume.name()
                || claims.iter().any(|purged| purged.uid() == claim.uid())
        });
        volume.is_copy()
            && collect::takes_volume(volume, selection)
            && handle(volume, &selection.driver).is_some()
            && is_gone(volume, namespace)
            && is_released
    });
    gone.extend(claims);
    gone.extend(volumes);
    (gone, Vec::new())
}

/// Deletes one object.
pub(super) async fn purge(task: Task<'_>, object: &Object) -> Result<Change, Error> {
    if !task.is_plan()
        && let Err(failure) = delete(task, object).await
    {
        return Change::failed(object, Verb::Purge, failure);
    }
    Ok(Change::new(object, Verb::Purge, Vec::new()))
}

fn choose_originals<'a>(
    task: Task<'_>,
    from: &Side,
    gone: Vec<&'a Object>,
) -> (Vec<&'a Object>, Vec<Change>) {
    let (mut purged, mut kept) = (Vec::new(), Vec::new());
    let purges = task.selection.spec.purge_deleted_resources;
    for original in gone {
        let namespace = from.objects.get("Namespace", "", original.namespace());
        let was_copied =
            namespace.is_some_and(|namespace| receipts::has_arrived(original, namespace));
        if purges && was_copied {
            purged.push(original);
        } else if purges || !workload::switches(original).is_empty() {
            let why = if was_copied {
                "it was deleted in the other cluster, but stays here and runs again; delete it if you don't want it"
            } else {
                "the other cluster lacks it, and no migration is known to have copied it; it stays here"
            };
            kept.push(Change::skip(original, why));
        }
    }
    (purged, kept)
}

async fn delete(task: Task<'_>, chosen: &Object) -> Result<(), Failure> {
    let mut object = chosen.clone();
    let mut conflicts = 0;
    loop {
        match removal::remove(task, &object).await {
            Err(failure) if failure.code() == Some(409) && conflicts < CONFLICTS_MAX => {
                conflicts += 1
            }
            outcome => return outcome,
        }
        match store::refresh(task.target(&chosen.kind), chosen).await? {
            None => return Ok(()),
            Some(now)
                if now.uid() == chosen.uid()
                    && now.is_copy() == chosen.is_copy()
                    && holder(&now) == holder(chosen) =>
            {
                object = now;
            }
            Some(_) => {
                return Err(Failure::refused(
                    "somebody took it over meanwhile, so it stays",
                ));
            }
        }
    }
}
