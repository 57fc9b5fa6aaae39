//! Carrying out one migration. Copying is idempotent, so a restarted operator begins it again.

mod far;
mod quiescing;

use crate::controller::{Next, Reconciler};
use crate::events::{self, Severity, some_of};
use crate::far::peers;
use crate::site::{Site, namespace_of, static_copy};
use isthmus_api::SyncStatus;
use isthmus_applications::copy::{self, Change, Direction, Route, Stamp, Verb};
use isthmus_applications::{Selection, claims};
use isthmus_resources::cluster::{edit_status, list, word};
use isthmus_resources::kind::Kind;
use isthmus_resources::migration::{
    MigrationSpec, MigrationStage, MigrationState, MigrationStatus, MigrationSummary, Omission,
    ResourceInfo, VolumeInfo,
};
use isthmus_resources::{Error, Migration, MigrationSchedule, marks, times};
use jiff::Timestamp;
use kube::ResourceExt;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a migration keeps trying while a cluster does not answer.
const PATIENCE: Duration = Duration::from_secs(30);
/// Objects, and volumes, that a status lists: it must fit into etcd's 1.5 MiB. Failed ones come first.
const LISTED_MAX: usize = 1500;
const OMISSIONS_LISTED_MAX: usize = 300;
const REASON_CHARACTERS_MAX: usize = 400;

/// Runs a migration to its end. Deleting the object cancels it.
pub struct Worker {
    site: Arc<Site>,
    /// With a status that may not be saved yet.
    migration: Option<Migration>,
    deadline: Instant,
}

impl Worker {
    pub fn new(site: Arc<Site>, _: &Migration) -> Worker {
        Worker {
            site,
            migration: None,
            deadline: Instant::now() + PATIENCE,
        }
    }
}

impl Reconciler for Worker {
    type Object = Migration;

    fn is_idle(&self, migration: &Migration) -> bool {
        migration.status.stage == MigrationStage::Final
    }

    async fn reconcile(&mut self, stored: Migration) -> Result<Next, Error> {
        let (site, migration) = (&self.site, self.migration.get_or_insert(stored));
        if migration.status.stage != MigrationStage::Final {
            match migrate(site, migration).await {
                Ok(()) => {}
                Err(error) if error.is_passing() && Instant::now() < self.deadline => {
                    return Err(error);
                }
                Err(error) => {
                    migration.status.status = MigrationState::Failed;
                    migration.status.reason = error.to_string();
                }
            }
            finish(migration);
        }
        save(site, migration).await?;
        let MigrationStatus { status, reason, .. } = &migration.status;
        let text = match reason.as_str() {
            "" => "Migration completed successfully",
            reason => reason,
        };
        let severity = Severity::unless(reason.is_empty());
        events::record(&site.cluster, migration, severity, &word(status), text).await;
        Ok(Next::Done)
    }
}

async fn migrate(site: &Arc<Site>, migration: &mut Migration) -> Result<(), Error> {
    quiescing::recover(site, migration).await?;
    let (namespace, spec) = (namespace_of(migration), migration.spec.clone());
    check_supported(&spec)?;
    site.check_namespaces(&namespace, &spec.namespaces)?;
    let (route, far) = route(site, migration).await?;
    let selection = Selection::resolve(&route.from, &spec, &site.options.driver_name).await?;
    site.check_namespaces(&namespace, &selection.namespaces)?;
    check_allowed(site, migration, &route).await?;

    migration.status = MigrationStatus {
        stage: MigrationStage::Volumes,
        status: MigrationState::InProgress,
        ..MigrationStatus::default()
    };
    let capture = match &far {
        Some(storage) => Some(far::send(site, migration, &route, &selection, storage).await?),
        None => check_volumes(site, migration, &route, &selection)
            .await
            .map(|()| None)?,
    };
    migration.status.volume_migration_finish_timestamp = Some(times::now());
    migration.status.stage = MigrationStage::Applications;
    save(site, migration).await?;
    if quiescing::has_rules(migration) || far.is_some() {
        quiescing::check_not_suspended(site, migration).await?;
        check_allowed(site, migration, &route).await?;
    }

    if spec.start_applications {
        // Once the copies run, tidying up here must not delete their volumes.
        claims::retain(&route.from, &claims::list(&route.from, &selection).await?).await?;
    }
    let stamp = Stamp {
        migration: migration.name_any(),
        namespace,
        time: times::now(),
    };
    let changes = match capture {
        Some(capture) => capture.copy(&route, &selection, Some(&stamp)).await?,
        None => copy::run(&route, &selection, &stamp).await?,
    };
    if route.direction == Direction::Back && changes.iter().all(|it| it.error.is_none()) {
        copy::mark_as_copies(&route.from, &selection).await?;
    }
    note_changes(&mut migration.status, &changes);
    note_lost_claims(site, migration, &changes).await
}

/// Warns of the claims that the schedule's last migration has copied, and that this one has not found.
async fn note_lost_claims(
    site: &Site,
    migration: &mut Migration,
    changes: &[Change],
) -> Result<(), Error> {
    let Some(schedule) = marks::get(migration, marks::SCHEDULE_NAME) else {
        return Ok(());
    };
    let mut earlier = list(&site.cluster.within::<Migration>(&namespace_of(migration))).await?;
    earlier.retain(|it| {
        marks::get(it, marks::SCHEDULE_NAME) == Some(schedule)
            && matches!(
                it.status.status,
                MigrationState::Successful | MigrationState::PartialSuccess
            )
    });
    let last = earlier.iter().max_by_key(|it| it.status.finish_timestamp);
    let found = BTreeSet::from_iter(
        (changes.iter().filter(|it| it.verb != Verb::Purge))
            .map(|it| (&it.object.kind, &it.object.namespace, &it.object.name)),
    );
    let lost = last
        .iter()
        .flat_map(|it| &it.status.resources)
        .filter(|it| {
            it.kind == "PersistentVolumeClaim"
                && it.status != MigrationState::Purged
                && !found.contains(&(&it.kind, &it.namespace, &it.name))
        });
    let lost = Vec::from_iter(lost.map(|it| format!("{}/{}", it.namespace, it.name)));
    if !lost.is_empty() {
        let (reason, lost) = (&mut migration.status.reason, some_of(&lost));
        let warning = format!(
            "since the last migration, the application has lost the claims {lost}. {reason}"
        );
        warning.trim_end_matches([' ', '.']).clone_into(reason);
    }
    Ok(())
}

/// Fails unless each volume is in sync, if the migration asks for that. Its rules run before and after.
async fn check_volumes(
    site: &Arc<Site>,
    migration: &mut Migration,
    route: &Route,
    selection: &Selection,
) -> Result<(), Error> {
    let includes_volumes = migration.spec.include_volumes;
    if includes_volumes && !quiescing::has_rules(migration) {
        save(site, migration).await?;
    }
    let checked = async {
        match includes_volumes {
            true => volumes(site, route, selection).await,
            false => Ok(Vec::new()),
        }
    };
    migration.status.volumes = quiescing::around(site, migration, selection, checked).await?;
    let mut all = migration.status.volumes.iter();
    match all.find(|volume| volume.status == MigrationState::Failed) {
        Some(failed) => Err(Error::Refused(failed.reason.clone())),
        None => Ok(()),
    }
}

fn check_supported(spec: &MigrationSpec) -> Result<(), Error> {
    if !spec.transform_specs.is_empty() {
        return Err(Error::Refused(
            "Isthmus does not support transformSpecs; remove it".to_owned(),
        ));
    }
    if spec.namespaces.is_empty()
        && spec.namespace_selectors.is_empty()
        && !spec.cluster_pair.is_empty()
    {
        return Err(Error::Refused(
            "nothing to migrate: set namespaces or namespaceSelectors".to_owned(),
        ));
    }
    Ok(())
}

/// Its clusters, and the ID of the paired one's storage cluster if that is another.
async fn route(site: &Site, migration: &Migration) -> Result<(Route, Option<String>), Error> {
    let MigrationSpec {
        cluster_pair,
        admin_cluster_pair,
        ..
    } = &migration.spec;
    let own = site.cluster.clone();
    let paired = own.paired(&namespace_of(migration), cluster_pair).await?;
    let pair = own
        .within(&namespace_of(migration))
        .get(cluster_pair)
        .await?;
    let far = peers::other_storage(site, &pair, &paired).await?;
    if marks::is_set(migration, marks::REVERSE) {
        let route = Route {
            from: paired,
            to: own,
            to_admin: None,
            direction: Direction::Back,
        };
        return Ok((route, far));
    }
    let to_admin = match admin_cluster_pair.as_str() {
        "" => None,
        pair => Some(own.paired(&site.options.admin_namespace, pair).await?),
    };
    let route = Route {
        from: own,
        to: paired,
        to_admin,
        direction: Direction::Forward,
    };
    Ok((route, far))
}

/// After a failover the destination has the newer objects, even while its workloads are stopped.
async fn check_allowed(site: &Site, migration: &Migration, route: &Route) -> Result<(), Error> {
    let refuse = |why: &str| Err(Error::Refused(why.to_owned()));
    if marks::get(migration, marks::LAST_MILE).is_some() {
        return Ok(());
    }
    if site.is_inactive() {
        return refuse("Failing migration since local clusterdomain is inactive");
    }
    if let Some(name) = marks::get(migration, marks::SCHEDULE_NAME) {
        let mut schedule = MigrationSchedule::named(name);
        schedule.metadata.namespace = migration.namespace();
        let copy = static_copy(&route.to, &schedule).await?;
        if copy.is_some_and(|copy| copy.status.application_activated) {
            return refuse("migrated applications are active on remote cluster");
        }
    }
    Ok(())
}

/// The data needs no copying, but it must be at both sites.
async fn volumes(
    site: &Site,
    route: &Route,
    selection: &Selection,
) -> Result<Vec<VolumeInfo>, Error> {
    let claims = claims::list(&route.from, selection).await?;
    let stored = site.storage.volumes().await?;
    let examined = claims.into_iter().map(|claim| {
        let handle = &claim.handle;
        let flaw = match stored.get(handle) {
            None => Some(format!("the storage has no volume {handle}")),
            Some(volume) if volume.sync_status != SyncStatus::InSync => Some(format!(
                "volume {handle} is {}; see `domain-ctl status`",
                volume.sync_status.as_str()
            )),
            Some(volume)
                if volume
                    .replicas
                    .windows(2)
                    .all(|pair| pair[0].domain == pair[1].domain) =>
            {
                Some(format!(
                    "volume {handle} has replicas at one site only; add one at the other"
                ))
            }
            Some(_) => None,
        };
        VolumeInfo {
            persistent_volume_claim: claim.name,
            namespace: claim.namespace,
            volume: claim.persistent_volume,
            status: if flaw.is_some() {
                MigrationState::Failed
            } else {
                MigrationState::Successful
            },
            bytes_total: 0,
            reason: flaw.unwrap_or_else(|| "Volume is in sync at both sites".to_owned()),
        }
    });
    Ok(examined.collect())
}

fn note_changes(status: &mut MigrationStatus, changes: &[Change]) {
    let is_skipped = |change: &&Change| matches!(change.verb, Verb::Skip) && change.error.is_none();
    let (skipped, mut done): (Vec<&Change>, Vec<&Change>) = changes.iter().partition(is_skipped);
    done.retain(|change| !change.is_groundwork() || change.error.is_some());
    status.resources = done.iter().map(|change| resource(change)).collect();
    status.left_out = skipped
        .iter()
        .take(OMISSIONS_LISTED_MAX)
        .map(|change| omission(change))
        .collect();
    status.resource_migration_finish_timestamp = Some(times::now());
    let failed: Vec<(&Change, &String)> = (done.iter())
        .filter_map(|change| Some((*change, change.error.as_ref()?)))
        .collect();
    (status.status, status.reason) = match (failed.first(), skipped.first()) {
        (Some((first, why)), _) => (
            MigrationState::PartialSuccess,
            format!(
                "{} of {} objects failed, such as {}: {why}",
                failed.len(),
                done.len(),
                first.object
            ),
        ),
        (None, Some(first)) => (
            MigrationState::Successful,
            match (&first.object, first.notes.join("; "), skipped.len() - 1) {
                (object, why, 0) => format!("left out {object}: {why}"),
                (object, why, more) => {
                    let others =
                        Vec::from_iter(skipped[1..].iter().map(|it| it.object.to_string()));
                    format!(
                        "left out {object} and {more} more; of the first: {why}. The others, with reasons in status.leftOut: {}",
                        some_of(&others)
                    )
                }
            },
        ),
        (None, None) => (MigrationState::Successful, String::new()),
    };
}

fn omission(change: &Change) -> Omission {
    let ResourceInfo {
        name,
        namespace,
        group,
        kind,
        ..
    } = resource(change);
    let reason = change
        .notes
        .join("; ")
        .chars()
        .take(REASON_CHARACTERS_MAX)
        .collect();
    Omission {
        name,
        namespace,
        group,
        kind,
        reason,
    }
}

fn resource(change: &Change) -> ResourceInfo {
    let (status, reason) = match (&change.error, &change.verb) {
        (Some(why), _) => (
            MigrationState::Failed,
            format!("Error applying resource: {why}"),
        ),
        (None, Verb::Purge) => (
            MigrationState::Purged,
            "Resource purged successfully".to_owned(),
        ),
        (None, _) => (
            MigrationState::Successful,
            "Resource migrated successfully".to_owned(),
        ),
    };
    let object = change.object.clone();
    ResourceInfo {
        name: object.name,
        namespace: object.namespace,
        group: if object.group.is_empty() {
            "core".to_owned()
        } else {
            object.group
        },
        version: object.version,
        kind: object.kind,
        status,
        reason: reason.chars().take(REASON_CHARACTERS_MAX).collect(),
        transformed_by: String::new(),
    }
}

fn finish(migration: &mut Migration) {
    let created = migration.creation_timestamp().map(|time| time.0);
    let status = &mut migration.status;
    let count = |states: &mut dyn Iterator<Item = MigrationState>| {
        states.fold((0, 0), |(all, good), state| match state {
            MigrationState::Purged => (all, good),
            MigrationState::Successful => (all + 1, good + 1),
            _ => (all + 1, good),
        })
    };
    let between = |from: Option<Timestamp>, to: Option<Timestamp>| match from.zip(to) {
        Some((from, to)) => times::duration(to.duration_since(from)),
        None => "NA".to_owned(),
    };
    let volumes = count(&mut status.volumes.iter().map(|volume| volume.status));
    let resources = count(&mut status.resources.iter().map(|resource| resource.status));
    let checked = status.volume_migration_finish_timestamp;
    status.summary = Some(MigrationSummary {
        total_number_of_volumes: volumes.0,
        num_of_migrated_volumes: volumes.1,
        total_number_of_resources: resources.0,
        num_of_migrated_resources: resources.1,
        total_bytes_migrated: status
            .summary
            .as_ref()
            .map_or(0, |it| it.total_bytes_migrated),
        elapsed_time_for_volume_migration: between(created, checked),
        elapsed_time_for_resource_migration: between(
            checked,
            status.resource_migration_finish_timestamp,
        ),
    });
    status.stage = MigrationStage::Final;
    status.finish_timestamp = Some(times::now());
}

async fn save(site: &Site, migration: &Migration) -> Result<(), Error> {
    let mut status = migration.status.clone();
    status
        .resources
        .sort_by_key(|it| it.status != MigrationState::Failed);
    status.resources.truncate(LISTED_MAX);
    status
        .volumes
        .sort_by_key(|it| it.status != MigrationState::Failed);
    status.volumes.truncate(LISTED_MAX);
    let api = site.cluster.within::<Migration>(&namespace_of(migration));
    edit_status(&api, &migration.name_any(), |stored| {
        stored.status = status.clone()
    })
    .await?;
    Ok(())
}
