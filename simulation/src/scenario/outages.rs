//! One disk, node or machine fails for longer than a rebuild takes, with default timeouts and no operator (I19).

use super::drawing::FRESH_FROM;
use super::{
    ClientPlan, Fault, KvdbKind, Micros, PlannedFault, PlannedOperation, PlannedWish, Scenario,
    Visit, VolumePlan, Wish, World,
};
use crate::checkers::Kind;
use crate::group::forming::{NAMES, domain_of};
use isthmus_catalog::{Command, Level, NodeCommand, NodeEntry};
use isthmus_engine::NodeId;
use isthmus_simulated_disk::{Ailment, Course, Random};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// All of these seeds are of this family, as is one in 16 of the fresh ones.
pub const OUTAGE_SEEDS: Range<u64> = 4_500_000_000..4_600_000_000;
/// The index of the diskless node. It has no process: it answers the leader, and its clients reach the primary in its name.
pub const WORKER: usize = 6;
const SECOND: Micros = 1_000_000;
const BLOCKS: u64 = 1024;

/// What site-a consists of, besides its data nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    /// Whether a1 and a2 are two disks of one machine, which lose power together.
    pub shares_machine: bool,
    /// Whether it has a diskless node.
    pub has_worker: bool,
}

impl Layout {
    /// The commands that tell a new cluster of it.
    pub fn commands(self) -> impl Iterator<Item = Command> {
        let machine = NodeCommand::SetMachine {
            node: NodeId(4),
            machine: Some(NAMES[0].to_owned()),
        };
        let record = Box::new(NodeEntry {
            name: "d1".to_owned(),
            domain: domain_of(WORKER),
            peer_address: "d1:9540".to_owned(),
            api_address: "d1:9440".to_owned(),
            nbd_address: Some("d1:10809".to_owned()),
        });
        let worker = NodeCommand::Add {
            node: NodeId(WORKER as u32 + 1),
            record,
            is_diskless: true,
        };
        [
            self.shares_machine.then_some(machine),
            self.has_worker.then_some(worker),
        ]
        .into_iter()
        .flatten()
        .map(Command::Node)
    }
}

pub fn is_drawn(seed: u64) -> bool {
    OUTAGE_SEEDS.contains(&seed)
        || (seed >= FRESH_FROM && Random::new(seed ^ 0x6c6f_6e65).chance(1, 16))
}

/// Keeps only the journals and links of the seed's other scenario.
pub fn of(Scenario { seed, world, .. }: Scenario) -> Scenario {
    let random = &mut Random::new(seed ^ 0x6f75_7461);
    let nodes = if random.chance(1, 5) { 3 } else { 5 };
    let layout = Layout {
        shares_machine: nodes > 3 && random.chance(1, 3),
        has_worker: random.chance(1, 2),
    };
    let at_us = 5 * SECOND + random.below(2 * SECOND);
    let (fault, for_us) = draw_fault(random);
    let world = World {
        lease_ms: 3_000,
        replica_timeout_ms: 2_000,
        stall_timeout_ms: Some(8_000),
        session_timeout_ms: 2_000,
        drift_millionths: vec![0; nodes],
        faults_end_us: at_us + for_us,
        kvdb: KvdbKind::Replicated,
        level: Some(Level::NEWEST),
        admits_clients: true,
        layout: Some(layout),
        failover: None,
        versions: None,
        queue_kib: None,
        disk_slow_per_mille: 0,
        ..world
    };
    let entries = Vec::from_iter(
        world
            .data_nodes()
            .chain(layout.has_worker.then_some(WORKER)),
    );
    let (mut volumes, mut clients, mut wishes) = (
        Vec::new(),
        Vec::new(),
        vec![Wish::RebuildAfter {
            seconds: 3 + random.below(6) as u32,
        }],
    );
    for volume in 0..1 + random.below(3) as usize {
        volumes.push(VolumePlan {
            blocks: BLOCKS,
            made_with_blocks: None,
            degrade: random.chance(3, 4),
            preferred: random.chance(1, 2).then(|| 1 + random.below(2) as u32),
            flush: random.chance(1, 4),
            replicas_a_site: 1,
            is_clone: false,
        });
        let node = entries[random.below(entries.len() as u64) as usize];
        wishes.extend(
            random
                .chance(1, 2)
                .then_some(Wish::PublishVolume { volume, node }),
        );
        // Some volumes are idle by the time of the failure.
        let busy_us = if random.chance(1, 4) {
            SECOND
        } else {
            world.faults_end_us
        };
        clients.push(writer(random, volume, node % 3, busy_us));
    }
    let wishes = wishes
        .into_iter()
        .map(|wish| PlannedWish {
            at_us: 2 * SECOND,
            wish,
        })
        .collect();
    Scenario {
        seed,
        world,
        volumes,
        faults: vec![PlannedFault { at_us, fault }],
        wishes,
        clients,
    }
}

fn draw_fault(random: &mut Random) -> (Fault, Micros) {
    let (node, kind) = (usize::from(random.chance(1, 3)), random.below(6));
    let for_us = if kind == 0 { 50 } else { 35 } * SECOND;
    let fault = match kind {
        0 => Fault::SickDisk {
            node,
            ailment: Ailment::Hangs { only_reads: false },
            course: Course::Steady,
            longest_ms: 0,
            for_us,
        },
        1 => Fault::Kill { node, for_us },
        2 => Fault::PowerLoss { node, for_us },
        3 => Fault::DeadDisk { node, for_us },
        4 => Fault::ReadOnlyDisk { node, for_us },
        _ => Fault::FullDisk { node, for_us },
    };
    (fault, for_us)
}

fn writer(random: &mut Random, volume: usize, node: usize, busy_us: Micros) -> ClientPlan {
    let after_us = SECOND / 3;
    let operations = (0..busy_us / after_us).map(|_| PlannedOperation {
        after_us,
        kind: Kind::Write,
        first: random.below(BLOCKS) * 8,
        count: 8,
    });
    let visit = Visit {
        after_us: 3 * SECOND,
        node,
        depth: 2,
        rude: false,
        operations: operations.collect(),
    };
    ClientPlan {
        volume,
        visits: vec![visit],
    }
}
