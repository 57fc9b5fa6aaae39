//! Which volumes must be served while a disk hangs, for the checker of handovers.

use super::Simulation;
use crate::scenario::Fault;
use isthmus_simulated_disk::Ailment;

impl Simulation {
    /// Judges only runs in which nothing else happens: any other fault may be a good reason to wait.
    pub(super) fn look_at_hangs(&mut self) {
        let is_hang = |fault| {
            matches!(
                fault,
                Fault::SickDisk {
                    ailment: Ailment::Hangs { .. },
                    ..
                }
            )
        };
        let scenario = &self.scenario;
        let is_alone = scenario.faults.iter().all(|planned| is_hang(planned.fault))
            && scenario.wishes.is_empty();
        if !is_alone || self.settling.is_some() {
            return;
        }
        let now = self.schedule.now();
        let plans = scenario.volumes.iter().enumerate();
        let tolerant = plans.filter(|(_, plan)| plan.degrade || plan.replicas_a_site > 1);
        let mut busy = tolerant
            .filter_map(|(index, _)| self.volume_numbered(index))
            .filter(|volume| self.clients.is_waiting_for(*volume));
        if let Some(what) = busy.find_map(|it| self.checkers.handover.check(now, it).err()) {
            self.fail("handover", what);
        }
    }
}
