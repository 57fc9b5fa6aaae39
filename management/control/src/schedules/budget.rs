//! The space that a schedule's snapshots take.

use crate::report::Reports;
use isthmus_catalog::Catalog;
use isthmus_engine::VolumeId;
use std::collections::BTreeSet;

/// What deleting them would free on one replica of each volume. Volumes that are not measured count as nothing; none if no volume is.
/// Only nodes count that have acted on `revision`: an earlier figure may include a snapshot that is gone.
#[must_use]
pub fn space_bytes(
    catalog: &Catalog,
    reports: &Reports,
    schedule: &str,
    revision: u64,
) -> Option<u64> {
    let members = catalog
        .snapshots_by(schedule)
        .flat_map(|(_, it)| it.members.keys());
    let of_volume = |id: &VolumeId| {
        let said = (catalog.volumes.get(id)?.in_sync.iter()).filter_map(|it| reports.get(&it.node));
        let fresh = said.filter(|it| it.process.acted_on_revision >= revision);
        fresh
            .filter_map(|it| it.schedule_bytes.get(id)?.get(schedule).copied())
            .min()
    };
    (BTreeSet::from_iter(members)
        .into_iter()
        .filter_map(of_volume))
    .reduce(u64::saturating_add)
}
