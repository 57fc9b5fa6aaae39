//! Deleted volumes are erased when their time is over, when a node that holds one needs the room, or when one is broken.

use crate::controller::{Controller, Detail, Findings, View};
use crate::time::passed_ms;
use isthmus_catalog::{Catalog, Command, VolumeCommand};
use isthmus_engine::VolumeId;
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
}

impl Controller for Purger {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        let detail = match self.looks % REPLICAS_EVERY {
            0 => Detail::Replicas,
            _ => Detail::Nodes,
        };
        (catalog.volumes.deleted().len() > 0).then_some(detail)
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let volumes = &view.catalog.volumes;
        // By the clocks of most nodes: one that runs ahead must not erase anything.
        let now_ms = passed_ms(view.catalog, view.reports).unwrap_or(0);
        let expired: BTreeSet<VolumeId> = (volumes.deleted())
            .filter(|(_, deletion)| deletion.until_ms <= now_ms)
            .map(|(id, _)| id)
            .take(BATCH_MAX)
            .collect();
        // A member that can't be used keeps its node's journal from recycling, which stops all volumes there.
        let is_broken = |id: &VolumeId| {
            let mut members = volumes.get(id).into_iter().flat_map(|it| &it.in_sync);
            members.any(|member| {
                view.replica(member.node, *id)
                    .is_some_and(|it| it.is_broken)
            })
        };
        let broken: BTreeSet<VolumeId> = (volumes.deleted().map(|(id, _)| id))
            .filter(is_broken)
            .take(BATCH_MAX)
            .collect();
        let short_node = |id: &VolumeId| {
            let mut holders = volumes.get(id)?.replicas.iter();
            holders.find(|node| view.reports.get(node).is_some_and(|it| it.is_short_of_room))
        };
        let in_the_way: Vec<_> = (volumes.deleted())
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
            findings
                .commands
                .push((purge(expired), "their time is over".to_owned()));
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
