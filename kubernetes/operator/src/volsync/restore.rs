//! A ReplicationDestination with `isthmus.dev/restic`: a backup is restored to a new volume, whose snapshot becomes the image.
//!
//! An image that only named the backup would break when the source's keep rules delete that backup. The volume is deleted after the
//! sync, and the image's hold keeps its data.

use super::object::{self, time_of_ms};
use super::parameters::Choice;
use super::repository::{self, Reference};
use super::step::{Halt, Run, Step, Synced};
use super::trigger::Trigger;
use super::{images, jobs, names, snapshots};
use isthmus_api::{
    Backup, BackupChoice, DeleteVolumeQuery, LabelVolume, RestoreBackup, RestoredVolume,
    SnapshotState, endpoints,
};
use isthmus_resources::Error;
use std::collections::BTreeSet;

/// The ID of the latest image's backup.
const BACKUP: &str = "backup";

/// Takes the sync a step further.
pub async fn sync(step: &mut Step<'_>, run: &Run) -> Result<Synced, Halt> {
    let mut parameters = step.parameters();
    let reference = Reference::read(&mut parameters)?;
    let choice = parameters.choice()?;
    let namespace = parameters.optional("sourceNamespace");
    let source = match namespace {
        Some(_) => Some(parameters.required("source")?),
        None => parameters.optional("source"),
    };
    parameters.finish()?;

    let repository = repository::open(step, &reference).await?;
    let point_time = object::time(step.noted(images::CHOSEN_TIME).as_deref());
    let (Some(id), Some(point_time)) = (step.noted(images::CHOSEN), point_time) else {
        let namespace = namespace.as_ref().unwrap_or(&step.namespace);
        let series = source.map(|it| names::series(namespace, &it));
        let backup = choose(
            repository::backups(step, &repository).await?,
            series,
            choice,
        )?;
        if matches!(run.trigger, Trigger::Continuous)
            && step.noted(BACKUP).as_ref() == Some(&backup.id)
        {
            return Err(Halt::Waiting(
                "the repository has no newer backup".to_owned(),
            ));
        }
        step.note(images::CHOSEN, &backup.id);
        step.note(
            images::CHOSEN_TIME,
            format!("{:.0}", time_of_ms(backup.time_ms)),
        );
        return Err(Halt::Chosen);
    };

    let volume = format!("{}{id:.16}", names::volumes_of(&step.owner.uid));
    let snapshot = snapshots::find(&step.site.storage, &volume).await?;
    if snapshot.is_none_or(|it| it.state != SnapshotState::Ready) {
        fill(step, run, &repository, &id, &volume).await?;
        snapshots::take(step, &volume, &volume).await?;
    }
    images::publish(step, &volume, &volume, None).await?;
    step.note(BACKUP, &id);
    Ok(Synced {
        point_time,
        summary: format!("restored backup {id:.8}"),
    })
}

/// Deletes the volumes that the destination has restored to. No claim ever uses those.
pub async fn clean_up(step: &Step<'_>) -> Result<(), Error> {
    let (storage, prefix) = (&step.site.storage, names::volumes_of(&step.owner.uid));
    let query = DeleteVolumeQuery {
        reason: step.reason(),
        keep_seconds: Some(0),
    };
    for name in storage.volumes().await?.into_keys() {
        if name.starts_with(&prefix) {
            storage
                .call(endpoints::delete_volume(&name, &query))
                .await?;
        }
    }
    Ok(())
}

fn choose(
    mut backups: Vec<Backup>,
    series: Option<String>,
    choice: Choice,
) -> Result<Backup, Error> {
    backups.retain(|it| {
        it.volumes.len() == 1
            && series
                .as_ref()
                .is_none_or(|series| it.snapshot.starts_with(series))
    });
    let origins = BTreeSet::from_iter(
        (backups.iter()).map(|it| names::series_of(&it.snapshot).unwrap_or(&it.volumes[0].name)),
    );
    if origins.len() > 1 {
        return Err(Error::Refused(format!(
            "the repository has backups of {} sources; name a ReplicationSource in the parameter source",
            origins.len()
        )));
    }
    choice
        .among(&backups, "Isthmus backup", |it| it.time_ms)
        .cloned()
}

/// Restores the backup unless the volume exists, and halts until the volume is complete. A failed restore erases its volume.
async fn fill(
    step: &mut Step<'_>,
    run: &Run,
    repository: &str,
    id: &str,
    name: &str,
) -> Result<(), Halt> {
    let storage = &step.site.storage;
    let owner = step
        .work_owner()
        .with_task(&format!("{id:.16} at {}", run.start));
    let volume = storage.volumes().await?.remove(name);
    if let Some(volume) = volume.as_ref().filter(|it| !it.labels.is_empty()) {
        // A backup brings its labels, by which the administrator's schedules and protections would select the volume.
        let change = LabelVolume {
            labels: volume.labels.keys().map(|it| (it.clone(), None)).collect(),
            reason: step.reason(),
        };
        storage.call(endpoints::label_volume(name, &change)).await?;
    }
    let job = jobs::ended(step, &owner).await?;
    match volume {
        Some(it) if it.restore.is_none() && !it.half_restored => return Ok(()),
        Some(_) => return Err(Halt::Waiting(format!("volume {name} is being restored"))),
        None => {}
    }
    let wanted = RestoreBackup {
        backup: BackupChoice {
            id: Some(id.to_owned()),
            ..BackupChoice::default()
        },
        volumes: vec![RestoredVolume {
            name: name.to_owned(),
            from: None,
            labels: None,
        }],
        reason: owner.reason(),
        ..RestoreBackup::default()
    };
    let failure = match jobs::report_failure(step, job.as_ref()) {
        Err(failure) => failure,
        Ok(()) => match storage
            .call(endpoints::restore_backup(repository, &wanted).owned_by(&owner))
            .await
        {
            Ok(begun) => {
                return Err(Halt::Waiting(format!(
                    "job {} has begun to restore",
                    begun.job
                )));
            }
            Err(Error::Refused(why)) => Halt::refused(why),
            Err(unanswered) => return Err(unanswered.into()),
        },
    };
    // The backup may be deleted or damaged, so the next attempt chooses again.
    step.forget(images::CHOSEN);
    Err(failure)
}
