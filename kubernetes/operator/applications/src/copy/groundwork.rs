//! What must exist before an application's objects can: definitions, registrations, namespaces and storage classes.

use super::arrival::Arrival;
use super::change::{Change, Failure, Verb};
use super::survey::{Side, Task};
use crate::inventory::Inventory;
use crate::kinds::{Kind, Origin, VOLUME};
use crate::object::Object;
use crate::portable::portable;
use crate::selection::is_skipped;
use crate::store::{self, READERS, together};
use crate::{collect, inventory};
use futures_util::FutureExt;
use isthmus_resources::{Cluster, Error};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

pub(super) const NOT_BACK: &str =
    "a failback does not write cluster-scoped objects; apply it by hand if you need it";
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// A new definition gets 30 s to be served.
const LOOKS_MAX: usize = 120;

/// Makes what is missing. Kinds whose definitions were made count as served afterwards.
pub(super) async fn lay(task: Task<'_>, from: &Side, to: &mut Side) -> Result<Vec<Change>, Error> {
    let mut changes = Vec::new();
    let mut kinds = BTreeMap::new();
    for object in collect::objects(&from.objects, task.selection) {
        if object.kind.is_custom() {
            kinds.insert(object.id().to_owned(), Arc::clone(&object.kind));
        }
    }
    let mut registrations = BTreeSet::new();
    for kind in kinds.values() {
        if let Origin::Registered(name) = &kind.origin {
            registrations.insert(name.clone());
        }
        // The definitions of shipped kinds come with their own installers, which refuse ones that they have not made.
        if to.serves(kind) || to.objects.failure(kind).is_some() || kind.origin == Origin::Shipped {
            continue;
        }
        let name = format!("{}.{}", kind.plural, kind.group);
        let change = supply(task, &Kind::definition(), &name).await?;
        if matches!(&change, Some(made) if made.verb == Verb::Create && made.error.is_none()) {
            await_served(task, kind).await?;
            to.kinds.push(Arc::clone(kind));
        }
        changes.extend(change);
    }
    // Without its registration, the other cluster could not start a kind.
    for name in &registrations {
        changes.extend(supply(task, &Kind::application_registration(), name).await?);
    }
    let mut jobs = Vec::new();
    for source in from.objects.of("Namespace") {
        jobs.push(namespace(task, source).boxed());
    }
    changes.extend(together(READERS, jobs).await?.into_iter().flatten());
    let mut classes = BTreeSet::new();
    for (_, volume) in collect::claims(&from.objects, task.selection) {
        classes.extend(
            volume
                .ok()
                .map(|volume| volume.text(&["spec", "storageClassName"])),
        );
    }
    classes.remove("");
    for name in classes {
        changes.extend(supply(task, &Kind::storage_class(), name).await?);
    }
    Ok(changes)
}

/// The cluster-scoped objects that [`lay`] may need for these, as far as they can be read.
pub(super) async fn read(task: Task<'_>, from: &Side) -> Result<Inventory, Error> {
    let mut objects = collect::objects(&from.objects, task.selection);
    objects.extend(
        collect::claims(&from.objects, task.selection)
            .into_iter()
            .filter_map(|it| it.1.ok()),
    );
    read_for(&task.route.from, &objects).await
}

/// The definitions, registrations and storage classes of these objects and volumes.
pub(super) async fn read_for(cluster: &Cluster, objects: &[&Object]) -> Result<Inventory, Error> {
    let mut wanted = BTreeMap::new();
    let mut want =
        |kind: Arc<Kind>, name: &str| wanted.insert((kind.id.clone(), name.to_owned()), kind);
    for Object { kind, .. } in objects {
        if let Origin::Registered(name) = &kind.origin {
            want(Kind::application_registration(), name);
        }
        if kind.is_custom() && kind.origin != Origin::Shipped {
            want(
                Kind::definition(),
                &format!("{}.{}", kind.plural, kind.group),
            );
        }
    }
    for volume in objects.iter().filter(|it| it.id() == VOLUME) {
        want(
            Kind::storage_class(),
            volume.text(&["spec", "storageClassName"]),
        );
    }
    let mut found = Inventory::default();
    for ((_, name), kind) in wanted.iter().filter(|it| !it.0.1.is_empty()) {
        match store::get(cluster, kind, "", name).await {
            Err(error) if error.code() == Some(403) => {}
            object => object?.into_iter().for_each(|it| found.insert(it)),
        }
    }
    Ok(found)
}

/// Copies a cluster-scoped object if only `from` has it.
async fn supply(task: Task<'_>, kind: &Arc<Kind>, name: &str) -> Result<Option<Change>, Error> {
    let named = Object::new(kind, serde_json::json!({"metadata": {"name": name}}));
    match try_supply(task, &named).await {
        Ok(change) => Ok(change),
        Err(failure) => Change::failed(&named, Verb::Create, failure).map(Some),
    }
}

async fn try_supply(task: Task<'_>, named: &Object) -> Result<Option<Change>, Failure> {
    if store::refresh(task.admin(), named).await?.is_some() {
        return Ok(None);
    }
    let source = match task.capture {
        Some(capture) => capture.groundwork.twin(named).cloned(),
        None => store::refresh(&task.route.from, named).await?,
    };
    match source {
        None => Ok(None),
        Some(source) if task.is_back() => Ok(Some(Change::skip(&source, NOT_BACK))),
        Some(source) => create(task, &source).await,
    }
}

pub(super) async fn create(task: Task<'_>, source: &Object) -> Result<Option<Change>, Failure> {
    let mut arrival = Arrival::fresh(task, source);
    if let Some(stamp) = task.stamp {
        arrival.stamp(task, stamp);
        match store::create(task.admin(), &arrival.object).await {
            // Another migration was faster.
            Err(error) if error.code() == Some(409) => {}
            outcome => drop(outcome?),
        }
    }
    Ok(Some(Change::new(source, Verb::Create, arrival.notes)))
}

pub(super) async fn await_served(task: Task<'_>, kind: &Kind) -> Result<(), Error> {
    for _ in 0..LOOKS_MAX {
        if task.is_plan() {
            break;
        }
        match inventory::served(&task.route.to, vec![kind.clone()]).await {
            Ok(served) if !served.is_empty() => break,
            Err(error) if error.code() != Some(404) => return Err(error),
            _ => tokio::time::sleep(LOOK_EVERY).await,
        }
    }
    Ok(())
}

pub(super) async fn namespace(task: Task<'_>, source: &Object) -> Result<Option<Change>, Error> {
    let (verb, outcome) = match store::refresh(task.admin(), source).await {
        Ok(None) => (Verb::Create, create(task, source).await),
        Ok(Some(existing)) if task.is_back() || is_skipped(&existing) => return Ok(None),
        Ok(Some(existing)) => (Verb::Update, label(task, source, &existing).await),
        Err(error) => (Verb::Update, Err(error.into())),
    };
    match outcome {
        Ok(change) => Ok(change),
        // Whoever has rights only within a namespace was given it ready-made.
        Err(failure) if verb == Verb::Update && failure.code() == Some(403) => Ok(None),
        Err(failure) => Change::failed(source, verb, failure).map(Some),
    }
}

/// Adds labels and annotations. In a namespace that no migration made, those that exist keep their values.
async fn label(
    task: Task<'_>,
    source: &Object,
    existing: &Object,
) -> Result<Option<Change>, Failure> {
    let (wanted, _) = portable(source, task.selection);
    let add = |namespace: &mut Object| {
        for map in ["labels", "annotations"] {
            for (key, value) in wanted
                .at(&["metadata", map])
                .as_object()
                .into_iter()
                .flatten()
            {
                if task.has_written(namespace) || namespace.at(&["metadata", map, key]).is_null() {
                    namespace.set(&["metadata", map, key], value.clone());
                }
            }
        }
        Ok::<(), Error>(())
    };
    let mut after = existing.clone();
    add(&mut after)?;
    if after == *existing {
        return Ok(None);
    }
    if !task.is_plan() {
        store::edit(task.admin(), existing, &add).await?;
    }
    let notes = vec!["labels and annotations added".to_owned()];
    Ok(Some(Change::new(source, Verb::Update, notes)))
}
