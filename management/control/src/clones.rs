//! Begins flatten jobs for clones that would otherwise stay unprotected, waste space, or end their chain (decision 64).

use crate::controller::{Controller, Detail, Findings, View};
use crate::jobs::flatten;
use isthmus_catalog::{Catalog, Command, JobCommand, JobOutcome, Level, Origin};
use isthmus_engine::{NodeId, Time, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::BTreeMap;
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(1);
/// An origin's replica may learn a moment late that a cut is committed. After this long, the image is not coming.
pub const MISSING_TIME_MAX: Duration = Duration::from_secs(3);
/// A clone is flattened once it alone keeps this many erased volumes. Fewer would copy a large volume too often.
pub const ERASED_ORIGINS_MAX: usize = 4;
/// A volume this deep in a chain is flattened once it has clones, well before the chain reaches its limit.
pub const DEPTH_MAX: usize = Catalog::CLONE_DEPTH_MAX * 3 / 4;
/// No job is begun while this many flatten jobs run.
const RUNNING_MAX: usize = 4;
/// How long a clone is left alone after its job has failed, and after it was cancelled.
const FAILED_PAUSE_MS: u64 = 60_000;
const CANCELLED_PAUSE_MS: u64 = 3_600_000;

/// Flattens clones without being asked.
#[derive(Debug, Default)]
pub struct Flattener {
    /// Whether the last look found a clone for which it needs the nodes' reports.
    has_candidates: bool,
    /// Since when each clone has had a replica that lacks its origin.
    missing: BTreeMap<VolumeId, Time>,
}

impl Controller for Flattener {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        let has_clones = catalog.level >= Level::THIRD && catalog.volumes.clones().next().is_some();
        has_clones.then_some(match self.has_candidates {
            true => Detail::Replicas,
            false => Detail::Catalog,
        })
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let catalog = view.catalog;
        let has_reports = std::mem::take(&mut self.has_candidates);
        let missing = std::mem::take(&mut self.missing);
        let mut findings = Findings::again_after(PERIOD);
        let mut running = Vec::from_iter(catalog.jobs.flattening());
        let mut clones = Vec::from_iter(catalog.volumes.clones());
        // Origins first: flattening one shortens the chains of all its clones.
        clones.sort_unstable();
        for id in clones {
            let mut why = why_too_long(view, id, &running);
            if (why.is_none() && left_behind(catalog, id).next().is_none())
                || running.contains(&id)
                || catalog.is_dispensable(id)
                || is_paused(view, id)
            {
                continue;
            }
            self.has_candidates = true;
            if let Some(node) = node_without_origin(view, id) {
                let since = missing.get(&id).copied().unwrap_or(view.now);
                self.missing.insert(id, since);
                if view.now.since(since) >= MISSING_TIME_MAX {
                    let node = catalog.node_name(node);
                    why = Some(format!(
                        "{node} can't get the snapshot that it was cloned from"
                    ));
                }
            }
            if let Some(why) = why.filter(|_| has_reports && running.len() < RUNNING_MAX)
                && flatten::obstacle(catalog, view.reports, id).is_none()
                && flatten::shortage(catalog, view.reports, id, |_, _| None).is_none()
            {
                running.push(id);
                let command = Command::Job(JobCommand::Flatten { volume: id });
                findings.commands.push((command, why));
            }
        }
        findings
    }
}

/// Why the chain below this clone should be cut here, unless a job further down cuts it already or was cancelled.
fn why_too_long(view: &View<'_>, id: VolumeId, running: &[VolumeId]) -> Option<String> {
    let catalog = view.catalog;
    let is_link = |id: VolumeId| {
        let deletion = catalog.volumes.get(&id).and_then(|it| it.deletion);
        deletion.is_some_and(|it| it.is_overdue()) && catalog.clones_of(id).nth(1).is_none()
    };
    let origins = || catalog.origins_of(id).map(|it| it.volume);
    let erased = origins().take_while(|it| is_link(*it)).count();
    let why = if erased >= ERASED_ORIGINS_MAX && !is_link(id) {
        format!("it is the only clone that still needs {erased} erased volumes")
    } else if catalog.clones_of(id).next().is_some() && origins().count() >= DEPTH_MAX {
        format!(
            "it has clones, and is {} clones deep itself",
            origins().count()
        )
    } else {
        return None;
    };
    (!origins().any(|it| running.contains(&it) || is_paused(view, it))).then_some(why)
}

fn is_paused(view: &View<'_>, id: VolumeId) -> bool {
    let end = (view.catalog.jobs.flatten_of(id)).and_then(|(_, job)| job.end.as_ref());
    end.is_some_and(|end| {
        let pause_ms = match end.outcome {
            JobOutcome::Succeeded => return false,
            JobOutcome::Failed(_) => FAILED_PAUSE_MS,
            JobOutcome::Cancelled => CANCELLED_PAUSE_MS,
        };
        view.now_ms.saturating_sub(end.at_ms) < pause_ms
    })
}

/// Whether the volume will never resync: it was deleted before an operator chose its replica.
fn is_abandoned(catalog: &Catalog, id: VolumeId) -> bool {
    catalog.is_deleted(id) && catalog.is_unproven(id) && !Mutation::WaitForDeletedOrigin.is_on()
}

/// The nodes on which the clone's origin is in sync or abandoned, and the clone is not.
fn left_behind(catalog: &Catalog, id: VolumeId) -> impl Iterator<Item = (NodeId, Origin)> {
    let both = || {
        let clone = catalog.volumes.get(&id)?;
        let origin = clone.origin?;
        Some((clone, origin, catalog.volumes.get(&origin.volume)?))
    };
    both().into_iter().flat_map(|(clone, origin, source)| {
        let is_abandoned = is_abandoned(catalog, origin.volume);
        let nodes = clone.replicas.iter().copied().filter(move |node| {
            let mut ahead = source.in_sync.difference(&clone.in_sync);
            ahead.any(|it| it.node == *node)
                || (is_abandoned && clone.in_sync.iter().all(|it| it.node != *node))
        });
        nodes.map(move |node| (node, origin))
    })
}

/// A node whose replica of the origin lacks the image for good: the cut was lost in a failover, or the origin is abandoned.
fn node_without_origin(view: &View<'_>, id: VolumeId) -> Option<NodeId> {
    left_behind(view.catalog, id).find_map(|(node, origin)| {
        let source = view.replica(node, origin.volume);
        let is_sound =
            source.is_some_and(|it| it.is_whole && it.can_serve() && !it.is_origin_missing);
        let is_final = is_sound || is_abandoned(view.catalog, origin.volume);
        (is_final && view.replica(node, id)?.is_origin_missing).then_some(node)
    })
}
