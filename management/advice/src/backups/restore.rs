//! Plans a restore from a backup.

use super::choice;
use super::origin::{self, SKEW_MS, Version};
use crate::descriptions;
use crate::rejection::Rejection;
use isthmus_api::{
    ApiError, BackupChoice, BackupList, BackupRestoreBegun, BackupVolume, RestoreBackup, timestamp,
};
use isthmus_catalog::{
    Catalog, Destination, IntakePlan, IntakeSource, JobId, PlannedVolume, VolumeIdentity,
};
use isthmus_transfer::VolumeDescription;
use std::collections::BTreeMap;

/// The job's arguments, and the answer that [`begun`] completes.
///
/// # Errors
/// If no backup is eligible, or a volume exists and may not be overwritten.
pub fn plan(
    catalog: &Catalog,
    list: &BackupList,
    wanted: &RestoreBackup,
    now_ms: u64,
) -> Result<(IntakePlan, BackupRestoreBegun), Rejection> {
    if wanted.volumes.is_empty() {
        return Err(Rejection::field("volumes", "name at least one volume"));
    }
    let all = choice::candidates(&list.items, &wanted.backup)?;
    let sources = choice::for_restore(catalog, &all, &wanted.backup, &wanted.volumes)?;
    let (plan, mut answer) = from_versions(catalog, &all, &sources, wanted, now_ms)?;
    let (backup, notes) = (sources[0].backup, &mut answer.notes);
    if list.unreadable > 0 && wanted.backup.id.is_none() {
        notes.push(format!(
            "{} of the repository's snapshots can't be read, and may be newer backups: run domain-ctl check repository {}",
            list.unreadable, backup.repository
        ));
    }
    Ok((plan, answer))
}

/// The same once each wanted volume has its source among `all` versions.
pub(super) fn from_versions(
    catalog: &Catalog,
    all: &BTreeMap<&str, Vec<Version<'_>>>,
    sources: &[Version<'_>],
    wanted: &RestoreBackup,
    now_ms: u64,
) -> Result<(IntakePlan, BackupRestoreBegun), Rejection> {
    let (backup, mut volumes, mut notes) = (sources[0].backup, Vec::new(), Vec::new());
    if backup.damaged {
        notes.push(format!(
            "the last check found backup {:.8} damaged; --previous or --backup chooses another",
            backup.id
        ));
    }
    if !backup.left_out.is_empty() {
        notes.push(format!(
            "backup {:.8} is partial: it lacks {}",
            backup.id,
            backup.left_out.join(", ")
        ));
    }
    if backup.time_ms > now_ms + SKEW_MS && wanted.backup.id.is_none() {
        notes.push(format!(
            "backup {:.8} is dated in the future, so it may not be the newest one: check the clocks, or choose by ID from domain-ctl get backups",
            backup.id
        ));
    }
    let time_ms = sources
        .iter()
        .map(Version::time_ms)
        .fold(u64::MAX, u64::min);
    for (target, &version) in wanted.volumes.iter().zip(sources) {
        let (name, source) = (&target.name, version.volume);
        let refusal = |why: String, next: &str| {
            let error = ApiError::new(format!("volume {name} was not restored"));
            Err(Rejection::conflict(error.because(why).next(next)))
        };
        if version.time_ms() > time_ms {
            let time = timestamp::to_the_second(version.time_ms());
            notes.push(format!("volume {name} gets newer data, of {time}"));
        }
        let namesakes = &all[source.name.as_str()];
        notes.extend(origin::namesake_note(version, namesakes));
        notes.extend(origin::continuation_note(version, namesakes));
        if wanted.backup == BackupChoice::default() {
            notes.extend(missing_note(catalog, version, namesakes));
        }
        let is_decided =
            wanted.backup.id.is_some() || wanted.backup.cluster.is_some() || source.name != *name;
        let destination = match catalog.volumes.named(name) {
            Some(_) if !wanted.in_place => {
                let next = "choose a new name, or overwrite it with --in-place";
                return refusal("a volume of that name already exists".to_owned(), next);
            }
            Some((_, it)) if it.block_bytes != source.block_bytes => {
                let why = format!(
                    "its block size is {} bytes, and the backup's is {}",
                    it.block_bytes, source.block_bytes
                );
                return refusal(why, "restore it under a new name");
            }
            Some(_) if backup.damaged && wanted.force && !wanted.accept_damage => {
                let why = format!(
                    "the last check found backup {:.8} damaged, so --force could disconnect the clients in vain",
                    backup.id
                );
                return refusal(
                    why,
                    "choose another with --previous or --backup, add --accept-damage, or stop the clients and leave out --force",
                );
            }
            Some((id, _)) => {
                if !is_decided {
                    origin::check_overwrite(catalog, id, version, namesakes)?;
                }
                Destination::Existing(id)
            }
            None => {
                let mut description = description(source);
                description.labels = target.labels.clone().unwrap_or(description.labels);
                let (mut volume, remarks) = descriptions::new_volume(catalog, name, &description);
                notes.extend(remarks);
                if target.labels.is_none() {
                    let own = version.identity();
                    let is_original =
                        |it: VolumeIdentity| it.volume_id == own.volume_id && version.is_of(it);
                    let original = (source.name.as_str(), is_original);
                    notes.extend(descriptions::set_apart(
                        catalog,
                        original,
                        name,
                        &mut volume,
                    ));
                }
                Destination::New(volume)
            }
        };
        if target.from.is_none() && source.name != *name {
            notes.push(format!("volume {name} gets the content of {}", source.name));
        }
        volumes.push(PlannedVolume {
            name_in_source: source.name.clone(),
            bytes: source.bytes,
            provenance: None,
            destination,
        });
    }
    let plan = IntakePlan {
        source: IntakeSource::Backup {
            repository: backup.repository.clone(),
            backup: backup.id.clone(),
            accepts_damage: wanted.accept_damage,
            bytes_per_second_max: wanted.bytes_per_second_max.filter(|it| *it > 0),
        },
        volumes,
        force: wanted.force,
        keeps_before: !wanted.discard_previous,
        snapshot: None,
    };
    let answer = BackupRestoreBegun {
        job: String::new(),
        backup: backup.id.clone(),
        time_ms,
        cluster: backup.cluster.clone(),
        volumes: wanted.volumes.iter().map(|it| it.name.clone()).collect(),
        before: None,
        notes,
    };
    Ok((plan, answer))
}

/// Says so if this cluster has made a newer backup of the volume than any that is `listed`.
fn missing_note(catalog: &Catalog, chosen: Version<'_>, listed: &[Version<'_>]) -> Option<String> {
    let (name, repository) = (&chosen.volume.name, &chosen.backup.repository);
    let (id, record) = (
        catalog.volumes.named(name)?.0,
        catalog.repositories.get(repository)?,
    );
    let newest_ms = record.volumes.get(&id)?.newest.as_ref().map(|it| it.at_ms);
    let newest_ms = newest_ms.max(record.health.lost.get(&id).copied())?;
    let is_missing =
        newest_ms > chosen.time_ms() && listed.iter().all(|it| it.time_ms() != newest_ms);
    let time = timestamp::to_the_second(newest_ms);
    is_missing.then(|| format!("the newest backup of {name}, of {time}, is missing, so an older one is used: run domain-ctl check repository {repository}"))
}

/// Adds what the catalog has chosen for the job.
pub fn begun(catalog: &Catalog, job: JobId, mut answer: BackupRestoreBegun) -> BackupRestoreBegun {
    let intake = catalog.jobs.get(job).and_then(|it| it.intake());
    let mut existing = intake
        .iter()
        .filter(|it| it.keeps_before)
        .flat_map(|it| &it.volumes)
        .filter(|(_, it)| !it.is_new);
    let before = existing.find_map(|(id, _)| {
        let volume = catalog.volumes.get(id)?;
        (volume.restore).or(volume.last_restore.as_ref().map(|it| it.restore))
    });
    answer.before = before.map(|it| catalog.snapshot_name(it.before));
    answer.job = job.to_string();
    answer
}

fn description(volume: &BackupVolume) -> VolumeDescription {
    VolumeDescription {
        name: volume.name.clone(),

        bytes: volume.bytes,
        block_bytes: volume.block_bytes,
        labels: volume.labels.clone(),
        policy: volume.policy.clone(),
        ..VolumeDescription::default()
    }
}
