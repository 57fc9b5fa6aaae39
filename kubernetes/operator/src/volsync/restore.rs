//! A ReplicationDestination with `isthmus.dev/restic`: a backup is restored to a new volume, whose snapshot becomes the image.
//!
//! An image that only named the backup would break when the source's keep rules delete that backup. The volume is deleted after the
//! sync, and the image's hold keeps its data.

use super::claim::Claim;
use super::object::{self, time_of_ms};
use super::parameters::Choice;
use super::repository::{self, Reference};
use super::step::{Halt, Run, Step, Synced};
use super::trigger::Trigger;
use super::{images, jobs, names, snapshots};
use isthmus_api::{
    Backup, BackupChoice, BackupQuery, BackupsQuery, CreateVolume, DeleteVolumeQuery, LabelVolume,
    NewVolume, RestoreBackup, RestoredVolume, SnapshotState, endpoints,
};
use isthmus_resources::Error;
use std::collections::BTreeSet;

/// The ID of the latest image's backup.
const BACKUP: &str = "backup";
/// Its value after a sync without a backup.
const NO_BACKUP: &str = "none";
/// The parameter that lets such a sync succeed.
const ALLOW_EMPTY: &str = "allowEmpty";
/// The size of an empty image.
const EMPTY_BYTES: u64 = 1 << 20;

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
    let claim = Claim::wanted(&mut parameters);
    let allows_empty = parameters.parsed(ALLOW_EMPTY, "true or false", |it| it.parse().ok())?;
    parameters.finish()?;

    let repository = repository::open(step, &reference).await?;
    let claim = match claim {
        Some(name) => Some(Claim::find(step, name).await?),
        None => None,
    };
    let point_time = object::time(step.noted(images::CHOSEN_TIME).as_deref());
    let (Some(id), Some(point_time)) = (step.noted(images::CHOSEN), point_time) else {
        let namespace = namespace.as_ref().unwrap_or(&step.namespace);
        let series = source.map(|it| names::series(namespace, &it));
        let Some(backup) = choose(step, &repository, series, choice).await? else {
            return start_empty(step, run, allows_empty == Some(true), claim).await;
        };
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

    if let Some(claim) = claim {
        let query = BackupQuery {
            repository: Some(repository.clone()),
            ..BackupQuery::default()
        };
        let found = step
            .site
            .storage
            .call(endpoints::get_backup(&id, &query))
            .await;
        if matches!(found, Err(Error::Refused(_))) {
            // The keep rules may have deleted it, so the next attempt chooses again.
            step.forget(images::CHOSEN);
        }
        let backup = found?;
        let [saved] = &backup.volumes[..] else {
            return Err(Halt::refused(format!(
                "backup {id:.8} is not of one volume"
            )));
        };
        claim.restore(step, run, (&repository, &id), saved).await?;
    } else {
        let volume = format!("{}{id:.16}", names::volumes_of(&step.owner.uid));
        if !has_snapshot(step, &volume).await? {
            fill(step, run, &repository, &id, &volume).await?;
            snapshots::take(step, &volume, &volume).await?;
        }
        images::publish(step, &volume, &volume, None).await?;
    }
    step.note(BACKUP, &id);
    Ok(Synced {
        point_time: Some(point_time),
        summary: format!("restored backup {id:.8}"),
    })
}

/// The repository has no backup of the source. That is right for a first deployment, but a wrong path looks the same.
async fn start_empty(
    step: &mut Step<'_>,
    run: &Run,
    is_allowed: bool,
    claim: Option<Claim>,
) -> Result<Synced, Halt> {
    let earlier = step.noted(BACKUP);
    if !is_allowed || earlier.as_ref().is_some_and(|it| it != NO_BACKUP) {
        let first = match earlier {
            None => {
                format!(", or set the parameter {ALLOW_EMPTY} to \"true\" for a first deployment")
            }
            Some(_) => String::new(),
        };
        return Err(Halt::refused(format!(
            "no Isthmus backup is eligible: there is none; check the repository's path and the parameter source{first}"
        )));
    }
    if earlier.is_some() && matches!(run.trigger, Trigger::Continuous) {
        return Err(Halt::Waiting("the repository has no backup yet".to_owned()));
    }
    if let Some(claim) = claim {
        claim.show(step);
    } else {
        // The clean-up spares an image only while a choice is saved.
        if step.noted(images::CHOSEN).as_deref() != Some(NO_BACKUP) {
            step.note(images::CHOSEN, NO_BACKUP);
            step.forget(images::CHOSEN_TIME);
            return Err(Halt::Chosen);
        }
        let name = format!("{}empty", names::volumes_of(&step.owner.uid));
        if !has_snapshot(step, &name).await? {
            create_empty(step, &name).await?;
            snapshots::take(step, &name, &name).await?;
        }
        images::publish(step, &name, &name, None).await?;
    }
    step.note(BACKUP, NO_BACKUP);
    Ok(Synced {
        point_time: None,
        summary: format!(
            "restored nothing: the repository has no backup, and {ALLOW_EMPTY} is set"
        ),
    })
}

/// A claim that is made from its snapshot grows to its own size, and is formatted.
async fn create_empty(step: &Step<'_>, name: &str) -> Result<(), Error> {
    let storage = &step.site.storage;
    if !storage.volumes().await?.contains_key(name) {
        let volume = NewVolume::Empty(CreateVolume {
            name: name.to_owned(),
            bytes: EMPTY_BYTES,
            block_bytes: 4096,
            on_peer_loss: Default::default(),
            durability: Default::default(),
            preferred_domain: None,
            replicas_per_domain: 1,
            disk_selector: None,
            reason: step.reason(),
        });
        storage.call(endpoints::create_volume(&volume)).await?;
    }
    Ok(())
}

async fn has_snapshot(step: &Step<'_>, name: &str) -> Result<bool, Error> {
    let snapshot = snapshots::find(&step.site.storage, name).await?;
    Ok(snapshot.is_some_and(|it| it.state == SnapshotState::Ready))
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

/// None if the source has never had a backup here, as far as that can be told.
async fn choose(
    step: &Step<'_>,
    repository: &str,
    series: Option<String>,
    choice: Choice,
) -> Result<Option<Backup>, Error> {
    let query = BackupsQuery {
        repository: Some(repository.to_owned()),
        ..BackupsQuery::default()
    };
    let list = step
        .site
        .storage
        .call(endpoints::list_backups(&query))
        .await?;
    let mut backups = list.items;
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
    match (
        backups.is_empty() && choice.is_newest(),
        list.foreign + list.unreadable,
    ) {
        (true, 0) => Ok(None),
        (true, others) => Err(Error::Refused(format!(
            "no Isthmus backup is eligible, but the repository has {others} snapshots that are damaged or from another program, such as VolSync's own mover"
        ))),
        (false, _) => {
            (choice.among(&backups, "Isthmus backup", |it| it.time_ms)).map(|it| Some(it.clone()))
        }
    }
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
