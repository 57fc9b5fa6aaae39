//! What takes the space on a node's disk.

use crate::facts::Facts;
use crate::snapshots::names::volume_name;
use isthmus_api::{VolumeRuntime, size};
use isthmus_engine::{NodeId, VolumeId};
use std::cmp::Reverse;

/// Users of space that a finding names.
const NAMED_MAX: usize = 3;
/// A user of less than this share of the disk's data is not worth deleting, in percent.
const WORTHWHILE_PERCENT: u64 = 5;

/// The snapshots of a volume, a volume's own data, or a deleted volume.
struct User {
    bytes: u64,
    what: String,
    /// How to get the space back, for what is not live data.
    remedy: Option<String>,
}

/// The text and the next step of a finding about the node's disk, with the largest users of its space.
pub fn explained(facts: &Facts, node: NodeId, text: String, next: String) -> (String, String) {
    let mut users = Vec::from_iter(replicas(facts, node).flat_map(|it| users(facts, it)));
    let total = users.iter().fold(0, |sum, it| it.bytes.saturating_add(sum));
    users.retain(|it| it.bytes > total / 100 * WORTHWHILE_PERCENT);
    users.sort_by_key(|it| Reverse(it.bytes));
    let named = users.iter().take(NAMED_MAX);
    let named = Vec::from_iter(named.map(|it| format!("{} {}", it.what, size::format(it.bytes))));
    if named.is_empty() {
        return (text, next);
    }
    let next = match users.into_iter().find_map(|it| it.remedy) {
        Some(remedy) => format!("{remedy}; or {next}"),
        None => next,
    };
    (format!("{text}; most used by: {}", named.join(", ")), next)
}

/// Whether snapshots take more than is free, and overwriting the data that they share with their volumes would not fit.
pub fn is_filled_by_snapshots(facts: &Facts, node: NodeId, free_bytes: u64) -> bool {
    let shared = |said: &VolumeRuntime| {
        let images = said.images?;
        Some(images.used_bytes?.saturating_sub(images.exclusive_bytes?))
    };
    let sum = |of: &dyn Fn(&VolumeRuntime) -> Option<u64>| {
        replicas(facts, node)
            .filter_map(of)
            .fold(0, u64::saturating_add)
    };
    sum(&snapshot_bytes) > free_bytes && sum(&shared) > free_bytes
}

pub(crate) fn replicas(facts: &Facts, node: NodeId) -> impl Iterator<Item = &VolumeRuntime> {
    let said = facts.observations.get(&node).and_then(|it| it.said());
    said.into_iter().flat_map(|it| &it.volumes)
}

/// The data that only snapshots refer to.
pub(crate) fn snapshot_bytes(said: &VolumeRuntime) -> Option<u64> {
    let images = said.images.filter(|it| it.held > 0)?;
    Some(said.used_bytes?.saturating_sub(images.used_bytes?))
}

fn users(facts: &Facts, said: &VolumeRuntime) -> Vec<User> {
    let (catalog, id) = (&facts.whole_catalog, VolumeId(said.volume));
    let (name, stored) = (volume_name(catalog, id), said.used_bytes.unwrap_or(0));
    if catalog.is_deleted(id) {
        return vec![User {
            bytes: stored,
            what: format!("the deleted volume {name}"),
            remedy: Some(
                "see what keeps deleted volumes (domain-ctl get volumes --deleted)".to_owned(),
            ),
        }];
    }
    let mut snapshots = User {
        bytes: snapshot_bytes(said).unwrap_or(0),
        what: format!("snapshots of {name}"),
        remedy: Some(format!(
            "delete snapshots (domain-ctl get snapshots --volume {name})"
        )),
    };
    let schedules = said
        .schedule_bytes
        .iter()
        .filter(|(_, bytes)| **bytes > snapshots.bytes / 2);
    if let Some((schedule, _)) = schedules.max_by_key(|(_, bytes)| **bytes) {
        snapshots.what += &format!(" (schedule {schedule})");
        let limit = format!(", and give schedule {schedule} a budget with --max-space");
        snapshots.remedy.iter_mut().for_each(|it| *it += &limit);
    }
    let volume = User {
        bytes: stored.saturating_sub(snapshots.bytes),
        what: format!("volume {name}"),
        remedy: None,
    };
    vec![snapshots, volume]
}
