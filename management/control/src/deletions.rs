//! Deleted volumes are erased when their time is over, when a node that holds one needs the room, or when one is broken.

use crate::controller::{Controller, Detail, Findings, View};
use crate::time::passed_ms;
use isthmus_catalog::{Catalog, Command, Deletion, VolumeCommand};
use isthmus_engine::VolumeId;
use isthmus_mutation::Mutation;
use std::collections::BTreeSet;
use std::time::Duration;

/// Longer than a node takes to remove a replica and report its free space, or more would be erased than is needed.
const PERIOD: Duration = Duration::from_secs(2);
/// Replicas are asked for at every so many looks only: that takes time in the number of all volumes.
const REPLICAS_EVERY: u32 = 15;
/// Volumes in one command.
const BATCH_MAX: usize = 64;

/// Erases deleted volumes.
#[derive(Debug, Default)]
pub struct Purger {
    /// How many it erased for room at its last look. While that does not help, it doubles.
    erased: usize,
    looks: u32,
    /// The clones that were broken when replicas were last asked for.
    suspects: BTreeSet<VolumeId>,
}

impl Controller for Purger {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        let detail = match self.looks % REPLICAS_EVERY {
            0 => Detail::Replicas,
            _ => Detail::Nodes,
        };
        pending(catalog).next().map(|_| detail)
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let volumes = &view.catalog.volumes;
        // By the clocks of most nodes: one that runs ahead must not erase anything.
        let now_ms = passed_ms(view.catalog, view.reports).unwrap_or(0);
        let expired: BTreeSet<VolumeId> = pending(view.catalog)
            .filter(|(_, deletion)| {
                deletion.until_ms <= now_ms || Mutation::PurgeBeforeExpiry.is_on()
            })
            .map(|(id, _)| id)
            .take(BATCH_MAX)
            .collect();
        let broken = match self.looks % REPLICAS_EVERY {
            0 => self.broken(view),
            _ => BTreeSet::new(),
        };
        let short_node = |id: &VolumeId| {
            let mut holders = volumes.get(id)?.replicas.iter();
            holders.find(|node| view.reports.get(node).is_some_and(|it| it.is_short_of_room))
        };
        let in_the_way: Vec<_> = pending(view.catalog)
            .filter_map(|(id, _)| Some((id, *short_node(&id)?)))
            .take((self.erased * 2).clamp(1, BATCH_MAX))
            .collect();
        self.erased = in_the_way.len();
        self.looks = self.looks.wrapping_add(1);

        let mut findings = Findings::again_after(PERIOD);
        let purge = |volumes| Command::Volume(VolumeCommand::Purge { volumes });
        if !broken.is_empty() {
            findings
                .commands
                .push((purge(broken), "an in-sync replica is broken".to_owned()));
        }
        if !expired.is_empty() {
            findings.commands.push((
                purge(expired),
                "their retention time has expired".to_owned(),
            ));
        } else if let Some((_, node)) = in_the_way.first() {
            let why = format!(
                "the disk of {} is nearly full",
                view.catalog.node_name(*node)
            );
            findings
                .commands
                .push((purge(in_the_way.iter().map(|(id, _)| *id).collect()), why));
        }
        findings
    }
}

impl Purger {
    /// Those with a member that can't be used, which keeps its node's journal from recycling and so stops all volumes there; and their
    /// clones, if all of them are deleted.
    fn broken(&mut self, view: &View<'_>) -> BTreeSet<VolumeId> {
        let catalog = view.catalog;
        let suspects = std::mem::take(&mut self.suspects);
        let mut broken = BTreeSet::new();
        for (id, _) in catalog.volumes.deleted() {
            let volume = &catalog.volumes[&id];
            let mut members = volume.in_sync.iter().map(|it| view.replica(it.node, id));
            if !members.any(|said| said.is_some_and(|it| it.is_broken)) {
                continue;
            }
            // A clone is unable for as long as it waits for its origin's image, as after a start.
            self.suspects.extend(volume.origin.map(|_| id));
            let is_lasting = volume.origin.is_none() || suspects.contains(&id);
            if is_lasting && broken.len() < BATCH_MAX && catalog.is_dispensable(id) {
                broken.extend(catalog.with_clones(id));
            }
        }
        broken
    }
}

/// The deleted volumes that a purge would change, oldest first. The others go by themselves with their last clone or hold.
fn pending(catalog: &Catalog) -> impl Iterator<Item = (VolumeId, Deletion)> {
    let deleted = catalog.volumes.deleted();
    deleted.filter(|(id, it)| !it.is_overdue() || !catalog.is_volume_needed(*id))
}
