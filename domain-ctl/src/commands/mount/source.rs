//! Chooses the snapshot or the backup to mount.

use crate::arguments::mount::MountVolume;
use crate::client::Client;
use crate::commands::{repositories, some_of};
use crate::failure::Failure;
use crate::output;
use isthmus_api::endpoint::Request;
use isthmus_api::{
    ApiError, BackupDataQuery, ChooseBackupQuery, ImageState, SnapshotDataQuery, SnapshotState,
    VolumeData, endpoints,
};
use serde::{Deserialize, Serialize};

const LATEST: &str = "latest";

/// One volume's image, named by IDs, so that it stays the same for the whole mount.
#[derive(Serialize, Deserialize)]
pub struct Source {
    /// For people: `snapshot monday`.
    pub title: String,
    /// The time of its data, in ms since 1970.
    pub time_ms: u64,
    /// Its size.
    pub bytes: u64,
    /// The name of the snapshot or the repository.
    name: String,
    place: Place,
}

#[derive(Serialize, Deserialize)]
enum Place {
    Snapshot { snapshot_id: u64, volume_id: u64 },
    Backup { backup: String, volume: String },
}

impl Source {
    /// The one that the command line means.
    pub fn choose(client: &Client, wanted: &MountVolume) -> Result<Source, Failure> {
        let is_exact = (wanted.backup.iter().chain(&wanted.point)).any(|it| it != LATEST);
        if is_exact && (wanted.as_of.is_some() || wanted.previous.is_some()) {
            return Err(Failure::Usage(
                "--as-of and --previous choose among the latest ones: give `latest` instead"
                    .to_owned(),
            ));
        }
        match (&wanted.snapshot, &wanted.point) {
            (Some(snapshot), _) => of_snapshot(client, snapshot, &wanted.name),
            (None, Some(point)) => of_point(client, point, wanted),
            (None, None) => of_backup(client, wanted),
        }
    }

    /// The snapshot to hold while it is mounted.
    pub fn snapshot(&self) -> Option<&str> {
        matches!(self.place, Place::Snapshot { .. }).then_some(&self.name)
    }

    /// The request for a range.
    pub fn request(&self, offset: u64, length: u64) -> Request<VolumeData> {
        match &self.place {
            &Place::Snapshot {
                snapshot_id,
                volume_id,
            } => {
                let query = SnapshotDataQuery {
                    snapshot_id,
                    volume_id,
                    offset,
                    length,
                };
                endpoints::get_snapshot_data(&self.name, &query)
            }
            Place::Backup { backup, volume } => {
                let (backup, volume) = (backup.clone(), volume.clone());
                let query = BackupDataQuery {
                    backup,
                    volume,
                    offset,
                    length,
                };
                endpoints::get_backup_data(&self.name, &query)
            }
        }
    }
}

fn of_snapshot(client: &Client, name: &str, volume: &str) -> Result<Source, Failure> {
    let snapshot = client.call(&endpoints::get_snapshot(name))?.snapshot;
    if snapshot.state != SnapshotState::Ready {
        let error = ApiError::new(format!("snapshot {name} is not ready"));
        return Err(Failure::Refused(
            error.because(snapshot.reason).next(snapshot.next),
        ));
    }
    let named = (snapshot.volumes.iter())
        .filter(|it| it.name == volume || it.original_name.as_deref() == Some(volume));
    let Some(member) = named.min_by_key(|it| (it.name != volume, it.deleted)) else {
        let names = Vec::from_iter(snapshot.volumes.iter().map(|it| it.name.clone()));
        let error = ApiError::new(format!("snapshot {name} does not cover volume {volume}"));
        return Err(Failure::Refused(
            error.because(format!("it has {}", some_of(&names))),
        ));
    };
    if (member.replicas.iter()).all(|it| it.state == ImageState::Missing) {
        let error = ApiError::new(format!("no replica of volume {volume} has snapshot {name}"));
        return Err(Failure::Refused(
            error.next(format!("see domain-ctl describe snapshot {name}")),
        ));
    }
    Ok(Source {
        title: format!("snapshot {name}"),
        time_ms: snapshot.created_ms,
        bytes: member.bytes,
        name: name.to_owned(),
        place: Place::Snapshot {
            snapshot_id: snapshot.id,
            volume_id: member.id,
        },
    })
}

fn of_point(client: &Client, point: &str, wanted: &MountVolume) -> Result<Source, Failure> {
    let number = match point {
        LATEST => None,
        _ => Some(point.parse::<u64>().map_err(|_| {
            Failure::Usage(format!(
                "'{point}' is not a point: give its number, or latest"
            ))
        })?),
    };
    let volume = client.call(&endpoints::get_volume(&wanted.name))?.volume;
    let Some(name) = volume.protection else {
        let error = ApiError::new(format!("volume {} has no far copy", volume.name));
        return Err(Failure::Refused(error.next("use --snapshot or --backup")));
    };
    let points = client.call(&endpoints::get_protection(&name))?.points;
    let mut eligible = points.iter().rev().filter(|it| match number {
        Some(number) => it.number == number,
        None => it.flaw.is_none() && wanted.as_of.is_none_or(|ms| it.at_ms <= ms),
    });
    let Some(point) = eligible.nth(wanted.previous.unwrap_or(0) as usize) else {
        let error = ApiError::new(format!(
            "protection {name} has no such point in this cluster"
        ));
        let next = format!(
            "see domain-ctl describe protection {name}; the receiver keeps more points than the source"
        );
        return Err(Failure::Refused(error.next(next)));
    };
    Ok(Source {
        title: format!("point {} of protection {name}", point.number),
        time_ms: point.at_ms,
        ..of_snapshot(client, &point.snapshot, &wanted.name)?
    })
}

fn of_backup(client: &Client, wanted: &MountVolume) -> Result<Source, Failure> {
    let name = repositories::named_or_only(client, wanted.repository.clone())?;
    let query = ChooseBackupQuery {
        volume: wanted.name.clone(),
        id: wanted.backup.clone().filter(|it| it != LATEST),
        as_of_ms: wanted.as_of,
        previous: wanted.previous,
        cluster: wanted.cluster.clone(),
    };
    let chosen = client.call(&endpoints::choose_backup(&name, &query))?;
    if chosen.unreadable > 0 && query.id.is_none() {
        output::complain(&format!(
            "warning: {} of the repository's backups can't be read, and may be newer; see domain-ctl check repository {name}",
            chosen.unreadable
        ));
    }
    Ok(Source {
        title: format!("backup {:.8} in {name}", chosen.backup),
        time_ms: chosen.time_ms,
        bytes: chosen.bytes,
        name,
        place: Place::Backup {
            backup: chosen.backup,
            volume: query.volume,
        },
    })
}
