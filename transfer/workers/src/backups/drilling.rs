//! A drill of backups: restores each volume's newest backup, and discards the data.

use super::attempt::{Attempt, Worker, confirmed};
use super::upkeep::identity;
use crate::drills;
use crate::transfers::reading::ImageReader;
use bytes::Bytes;
use isthmus_catalog::{Catalog, DrillJob, DrillResults};
use isthmus_engine::VolumeId;
use isthmus_repository::{Error, RestoreRequest, Restorer};
use isthmus_transfer::{Target, VolumeError};
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// How often the drill turns to newer backups, because keep rules have deleted those that it was about to open.
const ROUNDS_MAX: usize = 5;

/// Runs the drill, and records its results. A later attempt goes on with the volumes that have none yet.
pub async fn run(worker: Worker, drill: DrillJob) {
    let results = Mutex::new(DrillResults::new());
    let outcome = worker.retry(|attempt| read_all(attempt, &drill, &results));
    let failure = outcome
        .await
        .err()
        .map(|it| format!("at {}: {it}", worker.own.name));
    let mut results = results.into_inner();
    for id in drill.volumes.keys() {
        let unread = || failure.as_deref().unwrap_or("it was not read").to_owned();
        results.entry(*id).or_insert_with(|| Some(unread()));
    }
    drills::finish(&worker.own, worker.job, results).await;
}

async fn read_all(
    attempt: Attempt,
    drill: &DrillJob,
    results: &Mutex<DrillResults>,
) -> Result<(), Error> {
    attempt.limit(attempt.known.settings.bytes_per_second_max);
    for _ in 0..ROUNDS_MAX {
        let catalog = confirmed(&attempt.own).await?;
        let mut by_backup = BTreeMap::<_, Vec<_>>::new();
        for &id in drill.volumes.keys() {
            if !results.lock().contains_key(&id) {
                let backup = newest(&catalog, &attempt.name, id);
                by_backup.entry(backup).or_default().push(id);
            }
        }
        if by_backup.is_empty() {
            break;
        }
        for (backup, volumes) in by_backup {
            let fail = |why: String| {
                let failed = volumes.iter().map(|id| (*id, Some(why.clone())));
                results.lock().extend(failed);
            };
            let Some(backup) = backup else {
                fail("it has no backup there".to_owned());
                continue;
            };
            match attempt.repository.open_backup(backup, &attempt.meter).await {
                Ok(mut restorer) => {
                    let read = read_backup(&mut restorer, &catalog, &volumes, results).await;
                    restorer.close(read).await?;
                }
                Err(error @ Error::UnknownBackup(_)) => {
                    let now = confirmed(&attempt.own).await?;
                    if newest(&now, &attempt.name, volumes[0]) == Some(backup) {
                        fail(error.to_string());
                    }
                }
                Err(error) => return Err(error),
            }
        }
    }
    Ok(())
}

fn newest<'a>(catalog: &'a Catalog, repository: &str, id: VolumeId) -> Option<&'a str> {
    let backups = catalog.repositories.get(repository)?.volumes.get(&id)?;
    Some(&backups.newest.as_ref()?.id)
}

async fn read_backup(
    restorer: &mut Restorer<'_>,
    catalog: &Catalog,
    volumes: &[VolumeId],
    results: &Mutex<DrillResults>,
) -> Result<(), Error> {
    let backup = restorer.backup();
    let names = Vec::from_iter(volumes.iter().map(|&id| {
        let found = (backup.volumes.iter())
            .find(|it| catalog.identity(id) == Some(identity(backup, it)))
            .or_else(|| backup.volumes.iter().find(|it| it.id == id.0));
        (id, found.map(|it| it.name.clone()))
    }));
    for name in names.iter().filter_map(|it| it.1.as_ref()) {
        restorer.announce(name).await?;
    }
    for (id, name) in names {
        let Some(volume) = name else {
            let why = format!("backup {:.8} lacks it", restorer.backup().id);
            results.lock().insert(id, Some(why));
            continue;
        };
        let request = RestoreRequest {
            volume,
            from_offset: 0,
            present: None::<&ImageReader>,
            accept_damage: false,
        };
        let problem = match restorer.restore(request, &mut Discard).await {
            Ok(_) => None,
            Err(error @ Error::Damaged { .. }) => Some(error.to_string()),
            Err(error) => return Err(error),
        };
        results.lock().insert(id, problem);
    }
    Ok(())
}

struct Discard;

impl Target for Discard {
    async fn write(&mut self, _: u64, _: Bytes) -> Result<(), VolumeError> {
        Ok(())
    }

    async fn zero(&mut self, _: u64, _: u64) -> Result<(), VolumeError> {
        Ok(())
    }

    async fn reached(&mut self, _: u64) -> Result<(), VolumeError> {
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), VolumeError> {
        Ok(())
    }
}
