//! The order of a copy's steps. A plan takes the same steps, and leaves out their writes.

use super::arrival::is_as_copied;
use super::change::{Change, Failure, Route, Stamp, Verb};
use super::groundwork::{self, NOT_BACK};
use super::survey::{Side, Task, read_from, survey};
use super::volumes::{self, Bound};
use super::write::{Done, put};
use super::{ports, purge, receipts};
use crate::kinds::{CLAIM, Kind, Origin, VOLUME};
use crate::object::{Object, ObjectName};
use crate::selection::Selection;
use crate::store::{self, together};
use crate::{collect, cron, hypershift, inventory};
use futures_util::FutureExt;
use isthmus_resources::marks::MIGRATED;
use isthmus_resources::{Cluster, Error};

/// Objects that are written at once.
pub(super) const WORKERS: usize = 4;

/// What [`run`] would do now. It writes nothing, so it does not know what the API server would refuse.
///
/// # Errors
/// As for [`run`].
pub async fn plan(route: &Route, selection: &Selection) -> Result<Vec<Change>, Error> {
    let task = Task {
        route,
        selection,
        stamp: None,
        capture: None,
        restore: None,
    };
    carry_out(task).boxed().await
}

/// Copies the selected objects. An object that fails has its error in its change, and the others go on. A repeat writes
/// nothing.
///
/// # Errors
/// If a cluster can't be read completely or stops answering, or if the application was started at `to`.
pub async fn run(
    route: &Route,
    selection: &Selection,
    stamp: &Stamp,
) -> Result<Vec<Change>, Error> {
    let task = Task {
        route,
        selection,
        stamp: Some(stamp),
        capture: None,
        restore: None,
    };
    carry_out(task).boxed().await
}

/// The objects that a copy from this cluster would take, in its order.
///
/// # Errors
/// If the cluster can't be read.
pub async fn selected(cluster: &Cluster, selection: &Selection) -> Result<Vec<ObjectName>, Error> {
    let objects = read_selected(cluster, selection).await?;
    Ok(objects.iter().map(Object::full_name).collect())
}

/// After a failback, the objects that were created at the destination have originals at the source. This marks them as copies, so that
/// migrations replace and purge them, and a failover starts them.
///
/// # Errors
/// If the cluster can't be read or written. A repeat finishes the work.
pub async fn mark_as_copies(destination: &Cluster, selection: &Selection) -> Result<(), Error> {
    let mark = |object: &mut Object| {
        object.annotate(MIGRATED, "true");
        Ok(())
    };
    for object in read_selected(destination, selection).await? {
        if !object.is_copy() && (object.kind.namespaced || object.id() == VOLUME) {
            store::edit(destination, &object, &mark).await?;
        }
    }
    Ok(())
}

async fn read_selected(cluster: &Cluster, selection: &Selection) -> Result<Vec<Object>, Error> {
    let mut kinds = Kind::all(&inventory::registrations(cluster).await?);
    if selection.spec.include_custom_resources {
        kinds.extend(inventory::others(cluster, &kinds).await?);
    }
    let side = read_from(cluster, selection, kinds).await?;
    let claims = collect::claims(&side.objects, selection);
    let volumes = claims.iter().filter_map(|it| it.1.clone().ok());
    let mut objects = collect::objects(&side.objects, selection);
    objects.sort_by_key(|it| rank(it) as u8);
    let all = volumes.chain(claims.iter().map(|it| it.0)).chain(objects);
    Ok(all.cloned().collect())
}

pub(super) async fn carry_out(task: Task<'_>) -> Result<Vec<Change>, Error> {
    let (from, to, omissions) = survey(task).await?;
    let mut changes = write(task, from, to).await?;
    changes.extend(omissions);
    Ok(changes)
}

async fn write(task: Task<'_>, from: Side, mut to: Side) -> Result<Vec<Change>, Error> {
    let mut changes = groundwork::lay(task, &from, &mut to).await?;
    let done = copy_volumes(task, &from, &to).await?;
    note(done, &mut changes, &mut to);
    let objects = collect::objects(&from.objects, task.selection);
    for now in [Rank::Rights, Rank::Settings, Rank::Workloads, Rank::Guards] {
        let mut jobs = Vec::new();
        for source in &objects {
            if rank(source) == now {
                jobs.push(copy_object(task, source, &to).boxed());
            }
        }
        let done = together(WORKERS, jobs).await?;
        note(done, &mut changes, &mut to);
    }
    ports::retry(task, &from.objects, &mut to.objects, &mut changes).await?;
    link_owners(task, &from, &to, &objects, &mut changes).await?;
    if task.is_back() {
        for claim in to.objects.of(CLAIM) {
            if let Err(error) = volumes::relink_owners(task, claim, &objects, &to.objects).await {
                changes.push(Change::failed(claim, Verb::Update, Failure::from(error))?);
            }
        }
    }
    let (gone, kept) = purge::choose(task, &from, &to);
    changes.extend(kept);
    if !task.is_back()
        && !gone.is_empty()
        && let Some(why) = receipts::doubt(task, &from.objects).await?
    {
        changes.extend(gone.iter().map(|object| Change::skip(object, &why)));
        return Ok(changes);
    }
    // Volumes last: their claims hold them.
    for volumes in [false, true] {
        let mut jobs = Vec::new();
        for object in &gone {
            if (object.id() == VOLUME) == volumes {
                jobs.push(purge::purge(task, object).boxed());
            }
        }
        changes.extend(together(WORKERS, jobs).await?);
    }
    if !task.is_back() && !task.is_plan() {
        receipts::record(task, &from.objects, &to.objects).await?;
    }
    Ok(changes)
}

/// What an object needs comes before it, and what could refuse it comes after it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    Rights,
    Settings,
    Workloads,
    Guards,
}

pub(super) fn rank(object: &Object) -> Rank {
    match object.id() {
        "ServiceAccount" | "Role" | "ClusterRole" | "PriorityClass" => Rank::Rights,
        "ResourceQuota" | "LimitRange" => Rank::Guards,
        "ValidatingWebhookConfiguration" | "MutatingWebhookConfiguration" => Rank::Guards,
        "Secret" if hypershift::needs_node_pool(object) => Rank::Guards,
        _ if object.kind.is_workload()
            || object.kind.is_registered()
            || object.kind.origin == Origin::Found =>
        {
            Rank::Workloads
        }
        _ => Rank::Settings,
    }
}

fn note(done: Vec<Done>, changes: &mut Vec<Change>, to: &mut Side) {
    for Done { change, object } in done {
        changes.push(change);
        if let Some(object) = object {
            to.objects.insert(object);
        }
    }
}

async fn copy_volumes(task: Task<'_>, from: &Side, to: &Side) -> Result<Vec<Done>, Error> {
    let (mut pairs, mut done) = (Vec::new(), Vec::new());
    for (claim, volume) in collect::claims(&from.objects, task.selection) {
        match volume {
            Ok(volume) => pairs.push(Bound { claim, volume }),
            Err(why) if task.selection.takes_kind(&claim.kind) => {
                done.push(Done::skip(claim, &why))
            }
            Err(_) => {}
        }
    }
    let mut jobs = Vec::new();
    for (place, bound) in pairs.iter().enumerate() {
        jobs.push(volumes::copy(task, *bound, &pairs[..place], &to.objects).boxed());
    }
    done.extend(together(WORKERS, jobs).await?.into_iter().flatten());
    done.sort_by_key(|done| done.change.object.kind == CLAIM);
    Ok(done)
}

async fn copy_object(task: Task<'_>, source: &Object, to: &Side) -> Result<Done, Error> {
    let existing = to.objects.twin(source);
    if let Some(flaw) = &source.kind.flaw {
        return Done::failed(source, existing, Failure::refused(flaw));
    }
    if !to.serves(&source.kind) {
        let (kind, version) = (&source.kind.name, source.kind.api_version());
        let why = match to.objects.failure(&source.kind) {
            Some(why) => format!("the other cluster does not list {kind}: {why}"),
            None => format!("the other cluster does not serve {kind} in {version}"),
        };
        // Its pods' workloads are left to it, so a failover would stop a database and start none.
        return match source.kind.origin == Origin::Shipped && source.kind.is_workload() {
            true => Done::failed(source, existing, Failure::refused(why)),
            false => Ok(Done::skip(source, &why)),
        };
    }
    if task.is_back() && !source.kind.namespaced {
        let mut done = Done::skip(source, NOT_BACK);
        if is_as_copied(task, source) && existing.is_some() {
            done.change = Change::new(source, Verb::Unchanged, Vec::new());
        }
        return Ok(done);
    }
    let mut done = put(task, source, existing).await?;
    if let (Some(time), Some(twin), false) = (cron::last_run(source), &done.object, task.is_plan())
    {
        match cron::advance(&task.route.to, twin, time).await {
            // The rights that 0.2 installed lack this one.
            Err(error) if error.code() == Some(403) => done
                .change
                .notes
                .push(format!("it may repeat its last run: {error}")),
            Err(error) => return Done::failed(source, existing, error.into()),
            Ok(()) => {}
        }
    }
    Ok(done)
}

async fn link_owners(
    task: Task<'_>,
    from: &Side,
    to: &Side,
    copied: &[&Object],
    changes: &mut [Change],
) -> Result<(), Error> {
    for change in changes {
        let name = &change.object;
        let claim = from.objects.get(CLAIM, &name.namespace, &name.name);
        let Some(claim) = claim.filter(|claim| claim.full_name() == *name) else {
            continue;
        };
        // An original keeps its own owners.
        let is_ours = change.verb == Verb::Create || (!task.is_back() && change.verb != Verb::Skip);
        if !is_ours || change.error.is_some() {
            continue;
        }
        match volumes::link_owners(task, claim, copied, &to.objects).await {
            Ok(false) => {}
            Ok(true) => {
                change.verb = change.verb.min(Verb::Update);
                change.notes.push("owners set".to_owned());
            }
            Err(error) => *change = Change::failed(claim, Verb::Update, Failure::from(error))?,
        }
    }
    Ok(())
}
