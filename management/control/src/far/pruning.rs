//! Deletes the points that no keep rule names, and that no client reads. Below level 4, the catalog applies the keep rules itself.

use crate::controller::View;
use crate::schedules::readers::Readers;
use crate::schedules::{Calendar, retention};
use isthmus_catalog::{Catalog, Level, Membership, ProtectionCommand, ProtectionRecord};
use isthmus_engine::SnapshotId;
use isthmus_mutation::Mutation;
use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub(super) struct Pruner {
    /// The catalog's revision in which there was nothing to delete.
    pruned_at: Option<u64>,
}

impl Pruner {
    pub fn prune<'a>(
        &mut self,
        view: &View<'a>,
        readers: &Readers,
    ) -> Vec<(&'a String, ProtectionCommand)> {
        let (catalog, mut commands) = (view.catalog, Vec::new());
        if catalog.level < Level::FOURTH
            || self.pruned_at.replace(catalog.revision) == Some(catalog.revision)
        {
            return commands;
        }
        for (name, record) in &catalog.far.protections {
            let mut going = surplus(catalog, record, view.now_ms);
            // Readers leave without a commit.
            self.pruned_at.take_if(|_| !going.is_empty());
            going.retain(|it| !readers.read(*it) || Mutation::PruneReadPoints.is_on());
            if !going.is_empty() && members_answer(view, record) {
                commands.push((name, ProtectionCommand::Prune(going)));
            }
        }
        commands
    }
}

/// A silent replica may have readers that this leader has not heard of. It leaves the in-sync set before another point can be added.
fn members_answer(view: &View<'_>, record: &ProtectionRecord) -> bool {
    let volumes = record
        .volumes(Membership::Current)
        .filter_map(|id| view.catalog.volumes.get(&id));
    volumes
        .flat_map(|it| &it.in_sync)
        .all(|it| view.reports.contains_key(&it.node))
}

fn surplus(catalog: &Catalog, record: &ProtectionRecord, now_ms: u64) -> BTreeSet<SnapshotId> {
    let (mut going, keep) = (
        catalog.surplus_points(record, now_ms),
        record.details.options.keep,
    );
    if going.is_empty() || keep.total() == 0 {
        return going;
    }
    // The source may know a time zone that this cluster lacks.
    let pace = &isthmus_catalog::Pace::Every { seconds: 1 };
    let Ok(calendar) =
        Calendar::new(pace, &record.plan.time_zone).or_else(|_| Calendar::new(pace, "UTC"))
    else {
        return BTreeSet::new();
    };
    // A point with a flaw may be the only one of its period, but does not replace a usable one.
    for only_usable in [false, true] {
        let received = catalog
            .present_points(record)
            .filter(|it| it.received_ms.is_some() && (!only_usable || record.flaw(*it).is_none()));
        let series = Vec::from_iter(received.map(|it| (it.snapshot, catalog.point_time_ms(it))));
        let unnamed = retention::surplus_for_all(catalog, keep, &calendar, &series);
        for (id, _) in series.iter().filter(|it| !unnamed.contains(&it.0)) {
            going.remove(id);
        }
    }
    going
}
