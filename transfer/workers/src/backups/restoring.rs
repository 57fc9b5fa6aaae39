//! Writes the volumes of a restore from a backup, one after the other.

use super::attempt::Attempt;
use super::upkeep::identity;
use crate::transfers::reading::ImageReader;
use crate::transfers::writing::VolumeWriter;
use isthmus_catalog::{Catalog, Intake, IntakeSource, IntakeStep, JobStage, Level};
use isthmus_mutation::Mutation;
use isthmus_repository::{Error, RestoreRequest, Restorer, ranges_in_words};
use std::sync::Arc;

/// Ranges of one volume that the job's note names.
const RANGES_MAX: usize = 8;

/// Returns the step that finishes the job.
pub async fn run(attempt: &Attempt) -> Result<IntakeStep, Error> {
    let catalog = until_saved(attempt).await?;
    let intake = catalog.jobs.get(attempt.job.0).and_then(|it| it.intake());
    let Some((
        intake,
        IntakeSource::Backup {
            backup,
            accepts_damage,
            bytes_per_second_max,
            ..
        },
    )) = intake.map(|it| (it, &it.source))
    else {
        return Err(Error::Invalid(
            "this job is not a restore from a backup".to_owned(),
        ));
    };
    attempt.limit(*bytes_per_second_max);
    let mut restorer = attempt
        .repository
        .open_backup(backup, &attempt.meter)
        .await?;
    let originals = intake
        .volumes
        .iter()
        .filter_map(|(&id, part)| {
            let backup = restorer.backup();
            let original = identity(
                backup,
                backup
                    .volumes
                    .iter()
                    .find(|it| it.name == part.name_in_source)?,
            );
            (catalog.identity(id) != Some(original)).then_some((id, original))
        })
        .collect();
    let written = write(attempt, &catalog, intake, *accepts_damage, &mut restorer).await;
    let note = restorer.close(written).await?;
    Ok(match catalog.level >= Level::FOURTH {
        true => IntakeStep::FinishFrom {
            note,
            originals,
            original_ms: None,
        },
        false => IntakeStep::Finish { note },
    })
}

/// Returns the job's note: the damage that was accepted.
async fn write(
    attempt: &Attempt,
    catalog: &Catalog,
    intake: &Intake,
    accept_damage: bool,
    restorer: &mut Restorer<'_>,
) -> Result<String, Error> {
    let (own, (job, fence)) = (&attempt.own, attempt.job);
    for part in intake.volumes.values().filter(|it| !it.is_done).skip(1) {
        restorer.announce(&part.name_in_source).await?;
    }
    let mut notes = Vec::new();
    // The damage of all volumes is reported at the end, so a damaged one is not recorded as done before that.
    let mut damaged = Vec::new();
    for (&volume, part) in intake.volumes.iter().filter(|(_, it)| !it.is_done) {
        let present = match part.is_new || Mutation::RestoreAssumesEmpty.is_on() {
            true => None,
            false => Some(ImageReader::before_intake(own, catalog, volume, part)?),
        };
        let request = RestoreRequest {
            volume: part.name_in_source.clone(),
            from_offset: part.offset,
            present: present.as_ref(),
            accept_damage,
        };
        let mut writer = VolumeWriter::new(Arc::clone(own), job, fence, volume);
        let lost = restorer.restore(request, &mut writer).await?;
        if lost.is_empty() {
            writer.done().await?;
            continue;
        }
        let name = catalog
            .volumes
            .get(&volume)
            .map_or(&part.name_in_source, |it| &it.name);
        tracing::warn!(%job, volume = name, ranges = ranges_in_words(&lost, usize::MAX), "damaged ranges of a backup were restored as zeroes");
        notes.push(format!(
            "volume {name} has zeroes at bytes {}",
            ranges_in_words(&lost, RANGES_MAX)
        ));
        damaged.push(writer);
    }
    for writer in damaged {
        writer.done().await?;
    }
    Ok(match notes.is_empty() {
        true => String::new(),
        false => format!(
            "the backup is damaged, and the log of {} lists all ranges: {}",
            own.name,
            notes.join("; ")
        ),
    })
}

/// The catalog once the snapshot of the volumes' earlier content is ready. That fails by itself if it takes too long.
async fn until_saved(attempt: &Attempt) -> Result<Arc<Catalog>, Error> {
    let kvdb = &attempt.own.kvdb;
    let (mut applied, mut catalog) = (kvdb.catalog(), Arc::clone(&attempt.catalog));
    while (catalog.jobs.get(attempt.job.0)).is_some_and(|it| it.stage == JobStage::Snapshotting) {
        if applied.revision <= catalog.revision {
            let stopped = || Error::Invalid("kvdb has stopped on this node".to_owned());
            applied = kvdb.changed(&applied).await.ok_or_else(stopped)?;
        }
        catalog = std::cmp::max_by_key(catalog, Arc::clone(&applied), |it| it.revision);
    }
    Ok(catalog)
}
