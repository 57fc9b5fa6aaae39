//! The facts for I19 in a run with one lasting failure: machines, the diskless node, and what a disk probe would find.

use super::Simulation;
use super::faults::site_of;
use super::node::{id_of, index_of};
use crate::checkers::outages::{Outage, VolumeState};
use crate::scenario::{Fault, PlannedFault, WORKER};
use crate::schedule::{MICROSECOND, SECOND};
use isthmus_advice::observation::Observation;
use isthmus_advice::telemetry::NodeTelemetry;
use isthmus_api::NodeProblemKind;
use isthmus_catalog::OnPeerLoss;
use isthmus_engine::{NodeId, Standing};

impl Simulation {
    /// The nodes that lose power with this one, itself included.
    pub(super) fn nodes_of_machine(&self, node: usize) -> Vec<usize> {
        match self.scenario.world.layout {
            Some(it) if it.shares_machine && site_of(node) == 0 => vec![0, 3],
            Some(_) | None => vec![node],
        }
    }

    /// The diskless node's answer, if there is such a node.
    pub(super) fn observe_worker(&self) -> Option<(NodeId, Observation)> {
        self.scenario.world.layout.filter(|it| it.has_worker)?;
        let running = (0..self.scenario.world.nodes()).filter(|it| self.is_running(*it));
        let runtime = Some(NodeTelemetry {
            sessions: Some(running.map(|it| id_of(it).0).collect()),
            ..NodeTelemetry::default()
        });
        Some((
            id_of(WORKER),
            Observation {
                answers: true,
                heard_at_ms: Some(self.wall_ms()),
                runtime,
                ..Observation::default()
            },
        ))
    }

    /// The problem that the node's disk probe must have found by now (decision 83).
    pub(super) fn probed_problem(&self, member: usize) -> Option<NodeProblemKind> {
        match self.lone_fault()? {
            (Fault::DeadDisk { node, .. }, lasted) if node == member && lasted > 3 * SECOND => {
                Some(NodeProblemKind::DiskFails)
            }
            (Fault::SickDisk { node, .. }, lasted) if node == member && lasted > 11 * SECOND => {
                Some(NodeProblemKind::DiskHangs)
            }
            _ => None,
        }
    }

    /// The run's only fault while it lasts, and for how long it has.
    fn lone_fault(&self) -> Option<(Fault, u64)> {
        self.scenario
            .world
            .layout
            .filter(|_| self.settling.is_none())?;
        let [PlannedFault { at_us, fault }] = self.scenario.faults[..] else {
            return None;
        };
        Some((fault, self.schedule.now().checked_sub(at_us * MICROSECOND)?))
    }

    pub(super) fn look_at_outage(&mut self) {
        let Some((mut fault, lasted)) = self.lone_fault() else {
            return;
        };
        let Some(&mut failed) = fault.node_mut() else {
            return;
        };
        let catalog = std::sync::Arc::clone(self.kvdb.catalog());
        let site = Vec::from_iter(
            self.nodes
                .indexes()
                .filter(|it| site_of(*it) == site_of(failed) && self.is_running(*it)),
        );
        let outage = Outage {
            since: self.schedule.now() - lasted,
            is_hang: matches!(fault, Fault::SickDisk { .. }),
            is_site_up: !site.is_empty()
                || (site_of(failed) == site_of(WORKER) && self.observe_worker().is_some()),
            can_rebuild: catalog
                .upkeep
                .rebuild_after_seconds
                .is_some_and(|it| it < 10)
                && site.iter().any(|it| *it != failed),
        };
        for (&volume, record) in &catalog.volumes {
            let is_usable = |node: NodeId| {
                let standing = self.status_at(node, volume).map(|it| it.standing);
                self.probed_problem(index_of(node)).is_none()
                    && standing
                        .is_some_and(|it| !matches!(it, Standing::Unable(_) | Standing::Damaged(_)))
            };
            let is_protected = catalog.is_protected(record);
            let state = VolumeState {
                degrades: record.policy.on_peer_loss == OnPeerLoss::Degrade,
                is_busy: self.clients.is_waiting_for(volume),
                served_at: self.checkers.handover.served_at(volume),
                is_protected,
                is_redundant: is_protected && record.in_sync.iter().all(|it| is_usable(it.node)),
            };
            if let Err(what) =
                self.checkers
                    .outages
                    .check(self.schedule.now(), &outage, volume, &state)
            {
                return self.fail("outage", format!("{volume} {what}"));
            }
        }
    }
}
