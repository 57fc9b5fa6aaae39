//! Bringing one object up to date in the other cluster.

use super::arrival::{Arrival, HEALTH_PORT, is_as_copied, is_copy_of, needs_replacement};
use super::change::{Change, Failure, Verb};
use super::survey::{Task, started};
use super::{receipts, removal};
use crate::collect::is_selected_subject;
use crate::kinds::{CLAIM, VOLUME};
use crate::object::Object;
use crate::portable::HASH;
use crate::selection::is_skipped;
use crate::store::{self, CONFLICTS_MAX};
use crate::{machines, workload};
use isthmus_resources::Error;
use isthmus_resources::marks::STOPPED_BY;
use std::time::Duration;

/// The pause after the API server asked for fewer requests.
const BUSY_PAUSE: Duration = Duration::from_secs(1);

/// A change, and the object as it is afterwards, if that is known.
pub(super) struct Done {
    pub change: Change,
    pub object: Option<Object>,
}

impl Done {
    pub fn skip(object: &Object, why: &str) -> Done {
        Done {
            change: Change::skip(object, why),
            object: None,
        }
    }

    pub fn failed(
        source: &Object,
        existing: Option<&Object>,
        failure: Failure,
    ) -> Result<Done, Error> {
        let verb = existing.map_or(Verb::Create, |_| Verb::Update);
        Ok(Done {
            change: Change::failed(source, verb, failure)?,
            object: None,
        })
    }
}

/// [`try_put`], with the object's own failure as part of the change.
pub(super) async fn put(
    task: Task<'_>,
    source: &Object,
    existing: Option<&Object>,
) -> Result<Done, Error> {
    let outcome = try_put(task, source, existing).await;
    outcome.or_else(|failure| Done::failed(source, existing, failure))
}

/// Creates or updates the twin of `source`. After a conflict it reads again and decides anew.
pub(super) async fn try_put(
    task: Task<'_>,
    source: &Object,
    existing: Option<&Object>,
) -> Result<Done, Failure> {
    let mut existing = existing.cloned();
    let mut conflicts = 0;
    loop {
        let outcome = match &existing {
            None => create(task, Arrival::fresh(task, source), Verb::Create).await,
            Some(existing) => update(task, source, existing).await,
        };
        match outcome.as_ref().err().and_then(Failure::code) {
            Some(429) if conflicts < CONFLICTS_MAX => tokio::time::sleep(BUSY_PAUSE).await,
            Some(409) if conflicts < CONFLICTS_MAX => {}
            Some(404) if conflicts < CONFLICTS_MAX && existing.is_some() => {}
            _ => return outcome,
        }
        conflicts += 1;
        existing = store::refresh(task.target(&source.kind), source).await?;
    }
}

/// Why an object of the cluster that is written must stay as it is.
pub(super) fn protection(
    task: Task<'_>,
    source: &Object,
    existing: &Object,
) -> Option<&'static str> {
    let is_admitted = || {
        let mut original = existing.clone();
        original.is_needed |= source.is_needed && !task.selection.has_labels(source);
        task.selection.admits(&original)
    };
    if is_skipped(existing) {
        Some("in the other cluster it is marked skip-resource, so it is left as it is")
    } else if task.is_back() && existing.kind.namespaced && !is_admitted() {
        Some("the selectors leave out its original, so that is left as it is")
    } else {
        None
    }
}

/// Whether a copy has nothing to tell its original, which may well be newer.
fn brings_nothing(task: Task<'_>, copy: &Object, original: &Object) -> bool {
    let volume = ["spec", "volumeName"];
    task.is_back()
        && !original.is_being_deleted()
        && (copy.id() != CLAIM || copy.at(&volume) == original.at(&volume))
        && is_as_copied(task, copy)
        // After a failover to a point, the original's later changes belong to writes that the volumes no longer have.
        && (task.capture.is_none() || [CLAIM, VOLUME].contains(&copy.id()) || is_copy_of(task, copy, original))
}

async fn create(task: Task<'_>, mut arrival: Arrival, verb: Verb) -> Result<Done, Failure> {
    let mut object = None;
    if let Some(stamp) = task.stamp {
        arrival.stamp(task, stamp);
        check_switches_stay(task, &arrival.object).await?;
        let target = task.target(&arrival.object.kind);
        let written = match store::create(target, &arrival.object).await {
            // Only the cluster's own load balancer uses this port, so any other will do.
            Err(error) if error.to_string().contains("requested HealthCheck NodePort") => {
                arrival.object.remove(HEALTH_PORT);
                let note = "healthCheckNodePort is taken, so it gets another one";
                arrival.notes.push(note.to_owned());
                store::create(target, &arrival.object).await?
            }
            created => created?,
        };
        object = Some(with_status(task, written, &arrival.object).await?);
    }
    let change = Change::new(&arrival.object, verb, arrival.notes);
    Ok(Done { change, object })
}

/// The API server drops a field that the kind's schema lacks, and a webhook may change one. The copy would then run.
async fn check_switches_stay(task: Task<'_>, object: &Object) -> Result<(), Failure> {
    if !object.kind.is_registered() || !object.kind.is_workload() {
        return Ok(());
    }
    let stored = store::preview(task.target(&object.kind), object).await?;
    let mut paths = object.kind.switches.iter().map(|it| &it.path);
    match paths.find(|path| {
        path[0] != "status" && !object.at(path).is_null() && stored.at(path) != object.at(path)
    }) {
        None => Ok(()),
        Some(path) => Err(Failure::refused(format!(
            "it can't be stopped, because the other cluster drops or changes its field {}; name another one in an ApplicationRegistration",
            path.join(".")
        ))),
    }
}

async fn update(task: Task<'_>, source: &Object, existing: &Object) -> Result<Done, Failure> {
    if let Some(why) = protection(task, source, existing) {
        return Ok(Done::skip(source, why));
    }
    if workload::is_activated(existing) {
        return Err(Failure::Run(started(existing)));
    }
    let handle = ["spec", "csi", "volumeHandle"];
    if source.id() == VOLUME && existing.at(&handle) != source.at(&handle) {
        return Err(Failure::refused("another volume took its name meanwhile"));
    }
    // Written onto itself, an original is only stopped.
    let original;
    let source = if brings_nothing(task, source, existing) {
        original = machines::with_mark_of(existing, source);
        &original
    } else {
        source
    };
    if existing.is_being_deleted() || needs_replacement(source, existing) {
        return replace(task, source, existing, None).await;
    }
    let done = |verb, notes, object: &Object| Done {
        change: Change::new(source, verb, notes),
        object: Some(object.clone()),
    };
    let mut arrival = Arrival::onto(task, source, existing);
    let takes_subjects =
        source.id() == "ClusterRoleBinding" && source.at(&["roleRef"]) == existing.at(&["roleRef"]);
    // A restore has applied its replace policy already.
    let may_replace = task.restore.is_some() && source.id() != "ClusterRoleBinding";
    let is_foreign = !source.kind.namespaced
        && source.id() != VOLUME
        && !task.has_written(existing)
        && !may_replace;
    let is_same = arrival.object.body == existing.body;
    if is_foreign && !takes_subjects && (!is_same || source.id() == "ClusterRoleBinding") {
        let why = "the other cluster has its own, which differs and is left as it is";
        return Ok(Done::skip(source, why));
    }
    // After a failback, a changed copy equals its original again. The next failback must know that from the hash.
    let needs_hash = task.makes_copies()
        && source.kind.namespaced
        && existing.annotation(HASH) != Some(arrival.hash.as_str());
    if is_same && !needs_hash {
        return Ok(done(Verb::Unchanged, Vec::new(), existing));
    }
    if source.id() == "ClusterRoleBinding" && !takes_subjects {
        let mut subjects = existing.items(&["subjects"]).iter();
        if !subjects.all(|subject| is_selected_subject(subject, task.selection)) {
            return Err(Failure::refused(
                "it names another role in the other cluster, and other namespaces use it there; delete it there",
            ));
        }
    }
    let Some(stamp) = task.stamp else {
        return Ok(done(Verb::Update, arrival.notes, existing));
    };
    // If the source is as it was, the difference may be a default of the other cluster. Without a new time in it, the
    // update then stores nothing.
    if existing.annotation(HASH) != Some(arrival.hash.as_str()) {
        arrival.stamp(task, stamp);
    }
    match store::replace(task.target(&source.kind), &arrival.object).await {
        Ok(written) => {
            let written = with_status(task, written, &arrival.object).await?;
            Ok(if written.version() == existing.version() {
                done(Verb::Unchanged, Vec::new(), &written)
            } else {
                done(Verb::Update, arrival.notes, &written)
            })
        }
        Err(error) if is_immutable(source, &error) => {
            replace(task, source, existing, Some(error)).await
        }
        Err(error) => Err(error.into()),
    }
}

fn is_immutable(source: &Object, error: &Error) -> bool {
    match error.code() {
        Some(422) => !error.to_string().contains("already allocated"),
        // Admission refuses to grow a claim whose class does not allow it.
        Some(403) => source.id() == CLAIM,
        _ => false,
    }
}

/// Deletes the object and makes it again.
async fn replace(
    task: Task<'_>,
    source: &Object,
    existing: &Object,
    refusal: Option<Error>,
) -> Result<Done, Failure> {
    let must_stay = match source.id() {
        VOLUME => true,
        // A restore at the destination gives a claim another volume. The original's volume is retained.
        CLAIM if task.is_back() => {
            !needs_replacement(source, existing)
                || !receipts::has_reached(&task.route.from, existing).await?
        }
        CLAIM => !task.has_written(existing),
        _ => false,
    };
    if must_stay {
        let why = if existing.is_being_deleted() {
            "it is being deleted in the other cluster; try again when it is gone".to_owned()
        } else {
            format!(
                "in the other cluster it is bound to volume {}, which may hold other data; \
                 give that volume the reclaim policy Retain and delete the claim there",
                existing.text(&["spec", "volumeName"])
            )
        };
        return Err(refusal.map_or_else(|| Failure::refused(why), Failure::Object));
    }
    // Deleting a live hub's object could destroy the cluster or machines that it stands for.
    if task.restore.is_some()
        && source.kind.is_custom()
        && !existing.items(crate::finalizers::FINALIZERS).is_empty()
    {
        let why = refusal.map_or("it is being deleted".to_owned(), |it| it.to_string());
        return Err(Failure::refused(format!(
            "it can't be changed in place ({why}), and a restore runs no finalizers; delete it yourself"
        )));
    }
    let mut arrival = Arrival::fresh(task, source);
    let kept: [&[&str]; 3] = [
        &["metadata", "ownerReferences"],
        &["metadata", "annotations", STOPPED_BY],
        &["spec", "loadBalancerIP"],
    ];
    for path in kept {
        if !existing.at(path).is_null() && arrival.object.at(path).is_null() {
            arrival.object.set(path, existing.at(path).clone());
        }
    }
    let note = "deleted and recreated: it can't be changed in place";
    arrival.notes.push(note.to_owned());
    if !task.is_plan() {
        let trial = without_held_addresses(&arrival.object, existing);
        store::rehearse(task.target(&source.kind), &trial).await?;
        removal::remove(task, existing).await?;
        removal::await_gone(task, existing).await?;
    }
    create(task, arrival, Verb::Update).await
}

/// A trial must not fail over what the deletion will free.
fn without_held_addresses(object: &Object, existing: &Object) -> Object {
    let mut trial = object.clone();
    if object.id() == "Service" {
        let held = existing.items(&["spec", "ports"]);
        for port in trial.items_mut(&["spec", "ports"]) {
            if (held.iter()).any(|old| old.get("nodePort") == port.get("nodePort")) {
                port.remove("nodePort");
            }
        }
        for field in ["clusterIP", "clusterIPs", "healthCheckNodePort"] {
            if object.at(&["spec", field]) == existing.at(&["spec", field]) {
                trial.remove(&["spec", field]);
            }
        }
    }
    trial
}

/// A kind with a status subresource takes the status only there.
async fn with_status(
    task: Task<'_>,
    mut written: Object,
    wanted: &Object,
) -> Result<Object, Error> {
    let status = wanted.at(&["status"]);
    if !wanted.kind.keep_status || status.is_null() || written.at(&["status"]) == status {
        return Ok(written);
    }
    written.set(&["status"], status.clone());
    match store::replace_status(task.target(&wanted.kind), &written).await {
        // There is none: the schema dropped some fields.
        Err(error) if error.code() == Some(404) => Ok(written),
        outcome => outcome,
    }
}
