//! Copying a claim together with its volume, so that the two are bound to each other and to nothing else.

use super::arrival::{CAPACITY, REQUEST, needs_replacement};
use super::change::{Failure, Verb};
use super::quantity::exceeds;
use super::survey::Task;
use super::write::{Done, protection, put, try_put};
use crate::collect::{self, handle, holder};
use crate::inventory::Inventory;
use crate::kinds::{CLAIM, VOLUME};
use crate::object::{Object, text};
use crate::store;
use isthmus_resources::Error;
use serde_json::{Value, json};

const CLAIM_REFERENCE: &[&str] = &["spec", "claimRef"];
const GRANTED: &[&str] = &["status", "capacity", "storage"];

/// A claim and its volume in the cluster that is read.
#[derive(Clone, Copy)]
pub(super) struct Bound<'a> {
    pub claim: &'a Object,
    pub volume: &'a Object,
}

/// Copies the volume, then the claim, and binds them. `earlier` are the pairs that this run copies before it.
pub(super) async fn copy(
    task: Task<'_>,
    bound: Bound<'_>,
    earlier: &[Bound<'_>],
    to: &Inventory,
) -> Result<Vec<Done>, Error> {
    // The original may be bound from the volume's side only.
    let (mut claim, volume) = (bound.claim.clone(), bound.volume);
    claim.set(&["spec", "volumeName"], volume.name());
    let claim = &claim;
    let bound = Bound { claim, volume };
    let takes_claim = task.selection.takes_kind(&claim.kind);
    if let Some(why) = (to.twin(claim)).and_then(|existing| protection(task, claim, existing)) {
        return Ok(vec![Done::skip(claim, why)]);
    }
    let mut done = Vec::new();
    let mut written = None;
    if collect::takes_volume(volume, task.selection) {
        let mut source = volume.clone();
        source.set(CLAIM_REFERENCE, reference(claim, None));
        let outcome = match obstacle(task, bound, earlier, to) {
            Some(why) => Done::failed(volume, to.twin(volume), Failure::refused(why))?,
            None => put(task, &source, to.twin(volume)).await?,
        };
        let error = outcome.change.error.clone();
        written.clone_from(&outcome.object);
        done.push(outcome);
        if let Some(error) = error {
            if takes_claim {
                let why = format!("its volume {} was not copied: {error}", volume.name());
                done.push(Done::failed(claim, to.twin(claim), Failure::refused(why))?);
            }
            return Ok(done);
        }
    }
    if takes_claim {
        let outcome = copy_claim(task, bound, written.as_ref(), to.twin(claim)).await;
        done.push(outcome.or_else(|failure| Done::failed(claim, to.twin(claim), failure))?);
    }
    Ok(done)
}

/// Gives an object those of its owners that were copied, under the uids that they have in the other cluster.
/// Says whether that changed it.
pub(super) async fn link_owners(
    task: Task<'_>,
    source: &Object,
    copied: &[&Object],
    to: &Inventory,
) -> Result<bool, Error> {
    let mut links = Vec::new();
    for link in source.owners() {
        // A backup may name any owner, and one in another namespace would count as deleted.
        let is_near = |it: &&&Object| ["", source.namespace()].contains(&it.namespace());
        let mut copied = copied.iter().filter(is_near);
        let owner = copied.find(|owner| link["uid"] == owner.uid());
        let owner =
            owner.filter(|it| source.id() != CLAIM || !crate::cloudnativepg::adopts_claims(it));
        if let Some(twin) = owner.and_then(|owner| to.twin(owner)) {
            links.push(link_to(twin, link));
        }
    }
    match to.twin(source) {
        Some(claim) => add_owners(task, claim, &links).await,
        None => Ok(false),
    }
}

/// Gives an original claim back those of its owners that were deleted and made again. `claim` is as it was before that.
pub(super) async fn relink_owners(
    task: Task<'_>,
    claim: &Object,
    copied: &[&Object],
    to: &Inventory,
) -> Result<bool, Error> {
    let mut links = Vec::new();
    for link in claim.owners() {
        let owner = copied.iter().find(|owner| {
            (owner.namespace(), owner.name()) == (claim.namespace(), text(&link["name"]))
                && link["kind"] == owner.kind.name
                && link["apiVersion"] == owner.kind.api_version()
        });
        let twin = owner.and_then(|owner| to.twin(owner));
        if let Some(twin) = twin.filter(|twin| link["uid"] != twin.uid()) {
            links.push(link_to(twin, link));
        }
    }
    add_owners(task, claim, &links).await
}

/// Without `blockOwnerDeletion`: where owner references are checked, as on OpenShift, that needs the right to the owner's finalizers.
fn link_to(owner: &Object, original: &Value) -> Value {
    let mut link = original.clone();
    link["uid"] = json!(owner.uid());
    link["name"] = json!(owner.name());
    if let Some(fields) = link.as_object_mut() {
        fields.remove("blockOwnerDeletion");
    }
    link
}

async fn add_owners(task: Task<'_>, claim: &Object, links: &[Value]) -> Result<bool, Error> {
    if links.is_empty() {
        return Ok(false);
    }
    let link = |claim: &mut Object| {
        let mut owners = claim.owners().to_vec();
        for link in links {
            let is_same = |old: &Value| old["kind"] == link["kind"] && old["name"] == link["name"];
            match owners.iter().position(is_same) {
                Some(place) if owners[place]["uid"] == link["uid"] => {}
                Some(place) => owners[place] = link.clone(),
                None => owners.push(link.clone()),
            }
        }
        claim.set_items(&["metadata", "ownerReferences"], owners);
        Ok::<(), Error>(())
    };
    let mut after = claim.clone();
    link(&mut after)?;
    if after != *claim && !task.is_plan() {
        store::edit(&task.route.to, claim, &link).await?;
    }
    Ok(after != *claim)
}

/// Why the volume must not be written.
fn obstacle(
    task: Task<'_>,
    bound: Bound<'_>,
    earlier: &[Bound<'_>],
    to: &Inventory,
) -> Option<String> {
    let Bound { claim, volume } = bound;
    let driver = &task.selection.driver;
    let ours = handle(volume, driver);
    let name = ours.unwrap_or_default();
    let Some(existing) = to.twin(volume) else {
        let mut others = to.of(VOLUME);
        others.extend(earlier.iter().map(|bound| bound.volume));
        let other = others
            .into_iter()
            .find(|other| handle(other, driver) == ours)?;
        return Some(format!(
            "{} already refers to volume {name} in the other cluster, and a second one would let two claims write \
             to it; delete one of the two, with the reclaim policy Retain",
            other.full_name()
        ));
    };
    if handle(existing, driver) != ours {
        return Some(format!(
            "the other cluster has a persistentvolume of this name that is not volume {name}; \
             give that the reclaim policy Retain and delete it there"
        ));
    }
    let (namespace, held_by) = holder(existing);
    let is_abandoned = task.selection.has_namespace(namespace)
        && (to.get(CLAIM, namespace, held_by)).is_none_or(|other| {
            !["", volume.name()].contains(&other.text(&["spec", "volumeName"]))
        });
    let is_free = held_by.is_empty() || (namespace, held_by) == (claim.namespace(), claim.name());
    (!is_free && !is_abandoned).then(|| {
        format!(
            "it is reserved for claim {namespace}/{held_by} in the other cluster; \
             set its reclaim policy to Retain there, then delete the claim and the persistentvolume"
        )
    })
}

async fn copy_claim(
    task: Task<'_>,
    bound: Bound<'_>,
    volume: Option<&Object>,
    existing: Option<&Object>,
) -> Result<Done, Failure> {
    let claim = bound.claim;
    if task.is_plan() {
        return try_put(task, claim, existing).await;
    }
    let is_new = existing.is_none_or(|existing| existing.text(&["spec", "volumeName"]).is_empty());
    if let Some(volume) = volume.filter(|_| is_new) {
        // With the uid of an earlier claim, the volume would count as released.
        reserve(task, volume, claim, None).await?;
    }
    let mut done = match existing.filter(|existing| !needs_replacement(claim, existing)) {
        Some(existing) if exceeds(claim.at(REQUEST), existing.at(REQUEST)) => {
            grow(task, claim, existing).await?
        }
        _ => try_put(task, claim, existing).await?,
    };
    let Some(written) = done.object.clone() else {
        return Ok(done);
    };
    // An original and its volume stay as they were bound.
    if let Some(volume) = volume.filter(|_| !task.is_back() || is_new) {
        let is_bound = volume.text(&["spec", "claimRef", "uid"]) == written.uid();
        if !is_bound {
            reserve(task, volume, claim, Some(written.uid())).await?;
        }
    }
    // The volume and its filesystem have grown already, so no resizer is needed to say so.
    let size = [claim.at(GRANTED), bound.volume.at(CAPACITY)];
    if let Some(size) = size.into_iter().find(|size| !size.is_null())
        && exceeds(size, written.at(GRANTED))
        && set_status(task, &written, GRANTED, size).await?.is_some()
    {
        done.change.verb = done.change.verb.min(Verb::Update);
        done.change.notes.push(format!("capacity {}", text(size)));
    }
    Ok(done)
}

async fn grow(task: Task<'_>, claim: &Object, existing: &Object) -> Result<Done, Failure> {
    // Kubernetes lets only a claim grow whose status says Bound, and there may be no controller to say it.
    let phase = ["status", "phase"];
    let is_pending =
        existing.text(&phase) != "Bound" && !existing.text(&["spec", "volumeName"]).is_empty();
    let mut bound = None;
    if is_pending {
        let mut sized = existing.clone();
        sized.set(GRANTED, existing.at(REQUEST).clone());
        bound = set_status(task, &sized, &phase, &json!("Bound")).await?;
    }
    let existing = bound.as_ref().unwrap_or(existing);
    match try_put(task, claim, Some(existing)).await {
        Err(failure) if task.is_back() && matches!(failure.code(), Some(403 | 422)) => {
            let mut as_before = claim.clone();
            as_before.set(REQUEST, existing.at(REQUEST).clone());
            let mut done = try_put(task, &as_before, Some(existing)).await?;
            let note = "its requested size is unchanged, because its StorageClass does not allow expansion; the volume has the new size";
            done.change.notes.push(note.to_owned());
            Ok(done)
        }
        outcome => outcome,
    }
}

/// Gives nothing if the cluster refuses: the status is its controllers' job in the first place.
async fn set_status(
    task: Task<'_>,
    claim: &Object,
    path: &[&str],
    value: &Value,
) -> Result<Option<Object>, Error> {
    let mut claim = claim.clone();
    claim.set(path, value.clone());
    match store::replace_status(&task.route.to, &claim).await {
        Ok(written) => Ok(Some(written)),
        Err(Error::Api(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Points the volume at the claim, unless somebody else took it since it was checked.
async fn reserve(
    task: Task<'_>,
    volume: &Object,
    claim: &Object,
    uid: Option<&str>,
) -> Result<(), Error> {
    let point = |now: &mut Object| {
        let is_ours = holder(now) == (claim.namespace(), claim.name());
        if now.uid() != volume.uid() || !(is_ours || holder(now) == holder(volume)) {
            let name = volume.full_name();
            return Err(Error::Refused(format!(
                "another claim took {name} meanwhile"
            )));
        }
        if !is_ours || now.text(&["spec", "claimRef", "uid"]) != uid.unwrap_or_default() {
            now.set(CLAIM_REFERENCE, reference(claim, uid));
        }
        Ok(())
    };
    match store::edit(task.admin(), volume, &point).await? {
        Some(_) => Ok(()),
        None => Err(Error::Refused(format!(
            "{} was deleted meanwhile",
            volume.full_name()
        ))),
    }
}

fn reference(claim: &Object, uid: Option<&str>) -> Value {
    let mut reference = json!({"apiVersion": "v1", "kind": CLAIM, "namespace": claim.namespace(), "name": claim.name()});
    if let Some(uid) = uid {
        reference["uid"] = json!(uid);
    }
    reference
}
