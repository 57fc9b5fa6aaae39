//! Long histories of snapshots, clones, restores, schedules and deleted volumes, among all other commands.

use super::{apply_checked, catalog, cause, evidence};
use crate::random::Random;
use crate::target::{Expect, Target, Verdict};
use isthmus_catalog::{
    Catalog, Command, Cut, DueRun, Keep, Level, Pace, ReplicaCommand, Request, RequestId,
    ScheduleAction, ScheduleCommand, SchedulePlan, SnapshotCommand, Subjects, VolumeCommand,
};
use isthmus_engine::{Position, Seq, SnapshotId, VolumeId};

/// Each step of the input is the seed of one command.
const STEP_BYTES: usize = 2;
const STEPS_MAX: usize = 128;

/// [`Catalog::apply`], again and again.
pub struct Histories;

impl Target for Histories {
    fn name(&self) -> &'static str {
        "catalog-history"
    }

    fn share(&self) -> u64 {
        1
    }

    fn seed(&mut self, random: &mut Random) -> Vec<u8> {
        random.bytes(STEP_BYTES * STEPS_MAX * 3 / 4)
    }

    fn memory_bytes_max(&self, _: usize) -> usize {
        super::memory_bytes_max(STEP_BYTES * STEPS_MAX)
    }

    fn run(&mut self, input: &[u8], _: Expect) -> Verdict {
        let (steps, rest) = input.as_chunks::<STEP_BYTES>();
        if !rest.is_empty() || steps.len() > STEPS_MAX {
            return Verdict::Refused;
        }
        let mut now = catalog(&mut Random::new(0));
        for (number, step) in (0..).zip(steps) {
            let mut random = Random::new(u16::from_le_bytes(*step).into());
            let request = Request {
                id: RequestId { client: 2, number },
                cause: cause(&mut random),
                command: command(&now, &mut random),
            };
            now = apply_checked(&now, &request);
        }
        Verdict::Accepted
    }
}

/// One of few, so that names meet.
fn name(kind: &str, random: &mut Random) -> String {
    format!("{kind}-{}", random.below(4))
}

fn any_volume(catalog: &Catalog, random: &mut Random) -> VolumeId {
    let at = random.index(catalog.volumes.len() + 1);
    (catalog.volumes.keys().nth(at).copied()).unwrap_or(VolumeId(0))
}

fn command(catalog: &Catalog, random: &mut Random) -> Command {
    if catalog.level == Level::FIRST {
        return evidence::raise_level(catalog);
    }
    // What is under way mostly goes on.
    let cutting = catalog.snapshots.cutting_members().map(|(it, _)| it);
    let cutting: Vec<VolumeId> = cutting.collect();
    let volume = match cutting.is_empty() || random.once_in(4) {
        true => any_volume(catalog, random),
        false => cutting[random.index(cutting.len())],
    };
    let own: Vec<SnapshotId> = catalog.snapshots.of(volume).map(|(id, _)| id).collect();
    let snapshot = own.get(random.index(own.len().max(1)));
    let snapshot = snapshot.copied().unwrap_or(SnapshotId(0));
    match random.below(16) {
        0 => super::command(catalog, random),
        1 => super::create(random),
        2..=3 => about_deletion(volume, random),
        4..=5 => about_schedule(catalog, (volume, snapshot), random),
        6..=9 => of_operator(catalog, (volume, snapshot), random),
        _ => of_primary(catalog, (volume, snapshot), random),
    }
}

fn about_deletion(volume: VolumeId, random: &mut Random) -> Command {
    Command::Volume(match random.below(4) {
        0 => VolumeCommand::Discard {
            volume,
            idle: None,
            keep_ms: random.number(),
        },
        1 => VolumeCommand::Purge {
            volumes: [volume].into(),
        },
        2 => VolumeCommand::Delete { volume, idle: None },
        _ => VolumeCommand::Undelete {
            volume,
            name: name("volume", random),
        },
    })
}

fn about_schedule(
    catalog: &Catalog,
    (volume, snapshot): (VolumeId, SnapshotId),
    random: &mut Random,
) -> Command {
    let (name, point) = ("hourly".to_owned(), name("run", random));
    let settled_ms = catalog.schedules.get(&name).and_then(|it| it.settled_ms);
    let plan = Box::new(SchedulePlan {
        pace: Pace::Every { seconds: 3600 },
        time_zone: "UTC".to_owned(),
        subjects: Subjects::Selected("kind=database".to_owned()),
        action: ScheduleAction::Snapshot(Keep {
            last: 1,
            ..Keep::default()
        }),
    });
    Command::Schedule(match random.below(8) {
        0..=1 => ScheduleCommand::Create {
            bytes_per_second_max: None,
            space_bytes_max: None,
            name,
            plan,
            replaces: random.once_in(2),
        },
        2 => ScheduleCommand::Delete { name },
        3 => ScheduleCommand::Suspend {
            name,
            is_suspended: random.once_in(3),
        },
        4 => ScheduleCommand::Prune {
            name,
            plan,
            snapshots: [snapshot].into(),
        },
        _ => {
            let to_ms = settled_ms.unwrap_or(0).saturating_add(random.number());
            ScheduleCommand::Settle {
                name,
                from_ms: settled_ms,
                to_ms,
                missed: (random.once_in(3)).then(|| (random.number(), random.number())),
                run: Some(Box::new(DueRun {
                    due_ms: to_ms,
                    name: point,
                    volumes: Ok([volume].into()),
                    note: String::new(),
                })),
            }
        }
    })
}

fn of_operator(
    catalog: &Catalog,
    (volume, snapshot): (VolumeId, SnapshotId),
    random: &mut Random,
) -> Command {
    Command::Snapshot(match random.below(8) {
        0..=2 => SnapshotCommand::Take {
            name: name("point", random),
            volumes: [volume, any_volume(catalog, random)].into(),
        },
        3 => SnapshotCommand::Delete {
            name: name("point", random),
        },
        4..=5 => SnapshotCommand::Clone {
            name: name("volume", random),
            snapshot,
            volume,
            bytes: random.once_in(4).then(|| random.number()),
            policy: None,
        },
        _ => SnapshotCommand::Restore {
            volume,
            snapshot,
            before: name("before", random),
            force: random.once_in(2),
        },
    })
}

/// What the volume's primary says next, once it has one.
fn of_primary(
    catalog: &Catalog,
    (volume, snapshot): (VolumeId, SnapshotId),
    random: &mut Random,
) -> Command {
    let Some(record) = catalog.volumes.get(&volume) else {
        return Command::Nothing;
    };
    let epoch = record.epoch;
    let primary = match (record.primary, record.in_sync.first()) {
        (Some(primary), _) if record.opened => primary,
        (Some(primary), _) => {
            return Command::Replica(ReplicaCommand::Opened {
                volume,
                epoch,
                primary,
            });
        }
        (None, Some(candidate)) => {
            return Command::Replica(ReplicaCommand::Promote {
                volume,
                expected: epoch,
                candidate: *candidate,
            });
        }
        (None, None) => return Command::Nothing,
    };
    let snapshot = (catalog.snapshots.cutting(volume)).map_or(snapshot, |(id, _)| id);
    Command::Snapshot(match (random.below(16), record.restore) {
        (0, _) => SnapshotCommand::Void {
            snapshot,
            volume,
            primary,
            epoch,
        },
        (1, _) => SnapshotCommand::Fail {
            snapshot,
            why: random.name(),
        },
        (2..=4, Some(restore)) => SnapshotCommand::EndRestore {
            volume,
            primary,
            epoch,
            to: restore.to,
            since_ms: restore.since_ms,
            failure: random.once_in(3).then(|| random.name()),
        },
        (5..=9, _) => SnapshotCommand::NoteHeld {
            snapshot,
            volume,
            primary,
            epoch,
        },
        _ => SnapshotCommand::NoteCut {
            snapshot,
            volume,
            primary,
            epoch,
            cut: Cut {
                position: Position {
                    epoch,
                    seq: Seq(catalog.revision),
                },
                bytes: record.bytes,
            },
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn histories_get_as_far_as_clones_restores_scheduled_snapshots_and_deleted_volumes() {
        let (mut seen, mut random) = (BTreeSet::new(), Random::new(1));
        for _ in 0..100 {
            let mut now = catalog(&mut Random::new(0));
            for number in 0..STEPS_MAX as u64 {
                let request = Request {
                    id: RequestId { client: 2, number },
                    cause: cause(&mut random),
                    command: command(&now, &mut random),
                };
                now = apply_checked(&now, &request);
                for record in now.volumes.values() {
                    seen.extend(record.origin.map(|_| "clone"));
                    seen.extend(record.restore.map(|_| "restore"));
                    seen.extend(record.deletion.as_ref().map(|_| "deleted"));
                }
                for (_, record) in &now.snapshots {
                    seen.extend(record.schedule.as_ref().map(|_| "scheduled"));
                }
            }
        }
        assert_eq!(seen, ["clone", "deleted", "restore", "scheduled"].into());
    }
}
