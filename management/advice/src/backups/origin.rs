//! Several volumes in a repository may have one name. This finds the one that a restore means, by identity (I21, decision 89).

use crate::rejection::Rejection;
use isthmus_api::{ApiError, Backup, BackupChoice, BackupVolume, timestamp};
use isthmus_catalog::{Catalog, VolumeIdentity};
use isthmus_engine::VolumeId;
use isthmus_mutation::Mutation;
use std::collections::BTreeMap;

/// Clocks that differ by less count as the same.
pub const SKEW_MS: u64 = 60_000;
/// Choices that a message names.
const NAMED_MAX: usize = 10;

/// One volume in one backup.
#[derive(Clone, Copy)]
pub struct Version<'a> {
    pub backup: &'a Backup,
    pub volume: &'a BackupVolume,
}

/// The versions under each name, oldest first.
pub fn by_name<'a>(
    backups: &'a [Backup],
    choice: &BackupChoice,
) -> BTreeMap<&'a str, Vec<Version<'a>>> {
    let mut versions = BTreeMap::<_, Vec<_>>::new();
    let counts = |it: &&Backup| {
        choice
            .cluster
            .as_ref()
            .is_none_or(|name| [&it.cluster, &it.cluster_id].contains(&name))
    };
    for backup in backups.iter().filter(counts) {
        for volume in &backup.volumes {
            versions
                .entry(volume.name.as_str())
                .or_default()
                .push(Version { backup, volume });
        }
    }
    for history in versions.values_mut() {
        history.sort_by_key(Version::time_ms);
    }
    versions
}

/// Of all versions under one name, those that lead up to the volume that is meant; oldest first.
///
/// # Errors
/// If they are of several clusters' volumes, and none of those is this cluster's.
pub fn history<'a>(
    catalog: &Catalog,
    name: &str,
    all: &[Version<'a>],
) -> Result<Vec<Version<'a>>, Rejection> {
    if Mutation::RestoreByName.is_on() {
        return Ok(all.to_vec());
    }
    let live = catalog.volumes.named(name);
    let ancestor = live.and_then(|it| it.1.restored_from);
    let known = all
        .iter()
        .rposition(|it| live.is_some_and(|live| it.is_of_volume(catalog, live.0)))
        .or_else(|| {
            all.iter()
                .rposition(|it| ancestor.is_some_and(|ancestor| it.is_of(ancestor)))
        })
        .or_else(|| {
            all.iter().rposition(|it| {
                it.identity().cluster_id == catalog.cluster_id || it.is_written_by(catalog)
            })
        });
    let newest = known.map_or_else(|| only_lineage(name, all), Ok)?;
    let mut history = Vec::new();
    let (mut earlier, mut cluster_id) = (&all[..=newest], all[newest].identity().cluster_id);
    let writer = &all[newest].backup.cluster_id;
    loop {
        // A backup of 0.3 has a far copy under the id of the copy's cluster.
        let is_meant = |it: &Version<'_>| {
            it.identity().cluster_id == cluster_id
                || (it.volume.identity.is_none() && it.backup.cluster_id == *writer)
        };
        let Some(first) = earlier.iter().position(is_meant) else {
            break;
        };
        history.extend(earlier.iter().rev().copied().filter(is_meant));
        let Some(ancestor) = earlier[first].ancestor() else {
            break;
        };
        (earlier, cluster_id) = (&earlier[..first], ancestor.cluster_id);
    }
    history.reverse();
    Ok(history)
}

/// The place of the newest version, if every other cluster's volume has ended where a rebuilt cluster of the same name restored it.
fn only_lineage(name: &str, all: &[Version<'_>]) -> Result<usize, Rejection> {
    let mut spans = BTreeMap::new();
    for (at, version) in all.iter().enumerate() {
        spans
            .entry(version.identity().cluster_id)
            .or_insert((at, at))
            .1 = at;
    }
    let is_continued = |last: usize| {
        spans.values().any(|&(first, _)| {
            let (old, new) = (all[last], all[first]);
            first > last
                && new.backup.cluster == old.backup.cluster
                && new.ancestor().is_some_and(|it| old.is_of(it))
        })
    };
    let ends = Vec::from_iter(
        spans
            .values()
            .map(|it| it.1)
            .filter(|it| !is_continued(*it)),
    );
    if let [only] = ends[..] {
        return Ok(only);
    }
    let choices = Vec::from_iter(
        ends.iter()
            .take(NAMED_MAX)
            .map(|it| describe(all[*it].backup)),
    );
    let error = ApiError::new(format!(
        "several clusters have backed up a volume named {name}"
    ));
    Err(Rejection::conflict(
        error
            .because(format!("their newest are {}", choices.join(", and ")))
            .next("choose one with --cluster NAME|ID, or with --backup ID"),
    ))
}

/// Refuses to overwrite a volume with a namesake's backup, or if both this cluster and another have gone on with it.
pub fn check_overwrite(
    catalog: &Catalog,
    id: VolumeId,
    chosen: Version<'_>,
    all: &[Version<'_>],
) -> Result<(), Rejection> {
    let ancestor = catalog.volumes.get(&id).and_then(|it| it.restored_from);
    let own = all
        .iter()
        .rfind(|it| it.is_written_by(catalog) && it.is_of_volume(catalog, id));
    let why = if Mutation::RestoreByName.is_on() {
        return Ok(());
    } else if !chosen.is_of_volume(catalog, id) && !ancestor.is_some_and(|it| chosen.is_of(it)) {
        format!(
            "{} holds another volume of that name",
            describe(chosen.backup)
        )
    } else if let Some(own) = own.filter(|_| !chosen.is_written_by(catalog)) {
        format!(
            "there is {}, and this cluster's own {}",
            describe(chosen.backup),
            describe(own.backup)
        )
    } else if let Some(note) = continuation_note(chosen, all).filter(|_| own.is_some()) {
        format!("this cluster has {}, but {note}", describe(chosen.backup))
    } else {
        return Ok(());
    };
    let error = ApiError::new(format!("volume {} was not restored", chosen.volume.name));
    Err(Rejection::conflict(error.because(why).next(
        "name the backup with --backup ID, or its cluster with --cluster NAME|ID",
    )))
}

/// Names the newest backup of a volume that only shares its name with the chosen one.
pub fn namesake_note(chosen: Version<'_>, all: &[Version<'_>]) -> Option<String> {
    let other = all
        .iter()
        .rfind(|it| !it.continues(chosen) && !chosen.continues(**it))?;
    Some(format!(
        "another volume named {} is in {}",
        other.volume.name,
        describe(other.backup)
    ))
}

/// Names the newest backup, if it is of a volume that was restored from the chosen one. That may be a drill, or the application's new home.
pub fn continuation_note(chosen: Version<'_>, all: &[Version<'_>]) -> Option<String> {
    let newest = all
        .last()
        .filter(|it| it.continues(chosen) && !chosen.is_of(it.identity()))?;
    Some(format!(
        "a volume that was restored from {} has the newer {}",
        chosen.volume.name,
        describe(newest.backup)
    ))
}

pub fn describe(backup: &Backup) -> String {
    format!(
        "backup {:.8} of {} from cluster {} (id {})",
        backup.id,
        timestamp::to_the_second(backup.time_ms),
        backup.cluster,
        backup.cluster_id
    )
}

impl Version<'_> {
    /// The time of its data.
    pub fn time_ms(&self) -> u64 {
        self.backup.volume_time_ms(&self.volume.name)
    }

    /// Zero stands for what version 0.3 does not tell.
    pub fn identity(&self) -> VolumeIdentity {
        let stored = self
            .volume
            .identity
            .as_deref()
            .and_then(VolumeIdentity::parse);
        stored.unwrap_or_else(|| VolumeIdentity {
            cluster_id: self.writer(),
            volume_id: self.volume.number.unwrap_or(0),
            created_ms: 0,
        })
    }

    pub fn is_of(&self, known: VolumeIdentity) -> bool {
        let own = self.identity();
        let is_as_old = match own.created_ms {
            0 => self.backup.time_ms.saturating_add(SKEW_MS) >= known.created_ms,
            created_ms => [0, created_ms].contains(&known.created_ms),
        };
        own.cluster_id == known.cluster_id
            && [0, known.volume_id].contains(&own.volume_id)
            && is_as_old
    }

    /// A far copy had an identity of its own until it got its original's.
    fn is_of_volume(&self, catalog: &Catalog, id: VolumeId) -> bool {
        let local = catalog.volumes.get(&id).map(|it| VolumeIdentity {
            cluster_id: catalog.cluster_id,
            volume_id: id.0,
            created_ms: it.created_ms,
        });
        local
            .into_iter()
            .chain(catalog.identity(id))
            .any(|it| self.is_of(it))
    }

    /// Whether it is of the same volume as `earlier`, or of one that was restored from that.
    pub fn continues(&self, earlier: Version<'_>) -> bool {
        earlier.is_of(self.identity()) || self.ancestor().is_some_and(|it| earlier.is_of(it))
    }

    fn ancestor(&self) -> Option<VolumeIdentity> {
        VolumeIdentity::parse(self.volume.restored_from.as_deref()?)
    }

    fn is_written_by(&self, catalog: &Catalog) -> bool {
        self.writer() == catalog.cluster_id
    }

    fn writer(&self) -> u64 {
        u64::from_str_radix(&self.backup.cluster_id, 16).unwrap_or(0)
    }
}
