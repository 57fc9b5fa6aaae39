//! Volumes that were backed up as a group return from one point, even if some of them have newer backups.

use super::origin::{Version, describe};
use crate::rejection::Rejection;
use isthmus_api::{ApiError, Backup};
use std::collections::BTreeMap;

/// A longer setback is the operator's decision: the group may be a forgotten backup of everything. This allows for nightly ones.
const SETBACK_MS_MAX: u64 = 26 * 3_600_000;

/// By name: the versions of each volume to restore. The last one is chosen.
pub type Histories<'a> = BTreeMap<&'a str, Vec<Version<'a>>>;

/// Takes volumes back to the backups that the rest of their groups return from. Returns a note for each. The `skipped` ones exist, and may have
/// been restored just before.
///
/// # Errors
/// If that would cost more than a day of writes, or break up another group.
pub fn align(histories: &mut Histories<'_>, skipped: &[&str]) -> Result<Vec<String>, Rejection> {
    let (mut moved, mut notes) = (BTreeMap::new(), Vec::new());
    for members in by_backup(histories).values() {
        let members = Vec::from_iter(
            members
                .iter()
                .filter(|it| !moved.contains_key(&it.volume.name)),
        );
        let Some(group) = members.first().map(|it| it.backup) else {
            continue;
        };
        for name in group
            .volumes
            .iter()
            .map(|it| &it.name)
            .filter(|it| !skipped.contains(&it.as_str()))
        {
            if let Some(&older) = moved.get(name) {
                return Err(conflict(name, older, &members[0].volume.name, group));
            }
            let Some(history) = histories.get_mut(name.as_str()) else {
                continue;
            };
            let Some(at) = history
                .iter()
                .rposition(|it| std::ptr::eq(it.backup, group))
            else {
                continue;
            };
            let later = &history[at + 1..];
            let is_one_volume = history[at..].windows(2).all(|it| it[1].continues(it[0]));
            let Some(newest) = later.last().filter(|_| is_one_volume).map(|it| it.backup) else {
                continue;
            };
            let Some(partner) = members
                .iter()
                .find(|it| !later.iter().any(|later| has_left(***it, later.backup)))
            else {
                continue;
            };
            let partner = &partner.volume.name;
            if newest
                .volume_time_ms(name)
                .saturating_sub(group.volume_time_ms(name))
                > SETBACK_MS_MAX
            {
                return Err(conflict(name, newest, partner, group));
            }
            notes.push(format!("{name} returns from the same point as {partner}; --split-groups takes its newer {}", describe(newest)));
            history.truncate(at + 1);
            moved.insert(name, group);
        }
    }
    Ok(notes)
}

/// The chosen versions by their backups' times and ids.
pub fn by_backup<'a>(histories: &Histories<'a>) -> BTreeMap<(u64, &'a str), Vec<Version<'a>>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for &chosen in histories.values().filter_map(|it| it.last()) {
        groups
            .entry((chosen.backup.newest_time_ms(), chosen.backup.id.as_str()))
            .or_default()
            .push(chosen);
    }
    groups
}

/// Whether a later backup shows that the volume was deleted, or that its schedule no longer selects it.
fn has_left(Version { backup, volume }: Version<'_>, later: &Backup) -> bool {
    let is_deleted = |number| {
        !later.cluster_volumes.is_empty()
            && later
                .cluster_volumes
                .iter()
                .all(|[first, last]| !(*first..=*last).contains(&number))
    };
    let is_same_set = later.set.is_some() && later.set == backup.set;
    (is_same_set
        || (later.cluster_id == backup.cluster_id && volume.number.is_some_and(is_deleted)))
        && !later.left_out.contains(&volume.name)
        && later.volume(&volume.name).is_none()
}

fn conflict(name: &str, other: &Backup, partner: &str, group: &Backup) -> Rejection {
    let why = format!(
        "{name} and {partner} are together in {}, but {name} would return from {}",
        describe(group),
        describe(other)
    );
    let next = format!(
        "take each volume's newest backup with --split-groups; or restore the group with --all --backup {:.8}, and the rest with --skip-existing",
        group.id
    );
    Rejection::conflict(
        ApiError::new("nothing was restored")
            .because(why)
            .next(next),
    )
}
