//! Volumes compete for what they share: a small journal, and a narrow link.

use super::super::{ClientPlan, Fault, Micros, PlannedOperation, Scenario, Visit, VolumePlan};
use super::{MS, SECOND};
use crate::checkers::Kind;
use isthmus_simulated_disk::Random;

const BLOCKS: u64 = 512;
const END: Micros = 24 * SECOND;
/// When the deep queues begin; all volumes are open by then.
const BURST_AT: Micros = 3 * SECOND;

/// Six volumes with mixed policies get deep queues at once, at one site or at both. The first one is also written gently until the end.
pub fn volumes_compete(scenario: &mut Scenario, random: &mut Random) {
    let faults = std::mem::take(&mut scenario.faults);
    scenario.clear();
    let world = &mut scenario.world;
    (world.segment_kib, world.segments) =
        [(512, 8), (1024, 4), (512, 12)][random.below(3) as usize];
    (world.faults_end_us, world.failover, world.paces_links) = (END, None, true);
    let (degrades_in_four, flushes_in_four) = (random.below(3), random.below(3));
    scenario.volumes = (0..6)
        .map(|index| VolumePlan {
            blocks: BLOCKS,
            made_with_blocks: None,
            degrade: index == 0 || random.chance(degrades_in_four, 4),
            preferred: None,
            flush: random.chance(flushes_in_four, 4),
            replicas_a_site: 1,
            is_clone: false,
        })
        .collect();
    let at_both_sites = random.chance(1, 2);
    match random.below(5) {
        0 => {}
        1 => {
            let world = &mut scenario.world;
            world.link_kib_per_second = Some([1_000, 6_000][random.below(2) as usize]);
            // Credit alone must not keep the link's queue short.
            (world.segment_kib, world.segments) = (1024, 64);
            (world.lease_ms, world.replica_timeout_ms) = (3_000, 2_000);
        }
        2 => scenario.fault(
            BURST_AT,
            Fault::Kill {
                node: 1,
                for_us: END,
            },
        ),
        3 => {
            let for_us = random.below(4 * SECOND);
            scenario.fault(BURST_AT, Fault::Cut { for_us });
        }
        _ => scenario.faults = faults.into_iter().filter(|it| it.at_us < END).collect(),
    }
    scenario.writer(random, (0, 0), END, 1);
    for volume in 1..scenario.volumes.len() {
        let node = if at_both_sites { volume % 2 } else { 0 };
        scenario.deep_queue(random, volume, node);
    }
}

impl Scenario {
    /// A client that keeps a whole pass over its volume in flight.
    fn deep_queue(&mut self, random: &mut Random, volume: usize, node: usize) {
        let count = [256, 400, 504][random.below(3) as usize];
        let depth = BLOCKS * 8 / count;
        let operations = (0..depth + random.below(depth)).map(|number| PlannedOperation {
            after_us: if number == 0 { BURST_AT } else { 0 },
            kind: Kind::Write,
            first: number % depth * count,
            count,
        });
        let visits = vec![Visit {
            after_us: random.below(10 * MS),
            node,
            depth: depth as usize,
            rude: false,
            operations: operations.collect(),
        }];
        self.clients.push(ClientPlan { volume, visits });
    }
}
