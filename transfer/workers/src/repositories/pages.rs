//! Cuts a listing into the pages that a data node sends to the admin API.

use super::messages::{RepositoryReply, SharedVolumes};
use isthmus_api::{Backup, BackupVolume, SavedSchedule};
use isthmus_repository::Listing;
use isthmus_transfer::VolumeDescription;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Half of what a call between nodes may carry.
const PAGE_BYTES_MAX: usize = 4 << 20;
/// A volume's place, as JSON.
const PLACE_BYTES: usize = 6;

/// The page that follows the backup with this time and id. It keeps the listing's order, which also holds among backups of one time.
pub fn page(
    name: &str,
    listing: Listing,
    after: Option<(u64, String)>,
    with_schedules: bool,
    shares_volumes: bool,
) -> RepositoryReply {
    let mut backups = listing.backups;
    if let Some((time_ms, id)) = after {
        // If that backup is gone, others of its time come twice, rather than never.
        let next = backups.iter().position(|it| it.id == id).map_or_else(
            || backups.partition_point(|it| it.time_ms < time_ms),
            |at| at + 1,
        );
        backups.drain(..next);
    }
    let (mut items, mut bytes, mut volumes, mut known) =
        (Vec::new(), 0, SharedVolumes::default(), BTreeMap::new());
    for backup in &backups {
        if bytes > PAGE_BYTES_MAX {
            break;
        }
        let mut item = shown(name, backup.clone(), with_schedules);
        if shares_volumes {
            let places = backup.volumes.iter().map(|it| {
                *known.entry(Arc::as_ptr(it)).or_insert_with(|| {
                    bytes += json_bytes(it);
                    volumes.distinct.push(shown_volume(it));
                    volumes.distinct.len() - 1
                })
            });
            volumes.places.push(places.collect());
        } else {
            item.volumes = backup.volumes.iter().map(|it| shown_volume(it)).collect();
        }
        bytes += json_bytes(&item) + backup.volumes.len() * PLACE_BYTES;
        items.push(item);
    }
    RepositoryReply::Backups {
        has_more: items.len() < backups.len(),
        items,
        foreign: listing.foreign as u64,
        unreadable: listing.unreadable.len() as u64,
        volumes,
    }
}

fn json_bytes(value: &impl Serialize) -> usize {
    serde_json::to_vec(value).map_or(0, |it| it.len())
}

fn shown_volume(volume: &VolumeDescription) -> Arc<BackupVolume> {
    let it = volume.clone();
    Arc::new(BackupVolume {
        name: it.name,
        bytes: it.bytes,
        block_bytes: it.block_bytes,
        labels: it.labels,
        policy: it.policy,
        number: Some(it.id),
        identity: it.identity,
        restored_from: it.restored_from,
    })
}

/// Without its volumes.
fn shown(repository: &str, mut backup: isthmus_repository::Backup, with_schedules: bool) -> Backup {
    // It may have the time of a volume that was left out.
    backup
        .later_times_ms
        .retain(|name, _| backup.volumes.iter().any(|it| it.name == *name));
    // One that a later version has written may not be understood.
    let saved = backup
        .schedules
        .as_array()
        .into_iter()
        .flatten()
        .filter(|_| with_schedules);
    let schedules = saved.filter_map(|it| {
        let mut schedule = SavedSchedule::deserialize(it).ok()?;
        let own = schedule
            .plan
            .repository
            .iter_mut()
            .filter(|it| it.is_empty());
        own.for_each(|it| it.push_str(repository));
        Some(schedule)
    });
    Backup {
        id: backup.id,
        repository: repository.to_owned(),
        time_ms: backup.time_ms,
        later_times_ms: backup.later_times_ms,
        cluster: backup.cluster_name,
        cluster_id: format!("{:016x}", backup.snapshot.cluster_id),
        set: backup.set,
        sequence: backup.sequence,
        labels: backup.labels,
        files: backup.files,
        snapshot: backup.snapshot_name,
        volumes: Vec::new(),
        unlisted: None,
        left_out: backup.left_out.into_keys().collect(),
        damaged: backup.is_damaged,
        former_ids: backup.former_ids,
        cluster_volumes: backup.cluster_volumes,
        read_bytes: backup.read_bytes,
        stored_bytes: backup.stored_bytes,
        metadata_bytes: backup.metadata_bytes,
        schedules: schedules.collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_volume_of_the_backup_has_a_time() {
        let db = VolumeDescription {
            name: "db".into(),
            ..Default::default()
        };
        let backup = isthmus_repository::Backup {
            volumes: vec![Arc::new(db)],
            later_times_ms: [("db".into(), 2), ("left-out".into(), 3)].into(),
            ..Default::default()
        };
        assert_eq!(
            shown("r", backup, false).later_times_ms,
            [("db".into(), 2)].into()
        );
    }

    #[test]
    fn a_page_skips_no_backup_of_the_same_time() {
        let backups = [(1, "d"), (2, "c"), (2, "a"), (3, "e")].map(|(time_ms, id)| {
            isthmus_repository::Backup {
                time_ms,
                id: id.to_owned(),
                ..Default::default()
            }
        });
        let listing = Listing {
            backups: backups.into(),
            ..Listing::default()
        };
        for (after, expected) in [("c", "ae"), ("a", "e"), ("deleted", "cae")] {
            let reply = page("r", listing.clone(), Some((2, after.into())), false, false);
            let RepositoryReply::Backups { items, .. } = reply else {
                panic!("this is no page")
            };
            assert_eq!(
                String::from_iter(items.into_iter().map(|it| it.id)),
                expected
            );
        }
    }
}
