//! Snapshots, groups, clones and restores, on top of whatever else a seed has. Some are asked for at any time, some just before a fault
//! strikes or while it lasts; and clients write quickly while a group is cut.

use super::{
    ClientPlan, Micros, PlannedOperation, PlannedWish, Scenario, Visit, VolumePlan, VolumeSet, Wish,
};
use crate::checkers::Kind;
use isthmus_catalog::Level;
use isthmus_simulated_disk::Random;
use serde::{Deserialize, Serialize};

const MS: Micros = 1_000;
const SECOND: Micros = 1_000_000;
/// Groups around which clients write quickly, at most: these writes are most of a run's cost.
const BUSY_GROUPS_MAX: usize = 4;

/// Which of a volume's snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Age {
    /// The first.
    Oldest,
    /// One between the others.
    Middle,
    /// The last.
    Newest,
}

impl Age {
    /// That one of these, which are in the order in which they were taken.
    pub fn of<T>(self, all: &[T]) -> Option<&T> {
        match self {
            Age::Oldest => all.first(),
            Age::Middle => all.get(all.len() / 2),
            Age::Newest => all.last(),
        }
    }
}

/// Lets the operator work with snapshots in a seed's cluster.
pub fn add(scenario: &mut Scenario, random: &mut Random) {
    scenario.world.level = Some(Level::NEWEST);
    let end = scenario.world.faults_end_us.min(30 * SECOND);
    scenario.world.faults_end_us = end;
    // Where nobody ever serves, nothing is cut.
    if scenario.faults.len() > 30 && random.chance(2, 3) {
        let count = scenario.faults.len() as u64;
        scenario.faults.retain(|_| random.chance(30, count));
    }
    // When all nodes go back together, ids are given out again, and the checkers could not tell whose content a volume should have.
    let all_go_back = scenario.all_go_back();
    // What rots in an image can't be written anew, and a clone keeps that image for ever.
    if !all_go_back && !scenario.has_rot() {
        for _ in 0..pick(random, &[0, 1, 1, 2, 3]) {
            add_clone(scenario, random);
        }
    }
    let restores = pick(random, &[0, 1, 3]) * u64::from(!all_go_back);
    if restores > 0 {
        // A restore writes records of 1 MiB, which every real journal takes.
        scenario.world.segment_kib = 1280;
    }
    let deletions = pick(random, &[1, 4, 7]);
    let mut busy_groups = 0;
    for at in draw_times(scenario, random) {
        let volume = any_volume(scenario, random);
        let age = any_age(random);
        let chosen = random.below(8 + deletions + restores);
        if chosen < restores {
            wish(scenario, at, Wish::RestoreVolume { volume, age });
        } else if chosen < restores + deletions {
            wish(scenario, at, Wish::DeleteSnapshot { volume, age });
        } else {
            let is_group = random.chance(1, 2);
            let members: Vec<usize> = (0..scenario.volumes.len())
                .filter(|other| *other == volume || is_group && random.chance(2, 3))
                .collect();
            if members.len() > 1 && busy_groups < BUSY_GROUPS_MAX && random.chance(1, 2) {
                busy_groups += 1;
                for member in &members {
                    add_writer(scenario, random, *member, at);
                }
            }
            let volumes = VolumeSet::of(members);
            wish(scenario, at, Wish::TakeSnapshot { volumes });
        }
    }
    add_flattening(scenario, random);
    scenario.wishes.retain(|planned| planned.at_us < end);
    scenario.wishes.sort_by_key(|planned| planned.at_us);
}

fn pick<T: Copy>(random: &mut Random, from: &[T]) -> T {
    from[random.below(from.len() as u64) as usize]
}

fn any_volume(scenario: &Scenario, random: &mut Random) -> usize {
    random.below(scenario.volumes.len() as u64) as usize
}

fn any_node(scenario: &Scenario, random: &mut Random) -> usize {
    pick(random, &scenario.world.data_nodes().collect::<Vec<_>>())
}

fn any_age(random: &mut Random) -> Age {
    pick(random, &[Age::Oldest, Age::Middle, Age::Newest])
}

fn wish(scenario: &mut Scenario, at_us: Micros, wish: Wish) {
    scenario.wishes.push(PlannedWish { at_us, wish });
}

/// When the operator asks for something.
fn draw_times(scenario: &Scenario, random: &mut Random) -> Vec<Micros> {
    let every = pick(random, &[300 * MS, SECOND, 2 * SECOND]);
    let mut times = Vec::new();
    let mut at = random.below(2 * every);
    while at < scenario.world.faults_end_us {
        times.push(at);
        let soon = random.chance(1, 4);
        at += random.below(if soon { 50 * MS } else { 2 * every }) + 1;
    }
    let share = pick(random, &[0, 10, 30]);
    for planned in &scenario.faults {
        if random.chance(share, scenario.faults.len().max(30) as u64) {
            let within = pick(random, &[10 * MS, 60 * MS, 400 * MS]);
            times.push(planned.at_us.saturating_sub(random.below(within)));
        }
    }
    times
}

/// A client that writes one block after the other around this time, each when the one before is acknowledged.
fn add_writer(scenario: &mut Scenario, random: &mut Random, volume: usize, at: Micros) {
    let blocks = scenario.volumes[volume].blocks;
    let node = any_node(scenario, random);
    let write = |_| PlannedOperation {
        after_us: 3 * MS,
        kind: Kind::Write,
        first: random.below(blocks) * 8,
        count: 8,
    };
    let visits = vec![Visit {
        after_us: at.saturating_sub(100 * MS),
        node,
        depth: 1,
        rude: false,
        operations: (0..100).map(write).collect(),
    }];
    scenario.clients.push(ClientPlan { volume, visits });
}

/// A clone of any volume, also of a clone. Its clients do what those of its origin do.
fn add_clone(scenario: &mut Scenario, random: &mut Random) {
    let end = scenario.world.faults_end_us;
    let (volume, to) = (any_volume(scenario, random), scenario.volumes.len());
    let origin = &scenario.volumes[volume];
    let plan = VolumePlan {
        blocks: origin.blocks + pick(random, &[0, 0, 1, 100]),
        made_with_blocks: None,
        is_clone: true,
        ..origin.clone()
    };
    scenario.volumes.push(plan);
    let made = SECOND + random.below(end / 3);
    let volumes = VolumeSet::of([volume]);
    wish(scenario, made - SECOND / 2, Wish::TakeSnapshot { volumes });
    // Until there is a snapshot, and kvdb answers, nothing comes of it.
    for at in (made..end).step_by(2 * SECOND as usize) {
        let age = any_age(random);
        wish(scenario, at, Wish::CloneVolume { volume, age, to });
    }
    let of_origin = scenario.clients.iter().filter(|it| it.volume == volume);
    let clients: Vec<ClientPlan> = of_origin.take(2).cloned().collect();
    (scenario.clients).extend(
        clients
            .into_iter()
            .map(|it| ClientPlan { volume: to, ..it }),
    );
    for _ in 0..random.below(4) {
        let (at, node) = (made + random.below(end), any_node(scenario, random));
        let volume = to;
        let changes = [
            Wish::RelocateVolume { volume, node },
            Wish::AddReplica { volume, node },
            Wish::RemoveReplica { volume, node },
        ];
        wish(scenario, at, pick(random, &changes));
    }
    if random.chance(1, 2) {
        let deleted = pick(random, &[volume, volume, to]);
        delete_volume(scenario, deleted, made + SECOND + random.below(end / 2));
    }
}

/// Most clones are flattened: at any time, or around a fault. Some jobs are cancelled while they copy.
fn add_flattening(scenario: &mut Scenario, random: &mut Random) {
    let end = scenario.world.faults_end_us;
    for volume in 0..scenario.volumes.len() {
        if !scenario.volumes[volume].is_clone {
            continue;
        }
        for _ in 0..random.below(4) {
            let faults = Vec::from_iter(scenario.faults.iter().map(|it| it.at_us));
            let at = match !faults.is_empty() && random.chance(1, 2) {
                true => (pick(random, &faults) + 100 * MS).saturating_sub(random.below(400 * MS)),
                false => end / 4 + random.below(end),
            };
            wish(scenario, at, Wish::FlattenVolume { volume });
            if random.chance(1, 4) {
                let at = at + random.below(300 * MS);
                wish(scenario, at, Wish::CancelFlatten { volume });
            }
        }
    }
}

/// Its clients stop coming at about this time, and the operator insists from then on.
fn delete_volume(scenario: &mut Scenario, volume: usize, from: Micros) {
    for client in (scenario.clients.iter_mut()).filter(|client| client.volume == volume) {
        let mut ends = 0;
        client.visits.retain(|visit| {
            ends += visit.after_us + visit.operations.iter().map(|it| it.after_us).sum::<u64>();
            ends < from
        });
    }
    for at in (from..scenario.world.faults_end_us).step_by(2 * SECOND as usize) {
        wish(scenario, at, Wish::DeleteVolume { volume });
    }
}
