//! Machines attach volumes, take them from each other and lose them, on top of whatever else a seed has.

use super::{PlannedWish, Scenario, Wish};
use isthmus_catalog::Level;
use isthmus_simulated_disk::Random;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// All of these seeds have take-overs and hand-overs.
pub const OWNER_SEEDS: Range<u64> = 4_700_000_000..4_800_000_000;
/// So has one in four from here on. Tests pin some of the seeds before it.
const OWNERS_FROM: u64 = 1_808_700_000_000;

/// How `isthmusd attach` asks for a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Claim {
    /// Without a flag, as an evicted machine retries.
    Plain,
    /// With `--force`.
    TakeOver,
    /// With `--hand-over`.
    HandOver,
}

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

/// In some seeds, machines contend for one volume.
pub fn add_owners(scenario: &mut Scenario) {
    let mut random = Random::new(scenario.seed ^ 0x6f77_6e72);
    let is_drawn = scenario.seed >= OWNERS_FROM && random.chance(1, 4);
    if scenario.clients.is_empty() || !(is_drawn || OWNER_SEEDS.contains(&scenario.seed)) {
        return;
    }
    let volume = scenario.clients[0].volume;
    let machines = Vec::from_iter(scenario.world.data_nodes());
    let shared = random.chance(1, 2);
    for _ in 0..3 + random.below(8) {
        let node = machines[random.below(machines.len() as u64) as usize];
        let claim = |claim| Wish::ClaimVolume {
            volume,
            node,
            shared,
            claim,
        };
        let wish = match random.below(8) {
            0 | 1 => claim(Claim::TakeOver),
            2 | 3 => claim(Claim::HandOver),
            4 => Wish::ConfirmHandOver { volume },
            _ => claim(Claim::Plain),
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
