//! Snapshots of one volume or of a group, in the cluster or as backups in a repository (decision 75).
//!
//! Reading order: [`id`], [`class`], this file, [`local`], [`freeze`], [`backups`]; the calls: [`calls`], [`groups`], [`metadata`].

pub mod backups;
pub mod calls;
mod class;
pub mod freeze;
mod groups;
pub mod id;
pub mod local;
mod metadata;

use crate::identity::Driver;
use crate::refusals::{needed, no_such_volume};
use crate::{names, sizes};
use class::Class;
use id::{MemberId, SnapshotId};
use isthmus_csi_interface::{Timestamp, v1};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, UNIX_EPOCH};
use tonic::Status;

/// Which call a snapshot belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// CreateSnapshot.
    Single,
    /// CreateVolumeGroupSnapshot.
    Group,
}

/// A snapshot in the cluster, or a backup.
#[derive(Clone, Debug)]
pub struct Found {
    id: SnapshotId,
    kind: Kind,
    created_ms: u64,
    is_ready: bool,
    /// The sizes of its volumes, by name.
    volumes: BTreeMap<String, u64>,
}

impl Found {
    /// Its volumes, each as a snapshot of the interface.
    fn members(&self) -> impl Iterator<Item = v1::Snapshot> {
        self.volumes.iter().map(|(volume, bytes)| v1::Snapshot {
            size_bytes: sizes::signed(*bytes),
            snapshot_id: MemberId {
                volume: volume.clone(),
                of: self.id.clone(),
            }
            .to_string(),
            source_volume_id: volume.clone(),
            creation_time: Some(timestamp(self.created_ms)),
            ready_to_use: self.is_ready,
            group_snapshot_id: match self.kind {
                Kind::Single => String::new(),
                Kind::Group => self.id.to_string(),
            },
        })
    }

    /// ALREADY_EXISTS unless it has exactly these volumes.
    fn check_volumes(&self, volumes: &BTreeSet<&str>) -> Result<(), Status> {
        match self.volumes.keys().eq(volumes.iter()) {
            true => Ok(()),
            false => Err(Status::already_exists(format!(
                "snapshot {} already exists, of other volumes",
                self.id.name
            ))),
        }
    }
}

/// A time in ms since 1970, as the interface writes it.
pub fn timestamp(ms: u64) -> Timestamp {
    (UNIX_EPOCH + Duration::from_millis(ms)).into()
}

/// The snapshot of this name. It is taken, and backed up, if the class says so and that has not happened yet.
fn ensure(
    driver: &Driver,
    kind: Kind,
    name: &str,
    volumes: &[String],
    parameters: &HashMap<String, String>,
) -> Result<Found, Status> {
    let name = names::snapshot_name(name).map_err(Status::invalid_argument)?;
    let class = Class::read(parameters).map_err(Status::invalid_argument)?;
    let id = SnapshotId {
        name,
        repository: class.repository,
    };
    for volume in volumes {
        if !names::is_volume_name(needed("source_volume_id", volume)?) {
            return Err(no_such_volume(volume));
        }
        MemberId {
            volume: volume.clone(),
            of: id.clone(),
        }
        .check_length()?;
    }
    let volumes = BTreeSet::from_iter(volumes.iter().map(String::as_str));
    let _claim = driver.claims.claim("snapshot", &id.name)?;
    let cluster = &driver.cluster;
    let take = || {
        // A volume's label has room for one request.
        let frozen = volumes.iter().filter(|_| class.freeze);
        let _claims: Vec<_> = frozen
            .map(|it| driver.claims.claim("freezing volume", it))
            .collect::<Result<_, _>>()?;
        local::ensure(cluster, &id, kind, &volumes, class.freeze)
    };
    let found = match &id.repository {
        Some(repository) => backups::ensure(cluster, &id.name, repository, take)?,
        None => take()?,
    };
    found.check_volumes(&volumes)?;
    Ok(Found { id, kind, ..found })
}

fn find(driver: &Driver, id: &SnapshotId) -> Result<Option<Found>, Status> {
    match &id.repository {
        Some(repository) => backups::look(&driver.cluster, &id.name, repository),
        None => Ok(local::find(&driver.cluster, &id.name)?
            .as_ref()
            .map(local::found)),
    }
}

fn delete(driver: &Driver, id: &SnapshotId) -> Result<(), Status> {
    let _claim = driver.claims.claim("snapshot", &id.name)?;
    match &id.repository {
        Some(repository) => backups::delete(&driver.cluster, &id.name, repository),
        None => local::delete(&driver.cluster, &id.name),
    }
}
