//! Creates volumes from a snapshot, a backup or another volume.
//!
//! That takes several steps, and any controller may have to finish them. The label [`labels::SOURCE`] is set last. Until then, the clone's
//! origin or the restore's job tells whether a volume of that name is the requested one.

use super::needs::Needs;
use super::{create, describe};
use crate::cluster::{Trouble, optional};
use crate::identity::{Driver, reachable};
use crate::parameters::Parameters;
use crate::refusals::needed;
use crate::sizes::{self, Range};
use crate::snapshots::id::{MemberId, SnapshotId};
use crate::snapshots::{self, backups, local};
use crate::source_content::Content;
use crate::{labels, names, waiting};
use isthmus_api::{
    BackupChoice, ChangePolicy, CloneVolume, DeleteVolumeQuery, DomainState, Durability, NewVolume,
    Node, RestoreBackup, RestoredVolume, Volume, WorkOwner, endpoints,
};
use isthmus_csi_interface::v1::VolumeContentSource;
use isthmus_csi_interface::v1::volume_content_source::Type;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use tonic::Status;
use tracing::warn;

/// The source of a new volume's content.
pub enum Source {
    /// A snapshot or a backup.
    Snapshot(MemberId),
    /// Another volume's present content.
    Volume(String),
}

impl Source {
    /// Reads a request's source.
    pub fn read(source: &VolumeContentSource) -> Result<Source, Status> {
        match &source.r#type {
            Some(Type::Snapshot(it)) => {
                MemberId::read("snapshot_id", &it.snapshot_id).map(Source::Snapshot)
            }
            Some(Type::Volume(it)) => Ok(Source::Volume(
                needed("volume_id", &it.volume_id)?.to_owned(),
            )),
            None => Err(Status::invalid_argument(
                "volume_content_source names neither a snapshot nor a volume",
            )),
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Snapshot(id) => id.fmt(out),
            Source::Volume(name) => name.fmt(out),
        }
    }
}

/// Whether the volume was created with content.
pub fn has_source(volume: &Volume) -> bool {
    volume.origin.is_some()
        || volume.restore.is_some()
        || volume.labels.contains_key(labels::SOURCE)
}

/// ALREADY_EXISTS for a volume of the requested name with other content.
pub fn other_source(name: &str) -> Status {
    Status::already_exists(format!(
        "volume {name} already exists with a different source"
    ))
}

/// The volume of this name, with the source's content.
pub fn ensure(
    driver: &Driver,
    name: &str,
    source: &Source,
    (parameters, needs): (&Parameters, &Needs),
    range: Range,
) -> Result<Volume, Status> {
    let _claim = driver.claims.claim("volume", name)?;
    let wanted = Wanted {
        driver,
        name,
        source,
        parameters,
        needs,
        range,
    };
    let volume = match wanted.volume()? {
        Some(volume) if volume.labels.get(labels::SOURCE) == Some(&wanted.mark()) => {
            return Ok(volume);
        }
        Some(volume) => volume,
        None => wanted.begin()?,
    };
    wanted.conform(wanted.filled(volume)?)
}

struct Wanted<'a> {
    driver: &'a Driver,
    name: &'a str,
    source: &'a Source,
    parameters: &'a Parameters,
    needs: &'a Needs,
    range: Range,
}

impl Wanted<'_> {
    fn volume(&self) -> Result<Option<Volume>, Trouble> {
        optional(self.driver.cluster.volume_confirmed(self.name))
    }

    fn mark(&self) -> String {
        names::hash(&self.source.to_string())
    }

    /// The snapshot through which another volume is cloned.
    fn interim_snapshot(&self) -> String {
        format!(
            "clone-{}",
            names::hash(&format!("{} {}", self.name, self.source))
        )
    }

    /// The owner of the restore's job.
    fn owner(&self) -> WorkOwner {
        WorkOwner::new(WorkOwner::CSI_VOLUME, self.name).with_task(&self.source.to_string())
    }

    fn begin(&self) -> Result<Volume, Status> {
        let begun = match self.source {
            Source::Volume(origin) => self.clone_volume(origin),
            Source::Snapshot(MemberId { volume, of }) => match &of.repository {
                Some(repository) => self.restore(volume, of, repository),
                None => self.clone_snapshot(volume, &of.name),
            },
        };
        // Another controller may have been faster.
        match self.volume()? {
            Some(volume) => Ok(volume),
            None => Err(begun.err().unwrap_or_else(|| self.gone())),
        }
    }

    /// The size of the new volume, for a source of this size and with this header.
    fn size_for(&self, bytes: u64, header_bytes: u64) -> Result<u64, Status> {
        self.needs
            .check_header(header_bytes, &self.source.to_string())?;
        self.range.choose_for(bytes)
    }

    fn clone_volume(&self, origin: &str) -> Result<(), Status> {
        let (cluster, snapshot) = (&self.driver.cluster, self.interim_snapshot());
        let volume = describe::find(self.driver, origin)?;
        self.size_for(volume.bytes, sizes::header_bytes(&volume.labels))?;
        local::take(cluster, &snapshot, &BTreeSet::from([origin]))?;
        let cloned = self.clone_snapshot(origin, &snapshot);
        if cloned.is_err() {
            local::delete_unheld(cluster, &snapshot)?;
        }
        cloned
    }

    fn clone_snapshot(&self, origin: &str, snapshot: &str) -> Result<(), Status> {
        let id = SnapshotId {
            name: snapshot.to_owned(),
            repository: None,
        };
        let found = snapshots::find(self.driver, &id)?;
        let member = found.as_ref().and_then(|it| it.member(origin));
        let member = member.ok_or_else(|| self.no_source())?;
        let clone = NewVolume::Clone(CloneVolume {
            name: self.name.to_owned(),
            from_snapshot: snapshot.to_owned(),
            from_volume: Some(member.name.clone()),
            bytes: Some(self.size_for(member.bytes, member.header_bytes)?),
            on_peer_loss: Some(self.parameters.on_peer_loss.unwrap_or_default()),
            durability: Some(self.parameters.durability.unwrap_or_default()),
            preferred_domain: self.parameters.preferred_domain.clone().flatten(),
            reason: String::new(),
        });
        self.driver
            .cluster
            .call(&endpoints::create_volume(&clone))?;
        Ok(())
    }

    fn restore(&self, origin: &str, of: &SnapshotId, repository: &str) -> Result<(), Status> {
        let cluster = &self.driver.cluster;
        let backup = backups::find(cluster, &of.name, repository)?
            .pop()
            .ok_or_else(|| self.no_source())?;
        let saved = backup.volume(origin).ok_or_else(|| self.no_source())?;
        self.size_for(saved.bytes, sizes::header_bytes(&saved.labels))?;
        if let Some(content) = self.driver.refused_backups.get(&backup.id, origin) {
            self.needs.check(content, &self.source.to_string())?;
        }
        let policy = |key| saved.policy.get(key).map(String::as_str);
        let replicas = policy("replicas_per_domain").and_then(|it| it.parse().ok());
        self.check_fixed(
            saved.block_bytes,
            replicas.unwrap_or(1),
            policy("disk_selector"),
            policy("durability") == Some("flush"),
        )?;
        let restore = RestoreBackup {
            backup: BackupChoice {
                id: Some(backup.id.clone()),
                ..BackupChoice::default()
            },
            volumes: vec![RestoredVolume {
                name: self.name.to_owned(),
                from: Some(origin.to_owned()),
                labels: None,
            }],
            reason: self.owner().reason(),
            ..RestoreBackup::default()
        };
        cluster.call(&endpoints::restore_backup(repository, &restore).owned_by(&self.owner()))?;
        Ok(())
    }

    /// Checks that the volume comes from the source, and waits for its restore.
    fn filled(&self, volume: Volume) -> Result<Volume, Status> {
        let cluster = &self.driver.cluster;
        let (origin, snapshot) = match self.source {
            Source::Snapshot(id) if id.of.repository.is_some() => return self.restored(&volume),
            Source::Snapshot(id) => (&id.volume, id.of.name.clone()),
            Source::Volume(origin) => (origin, self.interim_snapshot()),
        };
        // The origin may have been renamed.
        let taken = local::find(cluster, &snapshot)?;
        let mut members = taken.iter().flat_map(|it| &it.volumes);
        let renamed = members.find(|it| it.original_name.as_ref() == Some(origin));
        let origin = renamed.map_or(origin, |it| &it.name);
        // Once its snapshot is deleted, a clone tells only which volume it comes from.
        let is_clone = volume.origin.as_ref().is_some_and(|it| {
            it.volume == *origin && it.snapshot.as_ref().is_none_or(|it| *it == snapshot)
        });
        if !is_clone || volume.labels.contains_key(labels::SOURCE) {
            return Err(other_source(self.name));
        }
        if let Source::Volume(_) = self.source {
            local::delete_unheld(cluster, &snapshot)?;
        }
        Ok(volume)
    }

    fn restored(&self, volume: &Volume) -> Result<Volume, Status> {
        let (cluster, mark) = (&self.driver.cluster, format!("restoring-{}", self.mark()));
        // The cluster forgets old jobs, so the job's evidence moves to the label.
        if volume.labels.get(labels::SOURCE) != Some(&mark) {
            let job = cluster.job(&self.owner())?;
            if job.is_none_or(|it| it.ended_ms.is_some_and(|ms| ms < volume.created_ms)) {
                return Err(other_source(self.name));
            }
            // A backup brings its volume's labels, such as that of its group.
            let inherited = volume
                .labels
                .keys()
                .filter(|it| it.starts_with(labels::PREFIX));
            let mut changes = BTreeMap::from_iter(inherited.map(|it| (it.as_str(), None)));
            changes.insert(labels::SOURCE, Some(mark.as_str()));
            optional(cluster.label(self.name, changes))?;
        }
        // A restore that fails erases the volume.
        let read = || self.volume().map(|it| it.filter(|it| it.id == volume.id));
        let volume = waiting::until(waiting::USUAL, read, |it| {
            it.as_ref().is_none_or(|it| it.restore.is_none())
        })?;
        match volume.ok_or_else(|| self.gone())? {
            volume if volume.restore.is_none() && !volume.half_restored => Ok(volume),
            _ => Err(Status::aborted(format!(
                "volume {} is being restored: {}",
                self.name,
                self.job_told()
            ))),
        }
    }

    /// Gives the volume the requested size and policy.
    fn conform(&self, volume: Volume) -> Result<Volume, Status> {
        let cluster = &self.driver.cluster;
        let is_flush = volume.durability == Durability::Flush;
        let fits = self.check_fixed(
            volume.block_bytes,
            create::replicas_per_domain(&volume),
            volume.disk_selector.as_deref(),
            is_flush,
        );
        if let Err(refusal) = fits.and_then(|()| self.check_content()) {
            let query = DeleteVolumeQuery {
                keep_seconds: Some(0),
                reason: refusal.message().to_owned(),
            };
            optional(cluster.call(&endpoints::delete_volume(self.name, &query)))?;
            return Err(refusal);
        }
        let bytes = self.range.choose_for(volume.bytes)?;
        if bytes > volume.bytes {
            cluster.expand(self.name, bytes)?;
        }
        let policy = ChangePolicy {
            on_peer_loss: Some(self.parameters.on_peer_loss.unwrap_or_default()),
            durability: Some(self.parameters.durability.unwrap_or_default()),
            preferred_domain: Some(self.parameters.preferred_domain.clone().flatten()),
            reason: String::new(),
        };
        cluster.set_policy(self.name, &policy)?;
        cluster.label(self.name, [(labels::SOURCE, Some(self.mark().as_str()))])?;
        self.volume()?.ok_or_else(|| self.gone())
    }

    /// Refuses content that does not fit the claim. A controller that can't read the volume leaves that to NodeStageVolume.
    fn check_content(&self) -> Result<(), Status> {
        if !self.needs.depends_on_content() {
            return Ok(());
        }
        let content = match self.address().map(|it| Content::read(&it, self.name)) {
            Some(Ok(content)) => content,
            unread => {
                warn!(
                    volume = self.name,
                    ?unread,
                    "could not check the source's content"
                );
                return Ok(());
            }
        };
        let verdict = self.needs.check(content, &self.source.to_string());
        if verdict.is_err()
            && let Source::Snapshot(MemberId { volume, of }) = self.source
            && let Some(repository) = &of.repository
            && let Ok(mut found) = backups::find(&self.driver.cluster, &of.name, repository)
            && let Some(backup) = found.pop()
        {
            (self.driver.refused_backups).insert(backup.id, volume.clone(), content);
        }
        verdict
    }

    /// An NBD server in an active site, on this machine if possible.
    fn address(&self) -> Option<String> {
        let serves = |it: &Node| it.answers && it.domain_state == DomainState::Active;
        let own = self.driver.own_node_for(serves).ok()?;
        if serves(&own) {
            return own.nbd_address.as_deref().map(reachable);
        }
        let nodes = self.driver.cluster.nodes().ok()?;
        let mut serving = nodes.iter().filter(|it| serves(it));
        serving.find_map(|it| it.plain_nbd_from(&own))
    }

    /// Refuses a class that asks for other values of the settings that a volume inherits.
    fn check_fixed(
        &self,
        block_bytes: u32,
        replicas: usize,
        disks: Option<&str>,
        is_flush: bool,
    ) -> Result<(), Status> {
        let inherited = if self
            .parameters
            .block_bytes
            .is_some_and(|it| it != block_bytes)
        {
            format!("blockSize {block_bytes}")
        } else if replicas < usize::from(self.parameters.replicas_per_domain.unwrap_or(1)) {
            format!("replicasPerDomain {replicas}")
        } else if !self.parameters.accepts_disks(disks) {
            disks.map_or_else(
                || "no diskSelector".to_owned(),
                |it| format!("diskSelector {it}"),
            )
        } else if is_flush && self.parameters.durability != Some(Durability::Flush) {
            "durability flush".to_owned()
        } else {
            return Ok(());
        };
        Err(Status::invalid_argument(format!(
            "a volume from {} has {inherited}; use a StorageClass with that setting",
            self.source
        )))
    }

    fn no_source(&self) -> Status {
        Status::not_found(format!("there is no snapshot {}", self.source))
    }

    fn gone(&self) -> Status {
        Status::internal(format!(
            "volume {} was erased while it was being created: {}",
            self.name,
            self.job_told()
        ))
    }

    fn job_told(&self) -> String {
        let job = self.driver.cluster.job(&self.owner()).ok().flatten();
        job.map_or_else(
            || "see domain-ctl get events".to_owned(),
            |it| backups::told(&it),
        )
    }
}
