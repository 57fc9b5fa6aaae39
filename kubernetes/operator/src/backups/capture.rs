//! Reads an application's objects, takes the snapshot of its volumes between its rules, and hands both to a storage job.

use super::moves::Moves;
use super::{admission, names, retention, sets, stored};
use crate::quiescing::{Quiesced, resume_after_restart};
use crate::site::{Site, namespace_of};
use crate::snapshots;
use crate::workers::LOOK_EVERY;
use isthmus_api::{
    BackupFiles, CreateBackup, CreateSnapshot, Job, Snapshot, SnapshotState, WorkOwner, endpoints,
};
use isthmus_applications::archive::{self, Archive};
use isthmus_applications::rules::{Names, Rules};
use isthmus_resources::backup::{
    BackupStatus, BackupVolumeInfo, ObjectOutcome, Outcome, SCHEDULE_NAME,
};
use isthmus_resources::cluster::{edit_status, list};
use isthmus_resources::migration::{MigrationStage as Stage, Omission};
use isthmus_resources::{ApplicationBackup, ApplicationBackupSchedule, Error, marks, times};
use jiff::Timestamp;
use kube::ResourceExt;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The application may be locked meanwhile.
const SNAPSHOT_WITHIN: Duration = Duration::from_secs(60);
/// A status must fit into etcd's 1.5 MiB, and a schedule keeps many.
const OBJECTS_LISTED_MAX: usize = 500;
const OMISSIONS_LISTED_MAX: usize = 300;
const REASON_CHARACTERS_MAX: usize = 400;

/// Begins the backup's job. An earlier attempt's snapshot is never used, because its objects are lost.
pub async fn begin(
    site: &Arc<Site>,
    backup: &mut ApplicationBackup,
    repository: String,
) -> Result<Job, Error> {
    let (namespace, spec) = (namespace_of(backup), backup.spec.clone());
    admission::check_domain(site)?;
    let (schedule, policy_type) = schedule_of(site, backup).await?.unzip();
    if let Some(schedule) = &schedule {
        admission::check_restores(site, &namespace, schedule).await?;
        admission::check_writer(site, &repository, &namespace, schedule).await?;
    }
    let namespaces = archive::namespaces(&site.cluster, &spec).await?;
    admission::check_namespaces(site, &namespace, &namespaces)?;
    let rules = read_rules(site, backup, &spec.pre_exec_rule, &namespaces).await?;
    release(site, backup).await?;
    backup.status = BackupStatus {
        status: Outcome::InProgress,
        trigger_timestamp: Some(times::now()),
        ..BackupStatus::default()
    };
    enter(site, backup, Stage::Applications, "reading the objects").await?;
    let (driver, is_admin) = (
        &site.options.driver_name,
        namespace == site.options.admin_namespace,
    );
    let mut archive = Archive::read(&site.cluster, &spec, &namespaces, driver, is_admin).await?;
    note_departures(site, &mut archive, schedule.is_some()).await?;
    if let Some(schedule) = &schedule {
        note_losses(
            site,
            &mut archive,
            &repository,
            &sets::name(&namespace, schedule),
        )
        .await?;
    }
    let files = archive.files()?;

    let now = Timestamp::now().as_millisecond();
    let volumes = BTreeSet::from_iter(archive.claims().into_iter().map(|it| it.handle));
    let owner = names::owner(backup);
    let wanted = CreateSnapshot {
        name: format!(
            "{}{now}",
            names::snapshots_of(&names::own(site).await?, backup)
        ),
        volumes: Vec::from_iter(volumes),
        reason: owner.reason(),
    };
    let snapshot = between_rules(site, backup, rules, take(site, &wanted, &owner)).await?;
    describe(&mut backup.status, &archive, snapshot.as_ref());
    enter(site, backup, Stage::Volumes, "starting the storage's job").await?;
    // A failover or a restore may have begun meanwhile.
    admission::check_domain(site)?;
    if let Some(schedule) = &schedule {
        admission::check_restores(site, &namespace, schedule).await?;
    }
    let labels = stored::labels(
        backup,
        &policy_type.unwrap_or_default(),
        &namespaces,
        archive.is_partial(),
    );
    let writer = sets::writer(site).await?;
    let staged = site
        .storage
        .stage_files(&repository, BackupFiles { labels, files })
        .await?;
    let wanted = CreateBackup {
        repository,
        files: Some(staged),
        snapshot: snapshot.map(|it| it.name),
        writer: schedule.is_some().then_some(writer),
        set: schedule.map(|it| sets::name(&namespace, &it)),
        reason: wanted.reason,
        ..CreateBackup::default()
    };
    Ok(site
        .storage
        .call(endpoints::create_backup(&wanted).owned_by(&owner))
        .await?
        .job)
}

/// A namespace that runs in another cluster is stale here. A schedule takes no backup of such alone, because that would become its newest.
async fn note_departures(
    site: &Site,
    archive: &mut Archive,
    is_scheduled: bool,
) -> Result<(), Error> {
    let (moves, volumes) = (Moves::read(site).await?, site.storage.volumes().await?);
    // The storage may know of a far failover before this cluster does.
    let mut closed = archive.claims();
    closed.retain(|it| {
        volumes
            .get(&it.handle)
            .is_some_and(|it| it.standby.is_some())
    });
    let mut stale = archive.namespaces().to_vec();
    stale.retain(|name| {
        moves.passive.contains(name) || closed.iter().any(|it| it.namespace == *name)
    });
    let why = "it runs in another cluster, so its copy here may be stale";
    match &stale[..] {
        [first, ..] if is_scheduled && stale == archive.namespaces() => {
            return Err(Error::Refused(format!(
                "namespace {first} is not backed up: {why}"
            )));
        }
        _ => stale
            .into_iter()
            .for_each(|it| archive.add_omission(omission("Namespace", it, why.to_owned()))),
    }
    Ok(())
}

/// The first backup after the loss of a volume is partial.
async fn note_losses(
    site: &Site,
    archive: &mut Archive,
    repository: &str,
    set: &str,
) -> Result<(), Error> {
    let (earlier, claims) = (
        stored::of_set(site, repository, set).await?,
        archive.claims(),
    );
    let volumes = claims.iter().map(|it| it.handle.as_str()).collect();
    if let Some(last) = earlier.last() {
        for lost in retention::lost_volumes(&last.volumes(), &volumes) {
            let why = format!(
                "it is gone since backup {}, which stays until you delete it",
                last.name
            );
            archive.add_omission(omission("Volume", lost.to_owned(), why));
        }
    }
    Ok(())
}

fn omission(kind: &str, name: String, reason: String) -> Omission {
    Omission {
        kind: kind.to_owned(),
        name,
        reason,
        ..Omission::default()
    }
}

/// Runs the `postExecRule` if an earlier operator stopped between the rules.
pub async fn recover(site: &Site, backup: &mut ApplicationBackup) -> Result<(), Error> {
    if !backup.status.stage.is_rule() {
        return Ok(());
    }
    // A missing namespace must not keep the others locked, so only `*` and the selector are resolved.
    let mut spec = backup.spec.clone();
    let mut namespaces = BTreeSet::from_iter(spec.namespaces.extract_if(.., |it| it != "*"));
    if !spec.namespaces.is_empty() || !spec.namespace_selector.is_empty() {
        namespaces.extend(archive::namespaces(&site.cluster, &spec).await?);
    }
    let namespaces = Vec::from_iter(namespaces);
    admission::check_namespaces(site, &namespace_of(backup), &namespaces)?;
    let rules = read_rules(site, backup, "", &namespaces).await?;
    resume_after_restart(site, backup, rules).await;
    enter(site, backup, Stage::Initial, "the operator has restarted").await
}

/// Releases the backup's snapshots. The storage keeps one while a job reads it, and as the base of the next backup.
pub async fn release(site: &Site, backup: &ApplicationBackup) -> Result<(), Error> {
    let prefix = names::snapshots_of(&names::own(site).await?, backup);
    for snapshot in snapshots::all(&site.storage).await? {
        if snapshot.name.starts_with(&prefix) {
            snapshots::release(&site.storage, &snapshot, names::HOLD_TAG).await?;
            snapshots::delete_unheld(
                &site.storage,
                &snapshot.name,
                &names::owner(backup).reason(),
            )
            .await?;
        }
    }
    Ok(())
}

/// Writes the status.
pub async fn save(site: &Site, backup: &ApplicationBackup) -> Result<(), Error> {
    let api = site
        .cluster
        .within::<ApplicationBackup>(&namespace_of(backup));
    edit_status(&api, &backup.name_any(), |it| {
        if it.metadata.uid == backup.metadata.uid {
            it.status.clone_from(&backup.status);
        }
    })
    .await?;
    Ok(())
}

async fn enter(
    site: &Site,
    backup: &mut ApplicationBackup,
    stage: Stage,
    reason: &str,
) -> Result<(), Error> {
    (backup.status.stage, backup.status.reason) = (stage, reason.to_owned());
    save(site, backup).await
}

/// Its schedule and policy type. The annotation alone does not put a backup into a set: the schedule must be waiting for it.
async fn schedule_of(
    site: &Site,
    backup: &ApplicationBackup,
) -> Result<Option<(String, String)>, Error> {
    let Some(name) = marks::get(backup, SCHEDULE_NAME) else {
        return Ok(None);
    };
    let api = site
        .cluster
        .within::<ApplicationBackupSchedule>(&namespace_of(backup));
    let named = list(&api)
        .await?
        .into_iter()
        .filter(|it| it.name_any() == name);
    let found = named.flat_map(|it| it.status.items).find(|(_, runs)| {
        runs.iter()
            .any(|it| it.name == backup.name_any() && !it.status.is_over())
    });
    Ok(found.map(|(key, _)| (name.to_owned(), key)))
}

async fn read_rules(
    site: &Site,
    backup: &ApplicationBackup,
    pre: &str,
    namespaces: &[String],
) -> Result<Rules, Error> {
    let names = Names {
        namespace: &namespace_of(backup),
        pre,
        post: &backup.spec.post_exec_rule,
    };
    Rules::read(&site.cluster, names, namespaces, site.options.rule_timeout).await
}

async fn between_rules<T>(
    site: &Arc<Site>,
    backup: &mut ApplicationBackup,
    rules: Rules,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    if backup.spec.pre_exec_rule.is_empty() && backup.spec.post_exec_rule.is_empty() {
        return work.await;
    }
    let done = async {
        enter(site, backup, Stage::PreExecRule, "running the preExecRule").await?;
        let quiesced = Quiesced::begin(site, backup, rules).await?;
        let done = work.await;
        // The application must not stay locked while the API server is slow. This stage only shows the progress.
        let shown = enter(
            site,
            backup,
            Stage::PostExecRule,
            "running the postExecRule",
        );
        let (resumed, _) = tokio::join!(quiesced.resume(), shown);
        resumed.and(done)
    }
    .await;
    backup.status.stage = Stage::Applications;
    done
}

/// Takes and holds the snapshot; none if there are no volumes.
async fn take(
    site: &Site,
    wanted: &CreateSnapshot,
    owner: &WorkOwner,
) -> Result<Option<Snapshot>, Error> {
    if wanted.volumes.is_empty() {
        return Ok(None);
    }
    let (storage, name) = (&site.storage, &wanted.name);
    let deadline = Instant::now() + SNAPSHOT_WITHIN;
    storage.call(endpoints::create_snapshot(wanted)).await?;
    loop {
        match snapshots::find(storage, name).await? {
            Some(it) if it.state == SnapshotState::Ready => {
                snapshots::hold(storage, name, names::HOLD_TAG, owner).await?;
                return Ok(Some(it));
            }
            Some(it) if it.state == SnapshotState::Taking && Instant::now() < deadline => {
                tokio::time::sleep(LOOK_EVERY / 4).await;
            }
            other => {
                let why = other.map_or("it was deleted".to_owned(), |it| it.reason);
                return Err(Error::Passing(format!(
                    "snapshot {name} was not taken: {why}"
                )));
            }
        }
    }
}

fn describe(status: &mut BackupStatus, archive: &Archive, snapshot: Option<&Snapshot>) {
    let objects = archive.objects();
    status.resource_count = objects.len() as i64;
    status.large_resource_enabled = objects.len() > OBJECTS_LISTED_MAX;
    let listed = objects.into_iter().take(OBJECTS_LISTED_MAX);
    status.resources = Vec::from_iter(listed.map(|it| ObjectOutcome {
        object: it.into(),
        status: Outcome::InProgress,
        reason: String::new(),
    }));
    status.left_out = Vec::from_iter(
        archive
            .left_out()
            .iter()
            .take(OMISSIONS_LISTED_MAX)
            .cloned(),
    );
    for omission in &mut status.left_out {
        omission.reason = omission
            .reason
            .chars()
            .take(REASON_CHARACTERS_MAX)
            .collect();
    }
    let size = |name: &str| Some(snapshot?.volumes.iter().find(|it| it.name == name)?.bytes);
    status.volumes = Vec::from_iter(archive.claims().into_iter().map(|claim| BackupVolumeInfo {
        total_size: size(&claim.handle).unwrap_or(0).cast_signed(),
        persistent_volume_claim: claim.name,
        namespace: claim.namespace,
        volume: claim.persistent_volume,
        status: Outcome::InProgress,
        reason: String::new(),
    }));
    status.total_size = snapshot.map_or(0, |it| it.bytes.cast_signed());
}
