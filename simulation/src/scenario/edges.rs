//! What strikes in a narrow window, and would be met by chance in thousands of seeds only: the end of a grant with clocks that run as far
//! apart as they may, the moment in which a restarted node hears its peer before kvdb, the steps of a checkpoint, a disk that now and
//! then takes long or does not keep what it was given. Each is drawn for some seeds, with numbers of its own.
//!
//! In files of their own: `rights` (primaries that do not hear that another one may serve), `failover` (sites that are lost without an operator),
//! `sick` (disks that do things late), `disks` (disks that lose their cache, or hang).

mod contention;
mod disks;
mod failover;
mod rights;
mod sick;

use super::{
    ClientPlan, Fault, Micros, PlannedFault, PlannedOperation, PlannedWish, Scenario, Visit, Wish,
};
use crate::checkers::Kind;
use crate::clock::DRIFT_MILLIONTHS_MAX;
use isthmus_simulated_disk::Random;
use std::ops::Range;

pub use contention::volumes_compete;
pub use disks::disks_fail_quietly;
pub use failover::sites_are_failed_over;
pub use rights::rights_end_unheard;
pub use sick::{a_site_is_sick, queues_are_full, resyncs_meet_sick_disks};

const MS: Micros = 1_000;
const SECOND: Micros = 1_000_000;

/// Adds what the seed has of these.
pub fn sharpen(scenario: &mut Scenario, random: &mut Random) {
    if random.chance(1, 3) {
        scenario.world.disk_slow_per_mille = 1 + random.below(20);
    }
    if random.chance(1, 8) {
        volumes_come_and_go(scenario, random);
    }
    if random.chance(1, 6) {
        volumes_grow(scenario, random);
    }
    if random.chance(1, 6) {
        volumes_move(scenario, random);
    }
    match random.below(16) {
        0 | 1 => grants_run_out(scenario, random),
        2 | 3 => peer_is_heard_first(scenario, random),
        4 | 5 => checkpoints_are_cut(scenario, random),
        6 | 7 => disk_rots(scenario, random),
        8..=10 => resync_takes_long(scenario, random),
        11 => flushes_are_cut(scenario, random),
        12 => catching_up_is_cut(scenario, random),
        13 => copied_is_not_kept(scenario, random),
        _ => {}
    }
    scenario.faults.sort_by_key(|planned| planned.at_us);
    scenario.wishes.sort_by_key(|planned| planned.at_us);
}

impl Scenario {
    fn fault(&mut self, at_us: Micros, fault: Fault) {
        self.faults.push(PlannedFault { at_us, fault });
    }

    fn wish(&mut self, at_us: Micros, wish: Wish) {
        self.wishes.push(PlannedWish { at_us, wish });
    }

    /// Clients come to this node, if it lets them.
    fn settle_at(&mut self, node: usize) {
        let visits = self.clients.iter_mut().flat_map(|one| &mut one.visits);
        visits.for_each(|visit| visit.node = node);
    }

    /// A client that is at a node from one time to another, and reads a little every few milliseconds.
    fn watcher(&mut self, random: &mut Random, node: usize, from: Micros, until: Micros) {
        let volume = random.below(self.volumes.len() as u64) as usize;
        self.visitor(random, (volume, node), from..until, &[Kind::Read]);
    }

    /// A client that is at a node from one time to another, and does these things in turn, every few milliseconds, to one block or a part of it.
    fn visitor(
        &mut self,
        random: &mut Random,
        (volume, node): (usize, usize),
        when: Range<Micros>,
        kinds: &[Kind],
    ) {
        let every = (1 + random.below(4)) * MS;
        let sectors = self.volumes[volume].blocks * 8;
        let operation = |kind: &Kind| match kind {
            Kind::Read => (random.below(sectors), 1),
            _ => (random.below(sectors / 8) * 8, 8),
        };
        let count = ((when.end - when.start) / every) as usize;
        let in_turn = kinds.iter().cycle().take(count);
        let operations = in_turn.clone().map(operation).zip(in_turn);
        let operations = operations.map(|((first, count), kind)| PlannedOperation {
            after_us: every,
            kind: *kind,
            first,
            count,
        });
        let visit = Visit {
            after_us: when.start,
            node,
            depth: if kinds.contains(&Kind::Read) { 2 } else { 16 },
            rude: false,
            operations: operations.collect(),
        };
        self.clients.push(ClientPlan {
            volume,
            visits: vec![visit],
        });
    }

    /// Nothing is planned any more: what else befalls the nodes, or is written, would hide what is aimed at.
    fn clear(&mut self) {
        self.faults.clear();
        self.wishes.clear();
        self.clients.clear();
        let volumes = self.volumes.iter_mut();
        volumes.for_each(|volume| volume.made_with_blocks = None);
    }
}

/// Primaries are cut off, and their site deactivated at once, while somebody reads there to the last moment and somebody else waits at
/// the other site. The giver's clock is as fast as may be, the holder's as slow.
fn grants_run_out(scenario: &mut Scenario, random: &mut Random) {
    let node = random.below(2) as usize;
    let drift = DRIFT_MILLIONTHS_MAX.cast_signed();
    scenario.world.drift_millionths.fill(drift);
    scenario.world.drift_millionths[node] = -drift;
    scenario.world.lease_ms = [3_000, 10_000][random.below(2) as usize];
    scenario.world.link_delay_us = scenario.world.link_delay_us.min(2_000);
    scenario.world.link_jitter_us = scenario.world.link_jitter_us.min(1_000);
    let lease = scenario.world.lease_ms * MS;
    // Little else: what else befalls the two would end the grants in other ways.
    scenario.faults.clear();
    scenario.wishes.clear();
    scenario.settle_at(node);
    let domain = node as u32 + 1;
    let mut at = 2 * SECOND + random.below(3 * SECOND);
    while at < scenario.world.faults_end_us {
        let for_us = lease + lease / 2;
        scenario.fault(at, Fault::Isolate { node, for_us });
        scenario.wish(at + random.below(lease / 4), Wish::Deactivate { domain });
        scenario.wish(at + for_us + SECOND, Wish::Activate { domain });
        let end = at + lease;
        scenario.watcher(random, node, at - SECOND, end + lease / 8);
        scenario.watcher(random, 1 - node, end - lease / 2, end + SECOND);
        at += for_us + 6 * SECOND + random.below(4 * SECOND);
    }
}

/// A giver of grants restarts when it has just heard that its primary's site was deactivated, and meets the primary again, which has
/// not heard of it, before kvdb.
fn peer_is_heard_first(scenario: &mut Scenario, random: &mut Random) {
    let node = random.below(2) as usize;
    let giver = 1 - node;
    // Long enough for the proof to come while a promise is out that was given too late.
    scenario.world.lease_ms = 3_000;
    if random.chance(1, 2) {
        scenario.faults.clear();
        scenario.wishes.clear();
    }
    scenario.settle_at(node);
    let domain = node as u32 + 1;
    let mut at = 2 * SECOND + random.below(3 * SECOND);
    while at < scenario.world.faults_end_us {
        let for_us = 4 * SECOND + random.below(6 * SECOND);
        scenario.fault(at, Fault::KvdbUnreachable { node, for_us });
        let asked = at + random.below(200 * MS);
        scenario.wish(asked, Wish::Deactivate { domain });
        let gone = asked + 100 * MS + random.below(400 * MS);
        let down = random.below(100 * MS) + MS;
        let kill = Fault::Kill {
            node: giver,
            for_us: down,
        };
        scenario.fault(gone, kill);
        let alone = Fault::KvdbUnreachable {
            node: giver,
            for_us: down + SECOND / 2 + random.below(3 * SECOND / 2),
        };
        scenario.fault(gone, alone);
        scenario.wish(at + for_us + SECOND, Wish::Activate { domain });
        at += for_us + 6 * SECOND + random.below(4 * SECOND);
    }
}

/// Power is lost between a checkpoint's steps, again and again.
fn checkpoints_are_cut(scenario: &mut Scenario, random: &mut Random) {
    scenario.world.disk_slow_per_mille = 20 + random.below(200);
    let mut at = random.below(3 * SECOND) + SECOND;
    while at < scenario.world.faults_end_us {
        let commit = random.chance(1, 2);
        let fault = Fault::PowerLossInCheckpoint {
            node: random.below(2) as usize,
            changes: 1 + random.below(if commit { 3 } else { 30 }),
            commit,
            for_us: random.below(SECOND) + MS,
        };
        scenario.fault(at, fault);
        at += random.below(4 * SECOND) + SECOND / 2;
    }
}

/// One node's disk does not keep what it was given; the other one's does.
fn disk_rots(scenario: &mut Scenario, random: &mut Random) {
    forgive_rot(scenario);
    let node = random.below(2) as usize;
    let every = (1 + random.below(5)) * SECOND;
    let mut at = random.below(every) + SECOND;
    while at < scenario.world.faults_end_us {
        let count = 1 + random.below(8);
        let fault = match random.below(4) {
            0 => Fault::StrayWrites {
                node,
                count,
                blocks: 0,
            },
            1 => Fault::StrayWrites {
                node,
                count,
                blocks: 1 + random.below(64),
            },
            _ => Fault::FlipBits { node, count },
        };
        scenario.fault(at, fault);
        at += random.below(2 * every) + 1;
    }
}

/// A replica comes back to a copying that does not end, because what it has to copy is rotten at the source: it is begun anew, and the
/// target dies in between. (The volumes here are small: without that, all is copied in a moment.)
fn resync_takes_long(scenario: &mut Scenario, random: &mut Random) {
    forgive_rot(scenario);
    let node = random.below(2) as usize;
    let source = 1 - node;
    // Nothing else: it must come to a second join, and to a crash before what was copied is in a checkpoint.
    scenario.faults.clear();
    scenario.wishes.clear();
    scenario.world.faults_end_us = scenario.world.faults_end_us.max(30 * SECOND);
    scenario.settle_at(source);
    let domain = node as u32 + 1;
    let mut at = SECOND + random.below(3 * SECOND);
    while at < scenario.world.faults_end_us {
        let for_us = 2 * SECOND + random.below(2 * SECOND);
        scenario.fault(at, Fault::Isolate { node, for_us });
        scenario.wish(at + random.below(SECOND), Wish::Deactivate { domain });
        at += for_us;
        scenario.wish(at, Wish::Activate { domain });
        let count = 10 + random.below(60);
        let rot = Fault::FlipBits {
            node: source,
            count,
        };
        scenario.fault(at, rot);
        for _ in 0..1 + random.below(2) {
            at += 2 * SECOND + random.below(3 * SECOND);
            scenario.fault(at, Fault::Flap);
            at += SECOND + random.below(3 * SECOND);
            let for_us = random.below(300 * MS) + MS;
            let death = if random.chance(1, 2) {
                Fault::Kill { node, for_us }
            } else {
                Fault::PowerLoss { node, for_us }
            };
            scenario.fault(at, death);
        }
        at += SECOND + random.below(4 * SECOND);
    }
}

/// Both sites lose power a moment after flushes were answered, and clients come back to the one that only followed: it leads, with what it
/// had synced.
fn flushes_are_cut(scenario: &mut Scenario, random: &mut Random) {
    scenario.clear();
    for volume in &mut scenario.volumes {
        volume.flush = true;
    }
    let mut at = 2 * SECOND + random.below(SECOND);
    while at < scenario.world.faults_end_us {
        let node = random.below(2) as usize;
        let down = [(); 2].map(|()| MS + random.below(200 * MS));
        for volume in 0..scenario.volumes.len() {
            let before = at - SECOND..at;
            scenario.visitor(random, (volume, node), before, &[Kind::Write, Kind::Flush]);
            let after = at + SECOND / 2..at + 4 * SECOND;
            scenario.visitor(random, (volume, 1 - node), after, &[Kind::Read]);
        }
        scenario.fault(at, Fault::PowerLossAtBoth { for_us: down });
        at += 6 * SECOND + random.below(2 * SECOND);
    }
}

/// A member loses power, and the primary dies before it can have sent what was answered and is missing there; its site is given up at once.
fn catching_up_is_cut(scenario: &mut Scenario, random: &mut Random) {
    scenario.clear();
    for volume in &mut scenario.volumes {
        volume.flush = true;
    }
    let end = scenario.world.faults_end_us;
    let mut at = 2 * SECOND + random.below(SECOND);
    while at < end {
        let node = random.below(2) as usize;
        let (member, domain) = (1 - node, node as u32 + 1);
        let for_us = MS + random.below(20 * MS);
        // A moment for kvdb to hear that the member is back, but hardly one for a session.
        let dies = at + for_us + 10 * MS + random.below(200 * MS);
        let lost = Fault::PowerLoss {
            node: member,
            for_us,
        };
        scenario.fault(at, lost);
        let for_us = 5 * SECOND;
        scenario.fault(dies, Fault::Kill { node, for_us });
        for again in 0..3 {
            let asked = dies + again * SECOND + random.below(100 * MS);
            scenario.wish(asked, Wish::Deactivate { domain });
        }
        scenario.wish(dies + for_us + SECOND, Wish::Activate { domain });
        for volume in 0..scenario.volumes.len() {
            let before = at - SECOND..dies;
            scenario.visitor(random, (volume, node), before, &[Kind::Write]);
            let after = dies + SECOND..dies + for_us;
            scenario.visitor(random, (volume, member), after, &[Kind::Read]);
        }
        at = dies + for_us + 3 * SECOND;
    }
}

/// A replica dies without having heard that its last records are committed: these blocks are copied when it is back, and are on no map of the
/// primary's. A rotten block keeps the copying from its end and from a checkpoint; it is begun anew, and the replica dies again.
fn copied_is_not_kept(scenario: &mut Scenario, random: &mut Random) {
    scenario.clear();
    let node = random.below(2) as usize;
    let source = 1 - node;
    let gone = 2 * SECOND + random.below(SECOND);
    let away = 5 * SECOND;
    for volume in 0..scenario.volumes.len() {
        scenario.volumes[volume].degrade = true;
        scenario.volumes[volume].blocks = 512;
        let last = gone - 50 * MS..gone + MS;
        scenario.visitor(random, (volume, source), last, &[Kind::Write]);
        // Little: whatever is written near them puts them on the primary's map.
        let missed = gone + 4 * SECOND..gone + 4 * SECOND + 10 * MS;
        scenario.visitor(random, (volume, source), missed, &[Kind::Write]);
    }
    let back = gone + away;
    scenario.fault(gone, Fault::PowerLoss { node, for_us: away });
    let count = 10 + random.below(30);
    scenario.fault(
        back - SECOND / 2,
        Fault::FlipBits {
            node: source,
            count,
        },
    );
    // kvdb notes first that it is copied over, and whoever was lost is left alone for a second.
    let anew = back + 5 * SECOND / 2 + random.below(SECOND);
    scenario.fault(anew, Fault::Flap);
    let for_us = MS + random.below(100 * MS);
    let again = anew + SECOND + random.below(2 * SECOND);
    scenario.fault(again, Fault::PowerLoss { node, for_us });
    scenario.world.faults_end_us = again + SECOND;
}

/// A replica comes back, and its primary dies in the middle of the resync. The operator goes on with the older copy, or waits.
pub fn sources_are_lost(scenario: &mut Scenario, random: &mut Random) {
    scenario.faults.clear();
    scenario.wishes.clear();
    scenario.world.failover = None;
    scenario.volumes.iter_mut().for_each(|it| it.degrade = true);
    let mut at = 2 * SECOND + random.below(2 * SECOND);
    while at < scenario.world.faults_end_us {
        let node = random.below(2) as usize;
        let for_us = 3 * SECOND + random.below(2 * SECOND);
        scenario.fault(
            at,
            Fault::PowerLoss {
                node: 1 - node,
                for_us,
            },
        );
        at += for_us;
        let (frames, for_us) = (1 + random.below(12), 5 * SECOND);
        scenario.fault(
            at,
            Fault::KillInResync {
                node,
                frames,
                for_us,
            },
        );
        if random.chance(1, 2) {
            let again = at + SECOND + random.below(3 * SECOND);
            scenario.fault(
                again,
                Fault::PowerLoss {
                    node: 1 - node,
                    for_us: MS,
                },
            );
        }
        let domain = node as u32 + 1;
        if random.chance(3, 4) {
            scenario.wish(at + 3 * SECOND, Wish::DeactivateAcceptingLoss { domain });
        }
        scenario.wish(at + 7 * SECOND, Wish::Activate { domain });
        at += 9 * SECOND + random.below(2 * SECOND);
    }
    scenario.faults.sort_by_key(|planned| planned.at_us);
}

/// The operator deletes volumes, insisting because they are in use mostly, and makes others, which may get their places.
fn volumes_come_and_go(scenario: &mut Scenario, random: &mut Random) {
    let every = (1 + random.below(6)) * SECOND;
    let mut at = random.below(scenario.world.faults_end_us / 2) + SECOND;
    while at < scenario.world.faults_end_us {
        let volume = random.below(scenario.volumes.len() as u64) as usize;
        let wish = if random.chance(3, 4) {
            Wish::DeleteVolume { volume }
        } else {
            let blocks = 1 + random.below(512);
            Wish::CreateVolume { blocks }
        };
        scenario.wish(at, wish);
        at += random.below(2 * every) + 1;
    }
}

/// Volumes begin small, and grow step by step while they are used; clients ask for the whole of them from the beginning.
fn volumes_grow(scenario: &mut Scenario, random: &mut Random) {
    for volume in 0..scenario.volumes.len() {
        let blocks = scenario.volumes[volume].blocks;
        let mut size = 1 + random.below(blocks);
        scenario.volumes[volume].made_with_blocks = Some(size);
        let mut at = random.below(scenario.world.faults_end_us / 2);
        while size < blocks {
            // Also by a block, and to where an extent, or a granule of a map, ends.
            let step = [1, 16, 256, blocks][random.below(4) as usize];
            size = (size + 1 + random.below(step)).min(blocks);
            let wish = Wish::ExpandVolume {
                volume,
                blocks: size,
            };
            scenario.wish(at, wish);
            at += random.below(4 * SECOND) + 1;
        }
    }
}

/// Primaries are moved to and fro by plan, also in the middle of everything else.
fn volumes_move(scenario: &mut Scenario, random: &mut Random) {
    let every = (1 + random.below(5)) * SECOND;
    let mut at = random.below(every) + SECOND;
    while at < scenario.world.faults_end_us {
        let volume = random.below(scenario.volumes.len() as u64) as usize;
        let node = random.below(2) as usize;
        scenario.wish(at, Wish::RelocateVolume { volume, node });
        at += random.below(2 * every) + 1;
    }
}

/// All nodes but one are lost, and that one goes on alone, once or several times; the others come back early or late.
pub fn generations_are_forced(scenario: &mut Scenario, random: &mut Random) {
    // Only one replica counts for a while: what it holds must stay there.
    forgive_rot(scenario);
    let is_of_disk = |planned: &PlannedFault| {
        matches!(
            planned.fault,
            Fault::FlipBits { .. }
                | Fault::StrayWrites { .. }
                | Fault::FullDisk { .. }
                | Fault::ReadOnlyDisk { .. }
        )
    };
    scenario.faults.retain(|planned| !is_of_disk(planned));
    let nodes: Vec<usize> = scenario.world.data_nodes().collect();
    let mut at = random.below(scenario.world.faults_end_us / 2) + 2 * SECOND;
    while at < scenario.world.faults_end_us {
        let node = nodes[random.below(nodes.len() as u64) as usize];
        let long = random.chance(1, 2);
        let off_for_us = random.below(if long { 10 * SECOND } else { SECOND }) + 100 * MS;
        // Sometimes the survivor has been alone for a while, and has not heard of what was agreed on meanwhile.
        if random.chance(1, 2) {
            let before = random.below(4 * SECOND).min(at);
            let for_us = before + SECOND;
            scenario.fault(at - before, Fault::Isolate { node, for_us });
        }
        scenario.wish(at, Wish::ForceGeneration { node, off_for_us });
        at += off_for_us + random.below(20 * SECOND);
    }
    scenario.faults.sort_by_key(|planned| planned.at_us);
    scenario.wishes.sort_by_key(|planned| planned.at_us);
}

/// No disk is replaced and no loss accepted: what rots at one place while the other is thrown away is lost.
fn forgive_rot(scenario: &mut Scenario) {
    let is_replaced = |planned: &PlannedFault| matches!(planned.fault, Fault::ReplaceDisk { .. });
    scenario.faults.retain(|planned| !is_replaced(planned));
    let accepts =
        |planned: &PlannedWish| matches!(planned.wish, Wish::DeactivateAcceptingLoss { .. });
    scenario.wishes.retain(|planned| !accepts(planned));
}
