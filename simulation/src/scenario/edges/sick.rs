//! Sick disks where they matter most: under a resync that is interrupted; and in the one site, while nothing befalls the other one, where the
//! clients are.

use super::super::{ClientPlan, Fault, Micros, PlannedOperation, Scenario, Visit, late};
use super::{MS, SECOND};
use crate::checkers::Kind;
use isthmus_simulated_disk::{Ailment, Course, Random};

/// A node is away for as long as it takes to be left out, and comes back to what was written meanwhile; then its session or its process ends,
/// once or several times, while one of the two disks or both do things late. Little is written each time, so that no two resyncs have the same to do.
pub fn resyncs_meet_sick_disks(scenario: &mut Scenario, random: &mut Random) {
    scenario.clear();
    let end = scenario.world.faults_end_us;
    let node = random.below(2) as usize;
    let source = 1 - node;
    for volume in &mut scenario.volumes {
        volume.degrade = true;
        volume.blocks = 512;
    }
    match random.below(3) {
        // The checkpoint that ends a resync is still being made when the next one is under way.
        0 => scenario.sick_disk(node, Ailment::SlowSyncs { one_in: 1 }, end),
        // What a resync has asked for is read when the next one has asked for something else.
        1 => {
            let one_in = [20, 100][random.below(2) as usize];
            scenario.sick_disk(source, Ailment::WeakSectors { one_in }, end);
        }
        _ => {
            late::sicken(scenario, random, node);
            late::sicken(scenario, random, source);
        }
    }
    let mut at = SECOND + random.below(SECOND);
    while at < end {
        let away = scenario.world.replica_timeout_ms * MS + SECOND + random.below(SECOND);
        scenario.some_writes(random, source, at - SECOND / 2);
        scenario.fault(at, Fault::Kill { node, for_us: away });
        scenario.some_writes(random, source, at + away - SECOND / 2);
        at += away;
        for _ in 0..2 + random.below(3) {
            at += SECOND / 2 + random.below(5 * SECOND / 2);
            let for_us = MS + random.below(100 * MS);
            let broken = match random.below(5) {
                0 | 1 => Fault::Flap,
                2 => Fault::PowerLoss { node, for_us },
                _ => Fault::Kill { node, for_us },
            };
            scenario.fault(at, broken);
            let missed = at + random.below(200 * MS);
            scenario.some_writes(random, source, missed);
        }
        at += random.below(6 * SECOND);
    }
    scenario.faults.sort_by_key(|planned| planned.at_us);
}

/// One site's disks take seconds for what others do at once, or its processes stand still half of the time, and nothing else happens. The other
/// site has clients that write all the time.
pub fn a_site_is_sick(scenario: &mut Scenario, random: &mut Random) {
    scenario.clear();
    scenario.world.failover = None;
    scenario.world.faults_end_us = 45 * SECOND;
    let end = scenario.world.faults_end_us;
    let site = random.below(2) as usize;
    for volume in 0..scenario.volumes.len() {
        scenario.volumes[volume].degrade = true;
        scenario.volumes[volume].preferred = None;
        scenario.writer(random, (volume, 1 - site), end, 1);
    }
    let nodes = scenario.world.data_nodes();
    for node in nodes.filter(|node| node % 3 == site) {
        let ailment = match random.below(5) {
            0 => {
                late::stand_still(scenario, random, node);
                continue;
            }
            1 => Ailment::Struggles { one_in: 1 },
            2 => Ailment::Struggles { one_in: 20 },
            3 => Ailment::Stalls { every_ms: 2_000 },
            _ => Ailment::JournalStalls { every_ms: 2_000 },
        };
        let sick = Fault::SickDisk {
            node,
            ailment,
            course: Course::Steady,
            longest_ms: [1_500, 7_000, 20_000][random.below(3) as usize],
            for_us: end,
        };
        scenario.fault(2 * SECOND, sick);
    }
    scenario.faults.sort_by_key(|planned| planned.at_us);
}

/// What a node keeps for the other site is full again and again, because the link passes things on in bursts and clients at both sites write more than
/// that; nothing else happens.
pub fn queues_are_full(scenario: &mut Scenario, random: &mut Random) {
    scenario.clear();
    scenario.world.failover = None;
    scenario.world.queue_kib = Some([512, 1024][random.below(2) as usize]);
    scenario.world.faults_end_us = 45 * SECOND;
    let end = scenario.world.faults_end_us;
    let more = scenario.volumes[0].clone();
    scenario.volumes.resize(3, more);
    for volume in 0..3 {
        scenario.volumes[volume].degrade = random.chance(1, 2);
        scenario.volumes[volume].preferred = None;
        scenario.writer(random, (volume, volume % 2), end, 48);
    }
    for from in [0, 1] {
        let every_ms = 50 + random.below(150);
        let for_us = end;
        let bursts = Fault::Bursts {
            from,
            every_ms,
            for_us,
        };
        scenario.fault(1, bursts);
    }
}

impl Scenario {
    /// From the beginning to the end, and as late as a drive for servers may be.
    fn sick_disk(&mut self, node: usize, ailment: Ailment, end: Micros) {
        let sick = Fault::SickDisk {
            node,
            ailment,
            course: Course::Steady,
            longest_ms: 7_000,
            for_us: end,
        };
        self.fault(1, sick);
    }

    /// Some blocks of each volume are written at a node from now on, within a moment.
    fn some_writes(&mut self, random: &mut Random, node: usize, at: Micros) {
        for volume in 0..self.volumes.len() {
            let moment = at..at + (4 + random.below(40)) * MS;
            self.visitor(random, (volume, node), moment, &[Kind::Write]);
        }
    }

    /// A client that writes some blocks at a node every few hundredths of a second until the end.
    pub(super) fn writer(
        &mut self,
        random: &mut Random,
        (volume, node): (usize, usize),
        end: Micros,
        count: u64,
    ) {
        let places = self.volumes[volume].blocks / count;
        let after_us = (20 + random.below(30)) * MS;
        let operations = (0..end / after_us).map(|_| PlannedOperation {
            after_us,
            kind: Kind::Write,
            first: random.below(places) * count * 8,
            count: count * 8,
        });
        let visit = Visit {
            after_us: SECOND / 2,
            node,
            depth: 8,
            rude: false,
            operations: operations.collect(),
        };
        let visits = vec![visit];
        self.clients.push(ClientPlan { volume, visits });
    }
}
