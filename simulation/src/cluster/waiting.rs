//! How long clients wait where nothing befalls anybody, for the checker that says how long they may.

use super::Simulation;
use super::faults::site_of;
use crate::scenario::{Fault, Scenario, WITNESS};
use std::time::Duration;

/// The sites that nothing befalls in a scenario, whatever troubles the other one's nodes have: site-a and site-b.
pub(super) fn well_sites(scenario: &Scenario) -> [bool; 2] {
    let mut well = [true; 2];
    for planned in &scenario.faults {
        match planned.fault {
            Fault::Kill { node, .. }
            | Fault::PowerLoss { node, .. }
            | Fault::Remount { node, .. }
            | Fault::Reboot { node, .. }
            | Fault::Pause { node, .. }
            | Fault::SlowDisk { node, .. }
            | Fault::SickDisk { node, .. }
                if node != WITNESS =>
            {
                well[site_of(node)] = false;
            }
            _ => return [false; 2],
        }
    }
    // A session that ends because a queue is full is waited for by rights.
    let is_left_alone = scenario.wishes.is_empty()
        && scenario.world.failover.is_none()
        && scenario.world.queue_kib.is_none()
        && scenario.world.link_kib_per_second.is_none()
        && scenario.world.clocks_are_good();
    well.map(|well| well && is_left_alone)
}

impl Simulation {
    /// Looks at who waits there, which happens every so often.
    pub(super) fn look_at_waiting(&mut self, every: Duration) {
        let well = self.well_sites;
        if self.settling.is_some() || well == [false; 2] {
            return;
        }
        let now = self.schedule.now();
        for (index, plan) in self.scenario.volumes.iter().enumerate() {
            // Where the other site may be gone, the others wait for it by their policy, or leave it the first word.
            let goes_on = well == [true; 2] || plan.degrade && plan.preferred.is_none();
            let Some(volume) = self.volume_numbered(index).filter(|_| goes_on) else {
                continue;
            };
            let longest = self
                .clients
                .longest_wait(now, volume, |node| well[site_of(node)]);
            if let Err(what) = self.checkers.waiting.looks(now, volume, longest, every) {
                self.fail("waiting", what);
                return;
            }
        }
    }
}
