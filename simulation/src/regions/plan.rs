//! The plan of a seed. Each seed allows only some kinds of step: what always happens hides what happens only in its absence.

use crate::scenario::{
    FRESH_FROM, Fault, KvdbKind, Micros, PlannedFault, PlannedWish, Region, Scenario, Style, Wish,
};
use isthmus_catalog::Level;
use isthmus_simulated_disk::Random;
use std::ops::Range;

const SECOND: Micros = 1_000_000;
/// Faults begin once the operator has had the time to set up.
const FAULTS_FROM: Micros = 6 * SECOND;
/// When they end.
pub const FAULTS_END: Micros = 56 * SECOND;

/// A run, written down.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Where all that is left to chance comes from.
    pub seed: u64,
    /// The two clusters. The first one begins as the source.
    pub ends: [Scenario; 2],
    /// The seconds between far points; none without far copies.
    pub point_every_seconds: Option<u32>,
    /// The points that each end keeps, and the backups that a schedule keeps.
    pub keep: u16,
    /// Whether the clusters have the repository.
    pub has_repository: bool,
    /// The seconds between scheduled backups; none without a schedule.
    pub backup_every_seconds: Option<u64>,
    /// What the link and the store carry for each connection.
    pub bytes_per_second: u64,
    /// In order of time.
    pub steps: Vec<(Micros, Side, Step)>,
}

/// The cluster that a step concerns, by its role at that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "these are the roles")]
pub enum Side {
    Source,
    Receiver,
}

/// A fault of the link or the store, or an operator's command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the commands are those of domain-ctl")]
pub enum Step {
    /// No node reaches the other cluster.
    CutLink {
        for_us: Micros,
    },
    /// The nodes of one site lose their route to the other cluster.
    CutSite {
        site: usize,
        for_us: Micros,
    },
    /// The cluster's nodes can't connect to the other one, which still connects to them.
    CutOutgoing {
        for_us: Micros,
    },
    /// The cluster's disks report that they are nearly full.
    FillDisks {
        for_us: Micros,
    },
    /// The cluster is installed again on empty disks, and set up as before.
    Reinstall {
        keeps_id: bool,
    },
    StoreDown {
        for_us: Micros,
    },
    /// Some requests are lost, throttled or late, or lose their answer.
    StoreFlaky {
        for_us: Micros,
    },
    /// One object is harmed for good.
    Damage(Damage),
    /// The newest backups are missing for a while.
    HideBackups {
        for_us: Micros,
    },
    /// The operator enters new keys, and then the old ones expire.
    RotateKeys,
    CreateVolume,
    DeleteVolume,
    ChangePolicy,
    CancelJob,
    Sync,
    Limit {
        bytes_per_second: u64,
    },
    Relocate,
    Demote,
    CancelRelocation,
    FailOver {
        to_older: bool,
    },
    Reverse,
    Confirm,
    DeletePoint,
    DeleteProtection,
    Protect,
    BackUp,
    Restore {
        in_place: bool,
    },
    Check,
    Prune,
    Forget,
    TakeOver,
}

/// Harm to an object in a folder of the repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Damage {
    /// It vanishes.
    Lost(&'static str),
    /// One of its bits turns over.
    Corrupt(&'static str),
    /// The store fails each request for it.
    Unreadable(&'static str),
}

const DAMAGES: [Damage; 8] = [
    Damage::Lost("data"),
    Damage::Lost("index"),
    Damage::Lost("snapshots"),
    Damage::Lost("keys"),
    Damage::Corrupt("data"),
    Damage::Corrupt("index"),
    Damage::Corrupt("snapshots"),
    Damage::Unreadable("data"),
];

/// Makes steps that follow each other closely. The arguments are a side and a duration, both drawn.
type Make = fn(&mut Random, Side, Micros) -> Vec<(Side, Step)>;

const FAR: [Make; 14] = [
    |random, side, _| {
        let (site, for_us) = (random.below(2) as usize, FAULTS_END);
        vec![
            (side, Step::CutSite { site, for_us }),
            (Side::Receiver, Step::FailOver { to_older: false }),
        ]
    },
    |_, side, for_us| vec![(side, Step::CutLink { for_us })],
    |random, side, for_us| {
        vec![(
            side,
            Step::CutSite {
                site: random.below(2) as usize,
                for_us,
            },
        )]
    },
    |_, side, for_us| vec![(side, Step::CutOutgoing { for_us })],
    |_, side, for_us| vec![(side, Step::FillDisks { for_us })],
    |random, side, _| {
        vec![
            (
                side,
                Step::Limit {
                    bytes_per_second: random.below(3) << 16,
                },
            ),
            (Side::Source, Step::Sync),
        ]
    },
    |_, side, _| vec![(side, Step::Relocate)],
    |_, side, _| vec![(Side::Source, Step::ChangePolicy), (side, Step::Relocate)],
    |random, side, _| {
        vec![
            (Side::Source, pick(random, &[Step::Relocate, Step::Demote])),
            (side, Step::CancelRelocation),
        ]
    },
    |random, _, _| {
        vec![(
            Side::Receiver,
            Step::FailOver {
                to_older: random.chance(1, 3),
            },
        )]
    },
    |_, side, _| {
        vec![
            (Side::Receiver, Step::FailOver { to_older: false }),
            (side, Step::Reverse),
            (side.other(), Step::Reverse),
        ]
    },
    |_, side, _| vec![(side, Step::DeletePoint), (side, Step::Confirm)],
    |_, side, _| {
        vec![
            (side, Step::DeleteProtection),
            (side.other(), Step::DeleteProtection),
            (side, Step::Protect),
        ]
    },
    |_, side, _| {
        vec![
            (side, Step::CreateVolume),
            (side.other(), Step::CreateVolume),
        ]
    },
];

const BACKUPS: [Make; 9] = [
    |_, side, for_us| vec![(side, Step::StoreDown { for_us: for_us / 2 })],
    |_, side, for_us| vec![(side, Step::StoreFlaky { for_us })],
    |_, side, _| vec![(side, Step::BackUp)],
    |random, side, _| {
        vec![(
            side,
            Step::Restore {
                in_place: random.chance(1, 2),
            },
        )]
    },
    |_, side, _| {
        vec![
            (side, Step::Restore { in_place: false }),
            (side, Step::RotateKeys),
        ]
    },
    |_, side, _| vec![(side, Step::Check)],
    |_, side, _| vec![(side, Step::Prune)],
    |_, side, _| vec![(side, Step::Forget), (side, Step::Prune)],
    |_, side, for_us| vec![(side, Step::HideBackups { for_us }), (side, Step::TakeOver)],
];

const EITHER: [Make; 3] = [
    |_, _, _| vec![(Side::Source, Step::CreateVolume)],
    |_, side, _| vec![(side, Step::DeleteVolume), (side, Step::CreateVolume)],
    |_, side, _| vec![(side, Step::CancelJob)],
];

impl Side {
    fn other(self) -> Side {
        match self {
            Side::Source => Side::Receiver,
            Side::Receiver => Side::Source,
        }
    }
}

impl Plan {
    /// The plan of a seed.
    #[must_use]
    pub fn drawn(seed: u64) -> Plan {
        let random = &mut Random::new(seed ^ 0x7265_6769);
        let (has_far, has_repository) = pick(random, &[(true, false), (false, true), (true, true)]);
        let mut plan = Plan {
            seed,
            ends: [1, 2].map(|id| draw_cluster(random, id)),
            point_every_seconds: has_far.then(|| 2 + random.below(5) as u32),
            keep: 2 + random.below(2) as u16,
            has_repository,
            backup_every_seconds: (has_repository && random.chance(2, 3))
                .then(|| 3 + random.below(6)),
            bytes_per_second: pick(random, &[128 << 10, 512 << 10, 8 << 20]),
            steps: Vec::new(),
        };
        let far = FAR.iter().filter(|_| has_far);
        let kinds = far
            .chain(BACKUPS.iter().filter(|_| has_repository))
            .chain(&EITHER);
        for make in kinds {
            let count = if random.chance(1, 3) {
                1 + random.below(3)
            } else {
                0
            };
            (0..count).for_each(|_| plan.add(random, *make));
        }
        for (end, side) in [Side::Source, Side::Receiver].into_iter().enumerate() {
            if random.chance(1, 4) {
                let down_us = lose_site(&mut plan.ends[end], random);
                plan.work_during(random, side, down_us);
            }
        }
        if has_repository {
            plan.add(random, |_, _, _| vec![(Side::Source, Step::BackUp)]);
        }
        if has_repository && random.chance(1, 3) {
            plan.add(random, |random, side, _| {
                vec![(side, Step::Damage(pick(random, &DAMAGES)))]
            });
        }
        if random.chance(1, 8) {
            plan.add(random, |random, side, _| {
                vec![(
                    side,
                    Step::Reinstall {
                        keeps_id: random.chance(3, 4),
                    },
                )]
            });
        }
        plan.steps.retain(|it| it.0 < FAULTS_END);
        plan.steps.sort_by_key(|it| it.0);
        plan
    }

    /// Copies are taken while a site is down, and some are still under way when the other one is lost.
    fn work_during(&mut self, random: &mut Random, side: Side, down_us: Range<Micros>) {
        let slow = Step::Limit {
            bytes_per_second: 32 << 10,
        };
        let far =
            [slow, Step::Sync, Step::Relocate].map(|it| (it, self.point_every_seconds.is_some()));
        for (step, is_possible) in far.into_iter().chain([(Step::BackUp, self.has_repository)]) {
            if is_possible && random.chance(1, 2) {
                let at_us = down_us.start + random.below(down_us.end - down_us.start);
                self.steps.push((at_us, side, step));
            }
        }
    }

    fn add(&mut self, random: &mut Random, make: Make) {
        let mut at_us = any_time(random);
        let side = pick(random, &[Side::Source, Side::Receiver]);
        let longest = pick(random, &[5 * SECOND, 60 * SECOND]);
        let for_us = SECOND + random.below(longest);
        for (side, step) in make(random, side, for_us) {
            self.steps.push((at_us, side, step));
            at_us += random.below(3 * SECOND);
        }
    }
}

/// The same cluster on empty disks, and without faults.
pub(super) fn reinstalled(old: &Scenario, region: Region) -> Scenario {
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
fn draw_cluster(random: &mut Random, cluster_id: u64) -> Scenario {
    let style = pick(random, &[Style::Swarm, Style::Snapshots]);
    let fits = |it: &Scenario| {
        let world = &it.world;
        (world.kvdb, world.versions, world.layout) == (KvdbKind::Replicated, None, None)
            && world.forms_at() >= Level::THIRD
            && world.clocks_are_good()
            && !it.all_go_back()
    };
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
    let stretched = |at_us: Micros| FAULTS_FROM + at_us * (FAULTS_END - FAULTS_FROM) / end;
    scenario
        .faults
        .retain(|it| it.at_us < end && random.chance(1, one_in));
    scenario
        .wishes
        .retain(|it| it.at_us < end && is_drawn(it.wish) && random.chance(1, one_in));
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
    (world.faults_end_us, world.admits_clients) = (FAULTS_END, false);
    scenario
}

/// The applications have no attachments, and the operator of `regions` takes the backups.
fn is_drawn(wish: Wish) -> bool {
    !matches!(
        wish,
        Wish::AttachVolume { .. }
            | Wish::ClaimVolume { .. }
            | Wish::PublishVolume { .. }
            | Wish::ReceiveVolume { .. }
            | Wish::BackUp { .. }
    )
}

/// One site is down for a while. As it returns, the other one is lost, and the operator accepts the loss of its writes.
/// Returns when the first one is down.
fn lose_site(scenario: &mut Scenario, random: &mut Random) -> Range<Micros> {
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
    let (stale, down_us) = (
        random.below(2) as usize,
        4 * SECOND + random.below(10 * SECOND),
    );
    let at_us = any_time(random).min(FAULTS_END - down_us - 8 * SECOND);
    for node in scenario.world.data_nodes() {
        let (at_us, for_us) = match node % 3 == stale {
            true => (at_us, down_us),
            false => (at_us + down_us, FAULTS_END),
        };
        let fault = Fault::Kill { node, for_us };
        scenario.faults.push(PlannedFault { at_us, fault });
    }
    let wish = Wish::DeactivateAcceptingLoss {
        domain: 2 - stale as u32,
    };
    let times = (1..6).map(|it| at_us + down_us + it * SECOND);
    (scenario.wishes).extend(times.map(|at_us| PlannedWish { at_us, wish }));
    scenario.faults.sort_by_key(|it| it.at_us);
    scenario.wishes.sort_by_key(|it| it.at_us);
    at_us..at_us + down_us
}

fn any_time(random: &mut Random) -> Micros {
    FAULTS_FROM + random.below(FAULTS_END - FAULTS_FROM)
}

fn pick<T: Copy>(random: &mut Random, from: &[T]) -> T {
    from[random.below(from.len() as u64) as usize]
}
