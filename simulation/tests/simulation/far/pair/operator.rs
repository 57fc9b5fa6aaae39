//! Faults, and operators' commands at any moment.

use super::cluster::BLOCKS_MAX;
use super::{PEER, PROTECTION, Pair};
use isthmus_catalog::{
    Command, JobCommand, Pace, PeerCommand, ProtectionCommand, ProtectionPlan, RelocationRequest,
    SnapshotCommand, Subjects, VolumeCommand, VolumePolicy,
};
use isthmus_engine::{BLOCK_BYTES, VolumeId};
use isthmus_simulated_disk::Random;

const NAMES: [&str; 3] = ["db", "wal", "logs"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    // These strike within other steps.
    SlowPrimary,
    FailedCut,
    FailedRestore,
    FailedTransfer,
    LateAnnouncement,

    Partition,
    CancelJob,
    CreateVolume,
    DeleteVolume,
    GrowVolume,
    RelabelVolume,
    TakeSnapshot,
    RestoreVolume,
    DeleteSnapshot,
    ChangePlan,
    Sync,
    Yield,
    Relocate,
    CancelRelocation,
    FailOver,
    Reverse,
    ForceGeneration,
    Confirm,
    RemovePeer,
    DeleteProtection,
}

impl Trouble {
    /// A seed's troubles. Each is listed as often as it should happen.
    pub fn choose(random: &mut Random) -> Vec<Trouble> {
        use Trouble::*;
        let groups: [&[(Trouble, usize)]; 16] = [
            &[(SlowPrimary, 1), (FailedCut, 1)],
            &[(FailedRestore, 1)],
            &[(FailedTransfer, 1), (CancelJob, 3)],
            &[(LateAnnouncement, 1)],
            &[(Partition, 6)],
            &[(CreateVolume, 3), (DeleteVolume, 3), (GrowVolume, 3)],
            &[(RelabelVolume, 4)],
            &[(TakeSnapshot, 1), (RestoreVolume, 2)],
            &[(DeleteSnapshot, 4), (Yield, 1)],
            &[(ChangePlan, 2)],
            &[(Relocate, 6), (CancelRelocation, 2)],
            &[(FailOver, 4), (Reverse, 8)],
            &[(ForceGeneration, 4)],
            &[(Confirm, 2)],
            &[(RemovePeer, 2)],
            &[(DeleteProtection, 2)],
        ];
        let chosen = groups.into_iter().filter(|_| random.chance(1, 2)).flatten();
        chosen
            .chain(&[(Sync, 4)])
            .flat_map(|(it, count)| std::iter::repeat_n(*it, *count))
            .collect()
    }
}

impl Pair {
    pub fn set_up(&mut self) {
        (0..2).for_each(|at| self.form(at));
        for at in 0..2 {
            let retention_ms = 20_000 * self.random.below(2);
            self.pair_up(at, Some(retention_ms));
        }
        NAMES[..2].iter().for_each(|it| self.create_volume(0, it));
        assert!(self.create_protection(0));
    }

    pub fn make_trouble(&mut self, at: usize) {
        let trouble = self.pick(self.troubles.clone()).unwrap();
        self.cause(at, trouble);
    }

    /// None if there is nothing to do it to.
    fn cause(&mut self, at: usize, trouble: Trouble) -> Option<()> {
        match trouble {
            Trouble::SlowPrimary
            | Trouble::FailedCut
            | Trouble::FailedRestore
            | Trouble::FailedTransfer
            | Trouble::LateAnnouncement => {}
            Trouble::Partition => self.is_cut_apart = self.random.chance(1, 3),
            Trouble::CancelJob => {
                let job = self.pick(
                    self.clusters[at]
                        .catalog
                        .jobs
                        .running()
                        .map(|it| it.0)
                        .collect(),
                )?;
                self.apply(at, Command::Job(JobCommand::Cancel { job }));
            }
            // At a receiver it causes a name clash, which holds up all transfers.
            Trouble::CreateVolume if !self.clusters[at].serves() && self.random.chance(9, 10) => {}
            Trouble::CreateVolume => {
                let name = self.pick(NAMES.to_vec())?;
                self.create_volume(at, name);
            }
            Trouble::DeleteVolume
            | Trouble::GrowVolume
            | Trouble::RelabelVolume
            | Trouble::TakeSnapshot
            | Trouble::RestoreVolume => {
                let volume = self.pick(self.clusters[at].live_volumes())?;
                self.change_volume(at, volume, trouble)?;
            }
            Trouble::DeleteSnapshot => {
                let name = self.pick(
                    self.clusters[at]
                        .catalog
                        .snapshots
                        .values()
                        .map(|it| it.name.clone())
                        .collect(),
                )?;
                self.apply(at, Command::Snapshot(SnapshotCommand::DeleteHeld { name }));
            }
            Trouble::ForceGeneration if self.random.chance(1, 2) => self.force_generation(at),
            Trouble::ForceGeneration => {
                self.clusters[at].saved = Some(self.clusters[at].catalog.clone())
            }
            Trouble::RemovePeer => {
                match (0..2).find(|it| self.clusters[*it].catalog.peer(PEER).is_err()) {
                    Some(at) => self.pair_up(at, Some(20_000)),
                    None => self.peer_command(at, PeerCommand::Delete),
                }
            }
            Trouble::DeleteProtection if self.clusters[at].record().is_none() => {
                _ = self.create_protection(at)
            }
            _ => {
                let command = self.protection_command(at, trouble)?;
                self.command(at, command);
            }
        }
        Some(())
    }

    fn protection_command(&mut self, at: usize, trouble: Trouble) -> Option<ProtectionCommand> {
        let turn = self.next_number();
        Some(match trouble {
            Trouble::ChangePlan => ProtectionCommand::Change {
                plan: self.plan(),
                chooses_volumes: true,
            },
            Trouble::Sync => ProtectionCommand::Sync,
            Trouble::Yield => ProtectionCommand::Yield("the disk is nearly full".to_owned()),
            Trouble::Relocate if self.random.chance(1, 3) => {
                ProtectionCommand::Demote(RelocationRequest { turn, force: false })
            }
            Trouble::Relocate => {
                ProtectionCommand::Relocate(RelocationRequest { turn, force: false })
            }
            Trouble::CancelRelocation => ProtectionCommand::CancelRelocation,
            Trouble::FailOver => {
                let numbers = self.clusters[at]
                    .record()?
                    .points
                    .iter()
                    .map(|it| it.id.number)
                    .collect();
                let point = self.pick(numbers).filter(|_| self.random.chance(1, 3));
                ProtectionCommand::FailOver { point, turn }
            }
            Trouble::Reverse => ProtectionCommand::Reverse,
            Trouble::Confirm => ProtectionCommand::Confirm,
            Trouble::DeleteProtection if self.random.chance(1, 3) => ProtectionCommand::Delete {
                force: self.random.chance(1, 2),
            },
            _ => return None,
        })
    }

    fn change_volume(&mut self, at: usize, volume: VolumeId, trouble: Trouble) -> Option<()> {
        let name = format!("by-hand-{}", self.next_number());
        let catalog = &self.clusters[at].catalog;
        let record = catalog.volumes[&volume].clone();
        let snapshots = catalog.snapshots.of(volume).map(|it| it.0).collect();
        let command = match trouble {
            Trouble::DeleteVolume if self.random.chance(1, 2) => {
                Command::Volume(VolumeCommand::Delete {
                    volume,
                    idle: Some(record.epoch),
                })
            }
            Trouble::DeleteVolume => Command::Volume(VolumeCommand::Discard {
                volume,
                idle: Some(record.epoch),
                keep_ms: 3_600_000,
            }),
            Trouble::GrowVolume => {
                let bytes = (record.bytes + BLOCK_BYTES).min(BLOCKS_MAX as u64 * BLOCK_BYTES);
                Command::Volume(VolumeCommand::Expand { volume, bytes })
            }
            Trouble::RelabelVolume => label(volume, self.random.chance(2, 3)),
            Trouble::TakeSnapshot => Command::Snapshot(SnapshotCommand::Take {
                name,
                volumes: [volume].into(),
            }),
            _ if record.is_half_restored() => {
                Command::Snapshot(SnapshotCommand::AcceptHalfRestore { volume })
            }
            _ => Command::Snapshot(SnapshotCommand::Restore {
                volume,
                snapshot: self.pick(snapshots)?,
                before: name,
                force: true,
            }),
        };
        self.apply(at, command).then_some(())
    }

    pub fn create_volume(&mut self, at: usize, name: &str) {
        let create = VolumeCommand::Create {
            name: name.to_owned(),
            bytes: (2 + self.random.below(2)) * BLOCK_BYTES,
            block_bytes: 4096,
            policy: VolumePolicy::default(),
            replicas_per_domain: 1,
        };
        if self.apply(at, Command::Volume(create)) {
            self.apply(
                at,
                label(
                    self.clusters[at].catalog.volumes.named(name).unwrap().0,
                    true,
                ),
            );
        }
    }

    pub fn create_protection(&mut self, at: usize) -> bool {
        let (id, plan) = (self.next_number(), self.plan());
        let (volumes, _) =
            isthmus_control::far::group(&self.clusters[at].catalog, PROTECTION, &plan.subjects);
        self.command(
            at,
            ProtectionCommand::Create {
                id,
                peer: PEER.to_owned(),
                plan,
                volumes,
            },
        )
    }

    /// Both kinds of subjects cover a volume named `last`.
    fn plan(&mut self) -> ProtectionPlan {
        ProtectionPlan {
            pace: Pace::Every {
                seconds: 2 + self.random.below(6) as u32,
            },
            time_zone: "UTC".to_owned(),
            subjects: match self.random.chance(1, 3) {
                true => Subjects::Named(
                    NAMES
                        .into_iter()
                        .chain(["last"])
                        .map(str::to_owned)
                        .collect(),
                ),
                false => Subjects::Selected("app=db".to_owned()),
            },
            keep: 1 + self.random.below(3) as u16,
            keep_remote: 1 + self.random.below(3) as u16,
            rpo_ms_max: None,
        }
    }
}

fn label(volume: VolumeId, is_selected: bool) -> Command {
    let changes = [("app".to_owned(), is_selected.then(|| "db".to_owned()))].into();
    Command::Volume(VolumeCommand::Label { volume, changes })
}
