//! Disks that are copied, and put back later: of one node, of several, of all; or a clone takes over.

use super::{Fault, Micros, NodeSet, PlannedFault, Scenario, Wish};
use isthmus_simulated_disk::Random;

const MS: Micros = 1_000;
const SECOND: Micros = 1_000_000;

/// Lets that happen in a seed's cluster, again and again.
pub fn add(scenario: &mut Scenario, random: &mut Random) {
    // A disk is lost, or spoils what it holds, only where the others keep all that they had.
    scenario.faults.retain(|planned| {
        !matches!(
            planned.fault,
            Fault::ReplaceDisk { .. } | Fault::FlipBits { .. } | Fault::StrayWrites { .. }
        )
    });
    (scenario.wishes).retain(|planned| !matches!(planned.wish, Wish::ForceGeneration { .. }));
    // Any restart gives an older copy away: the other evidence is needed only where little else happens.
    if random.chance(1, 2) {
        scenario.faults.retain(|_| random.chance(1, 8));
    }
    let mut at_us = SECOND + random.below(5 * SECOND);
    while at_us < scenario.world.faults_end_us {
        at_us = add_one(scenario, random, at_us) + random.below(12 * SECOND);
    }
    scenario.faults.sort_by_key(|planned| planned.at_us);
}

/// A time below one of these.
fn within(random: &mut Random, bounds: [Micros; 3]) -> Micros {
    let bound = bounds[random.below(3) as usize];
    1 + random.below(bound)
}

/// Returns when the disks go back.
fn add_one(scenario: &mut Scenario, random: &mut Random, begin_us: Micros) -> Micros {
    let count = scenario.world.nodes();
    let mut plan = |at_us, fault| scenario.faults.push(PlannedFault { at_us, fault });
    let [node, other] = [(); 2].map(|()| random.below(count as u64) as usize);
    let kind = random.below(6);
    let nodes = match kind {
        0 => NodeSet::of(0..count),
        1 => NodeSet::of([node, other]),
        _ => NodeSet::of([node]),
    };
    let spread_us = within(random, [MS, 200 * MS, 4 * SECOND]);
    let are_stopped = random.chance(1, 4);
    for node in Vec::from(nodes) {
        if are_stopped {
            plan(
                begin_us,
                Fault::Kill {
                    node,
                    for_us: spread_us + MS,
                },
            );
        }
        plan(
            begin_us + 1 + random.below(spread_us),
            Fault::Snapshot { node },
        );
    }
    let at_us = begin_us + spread_us + within(random, [50 * MS, 2 * SECOND, 10 * SECOND]);
    let for_us = within(random, [20 * MS, SECOND, 3 * SECOND]);
    plan(
        at_us,
        match kind {
            2 => Fault::Clone { node, for_us },
            _ => Fault::Restore { nodes, for_us },
        },
    );
    // Who could tell is away, or has forgotten what it knew in memory.
    if random.chance(1, 3) {
        let for_us = within(random, [20 * MS, SECOND, 8 * SECOND]);
        plan(
            at_us,
            Fault::PowerLoss {
                node: other,
                for_us,
            },
        );
    }
    // It starts again and again without kvdb, until it counts higher than the store that it was copied from.
    if random.chance(1, 4) {
        plan(begin_us + spread_us + 1, Fault::Kill { node, for_us: MS });
        let up_us = 2 * for_us + 10 * MS;
        plan(
            at_us,
            Fault::KvdbUnreachable {
                node,
                for_us: up_us + 40 * MS,
            },
        );
        for again in 0..3 {
            plan(
                at_us + up_us + again * 10 * MS,
                Fault::Kill { node, for_us: MS },
            );
        }
    }
    at_us
}
