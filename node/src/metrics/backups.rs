//! The figures about backups, from the catalog.

use isthmus_advice::backups::view::without_backup;
use isthmus_catalog::Catalog;
use std::time::Duration;

/// One repository's.
#[derive(Debug, Default)]
pub struct RepositoryFigures {
    /// Its name.
    pub name: String,
    /// Since its last check, or else since it was added.
    pub unchecked: Duration,
    /// Whether that check or a later job has found damage.
    pub is_damaged: bool,
    /// Volumes whose last backup by hand has failed.
    pub failed: u64,
    /// The ages of the volumes' newest backups, oldest first. A backup that is due and absent counts from 1970.
    pub ages: Vec<(Duration, String)>,
}

/// Those of all repositories, each with at most `volumes_max` ages, or one.
pub fn figures(catalog: &Catalog, volumes_max: usize, now_ms: u64) -> Vec<RepositoryFigures> {
    let age = |ms| Duration::from_millis(now_ms.saturating_sub(ms));
    let each = catalog.repositories.iter().map(|(name, record)| {
        let mut ages = Vec::from_iter(record.volumes.iter().filter_map(|(id, it)| {
            Some((
                age(it.newest.as_ref()?.at_ms),
                catalog.volumes.get(id)?.name.clone(),
            ))
        }));
        let lacking = without_backup(catalog, name, record, now_ms).into_iter();
        ages.extend(
            lacking.filter_map(|id| Some((age(0), catalog.volumes.get(&id)?.name.clone()))),
        );
        ages.sort_by(|a, b| b.cmp(a));
        ages.truncate(volumes_max.max(1));
        let checked = record.checked.as_ref();
        RepositoryFigures {
            name: name.clone(),
            unchecked: age(checked.map_or(record.created_ms, |it| it.at_ms)),
            is_damaged: record.damage().is_some() || !record.health.lost.is_empty(),
            failed: record
                .volumes
                .values()
                .filter(|it| it.failed.is_some())
                .count() as u64,
            ages,
        }
    });
    each.collect()
}
