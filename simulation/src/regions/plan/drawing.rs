//! The plan of a seed. Each seed allows only some kinds of step, because a fault that always strikes hides the bugs that need its absence.

use super::clusters::{self, FAULTS_END, any_time, pick};
use super::{Damage, Folder, Plan, PlannedStep, SECOND, Setup, Side, Step};
use crate::scenario::Micros;
use isthmus_simulated_disk::Random;
use std::ops::Range;

const DAMAGES: [Damage; 8] = [
    Damage::Lost(Folder::Data),
    Damage::Lost(Folder::Index),
    Damage::Lost(Folder::Snapshots),
    Damage::Lost(Folder::Keys),
    Damage::Corrupt(Folder::Data),
    Damage::Corrupt(Folder::Index),
    Damage::Corrupt(Folder::Snapshots),
    Damage::Unreadable(Folder::Data),
];

/// Makes steps that follow each other closely. The arguments are a side and a duration, both drawn.
type Make = fn(&mut Random, Side, Micros) -> Vec<(Side, Step)>;

const FAR: &[Make] = &[
    |_, side, for_us| vec![(side, Step::ReadPoint { for_us })],
    |_, side, for_us| vec![(side, Step::Suspend { for_us: for_us / 4 })],
    |_, _, _| {
        vec![
            (Side::Source, Step::ExpandVolume),
            (Side::Receiver, Step::FailOver { to_older: false }),
            (Side::Receiver, Step::Reverse),
        ]
    },
    |random, _, _| {
        let (keep, by_label) = (1 + random.below(3) as u16, random.chance(2, 3));
        let is_selected = random.chance(1, 2);
        vec![
            (Side::Source, Step::ChangeProtection { keep, by_label }),
            (Side::Source, Step::LabelVolume { is_selected }),
        ]
    },
    |_, side, for_us| vec![(side, Step::Unpair { for_us: for_us / 4 })],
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
    |_, side, for_us| match for_us % 2 {
        0 => vec![
            (side, Step::DeleteProtection),
            (side.other(), Step::DeleteProtection),
            (side, Step::Protect),
        ],
        _ => vec![
            (Side::Source, Step::DeleteWithCopies),
            (side, Step::Protect),
        ],
    },
    |_, side, _| {
        vec![
            (side, Step::CreateVolume),
            (side.other(), Step::CreateVolume),
        ]
    },
];

const BACKUPS: &[Make] = &[
    |_, side, _| vec![(side, Step::BackUpSnapshot)],
    |_, _, _| vec![(Side::Source, Step::RestoreAndCancel)],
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
    |_, side, for_us| match for_us % 2 {
        0 => vec![(side, Step::Forget), (side, Step::Prune)],
        _ => vec![
            (side, Step::BackUp),
            (side, Step::ForgetVolume),
            (side, Step::Prune),
        ],
    },
    |_, side, for_us| vec![(side, Step::HideBackups { for_us }), (side, Step::TakeOver)],
    |_, side, for_us| vec![(side, Step::HideBackups { for_us }), (side, Step::Prune)],
    |_, side, _| {
        vec![
            (side, Step::CreateVolume),
            (side, Step::BackUp),
            (side.other(), Step::RestoreAll),
        ]
    },
];

const EITHER: &[Make] = &[
    |_, side, for_us| vec![(side, Step::FillDisks { for_us })],
    |_, side, for_us| vec![(side, Step::RepeatWrites { for_us })],
    |_, side, _| vec![(side, Step::ExpandVolume)],
    |random, _, _| {
        let export = |only_changes| {
            let is_truncated = random.chance(1, 6);
            (
                Side::Source,
                Step::Export {
                    only_changes,
                    is_truncated,
                },
            )
        };
        [false, true, true].map(export).into()
    },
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
            ends: [0, 1].map(|end| clusters::draw(random, end)),
            setup: Setup {
                faults_end_us: FAULTS_END,
                writes_imports: seed.is_multiple_of(2),
                retention_seconds: pick(random, &[0, 0, 20]),
                point_every_seconds: has_far.then(|| 2 + random.below(5) as u32),
                keep: 2 + random.below(2) as u16,
                has_repository,
                backup_every_seconds: (has_repository && random.chance(2, 3))
                    .then(|| 3 + random.below(6)),
                bytes_per_second: pick(random, &[128 << 10, 512 << 10, 8 << 20]),
            },
            steps: Vec::new(),
        };
        let far = FAR.iter().filter(|_| has_far);
        let kinds = far
            .chain(BACKUPS.iter().filter(|_| has_repository))
            .chain(EITHER);
        let one_in = pick(random, &[3, 6]);
        for make in kinds {
            let count = if random.chance(1, one_in) {
                1 + random.below(3)
            } else {
                0
            };
            (0..count).for_each(|_| plan.add(random, *make));
        }
        for (end, side) in [Side::Source, Side::Receiver].into_iter().enumerate() {
            if let Some(lost_us) = clusters::add_loss(&mut plan.ends[end], random) {
                plan.work_during(random, side, lost_us);
            }
        }
        if has_repository {
            plan.add(random, |_, _, _| vec![(Side::Source, Step::BackUp)]);
        }
        if has_repository && random.chance(1, 3) {
            plan.add(random, |random, side, _| {
                vec![(
                    side,
                    Step::Damage {
                        damage: pick(random, &DAMAGES),
                    },
                )]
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
        for _ in 0..pick(random, &[0, 0, 2, 5]) {
            plan.add(random, |_, side, _| vec![(side, Step::Drill)]);
        }
        plan.end_faults_at(FAULTS_END);
        plan
    }

    /// Copies are taken in the time whose writes or commits a cluster loses, and some are still under way at its end.
    fn work_during(&mut self, random: &mut Random, side: Side, lost_us: Range<Micros>) {
        let slow = Step::Limit {
            bytes_per_second: 32 << 10,
        };
        let far = [slow, Step::Sync, Step::Relocate]
            .map(|it| (it, self.setup.point_every_seconds.is_some()));
        for (step, is_possible) in far
            .into_iter()
            .chain([(Step::BackUp, self.setup.has_repository)])
        {
            if is_possible && random.chance(1, 2) {
                let at_us = lost_us.start + random.below(lost_us.end - lost_us.start);
                self.steps.push(PlannedStep { at_us, side, step });
            }
        }
    }

    fn add(&mut self, random: &mut Random, make: Make) {
        let mut at_us = any_time(random);
        let side = pick(random, &[Side::Source, Side::Receiver]);
        let longest = pick(random, &[5 * SECOND, 60 * SECOND]);
        let for_us = SECOND + random.below(longest);
        for (side, step) in make(random, side, for_us) {
            self.steps.push(PlannedStep { at_us, side, step });
            at_us += random.below(3 * SECOND);
        }
    }
}
