//! Machines attach volumes, take them from each other and lose them, on top of whatever else a seed has.

use super::{PlannedWish, Scenario, Wish};
use isthmus_catalog::Level;
use isthmus_simulated_disk::Random;

/// Lets the nodes admit clients by the one-writer rules. In some seeds, adds attachments.
pub fn add(scenario: &mut Scenario, random: &mut Random) {
    scenario.world.admits_clients = true;
    if scenario.world.forms_at() == Level::FIRST
        || scenario.clients.is_empty()
        || random.chance(2, 3)
    {
        return;
    }
    for _ in 0..1 + random.below(6) {
        let client = random.below(scenario.clients.len() as u64) as usize;
        let volume = scenario.clients[client].volume;
        let wish = match random.below(5) {
            0 => Wish::DetachVolume { volume },
            kind => Wish::AttachVolume {
                volume,
                node: scenario.machine_of(client),
                shared: kind == 1,
            },
        };
        let at_us = random.below(scenario.world.faults_end_us);
        scenario.wishes.push(PlannedWish { at_us, wish });
    }
    scenario.wishes.sort_by_key(|planned| planned.at_us);
}

impl Scenario {
    /// The index of the data node on whose machine a client runs.
    #[must_use]
    pub fn machine_of(&self, client: usize) -> usize {
        let machines: Vec<usize> = self.world.data_nodes().collect();
        machines[client % machines.len()]
    }

    /// Whether a client is the first of its volume on its machine.
    #[must_use]
    pub fn is_device(&self, client: usize) -> bool {
        let place = |client: usize| (self.clients[client].volume, self.machine_of(client));
        (0..client).all(|earlier| place(earlier) != place(client))
    }
}
