//! The scenarios of the two clusters: their machines, and the faults and commands inside each.

use super::SECOND;
use crate::scenario::{
    FRESH_FROM, Fault, KvdbKind, Micros, NodeSet, PlannedFault, PlannedWish, Region, Scenario,
    Style, VersionsPlan, WORKER, Wish, World,
};
use isthmus_catalog::Level;
use isthmus_simulated_disk::Random;
use std::ops::Range;

/// Drawn faults begin once the operator has had the time to set up.
const FAULTS_FROM: Micros = 6 * SECOND;
/// When they end.
pub const FAULTS_END: Micros = 56 * SECOND;

/// Three nodes without faults.
pub fn calm(end: usize) -> Scenario {
    let world = World {
        lease_ms: 3_000,
        replica_timeout_ms: 2_000,
        stall_timeout_ms: Some(2_000),
        segment_kib: 512,
        segments: 16,
        drift_millionths: vec![0; 3],
        link_delay_us: 500,
        link_jitter_us: 200,
        session_timeout_ms: 2_000,
        kvdb: KvdbKind::Replicated,
        level: Some(Level::NEWEST),
        keeps_older_copies: true,
        writes_streams_once: true,
        paces_links: true,
        runs_journal_first: true,
        planners_refuse: true,
        region: Some(Region {
            cluster_id: end as u64 + 1,
            clock_ahead_ms: 0,
        }),
        ..World::default()
    };
    Scenario {
        seed: end as u64,
        world,
        volumes: Vec::new(),
        faults: Vec::new(),
        wishes: Vec::new(),
        clients: Vec::new(),
    }
}

/// The same cluster on empty disks, and without faults.
pub fn reinstalled(old: &Scenario, region: Region) -> Scenario {
    let mut scenario = Scenario {
        seed: !old.seed,
        faults: Vec::new(),
        wishes: Vec::new(),
        ..old.clone()
    };
    (scenario.world.region, scenario.world.faults_end_us) = (Some(region), SECOND);
    scenario
}

/// A drawn scenario of one cluster, with a part of its faults and commands.
pub fn draw(random: &mut Random, end: usize) -> Scenario {
    let (cluster_id, style) = (
        end as u64 + 1,
        pick(random, &[Style::Swarm, Style::Snapshots]),
    );
    let fits = |it: &Scenario| can_run_workers(&it.world);
    let drawn =
        std::iter::repeat_with(|| Scenario::drawn(FRESH_FROM + (random.next_u64() >> 2), style));
    let mut scenario = drawn
        .take(1000)
        .find(fits)
        .expect("about half of all scenarios fit");
    (scenario.volumes, scenario.clients) = (Vec::new(), Vec::new());
    let (one_in, end) = (
        pick(random, &[1, 4, 16, 1000]),
        scenario.world.faults_end_us,
    );
    let is_disk_copy = |it: &PlannedFault| matches!(it.fault, Fault::Snapshot { .. });
    let stretched = |at_us: Micros| FAULTS_FROM + at_us * (FAULTS_END - FAULTS_FROM) / end;
    scenario
        .faults
        .retain(|it| is_disk_copy(it) || random.chance(1, one_in));
    if !(scenario.faults.iter())
        .any(|it| matches!(it.fault, Fault::Restore { .. } | Fault::Clone { .. }))
    {
        scenario.faults.retain(|it| !is_disk_copy(it));
    }
    scenario.wishes.retain(|it| {
        !matches!(it.wish, Wish::PublishVolume { node: WORKER, .. }) && random.chance(1, one_in)
    });
    scenario
        .faults
        .iter_mut()
        .for_each(|it| it.at_us = stretched(it.at_us));
    scenario
        .wishes
        .iter_mut()
        .for_each(|it| it.at_us = stretched(it.at_us));
    let clock_ahead_ms = pick(random, &[0, 0, 0, 0, 0, 300, -20_000, 7_200_000]);
    let world = &mut scenario.world;
    world.region = Some(Region {
        cluster_id,
        clock_ahead_ms,
    });
    (world.layout, world.admits_clients) = (None, false);
    // The workers write records of 1 MiB, which every real journal takes.
    world.segment_kib = world.segment_kib.max(1280);
    if world.forms_at() == Level::THIRD && random.chance(1, 2) {
        let (at_us, wish) = (any_time(random), Wish::FinishUpgrade { late_us: 0 });
        scenario.wishes.push(PlannedWish { at_us, wish });
    }
    scenario
}

/// The workers need the real kvdb, and level 3.
pub fn can_run_workers(world: &World) -> bool {
    world.kvdb == KvdbKind::Replicated
        && (world.forms_at() >= Level::THIRD
            || matches!(world.versions, Some(VersionsPlan::Leases { .. })))
}

/// Makes some clusters lose the writes or commits of a while, and returns that time.
pub fn add_loss(scenario: &mut Scenario, random: &mut Random) -> Option<Range<Micros>> {
    let for_us = 4 * SECOND + random.below(10 * SECOND);
    let at_us = any_time(random).min(FAULTS_END - for_us - 8 * SECOND);
    let (lost_us, site) = (at_us..at_us + for_us, random.below(2) as usize);
    match random.below(16) {
        0..=3 => lose_site(scenario, lost_us.clone(), site),
        4 if !scenario.has_rollbacks() => force_stale_node(scenario, lost_us.clone(), site),
        5 if !scenario.has_rollbacks() => restore_kvdb(scenario, lost_us.clone(), site),
        6 => roll_all_back(scenario, lost_us.clone()),
        _ => return None,
    }
    // Together with these, no replica would be left.
    scenario.faults.retain(|it| {
        !matches!(
            it.fault,
            Fault::ReplaceDisk { .. }
                | Fault::FullDisk { .. }
                | Fault::ReadOnlyDisk { .. }
                | Fault::DeadDisk { .. }
        )
    });
    Some(lost_us)
}

/// One site is down for a while. As it returns, the other one is lost, and the operator accepts the loss of its writes.
fn lose_site(scenario: &mut Scenario, Range { start, end }: Range<Micros>, stale: usize) {
    for node in scenario.world.data_nodes() {
        let (at_us, for_us) = match node % 3 == stale {
            true => (start, end - start),
            false => (end, FAULTS_END),
        };
        let fault = Fault::Kill { node, for_us };
        scenario.faults.push(PlannedFault { at_us, fault });
    }
    let wish = Wish::DeactivateAcceptingLoss {
        domain: 2 - stale as u32,
    };
    let times = (1..6).map(|it| end + it * SECOND);
    (scenario.wishes).extend(times.map(|at_us| PlannedWish { at_us, wish }));
}

/// A node misses commits, and then has to go on alone.
fn force_stale_node(scenario: &mut Scenario, Range { start, end }: Range<Micros>, node: usize) {
    let fault = Fault::KvdbUnreachable {
        node,
        for_us: end - start + 1,
    };
    scenario.faults.push(PlannedFault {
        at_us: start,
        fault,
    });
    let wish = Wish::ForceGeneration {
        node,
        off_for_us: SECOND,
    };
    scenario.wishes.push(PlannedWish { at_us: end, wish });
}

fn restore_kvdb(scenario: &mut Scenario, Range { start, end }: Range<Micros>, node: usize) {
    let restore = Wish::RestoreKvdb {
        node,
        off_for_us: SECOND,
    };
    let wishes = [(start, Wish::SaveKvdb), (end, restore)];
    (scenario.wishes).extend(wishes.map(|(at_us, wish)| PlannedWish { at_us, wish }));
}

/// All machines return to images that were taken at one moment. The cluster has no other faults.
fn roll_all_back(scenario: &mut Scenario, Range { start, end }: Range<Micros>) {
    let nodes = 0..scenario.world.nodes();
    let restore = Fault::Restore {
        nodes: NodeSet::of(nodes.clone()),
        for_us: SECOND,
    };
    let faults = nodes
        .map(|node| (start, Fault::Snapshot { node }))
        .chain([(end, restore)]);
    scenario.faults = faults
        .map(|(at_us, fault)| PlannedFault { at_us, fault })
        .collect();
    scenario.wishes.clear();
}

pub fn any_time(random: &mut Random) -> Micros {
    FAULTS_FROM + random.below(FAULTS_END - FAULTS_FROM)
}

pub fn pick<T: Copy>(random: &mut Random, from: &[T]) -> T {
    from[random.below(from.len() as u64) as usize]
}
