//! Moves a primary back to the site of the machines that use its volume (decision 66).
//!
//! ```text
//! served from another site ──▶ in sync, healthy and unchanged for a while ──▶ Return ──▶ (moves)
//! ```

use crate::controller::{Controller, Detail, Findings, View};
use isthmus_catalog::{Catalog, Command, Level, NodeRecord, VolumeCommand, VolumeRecord};
use isthmus_engine::{Epoch, NodeId, Time, VolumeId};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a volume's epoch must have lasted, with its target ready, before its primary is moved.
pub const SETTLE_TIME: Duration = Duration::from_secs(15);
/// Each recent return of a volume doubles that time, so often at most.
const DOUBLINGS_MAX: u32 = 6;
/// A volume's returns are forgotten so long after the last one.
const REMEMBERED: Duration = Duration::from_secs(3600);
/// Each move pauses a volume's I/O, so only so many begin at a time.
const MOVES_MAX: usize = 16;
const PERIOD: Duration = Duration::from_secs(3);

/// Returns primaries.
#[derive(Debug, Default)]
pub struct Returns {
    /// The volumes that could be moved: at which epoch, and since when.
    waiting: BTreeMap<VolumeId, (Epoch, Time)>,
    /// How often each volume was moved, and when last.
    recent: BTreeMap<VolumeId, (u32, Time)>,
}

impl Controller for Returns {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        // This is asked ten times a second, so it does not go through the volumes.
        (catalog.level >= Level::THIRD).then_some(match self.waiting.is_empty() {
            true => Detail::Catalog,
            false => Detail::Replicas,
        })
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let mut findings = Findings::again_after(PERIOD);
        let (catalog, now) = (view.catalog, view.now);
        self.recent
            .retain(|_, (_, last)| now.since(*last) < REMEMBERED);
        let before = std::mem::take(&mut self.waiting);
        for (&volume, record) in catalog.volumes.live() {
            let mut candidates = candidates(catalog, volume, record).peekable();
            if candidates.peek().is_none() {
                continue;
            }
            let target = candidates.find(|to| is_safe(view, volume, record, *to));
            let since = match before.get(&volume) {
                Some((epoch, since)) if *epoch == record.epoch && target.is_some() => *since,
                Some(_) | None => now,
            };
            let returns = self.recent.get(&volume).map_or(0, |(count, _)| *count);
            let is_due = now.since(since) >= SETTLE_TIME * (1 << returns.min(DOUBLINGS_MAX));
            let epoch = record.epoch;
            match target {
                Some(to) if is_due && findings.commands.len() < MOVES_MAX => {
                    self.recent.insert(volume, (returns + 1, now));
                    let command = Command::Volume(VolumeCommand::Return { volume, epoch, to });
                    let why = "it is used at that site, and its replica there is in sync again";
                    findings.commands.push((command, why.to_owned()));
                }
                Some(_) | None => drop(self.waiting.insert(volume, (epoch, since))),
            }
        }
        findings
    }
}

/// The nodes that the catalog lets the primary return to, those on a client's machine first.
fn candidates(
    catalog: &Catalog,
    volume: VolumeId,
    record: &VolumeRecord,
) -> impl Iterator<Item = NodeId> {
    let Some(home) = catalog
        .return_domain(record)
        .filter(|_| record.successors.is_empty())
    else {
        return Vec::new().into_iter();
    };
    let current = (record.in_sync.iter()).filter(|it| !catalog.is_rebooted(volume, **it));
    let published = record.published.map(|it| it.node);
    let mut nodes = Vec::from_iter(current.map(|it| it.node).filter(|node| {
        let is_there = |it: &NodeRecord| it.domain == home && !it.is_evacuated;
        catalog.nodes.get(node).is_some_and(is_there)
            && catalog.in_active_domain(*node)
            && !catalog.is_in_maintenance(*node)
            && published.is_none_or(|it| it == *node || catalog.forwards(record, it))
    }));
    nodes.sort_by_key(|node| {
        !record
            .attachments
            .keys()
            .any(|it| catalog.share_machine(*it, *node))
    });
    nodes.into_iter()
}

/// Whether the target is healthy, and all clients will follow the primary there.
fn is_safe(view: &View<'_>, volume: VolumeId, record: &VolumeRecord, to: NodeId) -> bool {
    let check = || {
        let from = record.primary?.node;
        let (node, target) = (view.registered(to)?, view.replica(to, volume)?);
        let is_connected = node.sessions.as_ref()?.contains(&from);
        let is_healthy = node.process.has_kvdb
            && !node.is_short_of_room
            && target.can_serve()
            && !(target.is_short_of_space || target.has_bad_blocks || target.differs);
        // A device reconnects and resends. Any other NBD client would get errors. All clients of a publication come through its node.
        let clients = view.replica(from, volume)?.clients as usize;
        let all_follow = record.published.is_some() || clients <= record.attachments.len();
        Some(is_connected && is_healthy && clients > 0 && all_follow)
    };
    check().unwrap_or(false)
}
