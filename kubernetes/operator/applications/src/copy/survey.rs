//! Reading both clusters before anything is written, and refusing a copy that would hit a running application.

use super::capture::Capture;
use super::change::{Change, Direction, Route, Stamp};
use super::omissions;
use super::ownership::Owner;
use crate::inventory::{self, Inventory};
use crate::kinds::{CLAIM, Kind, Origin, VOLUME};
use crate::object::{Object, text};
use crate::selection::{Selection, read_namespaces};
use crate::{collect, passive, references, store, workload};
use isthmus_resources::{ApplicationRegistration, Cluster, Error};
use std::collections::BTreeSet;
use std::sync::Arc;

/// What a copy was asked for.
#[derive(Clone, Copy)]
pub(super) struct Task<'a> {
    pub route: &'a Route,
    pub selection: &'a Selection,
    /// Without one, nothing is written.
    pub stamp: Option<&'a Stamp>,
    /// Stands in for the cluster that is read.
    pub capture: Option<&'a Capture>,
    /// Set if the objects come from a backup.
    pub restore: Option<Restore<'a>>,
}

/// The restore that a task is for.
#[derive(Clone, Copy)]
pub(super) struct Restore<'a> {
    pub owner: &'a Owner,
    /// The cluster's objects of the backup's kinds.
    pub existing: &'a Inventory,
}

impl<'a> Task<'a> {
    pub fn is_back(self) -> bool {
        self.route.direction == Direction::Back
    }

    /// Whether the written objects are marked as a migration's copies.
    pub fn makes_copies(self) -> bool {
        !self.is_back() && self.restore.is_none()
    }

    /// Whether an earlier run of the same kind has written this object.
    pub fn has_written(self, object: &Object) -> bool {
        self.restore
            .map_or_else(|| object.is_copy(), |it| it.owner.owns(object))
    }

    pub fn is_plan(self) -> bool {
        self.stamp.is_none()
    }

    /// The connection that writes this kind.
    pub fn target(self, kind: &Kind) -> &'a Cluster {
        if kind.namespaced {
            &self.route.to
        } else {
            self.admin()
        }
    }

    pub fn admin(self) -> &'a Cluster {
        self.route.to_admin.as_ref().unwrap_or(&self.route.to)
    }
}

/// One cluster as it was read.
#[derive(Clone)]
pub(super) struct Side {
    pub kinds: Vec<Arc<Kind>>,
    pub objects: Inventory,
}

impl Side {
    /// Whether its objects of this kind are all known.
    pub fn serves(&self, kind: &Kind) -> bool {
        (self.kinds.iter()).any(|served| served.id == kind.id && served.version == kind.version)
            && self.objects.failure(kind).is_none()
    }
}

/// The cluster that is read.
#[derive(Clone)]
pub(super) struct Origins {
    pub registrations: Vec<ApplicationRegistration>,
    /// Its objects include the selected namespaces that exist.
    pub side: Side,
    /// What stays behind.
    pub omissions: Vec<Change>,
}

pub(super) async fn read_origins(task: Task<'_>) -> Result<Origins, Error> {
    let (route, selection) = (task.route, task.selection);
    let mut registrations = inventory::registrations(&route.from).await?;
    if task.is_back() {
        // The side with the originals decides; the other one fills in for a cluster that was rebuilt.
        registrations.splice(0..0, inventory::registrations(&route.to).await?);
    }
    let mut all = Kind::all(&registrations);
    all.extend(inventory::others(&route.from, &all).await?);
    let from = read_from(&route.from, selection, all.clone()).await?;
    let left = all
        .iter()
        .filter(|kind| matches!(kind.origin, Origin::Found | Origin::Local) || kind.id == "Job");
    let left = left
        .filter(|kind| !selection.takes_kind(kind))
        .cloned()
        .map(Arc::new);
    let omissions = omissions::list(task, &from, left.collect()).await?;
    Ok(Origins {
        registrations,
        side: from,
        omissions,
    })
}

/// The uids of the objects in the route's first cluster that run pods, and can't be stopped.
pub(super) async fn unstoppable(task: Task<'_>, from: &Side) -> Result<BTreeSet<String>, Error> {
    let mut pods = Vec::new();
    if from.objects.all().any(|it| it.kind.is_custom()) {
        pods = store::list(&task.route.from, &Kind::pod(), &task.selection.namespaces).await?;
    }
    Ok(passive::unstoppable_owners(&from.objects, &pods))
}

/// Both clusters. The changes name what stays behind.
pub(super) async fn survey(task: Task<'_>) -> Result<(Side, Side, Vec<Change>), Error> {
    let (route, selection) = (task.route, task.selection);
    let Origins {
        registrations,
        side: from,
        omissions,
    } = match task.capture {
        Some(capture) => capture.origins.clone(),
        None => read_origins(task).await?,
    };
    let mut needed = BTreeSet::from([CLAIM.to_owned()]);
    for object in collect::objects(&from.objects, selection) {
        needed.insert(object.id().to_owned());
    }
    if !collect::claims(&from.objects, selection).is_empty() {
        needed.insert(VOLUME.to_owned());
    }
    let mut kinds: Vec<Kind> = from.kinds.iter().map(|kind| Kind::clone(kind)).collect();
    kinds.retain(|kind| selection.spec.purge_deleted_resources || needed.contains(&kind.id));
    // A started workload forbids the copy, even if it is not selected.
    for kind in Kind::all(&registrations) {
        let is_left_alone = kind.is_custom() && !selection.takes_kind(&kind);
        if kind.is_workload() && !is_left_alone && kinds.iter().all(|other| other.id != kind.id) {
            kinds.push(kind);
        }
    }
    let kinds = inventory::served(&route.to, kinds).await?;
    let (inner, outer): (Vec<_>, Vec<_>) = kinds.iter().cloned().partition(|kind| kind.namespaced);
    let mut objects = Inventory::read(&route.to, &inner, &selection.namespaces).await?;
    objects.absorb(Inventory::read(task.admin(), &outer, &[]).await?);
    references::follow(&mut objects, selection);
    if !task.is_back() {
        refuse_if_running(&from.objects, &objects)?;
    }
    Ok((from, Side { kinds, objects }, omissions))
}

/// The refusal to write where this copy was started.
pub(super) fn started(workload: &Object) -> Error {
    Error::Refused(format!(
        "{} was started in the other cluster, and a migration would stop or alter the running application; \
         fail back, or run `domain-ctl deactivate migrations -n {}` there",
        workload.full_name(),
        workload.namespace()
    ))
}

pub(super) async fn read_from(
    cluster: &Cluster,
    selection: &Selection,
    mut kinds: Vec<Kind>,
) -> Result<Side, Error> {
    kinds.retain(|kind| selection.takes_kind(kind) || kind.id == CLAIM || kind.id == VOLUME);
    let kinds = inventory::served(cluster, kinds).await?;
    let mut objects = Inventory::read(cluster, &kinds, &selection.namespaces).await?;
    // Last, so that a namespace whose deletion emptied the lists is seen as missing.
    let namespaces = read_namespaces(cluster, &selection.namespaces).await?;
    for namespace in namespaces.into_iter().flatten() {
        objects.insert(namespace);
    }
    references::follow(&mut objects, selection);
    Ok(Side { kinds, objects })
}

fn refuse_if_running(from: &Inventory, to: &Inventory) -> Result<(), Error> {
    // Controllers hand annotations down, and some never take them back. Then the owner's count.
    let workloads = to
        .all()
        .filter(|it| it.kind.is_workload() && it.kind.is_registered());
    let owners = BTreeSet::from_iter(workloads.map(Object::uid));
    let is_made = |object: &Object| {
        workload::is_revision(object)
            || (!object.kind.is_registered()
                && (object.owners().iter()).any(|it| owners.contains(text(&it["uid"]))))
    };
    for object in to.all().filter(|object| !is_made(object)) {
        if workload::is_activated(object) {
            return Err(started(object));
        }
        if !object.is_copy()
            && workload::runs(object)
            && from.twin(object).is_some_and(Object::is_copy)
        {
            return Err(Error::Refused(format!(
                "{} runs in the other cluster and is the original of the one here, so a migration would stop the \
                 application; suspend the schedule that points that way",
                object.full_name()
            )));
        }
    }
    Ok(())
}
