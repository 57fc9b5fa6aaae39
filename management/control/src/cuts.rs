//! A snapshot that its primaries do not finish is given up, so that it holds up no later one, and whoever waits for it learns why.

use crate::controller::{Controller, Detail, Findings, View};
use isthmus_catalog::{Catalog, Command, SnapshotCommand, SnapshotMember, SnapshotRecord};
use isthmus_engine::{SnapshotId, Time, VolumeId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Longer than the loss of a replica takes, and the promotion of another.
pub const CUTTING_TIME_MAX: Duration = Duration::from_secs(20);
const PERIOD: Duration = Duration::from_secs(1);
/// Volumes that a reason names.
const NAMED_MAX: usize = 3;

/// Fails snapshots that take too long.
#[derive(Debug, Default)]
pub struct Cuts {
    /// Since when each is being cut, by its name and time: its id changes with each attempt.
    since: BTreeMap<(String, u64), Time>,
}

impl Controller for Cuts {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        let mut members = catalog.snapshots.cutting_members();
        members.next().map(|_| Detail::Nodes)
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let snapshots = &view.catalog.snapshots;
        let cutting: BTreeSet<SnapshotId> = snapshots.cutting_members().map(|(_, id)| id).collect();
        let seen = std::mem::take(&mut self.since);
        let mut findings = Findings::again_after(PERIOD);
        for snapshot in cutting {
            let record = &snapshots[&snapshot];
            let key = (record.name.clone(), record.created_ms);
            let since = seen.get(&key).copied().unwrap_or(view.now);
            self.since.insert(key, since);
            if view.now.since(since) >= CUTTING_TIME_MAX {
                let why = reason(view, snapshot, record);
                let command = Command::Snapshot(SnapshotCommand::Fail { snapshot, why });
                (findings.commands).push((command, "it took too long".to_owned()));
            }
        }
        findings
    }
}

fn reason(view: &View<'_>, id: SnapshotId, record: &SnapshotRecord) -> String {
    let catalog = view.catalog;
    let is_unserved = |volume: &VolumeId| {
        (catalog.volumes.get(volume)).is_none_or(|it| it.primary.is_none() || !it.opened)
    };
    let is_busy =
        |volume: &VolumeId| catalog.snapshots.cutting(*volume).map(|(next, _)| next) != Some(id);
    // Each stage begins when all members are through the one before: only those furthest behind are the cause.
    let stage = |volume: &VolumeId, member: &SnapshotMember| match member {
        _ if is_unserved(volume) => Stage::Unserved,
        _ if is_busy(volume) => Stage::Busy,
        SnapshotMember { cut: None, .. } => Stage::Uncut,
        SnapshotMember {
            has_held: false, ..
        } => Stage::Unconfirmed,
        SnapshotMember { .. } => Stage::Done,
    };
    let members = record.members.iter();
    let stages: Vec<_> = members.map(|(id, it)| (stage(id, it), *id)).collect();
    let earliest = stages.iter().map(|(stage, _)| *stage).min();
    let late = stages.iter().filter(|(stage, _)| Some(*stage) == earliest);
    let mut words: Vec<String> = (late.clone().take(NAMED_MAX))
        .filter_map(|(stage, volume)| wait_of(view, *volume, *stage))
        .collect();
    if let others @ 1.. = late.count().saturating_sub(NAMED_MAX) {
        words.push(format!("likewise for {others} more"));
    }
    format!(
        "it was not ready after {} s: {}; see domain-ctl status, then take it again",
        CUTTING_TIME_MAX.as_secs(),
        words.join("; ")
    )
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Unserved,
    Busy,
    Uncut,
    Unconfirmed,
    Done,
}

fn wait_of(view: &View<'_>, id: VolumeId, stage: Stage) -> Option<String> {
    let catalog = view.catalog;
    let volume = catalog.volumes.get(&id)?;
    let what = match (stage, volume.primary.map(|it| catalog.node_name(it.node))) {
        (_, None) => "has no primary".to_owned(),
        (Stage::Unserved, Some(node)) => format!("was not opened by its primary {node}"),
        (Stage::Busy, _) => {
            let (_, earlier) = catalog.snapshots.cutting(id)?;
            format!("waits for snapshot {}", earlier.name)
        }
        (Stage::Uncut, Some(node)) => format!("was not snapshotted by its primary {node}"),
        (Stage::Unconfirmed | Stage::Done, Some(node)) => {
            format!("was snapshotted, but its primary {node} has not confirmed the group")
        }
    };
    let silent = volume.in_sync.iter().map(|it| it.node);
    let silent = silent.filter(|node| !view.reports.contains_key(node));
    let silent: Vec<String> = silent.map(|node| catalog.node_name(node)).collect();
    Some(match silent.is_empty() {
        true => format!("volume {} {what}", volume.name),
        false => format!(
            "volume {} {what} (no answer from {})",
            volume.name,
            silent.join(", ")
        ),
    })
}
