//! Automatic rebuilds, maintenance and rebalancing, on top of whatever else a seed has.

use super::drawing::FRESH_FROM;
use super::{Fault, Micros, PlannedFault, PlannedWish, Scenario, Wish, snapshots};
use isthmus_catalog::Level;
use isthmus_simulated_disk::Random;
use std::ops::Range;

/// Of these seeds, those with two nodes a site have rebuilds.
pub const UPKEEP_SEEDS: Range<u64> = 4_300_000_000..4_400_000_000;
const SECOND: Micros = 1_000_000;

/// Turns rebuilds on, and adds outages that are long enough for them.
pub fn add(scenario: &mut Scenario) {
    let is_drawn =
        scenario.seed >= FRESH_FROM && Random::new(scenario.seed ^ 0x7265_6275).chance(1, 3);
    let fits = (is_drawn || UPKEEP_SEEDS.contains(&scenario.seed))
        && scenario.world.forms_at() == Level::NEWEST
        && scenario.world.nodes() > 3
        && !scenario.has_contention()
        && !scenario.all_go_back();
    if !fits {
        return;
    }
    let random = &mut Random::new(scenario.seed ^ 0x7570_6b65_6570);
    let end = scenario.world.faults_end_us.clamp(15 * SECOND, 30 * SECOND);
    scenario.world.faults_end_us = end;
    // A volume that is on both nodes of a site has nowhere to go.
    (scenario.volumes.iter_mut()).for_each(|volume| volume.replicas_a_site = 1);
    if !scenario.has_snapshots() && random.chance(1, 3) {
        snapshots::add(scenario, random);
    }
    let quiet_site = random.chance(2, 3).then(|| quiet_a_site(scenario, random));
    let seconds = 1 + random.below(3) as u32;
    let mut wishes =
        Vec::from([SECOND / 10, 2 * SECOND].map(|at| (at, Wish::RebuildAfter { seconds })));
    for _ in 0..1 + random.below(2) {
        let (site, at_us) = (random.below(2) as usize, random.below(end - 10 * SECOND));
        let site = quiet_site.unwrap_or(site);
        let (node, for_us) = (
            site + 3 * usize::from(random.chance(1, 4)),
            (4 + random.below(6)) * SECOND,
        );
        let mut kill = |node, at_us, for_us| {
            let fault = match at_us % 6 {
                0 if is_drawn => Fault::FullDisk { node, for_us },
                1 if is_drawn => Fault::ReadOnlyDisk { node, for_us },
                _ => Fault::Kill { node, for_us },
            };
            scenario.faults.push(PlannedFault { at_us, fault });
        };
        kill(node, at_us, for_us);
        match random.below(6) {
            // The whole site.
            0 => kill((node + 3) % 6, at_us, for_us),
            // A node of the other site, which may hold the last copy by then.
            1 | 2 => kill(
                node - site + (1 - site),
                at_us + random.below(3 * SECOND),
                for_us,
            ),
            3 => wishes.push((
                at_us.saturating_sub(SECOND),
                Wish::Maintain { node, seconds: 4 },
            )),
            _ => {}
        }
        wishes.push((at_us + for_us + 3 * SECOND, Wish::Rebalance));
        wishes.push((random.below(end), Wish::Rebalance));
    }
    scenario.wishes.extend(
        wishes
            .into_iter()
            .map(|(at_us, wish)| PlannedWish { at_us, wish }),
    );
    scenario.wishes.retain(|planned| planned.at_us < end);
    scenario.wishes.sort_by_key(|planned| planned.at_us);
    scenario.faults.sort_by_key(|planned| planned.at_us);
}

/// A rebuild ends only if kvdb works, so this takes most faults away. Level 3 also needs `degrade`, and no clients at that site.
fn quiet_a_site(scenario: &mut Scenario, random: &mut Random) -> usize {
    let site = random.below(2) as usize;
    if scenario.seed >= FRESH_FROM && random.chance(2, 3) {
        scenario.faults.retain(|_| random.chance(1, 8));
        return site;
    }
    let visits = scenario.clients.iter_mut().flat_map(|it| &mut it.visits);
    for visit in visits.filter(|it| it.node % 3 == site) {
        visit.node = visit.node - site + (1 - site);
    }
    (scenario.volumes.iter_mut()).for_each(|volume| volume.degrade = true);
    scenario.faults.retain(|_| random.chance(1, 8));
    site
}
