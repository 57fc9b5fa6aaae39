//! A test failover: starts the applications of a point in new namespaces, on clones. The source and the protection are not touched.
//!
//! Every step can be repeated. Deleting the namespaces deletes the clones.

use super::course;
use super::record::Record;
use crate::events::some_of;
use crate::far::points;
use crate::site::{Site, namespace_of};
use crate::workers::subject;
use isthmus_api::{CloneVolume, NewVolume, endpoints};
use isthmus_applications::Selection;
use isthmus_applications::claims;
use isthmus_applications::copy::{Direction, Route, Stamp};
use isthmus_applications::points::Store;
use isthmus_applications::scale::{self, Scope, Wish};
use isthmus_resources::action::{ActionStage, FarProgress};
use isthmus_resources::{Action, Error, MigrationSchedule, marks, times};
use k8s_openapi::api::core::v1::Namespace;
use kube::ResourceExt;
use std::collections::BTreeMap;

/// Carries the action out, and ends it unless a trouble may pass.
pub async fn run(site: &Site, record: &Record) -> Result<(), Error> {
    let age = record
        .action
        .creation_timestamp()
        .map(|it| times::now().duration_since(it.0).unsigned_abs());
    match start(site, record).await {
        Ok(note) => {
            let end = |action: &mut Action| {
                course::progress_mut(action).warnings = vec![note.clone()];
                action.status.stage = ActionStage::ScaleUpDestination;
                course::succeed(action, false);
            };
            record.commit(end).await
        }
        Err(error)
            if error.is_passing() && age.is_some_and(|it| it < site.options.stop_timeout) =>
        {
            record
                .say(&format!("trying again: {error}"))
                .await
                .and(Err(error))
        }
        Err(error) => {
            record
                .commit(|action| course::fail(action, &error.to_string()))
                .await
        }
    }
}

/// Returns what to tell the user.
async fn start(site: &Site, record: &Record) -> Result<String, Error> {
    let (action, here) = (&record.action, &site.cluster);
    let (uid, parameter) = (
        action.uid().unwrap_or_default(),
        &action.spec.action_parameter.failover_parameter,
    );
    if action.spec.schedule().is_empty() || parameter.test_namespace.is_empty() {
        return Err(Error::Refused(
            "a testFailover needs migrationScheduleReference and testNamespace".to_owned(),
        ));
    }
    let copy: MigrationSchedule = here
        .within(&namespace_of(action))
        .get(action.spec.schedule())
        .await?;
    let far = copy.status.far.as_ref().filter(|_| copy.is_static_copy());
    let far = far.ok_or_else(|| Error::Refused("a test failover runs at the destination of an asynchronous pair, after its first migration".to_owned()))?;
    let far = &mut far.for_point(parameter.point);
    let protection = points::observe(site, &copy, far).await?;
    let number = course::progress(action)
        .far
        .and_then(|it| it.point)
        .or(parameter.point);
    let point = points::usable(
        far,
        protection.as_ref(),
        number.filter(|_| protection.is_some() || parameter.point.is_some()),
    )?;
    let progress = FarProgress {
        protection: far.protection.clone(),
        point: Some(point.number),
    };
    record
        .commit(|action| course::progress_mut(action).far = Some(progress.clone()))
        .await?;

    let selection = site.selection(&copy, &copy.namespaces())?;
    let capture = Store::open(here, &copy).await?.load(&point).await?;
    let namespaces = test_namespaces(site, &selection, &parameter.test_namespace, &uid).await?;
    let originals = capture.claims(&selection);
    let clone_of = |handle: &str| {
        format!(
            "test-{:.32}",
            blake3::hash(format!("{uid} {handle}").as_bytes())
                .to_hex()
                .as_str()
        )
    };
    let clones = BTreeMap::from_iter(
        originals
            .iter()
            .map(|it| (it.persistent_volume.clone(), clone_of(&it.handle))),
    );
    let (capture, left_out) = capture.for_test(&namespaces, &clones, (marks::TEST_FAILOVER, &uid));
    let mut selection = Selection {
        namespaces: namespaces.into_values().collect(),
        ..selection
    };
    selection.spec.purge_deleted_resources = false;
    let undo = format!(
        "kubectl delete namespace {}",
        selection.namespaces.join(" ")
    );

    let started = async {
        // In this direction the workloads arrive stopped, and nothing is marked as a migration's copy.
        let route = Route {
            from: here.clone(),
            to: here.clone(),
            to_admin: None,
            direction: Direction::Back,
        };
        let stamp = Stamp {
            migration: action.name_any(),
            namespace: namespace_of(action),
            time: times::now(),
        };
        let changes = capture.copy(&route, &selection, Some(&stamp)).await?;
        claims::make_disposable(here, &capture.claims(&selection), &selection.driver).await?;
        let failed = Vec::from_iter(
            changes
                .iter()
                .filter_map(|it| Some(format!("{}: {}", it.object, it.error.as_ref()?))),
        );
        if !failed.is_empty() {
            return Err(Error::Refused(some_of(&failed)));
        }
        let existing = site.storage.volumes().await?;
        let snapshot = protection
            .iter()
            .flat_map(|it| &it.points)
            .find(|it| it.number.cast_signed() == point.number);
        for claim in originals
            .iter()
            .filter(|it| !existing.contains_key(&clone_of(&it.handle)))
        {
            let clone = CloneVolume {
                name: clone_of(&claim.handle),
                from_snapshot: snapshot.map(|it| it.snapshot.clone()).unwrap_or_default(),
                from_volume: Some(claim.handle.clone()),
                reason: subject(action),
                ..CloneVolume::default()
            };
            site.storage
                .call(endpoints::create_volume(&NewVolume::Clone(clone)))
                .await?;
        }
        for step in scale::plan(
            here,
            &selection,
            &Wish::Start { stopped_by: None },
            Scope::All,
        )
        .await?
        {
            step.apply(here)
                .await
                .map_err(|error| error.about(&step.object))?;
        }
        Ok(())
    };
    started
        .await
        .map_err(|error| error.about(format!("the test did not start (clean up with `{undo}`)")))?;
    let without = match left_out.is_empty() {
        true => String::new(),
        false => format!(", without {}, which can't be stopped", some_of(&left_out)),
    };
    Ok(format!(
        "the test runs on clones of {point}{without}; end it with `{undo}`"
    ))
}

/// The new name of each namespace. None of them may exist, unless this action has made it.
async fn test_namespaces(
    site: &Site,
    selection: &Selection,
    name: &str,
    uid: &str,
) -> Result<BTreeMap<String, String>, Error> {
    let mut names = BTreeMap::new();
    for original in &selection.namespaces {
        let name = match selection.namespaces.len() {
            1 => name.to_owned(),
            _ => format!("{name}-{original}"),
        };
        let is_name = name.len() <= 63
            && name
                .bytes()
                .all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || it == b'-');
        if !is_name {
            return Err(Error::Refused(format!(
                "{name:.70} is not a valid namespace name: use up to 63 of a-z 0-9 -"
            )));
        }
        let existing = site.cluster.all::<Namespace>().get_opt(&name).await?;
        if existing.is_some_and(|it| marks::get(&it, marks::TEST_FAILOVER) != Some(uid)) {
            return Err(Error::Refused(format!(
                "namespace {name} exists; a test failover needs a new one"
            )));
        }
        names.insert(original.clone(), name);
    }
    Ok(names)
}
