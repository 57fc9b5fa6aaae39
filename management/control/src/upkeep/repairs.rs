//! Finds the replicas that a running node has been unable to use for `rebuild_after`, whatever the cause.
//!
//! A replica on a full or failing disk keeps trying to resync. So its time runs from its first fault until it is in sync again.

use crate::controller::{Findings, View};
use crate::report::{can_serve, is_unusable};
use isthmus_catalog::{Purpose, UpkeepCommand};
use isthmus_engine::{NodeId, Time, VolumeId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Since when each replica of one node has been unusable.
#[derive(Debug, Default)]
pub struct Unusable(BTreeMap<VolumeId, Time>);

impl Unusable {
    /// Begins the node's repair, or keeps the volumes of the running one current.
    pub fn poll(
        &mut self,
        view: &View<'_>,
        node: NodeId,
        after: Duration,
        findings: &mut Findings,
    ) {
        let catalog = view.catalog;
        let Some(report) = view.registered(node).filter(|it| it.process.has_kvdb) else {
            return;
        };
        let before = std::mem::take(&mut self.0);
        let job = catalog.jobs.moving_off(node);
        let running = match job.map(|(_, it)| &it.purpose) {
            Some(Purpose::Repair(volumes)) => volumes.clone(),
            _ => BTreeSet::new(),
        };
        let (mut volumes, may_begin) = (BTreeSet::new(), catalog.may_rebuild(node));
        for &id in report
            .replicas
            .keys()
            .filter(|it| catalog.is_worth_moving(**it))
        {
            let Some(record) = catalog
                .volumes
                .get(&id)
                .filter(|it| it.replicas.contains(&node))
            else {
                continue;
            };
            let (root, fails) = (catalog.root_of(id), is_unusable(view.reports, node, id));
            if !fails && record.in_sync.iter().any(|it| it.node == node) {
                continue;
            }
            // Its time is forgotten, so that a cancelled repair does not begin again at once.
            if running.contains(&root) {
                volumes.insert(root);
            } else if may_begin
                && let Some(since) = before.get(&id).copied().or(fails.then_some(view.now))
            {
                self.0.insert(id, since);
                let has_source = record
                    .in_sync
                    .iter()
                    .any(|it| can_serve(view.reports, it.node, id));
                volumes.extend(
                    (fails && has_source && view.now.since(since) >= after).then_some(root),
                );
            }
        }
        if volumes != running {
            let why = "the node runs, but can't use them".to_owned();
            findings
                .commands
                .push((UpkeepCommand::Repair { node, volumes }.into(), why));
        }
    }
}
