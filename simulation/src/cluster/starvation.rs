//! The facts for I15: which volumes are healthy, whose requests wait, and whether their nodes say so.

use super::Simulation;
use super::node::index_of;
use crate::scenario::{Fault, PlannedFault};
use crate::schedule::MICROSECOND;
use isthmus_catalog::VolumeRecord;
use isthmus_engine::{Standing, VolumeId, Wait};
use std::sync::Arc;
use std::time::Duration;

/// A host reports a request after 3 s by its own clock, which may be 30 % slow.
const REPORTED_AFTER: Duration = Duration::from_secs(5);

impl Simulation {
    pub(super) fn look_at_starvation(&mut self) {
        let now = self.schedule.now();
        let catalog = Arc::clone(self.kvdb.catalog());
        for (volume, record) in &catalog.volumes {
            // A paused process can answer nothing. It need not be a member: a deposed primary keeps its clients until it hears.
            let runs = |index: usize| self.nodes[index].answers();
            let oldest = self.clients.oldest_request(*volume, runs);
            // Nor can a deposed primary that kvdb's news has not reached: its requests stay frozen (I9).
            let is_informed = |index: usize| {
                let known = self.nodes[index].known.volumes.get(volume);
                record.in_sync.iter().any(|it| index_of(it.node) == index)
                    || known.is_some_and(|it| it.epoch == record.epoch)
            };
            let request = self
                .clients
                .oldest_request(*volume, |it| runs(it) && is_informed(it));
            let request = request.filter(|_| self.is_healthy(*volume, record));
            if let Err(what) = self.checkers.starvation.looks(now, *volume, request) {
                let overdue = self.nodes.iter().filter_map(|node| {
                    let replica = node.host.as_ref()?.replicas().get(volume)?;
                    replica.status(node.clock.at(now)).overdue
                });
                let overdue: Vec<_> = overdue.collect();
                return self.fail("starved", format!("{what}: {overdue:?}"));
            }
            if oldest.is_some() {
                self.check_wait_is_reported(*volume);
            }
        }
        let is_undisturbed = self.scenario.faults.is_empty() && self.scenario.wishes.is_empty();
        if is_undisturbed && self.narrow_link().is_some() && self.summary.shrunk > 0 {
            let what = "a replica left its set only because the link is narrow";
            self.fail("dropped", what.into());
        }
    }

    fn check_wait_is_reported(&mut self, volume: VolumeId) {
        let now = self.schedule.now();
        for index in self.nodes.indexes() {
            let node = &self.nodes[index];
            let waited = self.clients.longest_wait(now, volume, |at| at == index);
            // A process that was stopped has seen the request only since it went on.
            if waited < REPORTED_AFTER || !node.answers() || node.paused_since > 0 {
                continue;
            }
            let replica = (node.host.as_ref()).and_then(|host| host.replicas().get(&volume));
            if replica.is_some_and(|it| it.status(node.clock.at(now)).overdue.is_none()) {
                let what = format!(
                    "{} reports no request of {volume} after {waited:?}",
                    node.id
                );
                return self.fail("unreported", what);
            }
        }
    }

    /// Whether the volume's members run, have sound disks and reach each other, and its primary has kvdb's grant if it needs it.
    fn is_healthy(&self, volume: VolumeId, record: &VolumeRecord) -> bool {
        let now = self.schedule.now();
        let members: Vec<usize> = record.in_sync.iter().map(|it| index_of(it.node)).collect();
        let is_well = |index: &usize| {
            let node = &self.nodes[*index];
            let replica = (node.host.as_ref()).and_then(|host| host.replicas().get(&volume));
            let takes_part = replica.is_some_and(|replica| {
                let engine = replica.engine();
                engine.configuration().epoch == record.epoch
                    && !matches!(
                        engine.standing(node.clock.at(now)),
                        Standing::Unable(_)
                            | Standing::Damaged(_)
                            | Standing::Serving {
                                frozen: Some(Wait::Majority)
                            }
                    )
            });
            let reaches = |other: &usize| {
                other == index
                    || (node.session_with(*other).is_some() && !self.links.is_cut(*index, *other))
            };
            // A restarted node serves only once kvdb has noted its start. The rule `liveness` checks that it does.
            takes_part
                && node.registered
                && node.answers()
                && !node.disk_is_bad
                && members.iter().all(reaches)
        };
        let slows_down = |planned: &PlannedFault| {
            let (node, for_us) = match planned.fault {
                Fault::SlowDisk { node, for_us, .. } | Fault::SickDisk { node, for_us, .. } => {
                    (Some(node), for_us)
                }
                Fault::LateFrames { for_us, .. } | Fault::Bursts { for_us, .. } => (None, for_us),
                _ => return false,
            };
            let end = (planned.at_us + for_us).min(self.scenario.world.faults_end_us);
            (planned.at_us..end).contains(&(now / MICROSECOND))
                && node.is_none_or(|node| members.contains(&node))
        };
        // A `suspend` volume waits for its rebuild by its policy. The rule `outage` checks that this ends.
        members.iter().all(is_well)
            && !record.awaits_rebuild()
            && self.queue_kib().is_none()
            && !self.scenario.faults.iter().any(slows_down)
    }
}
