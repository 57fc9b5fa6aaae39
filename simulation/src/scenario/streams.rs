//! Long writes in a row or scattered, on top of whatever else a seed has. A stream is over in a moment, so most begin just before a fault strikes, and
//! checkpoints and crashes are aimed at the others.

use super::{
    ClientPlan, FRESH_FROM, Fault, Micros, PlannedFault, PlannedOperation, PlannedWish, Scenario,
    UNPINNED_FROM, Visit, Wish,
};
use crate::checkers::Kind;
use isthmus_catalog::Level;
use isthmus_simulated_disk::Random;

const MS: Micros = 1_000;
const SECOND: Micros = 1_000_000;
const BLOCK_SECTORS: u64 = 8;
const PIECE_SECTORS: u64 = 32 * BLOCK_SECTORS;
const EXTENT_SECTORS: u64 = 256 * BLOCK_SECTORS;
/// Faults that stay, about: where nobody ever serves, nothing is streamed.
const FAULTS_KEPT: u64 = 10;
/// How long before its stream a client opens the volume.
const LEAD: Micros = 700 * MS;

/// Lets clients write streams in a seed's cluster.
pub fn add(scenario: &mut Scenario, random: &mut Random) {
    let world = &mut scenario.world;
    world.writes_streams_once = true;
    (world.level, world.versions) = (Some(Level::NEWEST), None);
    // For records of 1 MiB, which every real journal takes.
    world.segment_kib = 1280;
    if !scenario.seed.is_multiple_of(4) {
        // Enough credit for several such records. In the smaller journal, they are split.
        world.segments *= 3;
    }
    world.faults_end_us = world.faults_end_us.min(15 * SECOND);
    let end = world.faults_end_us;
    scenario.faults.retain(|planned| planned.at_us < end);
    let count = (scenario.faults.len() as u64).max(FAULTS_KEPT);
    if random.chance(4, 5) {
        (scenario.faults).retain(|_| random.chance(FAULTS_KEPT, count));
    }
    let rotting = draw_rotting_node(scenario);
    if rotting.is_some() {
        // The other nodes must keep their copies.
        scenario.faults.clear();
        scenario.wishes.clear();
    }
    enlarge_volumes(scenario, random);
    // Each read or short write ends the streams of its extent.
    let kept_percent = pick(random, &[0, 0, 20, 50]);
    (scenario.clients).retain(|_| random.chance(kept_percent, 100));
    let strikes: Vec<Micros> = scenario.faults.iter().map(|it| it.at_us).collect();
    for _ in 0..4 + random.below(4) {
        let at = match strikes.is_empty() || random.chance(1, 3) {
            true => SECOND + random.below(end),
            false => {
                let within = pick(random, &[20 * MS, 100 * MS, 1_500 * MS]);
                pick(random, &strikes).saturating_sub(random.below(within))
            }
        };
        add_episode(scenario, random, at);
        if let Some(node) = rotting {
            rot_before_replay(scenario, random, node, at);
        }
    }
    scenario.faults.sort_by_key(|planned| planned.at_us);
    scenario.wishes.retain(|planned| planned.at_us < end);
    scenario.wishes.sort_by_key(|planned| planned.at_us);
}

fn pick<T: Copy>(random: &mut Random, from: &[T]) -> T {
    from[random.below(from.len() as u64) as usize]
}

/// In some seeds, a node whose disk corrupts the blocks of streams.
fn draw_rotting_node(scenario: &Scenario) -> Option<usize> {
    let mut random = Random::new(scenario.seed ^ 0x72_6f74);
    let nodes = Vec::from_iter(scenario.world.data_nodes());
    (scenario.seed >= UNPINNED_FROM && random.chance(1, 8)).then(|| pick(&mut random, &nodes))
}

/// The node is killed soon after a stream begins, and bits flip while it is down: its journal may name corrupt blocks.
fn rot_before_replay(scenario: &mut Scenario, random: &mut Random, node: usize, at: Micros) {
    let at_us = at + 10 * MS + random.below(150 * MS);
    let for_us = MS + random.below(300 * MS);
    let count = 2 + random.below(12);
    let faults = [
        (at_us, Fault::Kill { node, for_us }),
        (at_us + 1, Fault::FlipBits { node, count }),
    ];
    (scenario.faults).extend(faults.map(|(at_us, fault)| PlannedFault { at_us, fault }));
}

/// To a few extents, the last of which may be short.
fn enlarge_volumes(scenario: &mut Scenario, random: &mut Random) {
    for (volume, plan) in scenario.volumes.iter_mut().enumerate() {
        let blocks = plan.blocks.max(pick(random, &[768, 1_280, 1_400, 2_048]));
        plan.blocks = blocks;
        // What is answered when it is held goes through the journal.
        plan.flush &= random.chance(1, 5);
        if plan.made_with_blocks.is_some() {
            scenario.wishes.push(PlannedWish {
                at_us: random.below(scenario.world.faults_end_us / 2),
                wish: Wish::ExpandVolume { volume, blocks },
            });
        }
    }
}

/// One or two streams from this time on, what befalls them, and who reads them later.
fn add_episode(scenario: &mut Scenario, random: &mut Random, at: Micros) {
    let volume = random.below(scenario.volumes.len() as u64) as usize;
    let sectors = scenario.volumes[volume].blocks * BLOCK_SECTORS;
    let nodes: Vec<usize> = scenario.world.data_nodes().collect();
    let node = pick(random, &nodes);
    let mut order = (scenario.seed >= FRESH_FROM).then(|| Random::new(scenario.seed ^ at));
    let mut visit = |at: Micros, depth, mut operations: Vec<PlannedOperation>| {
        let after_us = at.saturating_sub(LEAD);
        operations[0].after_us = at - after_us;
        let visits = vec![Visit {
            after_us,
            node,
            depth,
            rude: false,
            operations,
        }];
        // First, so that clones have them too.
        (scenario.clients).insert(0, ClientPlan { volume, visits });
    };
    for _ in 0..pick(random, &[1, 1, 1, 2]) {
        let after_us = at + random.below(10 * MS);
        let depth = pick(random, &[1, 2, 8]);
        let stream = draw_stream(random, sectors);
        match order.as_mut().and_then(|it| draw_scattered(it, sectors)) {
            Some(scattered) => visit(after_us, 8, scattered),
            None => visit(after_us, depth, stream),
        }
    }
    let look = |first| PlannedOperation {
        after_us: 0,
        kind: Kind::Read,
        first,
        count: BLOCK_SECTORS,
    };
    let looks = (0..sectors).step_by(29 * BLOCK_SECTORS as usize).map(look);
    visit(at + SECOND + random.below(4 * SECOND), 4, looks.collect());
    let mut strike = |at_us, fault| scenario.faults.push(PlannedFault { at_us, fault });
    let (node, within) = (
        pick(random, &nodes),
        pick(random, &[10 * MS, 50 * MS, 300 * MS]),
    );
    for _ in 0..pick(random, &[0, 0, 1, 3, 10]) {
        strike(at + random.below(within), Fault::Checkpoint { node });
    }
    for &node in &nodes {
        if random.chance(2, 3) {
            strike(
                at + within + random.below(within),
                Fault::Checkpoint { node },
            );
        }
    }
    let mut dies = at + random.below(3 * within);
    for _ in 0..pick(random, &[0, 0, 0, 1, 1, 2]) {
        let for_us = MS + random.below(300 * MS);
        strike(dies, draw_death(random, node, for_us));
        // The second time in the middle of the replay.
        dies += for_us + random.below(3 * MS);
    }
}

fn draw_death(random: &mut Random, node: usize, for_us: Micros) -> Fault {
    match random.below(4) {
        0 => Fault::Kill { node, for_us },
        1 => Fault::PowerLoss { node, for_us },
        2 => Fault::PowerLossAtBoth {
            for_us: [for_us; 2],
        },
        _ => Fault::PowerLossInCheckpoint {
            node,
            changes: 1 + random.below(6),
            commit: false,
            for_us,
        },
    }
}

/// Writes of one length, each where the one before ends, and at the volume's end from its start again. Now and then something else comes between.
fn draw_stream(random: &mut Random, sectors: u64) -> Vec<PlannedOperation> {
    let length = pick(random, &[128, 256, 256, 800, 1_024, 2_048, 2_048, 1_001]);
    let mut next = match random.chance(2, 3) {
        true => random.below(2) * EXTENT_SECTORS,
        false => random.below(sectors / BLOCK_SECTORS / 2) * BLOCK_SECTORS,
    };
    let pause = pick(random, &[0, 0, 2 * MS, 20 * MS]);
    let others_percent = pick(random, &[0, 0, 10]);
    let mut operations = Vec::new();
    let total = match random.chance(1, 5) {
        true => sectors + EXTENT_SECTORS,
        false => sectors - next,
    };
    for _ in 0..total.div_ceil(length) {
        let count = length.min(sectors - next);
        operations.push(PlannedOperation {
            after_us: random.below(pause + 1),
            kind: Kind::Write,
            first: next,
            count,
        });
        next = (next + count) % sectors;
        if random.chance(others_percent, 100) {
            let first = random.below(sectors);
            let kinds = [Kind::Read, Kind::Write, Kind::Trim, Kind::Zero, Kind::Flush];
            operations.push(PlannedOperation {
                after_us: 0,
                kind: pick(random, &kinds),
                first,
                count: pick(random, &[1, 16, 2 * EXTENT_SECTORS]).min(sectors - first),
            });
        }
    }
    operations
}

/// In half of the cases, writes of whole pieces that go down the volume, so that none continues another. A few reads and trims come between.
fn draw_scattered(random: &mut Random, sectors: u64) -> Option<Vec<PlannedOperation>> {
    let all = random.chance(1, 2).then_some(sectors / PIECE_SECTORS)?;
    let pause = pick(random, &[0, 0, MS]);
    let mut next = random.below(all);
    let operations = (0..all / 2 + random.below(all)).map(|_| {
        let pieces = pick(random, &[1, 1, 1, 1, 2, 5]);
        next = next.checked_sub(pieces).unwrap_or(all - pieces);
        PlannedOperation {
            after_us: random.below(pause + 1),
            kind: match random.chance(1, 25) {
                true => pick(random, &[Kind::Read, Kind::Trim]),
                false => Kind::Write,
            },
            first: next * PIECE_SECTORS,
            count: pieces * PIECE_SECTORS,
        }
    });
    Some(operations.collect())
}
