//! A backup that has succeeded is relied on. So it must equal its snapshot, carry the time of its data, and stay until an operator or newer
//! backups replace it. At the end of a run, [`audit`] restores every backup with a client of its own.

use super::images::Image;
use super::{Commit, Rule, Sight};
use crate::checkers::backups::check_holds;
use crate::regions::content::{decode, difference};
use crate::regions::operator::backups::{PASSWORD, REPOSITORY, URL};
use crate::regions::plan::Folder;
use crate::regions::world::{ENDS, Handle, World};
use bytes::Bytes;
use isthmus_catalog::{
    BackupTask, Catalog, Destination, Intake, IntakePlan, IntakeSource, JobOutcome, JobRecord,
    VolumeIdentity,
};
use isthmus_repository::{Access, Backup, Credentials, Error, Meter, Repository, RestoreRequest};
use isthmus_transfer::{Target, VolumeError};
use isthmusd_workers::transfers::reading::ImageReader;
use std::collections::{BTreeMap, BTreeSet};

/// A transfer may have ended just before a backup's snapshot.
const AGE_MS_MAX: u64 = 5_000;

#[derive(Default)]
pub struct Backups {
    /// Those whose jobs have succeeded, by id.
    taken: BTreeMap<String, Taken>,
    /// The ids of the backups that an operator has asked to delete.
    pub forgotten: BTreeSet<String>,
    /// The number of the key that each cluster has committed last.
    pub keys: [u64; 2],
}

#[derive(Clone)]
struct Taken {
    /// By the volumes' names.
    images: BTreeMap<String, Image>,
    /// The originals of the far copies among them.
    originals: BTreeMap<String, VolumeIdentity>,
    is_scheduled: bool,
    /// The cluster that took it.
    end: usize,
    cluster_id: u64,
}

impl World {
    pub(super) fn follow_backups(&mut self, commit: Commit<'_>) {
        let may_lack =
            commit.after.lineage.number() > 0 || !self.checkers.deleted_by_hand.is_empty();
        if let Err(what) = check_holds(commit.after, may_lack) {
            self.violate(Rule::Holds, format!("{}: {what}", ENDS[commit.end]));
        }
        for (id, job) in commit.after.jobs.running() {
            let known = commit.before.jobs.get(id).and_then(|it| task(it)?.snapshot);
            if let Some(task) = task(job).filter(|it| it.snapshot != known) {
                self.begin_backup(commit, task);
            }
        }
        for (id, old) in commit.before.jobs.running().filter(|_| !commit.is_forced()) {
            let Some(new) = commit.after.jobs.get(id) else {
                continue;
            };
            let outcome = new.end.as_ref().map(|it| &it.outcome);
            if let Some((before, after)) = task(old).zip(task(new))
                && outcome == Some(&JobOutcome::Succeeded)
            {
                self.record_backup(commit, before, after);
            }
            if let Some((task, JobOutcome::Failed(why))) = task(old).zip(outcome) {
                self.check_failed_backup(commit.end, task, why);
            }
            if let Some((intake, outcome)) = old.intake().zip(outcome) {
                self.end_restore(commit, intake, outcome);
            }
        }
    }

    /// A backup needs only its own snapshot without bad blocks, and not its base.
    fn check_failed_backup(&mut self, end: usize, task: &BackupTask, why: &str) {
        let holds = |node, volume| {
            self.ends[end]
                .cluster
                .images_at(node, volume)
                .iter()
                .any(|it| Some(it.snapshot) == task.snapshot)
        };
        if why.contains("has not come here yet")
            && !why.contains("does not match its checksum")
            && self
                .able_nodes(end)
                .into_iter()
                .any(|node| task.volumes.iter().all(|it| holds(node, *it)))
        {
            self.violate(
                Rule::BackupProgress,
                format!("{}: a node has the backup's snapshot, but {why}", ENDS[end]),
            );
        }
    }

    fn images_of_task(&self, end: usize, catalog: &Catalog, task: &BackupTask) -> Vec<Image> {
        let images = task
            .snapshot
            .iter()
            .flat_map(|it| self.images_of(end, catalog, *it));
        images
            .filter(|it| task.volumes.contains(&it.volume))
            .collect()
    }

    fn begin_backup(&mut self, commit: Commit<'_>, task: &BackupTask) {
        (self
            .images_of_task(commit.end, commit.after, task)
            .into_iter())
        .for_each(|it| self.record_image(it));
    }

    fn record_backup(
        &mut self,
        Commit { end, before, after }: Commit<'_>,
        task: &BackupTask,
        ended: &BackupTask,
    ) {
        let Some(id) = ended.backup.clone() else {
            return;
        };
        let images = self.images_of_task(end, before, task);
        for image in &images {
            if let Some((newest, base)) = after.backup_base(REPOSITORY, image.volume)
                && Some(base) == task.snapshot
                && newest.id != id
            {
                let what = format!(
                    "{}: the snapshot of backup {id:.8} counts as that of {:.8}",
                    ENDS[end], newest.id
                );
                self.violate(Rule::Holds, what);
            }
            let newest = after
                .newest_backup(image.volume)
                .map(|it| it.1)
                .filter(|it| it.id == id);
            // The data of a receiver's copy is no newer than the last transfer.
            let copy = (after.protection_of(image.volume)).filter(|(_, it)| {
                it.standing.role == isthmus_catalog::Role::Receiver
                    && !it.has_own_writes
                    && !self.began_as_released(end)
            });
            let arrived_ms = copy.and_then(|(_, it)| after.points(it).next_back()?.received_ms);
            if let Some((newest, arrived_ms)) = newest
                .zip(arrived_ms)
                .filter(|(it, ms)| it.at_ms > ms + AGE_MS_MAX)
            {
                let late_ms = newest.at_ms - arrived_ms;
                self.violate(
                    Rule::BackupAge,
                    format!(
                        "{}: backup {id:.8} is dated {late_ms} ms after its data arrived",
                        ENDS[end]
                    ),
                );
            }
        }
        let named = images
            .into_iter()
            .filter_map(|it| Some((before.volumes.get(&it.volume)?.name.clone(), it)));
        let volumes = task.volumes.iter().filter_map(|it| before.volumes.get(it));
        let taken = Taken {
            images: named.collect(),
            originals: volumes
                .filter_map(|it| Some((it.name.clone(), it.identity?)))
                .collect(),
            is_scheduled: task.schedule.is_some(),
            end,
            cluster_id: before.cluster_id,
        };
        self.checkers.backups.taken.insert(id, taken);
    }

    fn end_restore(&mut self, commit: Commit<'_>, intake: &Intake, outcome: &JobOutcome) {
        let IntakeSource::Backup { backup, .. } = &intake.source else {
            return;
        };
        let checkers = &mut self.checkers;
        match outcome {
            JobOutcome::Succeeded => {
                for (volume, part) in &intake.volumes {
                    let image = (checkers.backups.taken.get(backup))
                        .and_then(|it| it.images.get(&part.name_in_source));
                    let content = image.and_then(|it| checkers.images.get(it));
                    (checkers.expectations).promise(
                        (commit.end, *volume),
                        content,
                        (Rule::RestoreContent, Sight::Restore),
                    );
                }
            }
            JobOutcome::Failed(why)
                if why.contains(&Error::ExpiredKeys.to_string())
                    && checkers.backups.keys[commit.end] >= self.bucket.state().oldest_key =>
            {
                self.violate(
                    Rule::Retry,
                    format!(
                        "{}: a restore fails although the cluster has valid keys: {why}",
                        ENDS[commit.end]
                    ),
                );
            }
            JobOutcome::Failed(why)
                if why.contains("--accept-damage") && self.bucket.state().damage.is_empty() =>
            {
                self.violate(
                    Rule::Retry,
                    format!("{}: in a sound store, {why}", ENDS[commit.end]),
                );
            }
            JobOutcome::Failed(_) | JobOutcome::Cancelled => {}
        }
    }

    /// Checks the planner's own choice. Far copies and restored volumes have their originals' backups too, and are left out.
    pub fn check_origins(&mut self, end: usize, catalog: &Catalog, plan: &IntakePlan) {
        let IntakeSource::Backup { backup, .. } = &plan.source else {
            return;
        };
        for planned in &plan.volumes {
            if let Destination::Existing(id) = planned.destination
                && catalog
                    .volumes
                    .get(&id)
                    .is_some_and(|it| it.identity.is_none() && it.restored_from.is_none())
                && let Some(taken) = self.checkers.backups.taken.get(backup)
                && taken.originals.get(&planned.name_in_source).copied() != catalog.identity(id)
                && taken
                    .images
                    .get(&planned.name_in_source)
                    .is_some_and(|it| (taken.end, it.volume) != (end, id))
            {
                self.violate(
                    Rule::RestoreOrigin,
                    format!(
                        "{}: {id} gets another volume's data from backup {backup:.8}",
                        ENDS[end]
                    ),
                );
            }
        }
    }

    /// Checks a backup that has succeeded, and is not listed.
    fn check_unlisted(&mut self, id: &str, taken: &Taken, listed: &[Backup]) {
        let path = format!("snapshots/{id}");
        let (is_there, is_deleted, is_damaged) = {
            let bucket = self.bucket.state();
            (
                bucket.has(&path),
                bucket.deleted.contains(&path),
                bucket
                    .damage
                    .iter()
                    .any(|it| it.folder() == Folder::Snapshots),
            )
        };
        let forgotten = self.checkers.backups.forgotten.clone();
        if is_there && !is_damaged {
            self.violate(
                Rule::Absence,
                format!("backup {id:.8} has succeeded and is in the store, but is not listed"),
            );
        } else if is_deleted && !is_damaged && !forgotten.contains(id) {
            self.saw(Sight::KeepRule);
            let keep = usize::from(self.plan.setup.keep).saturating_sub(forgotten.len());
            let is_lost = |image: &Image| {
                // By number, because a namesake replaces nothing, and a far copy may be renamed during its backup.
                let holders = listed.iter().filter(|it| {
                    it.set.is_some()
                        && it.snapshot.cluster_id == taken.cluster_id
                        && it.volumes.iter().any(|it| it.id == image.volume.0)
                });
                let is_narrowed = |it: &Backup| it.former_ids.iter().any(|it| it == id);
                holders.clone().count() < keep && !holders.clone().any(is_narrowed)
            };
            if !taken.is_scheduled || taken.images.values().any(is_lost) {
                self.violate(
                    Rule::Irreplaceable,
                    format!("backup {id:.8} was deleted, and too few newer ones are listed"),
                );
            }
        }
    }
}

/// Restores every listed backup, and compares it. Returns the ids of those that can be restored.
pub async fn audit(world: &Handle) -> BTreeSet<String> {
    let (repository, taken, damage) = {
        let state = world.with(|world| {
            let id = (0..2).find_map(|it| {
                Some(
                    world
                        .catalog(it)
                        .repositories
                        .values()
                        .next()?
                        .settings
                        .id
                        .clone(),
                )
            });
            (
                id,
                world.bucket.clone(),
                world.disks.cache_folder("audit"),
                world.checkers.backups.taken.clone(),
            )
        });
        let (id, bucket, cache, taken) = state.await;
        let access = Access {
            url: URL.to_owned(),
            password: PASSWORD.to_owned(),
            credentials: Credentials::Keys {
                id: u64::MAX.to_string(),
                secret: "secret".to_owned(),
                session_token: None,
            },
            connector: Some(bucket.connector()),
            ..Access::default()
        };
        let repository = Repository::open(&access, &id.unwrap_or_default(), &cache).await;
        let damage = bucket.state().damage.clone();
        (repository, taken, damage)
    };
    let mut restorable = BTreeSet::new();
    let listing = async {
        let repository = repository?;
        Ok::<_, Error>((repository.list().await?.backups, repository))
    };
    let (listed, repository) = match listing.await {
        Ok(found) => found,
        Err(error) => {
            if damage.is_empty() && !taken.is_empty() {
                world
                    .violate(
                        Rule::BackupContent,
                        format!("a sound store can't be listed: {error}"),
                    )
                    .await;
            }
            return restorable;
        }
    };
    for backup in &listed {
        match compare(
            world,
            &repository,
            backup,
            taken.get(backup.former_ids.first().unwrap_or(&backup.id)),
        )
        .await
        {
            Ok(()) => restorable.extend(backup.former_ids.iter().chain([&backup.id]).cloned()),
            Err(error) if damage.is_empty() => {
                (world.violate(
                    Rule::BackupContent,
                    format!(
                        "in a sound store, backup {:.8} can't be restored: {error}",
                        backup.id
                    ),
                ))
                .await;
            }
            Err(error @ Error::Damaged { .. })
                if damage.iter().all(|it| it.folder() == Folder::Index) =>
            {
                (world.violate(Rule::Index, format!("only an index was lost, but {error}"))).await;
            }
            Err(_) => {}
        }
    }
    let checked = world.with(move |world| {
        for (id, taken) in taken
            .iter()
            .filter(|(id, _)| listed.iter().all(|it| it.id != **id))
        {
            world.check_unlisted(id, taken, &listed);
        }
    });
    checked.await;
    restorable
}

async fn compare(
    world: &Handle,
    repository: &Repository,
    backup: &Backup,
    taken: Option<&Taken>,
) -> Result<(), Error> {
    let meter = Meter::default();
    let mut restorer = repository.open_backup(&backup.id, &meter).await?;
    for volume in &backup.volumes {
        let request = RestoreRequest {
            volume: volume.name.clone(),
            from_offset: 0,
            present: None::<&ImageReader>,
            accept_damage: false,
        };
        let mut memory = Memory(vec![0; volume.bytes as usize]);
        restorer.restore(request, &mut memory).await?;
        let mut images = taken.iter().flat_map(|it| it.images.values().copied());
        let image = images.find(|it| it.volume.0 == volume.id);
        let found = decode(&memory.0);
        let place = format!("backup {:.8} of {}", backup.id, volume.name);
        let compared = world.with(move |world| {
            let difference = difference(world.checkers.images.get(&image?)?, &found);
            world.saw(Sight::Backup);
            difference.map(|it| world.violate(Rule::BackupContent, format!("{place}: {it}")))
        });
        compared.await;
    }
    Ok(())
}

fn task(job: &JobRecord) -> Option<&BackupTask> {
    job.repository_job()?.backup()
}

/// A volume in memory.
struct Memory(Vec<u8>);

impl Target for Memory {
    async fn write(&mut self, offset: u64, data: Bytes) -> Result<(), VolumeError> {
        self.0[offset as usize..][..data.len()].copy_from_slice(&data);
        Ok(())
    }

    async fn zero(&mut self, offset: u64, length: u64) -> Result<(), VolumeError> {
        self.0[offset as usize..][..length as usize].fill(0);
        Ok(())
    }

    async fn reached(&mut self, _: u64) -> Result<(), VolumeError> {
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), VolumeError> {
        Ok(())
    }
}
