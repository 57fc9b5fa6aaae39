//! Operations on top of whatever else a seed has: evacuations, cancelled restores, undeletions, a schedule, and restores of kvdb.

use super::{Age, Fault, Micros, PlannedFault, PlannedWish, Scenario, VolumeSet, Wish, snapshots};
use isthmus_catalog::Level;
use isthmus_simulated_disk::Random;
use serde::{Deserialize, Serialize};

const MS: Micros = 1_000;
const SECOND: Micros = 1_000_000;

/// A snapshot schedule, as the operator asks for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SchedulePlan {
    /// Its volumes.
    pub volumes: VolumeSet,
    /// The time between two runs.
    pub every_seconds: u64,
    /// So many of the newest snapshots stay.
    pub keep_last: u16,
    /// The newest snapshot of so many hours stays. An hour ends ten seconds into each run.
    pub keep_hourly: u16,
}

/// Adds operations to some seeds: more often to those with a node to evacuate to, or with a forced generation.
pub fn add(scenario: &mut Scenario, random: &mut Random) {
    let fits = scenario.world.forms_at() == Level::NEWEST
        && !scenario.has_contention()
        && !scenario.all_go_back();
    if !fits || !random.chance(1, if scenario.is_large() { 2 } else { 6 }) {
        return;
    }
    let end = scenario.world.faults_end_us.min(30 * SECOND);
    scenario.world.faults_end_us = end;
    if scenario.world.nodes() > 3 {
        add_evacuations(scenario, random);
    }
    if random.chance(1, 2) {
        snapshots::add(scenario, random);
        vary_restores(scenario, random);
    }
    if random.chance(1, 2) {
        add_schedule(scenario, random);
    }
    for _ in 0..random.below(3) {
        add_undeletion(scenario, random);
    }
    add_kvdb_restores(scenario, random);
    add_groups_and_holds(scenario, random);
    interrupt_a_restore(scenario, random);
    scenario.wishes.retain(|planned| planned.at_us < end);
    scenario.wishes.sort_by_key(|planned| planned.at_us);
}

fn wish(scenario: &mut Scenario, at_us: Micros, wish: Wish) {
    scenario.wishes.push(PlannedWish { at_us, wish });
}

/// Any time, or shortly before a fault.
fn any_time(scenario: &Scenario, random: &mut Random) -> Micros {
    let at = random.below(scenario.world.faults_end_us);
    let mut faults = scenario.faults.iter().map(|planned| planned.at_us);
    match faults.find(|fault| *fault > at) {
        Some(fault) if random.chance(1, 2) => fault.saturating_sub(random.below(600 * MS)),
        _ => at,
    }
}

fn add_evacuations(scenario: &mut Scenario, random: &mut Random) {
    // A volume that is on both nodes of a site blocks the evacuation of either.
    if random.chance(7, 8) {
        (scenario.volumes.iter_mut()).for_each(|volume| volume.replicas_a_site = 1);
        (scenario.wishes).retain(|it| !matches!(it.wish, Wish::AddReplica { .. }));
    }
    let nodes = Vec::from_iter(scenario.world.data_nodes());
    for _ in 0..2 + random.below(5) {
        let node = nodes[random.below(nodes.len() as u64) as usize];
        let at = any_time(scenario, random);
        wish(scenario, at, Wish::EvacuateNode { node });
        if random.chance(1, 2) {
            let within = [500 * MS, 2 * SECOND, 6 * SECOND][random.below(3) as usize];
            let at = at + random.below(within);
            wish(scenario, at, Wish::CancelEvacuation { node });
        }
    }
}

/// Some restores are asked for without `--force`, and some are cancelled.
fn vary_restores(scenario: &mut Scenario, random: &mut Random) {
    for index in 0..scenario.wishes.len() {
        let PlannedWish { at_us, wish: asked } = scenario.wishes[index];
        let Wish::RestoreVolume { volume, age } = asked else {
            continue;
        };
        if random.chance(1, 4) {
            scenario.wishes[index].wish = Wish::RestoreUnusedVolume { volume, age };
        }
        if random.chance(1, 2) {
            wish(scenario, at_us, Wish::CancelRestoreHalfway { volume });
        } else if random.chance(1, 2) {
            let at = at_us + random.below(100 * MS);
            wish(scenario, at, Wish::CancelRestore { volume });
        }
    }
}

fn add_schedule(scenario: &mut Scenario, random: &mut Random) {
    let others = (1..scenario.volumes.len()).filter(|_| random.chance(1, 2));
    let plan = SchedulePlan {
        volumes: VolumeSet::of(others.chain([0])),
        every_seconds: 1 + random.below(3),
        keep_last: 1 + random.below(3) as u16,
        keep_hourly: random.below(3) as u16,
    };
    let at = random.below(4 * SECOND);
    for at in [at, at + 2 * SECOND] {
        wish(scenario, at, Wish::SetSchedule { plan });
    }
    if random.chance(1, 3) {
        let at = any_time(scenario, random);
        for (at, suspended) in [(at, true), (at + random.below(5 * SECOND), false)] {
            wish(scenario, at, Wish::SuspendSchedule { suspended });
        }
    }
}

/// The operator insists until the volume's clients have left. Some volumes expire before they are undeleted.
fn add_undeletion(scenario: &mut Scenario, random: &mut Random) {
    let volume = random.below(scenario.volumes.len() as u64) as usize;
    let keep_ms = if random.chance(1, 6) {
        2_000
    } else {
        3_600_000
    };
    let at = any_time(scenario, random);
    for after in [0, 500 * MS, 1_500 * MS] {
        wish(
            scenario,
            at + after,
            Wish::DiscardVolume { volume, keep_ms },
        );
    }
    let back = at + 2 * SECOND + random.below(6 * SECOND);
    for at in [back, back + SECOND] {
        wish(scenario, at, Wish::UndeleteVolume { volume });
    }
}

/// Most forced generations begin with a saved catalog, which is older than some volume.
fn add_kvdb_restores(scenario: &mut Scenario, random: &mut Random) {
    for index in 0..scenario.wishes.len() {
        let PlannedWish { at_us, wish: asked } = scenario.wishes[index];
        if let Wish::ForceGeneration { node, off_for_us } = asked
            && random.chance(3, 4)
        {
            scenario.wishes[index].wish = Wish::RestoreKvdb { node, off_for_us };
            let saved = random.below(at_us + 1);
            wish(scenario, saved, Wish::SaveKvdb);
            let made = saved + random.below(at_us - saved + 1);
            wish(scenario, made, Wish::CreateVolume { blocks: 64 });
        }
    }
}

fn add_groups_and_holds(scenario: &mut Scenario, random: &mut Random) {
    for PlannedWish { wish, .. } in &mut scenario.wishes {
        if let Wish::RestoreVolume { volume, age } = *wish
            && random.chance(1, 2)
        {
            *wish = Wish::RestoreGroup { volume, age };
        }
    }
    if scenario.has_snapshots() && random.chance(1, 2) {
        let (at, volume, age) = (any_time(scenario, random), 0, Age::Newest);
        wish(scenario, at, Wish::HoldSnapshot { volume, age });
    }
}

/// One site drops out during a restore. The other one finishes it, and is then given up.
fn interrupt_a_restore(scenario: &mut Scenario, random: &mut Random) {
    let fits = |it: &&PlannedWish| {
        matches!(
            it.wish,
            Wish::RestoreVolume { .. } | Wish::RestoreGroup { .. }
        ) && it.at_us + 8 * SECOND < scenario.world.faults_end_us
    };
    let Some(at) = scenario.wishes.iter().rfind(fits).map(|it| it.at_us) else {
        return;
    };
    if scenario.has_rollbacks() || random.chance(1, 2) {
        return;
    }
    let (at, lost) = (at + random.below(150 * MS), random.below(2) as usize);
    for (at_us, node) in [(at, 1 - lost), (at + 2_900 * MS, lost)] {
        let fault = Fault::Kill {
            node,
            for_us: 3 * SECOND + node.abs_diff(1 - lost) as u64 * 2 * SECOND,
        };
        scenario.faults.push(PlannedFault { at_us, fault });
    }
    scenario.faults.sort_by_key(|planned| planned.at_us);
    let domain = lost as u32 + 1;
    wish(
        scenario,
        at + 6 * SECOND,
        Wish::DeactivateAcceptingLoss { domain },
    );
    wish(scenario, at + 8 * SECOND, Wish::Activate { domain });
}
