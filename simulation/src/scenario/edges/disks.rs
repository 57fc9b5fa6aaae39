//! Disks that lose their cache under a `flush` volume, and disks that hang.

use super::super::{Fault, Micros, Scenario, WITNESS};
use super::{MS, SECOND};
use crate::checkers::Kind;
use isthmus_simulated_disk::{Ailment, Course, Random};

/// Adds what the seed has of these.
pub fn disks_fail_quietly(scenario: &mut Scenario, random: &mut Random) {
    match random.below(24) {
        0 | 1 => caches_are_lost(scenario, random),
        2 => only_a_disk_hangs(scenario, random),
        3..=5 => {
            let at = random.below(scenario.world.faults_end_us);
            let for_us =
                (9 * SECOND + random.below(10 * SECOND)).min(scenario.world.faults_end_us - at);
            let node = any_node(scenario, random);
            hang(scenario, random, node, at, for_us.max(1));
        }
        _ => {}
    }
    if random.chance(1, 3) {
        for planned in &mut scenario.faults {
            if let Fault::PowerLoss { node, for_us } = planned.fault
                && node != WITNESS
            {
                planned.fault = outage(random, node, for_us);
            }
        }
    }
    scenario.faults.sort_by_key(|planned| planned.at_us);
}

fn any_node(scenario: &Scenario, random: &mut Random) -> usize {
    let nodes = Vec::from_iter(scenario.world.data_nodes());
    nodes[random.below(nodes.len() as u64) as usize]
}

fn outage(random: &mut Random, node: usize, for_us: Micros) -> Fault {
    match random.below(3) {
        0 => Fault::PowerLoss { node, for_us },
        1 => Fault::Remount { node, for_us },
        _ => Fault::Reboot { node, for_us },
    }
}

fn hang(scenario: &mut Scenario, random: &mut Random, node: usize, at: Micros, for_us: Micros) {
    let only_reads = random.chance(1, 4);
    let hung = Fault::SickDisk {
        node,
        ailment: Ailment::Hangs { only_reads },
        course: Course::Steady,
        longest_ms: 0,
        for_us,
    };
    scenario.fault(at, hung);
}

/// The primary loses its cache under load. Often the other nodes follow, at once or after they have synced, and all return in any order.
fn caches_are_lost(scenario: &mut Scenario, random: &mut Random) {
    scenario.clear();
    for volume in &mut scenario.volumes {
        volume.flush = true;
    }
    let mut at = 2 * SECOND + random.below(SECOND);
    while at < scenario.world.faults_end_us {
        let first = any_node(scenario, random);
        let follow = random.chance(2, 3);
        if follow && random.chance(1, 2) {
            at = others_sync_first(scenario, random, first, at) + 5 * SECOND;
            continue;
        }
        for node in scenario
            .world
            .data_nodes()
            .filter(|it| follow || *it == first)
        {
            let later = match node == first {
                true => 0,
                false => random.below(1500 * MS) >> (4 * random.below(3)),
            };
            let for_us = 50 * MS + random.below(2 * SECOND);
            scenario.fault(at + later, outage(random, node, for_us));
        }
        for volume in 0..scenario.volumes.len() {
            scenario.visitor(
                random,
                (volume, first),
                at - SECOND..at + 50 * MS,
                &[Kind::Write],
            );
        }
        at += 8 * SECOND + random.below(2 * SECOND);
    }
}

/// The primary loses its cache under load. The other nodes notice, sync, and go down before it returns. Its log is then the shortest, and
/// clients come back to it. Returns when all have started again.
fn others_sync_first(
    scenario: &mut Scenario,
    random: &mut Random,
    first: usize,
    at: Micros,
) -> Micros {
    let noticed = at + scenario.world.session_timeout_ms * MS + 100 * MS;
    let (all_down, all_back) = (noticed + 300 * MS, noticed + SECOND);
    for node in scenario.world.data_nodes() {
        let down = match node == first {
            true => at,
            false => noticed + random.below(all_down - noticed),
        };
        let back = all_down + random.below(all_back - all_down);
        scenario.fault(down, outage(random, node, back - down));
    }
    for volume in 0..scenario.volumes.len() {
        scenario.visitor(random, (volume, first), at - SECOND..at, &[Kind::Write]);
        let after = all_back..all_back + 100 * MS;
        scenario.visitor(random, (volume, first), after, &[Kind::Read]);
    }
    all_back
}

/// One disk hangs for most of a minute, at a primary or a secondary, and nothing else happens.
fn only_a_disk_hangs(scenario: &mut Scenario, random: &mut Random) {
    scenario.clear();
    scenario.world.faults_end_us = 55 * SECOND;
    let node = any_node(scenario, random);
    for volume in 0..scenario.volumes.len() {
        let primary = if volume == 0 {
            node
        } else {
            any_node(scenario, random)
        };
        scenario.slow_client(random, (volume, primary));
    }
    let at = random.below(4 * SECOND);
    hang(scenario, random, node, at, 50 * SECOND);
}

impl Scenario {
    /// A client that reads or writes a block five times a second until the end.
    fn slow_client(&mut self, random: &mut Random, (volume, node): (usize, usize)) {
        self.writer(random, (volume, node), self.world.faults_end_us / 5, 1);
        let visits = self
            .clients
            .iter_mut()
            .rev()
            .take(1)
            .flat_map(|it| &mut it.visits);
        for operation in visits.flat_map(|visit| &mut visit.operations) {
            operation.after_us *= 5;
            if random.chance(1, 3) {
                operation.kind = Kind::Read;
            }
        }
    }
}
