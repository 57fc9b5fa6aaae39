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
    /// Whether DeleteSnapshot takes its members, although it is a group.
    is_divisible: bool,
    /// Whether it is a backup that no longer lists its deleted members.
    is_narrowed: bool,
    /// By the names that they had when it was taken, which their handles contain.
    volumes: BTreeMap<String, Member>,
}

/// One volume of a snapshot.
#[derive(Clone, Debug)]
pub struct Member {
    /// The volume's name now.
    pub name: String,
    /// Its size, with the header.
    pub bytes: u64,
    /// See [`sizes::header_bytes`].
    pub header_bytes: u64,
    /// Whether the orchestrator has deleted this member. Its data stays until the last one is deleted.
    is_deleted: bool,
}

impl Found {
    /// The member that a handle with this volume name means.
    pub fn member(&self, volume: &str) -> Option<&Member> {
        let renamed = || self.volumes.values().find(|it| it.name == volume);
        self.volumes
            .get(volume)
            .or_else(renamed)
            .filter(|it| !it.is_deleted)
    }

    /// Its volumes, each as a snapshot of the interface.
    fn members(&self) -> impl Iterator<Item = v1::Snapshot> {
        let live = self.volumes.iter().filter(|it| !it.1.is_deleted);
        live.map(|(volume, member)| self.describe(volume, member))
    }

    fn describe(&self, volume: &str, member: &Member) -> v1::Snapshot {
        let id = MemberId {
            volume: volume.to_owned(),
            of: self.id.clone(),
        };
        v1::Snapshot {
            size_bytes: sizes::capacity(member.bytes, member.header_bytes),
            snapshot_id: id.to_string(),
            source_volume_id: id.volume,
            creation_time: Some(timestamp(self.created_ms)),
            ready_to_use: self.is_ready,
            // The snapshotter never deletes a snapshot that names a group.
            group_snapshot_id: match self.kind == Kind::Group && !self.is_divisible {
                true => self.id.to_string(),
                false => String::new(),
            },
        }
    }

    /// ALREADY_EXISTS unless it has exactly these volumes.
    fn check_volumes(&self, volumes: &BTreeSet<&str>) -> Result<(), Status> {
        check_volumes(
            &self.id.name,
            self.volumes.keys().map(String::as_str),
            volumes,
        )
    }
}

fn check_volumes<'a>(
    name: &str,
    actual: impl Iterator<Item = &'a str>,
    wanted: &BTreeSet<&'a str>,
) -> Result<(), Status> {
    match BTreeSet::from_iter(actual) == *wanted {
        true => Ok(()),
        false => Err(Status::already_exists(format!(
            "snapshot {name} already exists, of other volumes"
        ))),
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
    // A group's members name it in the answer to their creation.
    let is_divisible = false;
    Ok(Found {
        id,
        kind,
        is_divisible,
        ..found
    })
}

/// The snapshot or backup with this ID.
pub fn find(driver: &Driver, id: &SnapshotId) -> Result<Option<Found>, Status> {
    match &id.repository {
        Some(repository) => backups::look(&driver.cluster, &id.name, repository),
        None => {
            let snapshot = local::find(&driver.cluster, &id.name)?;
            Ok(snapshot
                .map(|it| local::found(&driver.cluster, &it))
                .transpose()?)
        }
    }
}

fn delete(driver: &Driver, id: &SnapshotId) -> Result<(), Status> {
    let _claim = driver.claims.claim("snapshot", &id.name)?;
    match &id.repository {
        Some(repository) => backups::delete(&driver.cluster, &id.name, repository),
        None => local::delete(&driver.cluster, &id.name),
    }
}

fn delete_member(driver: &Driver, id: &MemberId) -> Result<(), Status> {
    let _claim = driver.claims.claim("snapshot", &id.of.name)?;
    let (cluster, name) = (&driver.cluster, &id.of.name);
    match &id.of.repository {
        Some(repository) => backups::delete_member(cluster, name, repository, &id.volume),
        None => local::delete_member(cluster, name, &id.volume),
    }
}
