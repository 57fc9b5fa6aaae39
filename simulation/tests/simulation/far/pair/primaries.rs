//! Stands in for the volumes' primaries: they take clients' writes, cut snapshots and write restores.

use super::Pair;
use super::cluster::{BLOCKS_MAX, REPLICA};
use super::operator::Trouble;
use isthmus_catalog::{Command, Cut, ReplicaCommand, Restore, SnapshotCommand};
use isthmus_engine::{Position, SnapshotId, VolumeId};

impl Pair {
    /// A client writes one block of a volume that takes clients.
    pub fn write(&mut self, at: usize) {
        let (cluster, mut open) = (&self.clusters[at], self.clusters[at].live_volumes());
        open.retain(|id| {
            !cluster.catalog.volumes[id].is_closed() && !cluster.catalog.is_unproven(*id)
        });
        let Some(volume) = self.pick(open) else {
            return;
        };
        let (block, number) = (
            self.random.below(self.clusters[at].blocks(volume) as u64),
            self.next_number(),
        );
        let content = self.clusters[at].volumes.entry(volume).or_default();
        let earlier = *content;
        content[block as usize] = number;
        self.checkers
            .own_writes
            .note_write((at, volume), earlier, *content);
        if self.is_traced {
            println!(
                "{} at {at}: a client leaves {content:?} in volume {volume}",
                self.now_ms
            );
        }
    }

    /// Each primary takes its next step, unless it is slow.
    pub fn run_primaries(&mut self, at: usize) {
        for volume in self.clusters[at].live_volumes() {
            if !self.strikes(Trouble::SlowPrimary) {
                self.run_primary(at, volume);
            }
        }
    }

    fn run_primary(&mut self, at: usize, volume: VolumeId) -> Option<()> {
        let catalog = &self.clusters[at].catalog;
        let record = catalog.volumes.get(&volume)?;
        let (primary, epoch) = (REPLICA, record.epoch);
        let cutting = catalog.snapshots.cutting(volume).map(|it| it.0);
        if catalog.is_unproven(volume) {
            self.apply(
                at,
                Command::Replica(ReplicaCommand::Name {
                    volume,
                    replica: REPLICA,
                }),
            );
        } else if record.primary.is_none() && (cutting.is_some() || record.restore.is_some()) {
            self.apply(
                at,
                Command::Replica(ReplicaCommand::Promote {
                    volume,
                    expected: epoch,
                    candidate: REPLICA,
                }),
            );
            let epoch = self.clusters[at].catalog.volumes[&volume].epoch;
            self.apply(
                at,
                Command::Replica(ReplicaCommand::Opened {
                    volume,
                    epoch,
                    primary,
                }),
            );
        } else if let Some(snapshot) = cutting {
            catalog
                .may_cut(snapshot)
                .then(|| self.cut(at, snapshot, volume));
        } else if let Some(restore) = record.restore_to_write() {
            self.restore(at, volume, restore);
        } else if record.primary.is_some() && record.restore.is_none() && self.random.chance(1, 20)
        {
            self.apply(
                at,
                Command::Replica(ReplicaCommand::Release {
                    volume,
                    epoch,
                    primary,
                    committed: None,
                }),
            );
        }
        Some(())
    }

    /// A group is cut at one moment, since its primaries hold writes back meanwhile.
    fn cut(&mut self, at: usize, snapshot: SnapshotId, volume: VolumeId) {
        let catalog = &self.clusters[at].catalog;
        let (primary, epoch) = (REPLICA, catalog.volumes[&volume].epoch);
        let members = catalog.snapshots[&snapshot].members.clone();
        if self.strikes(Trouble::FailedCut) {
            let command = match self.random.chance(1, 2) {
                true => SnapshotCommand::Void {
                    snapshot,
                    volume,
                    primary,
                    epoch,
                },
                false => SnapshotCommand::Fail {
                    snapshot,
                    why: "a disk is full".to_owned(),
                },
            };
            self.apply(at, Command::Snapshot(command));
        } else if members[&volume].cut.is_some() {
            self.apply(
                at,
                Command::Snapshot(SnapshotCommand::NoteHeld {
                    snapshot,
                    volume,
                    primary,
                    epoch,
                }),
            );
        } else {
            for volume in members.into_keys() {
                let cluster = &mut self.clusters[at];
                cluster
                    .images
                    .insert((snapshot, volume), cluster.content(volume));
                let record = &cluster.catalog.volumes[&volume];
                let (epoch, cut) = (
                    record.epoch,
                    Cut {
                        position: Position::default(),
                        bytes: record.bytes,
                    },
                );
                self.apply(
                    at,
                    Command::Snapshot(SnapshotCommand::NoteCut {
                        snapshot,
                        volume,
                        primary,
                        epoch,
                        cut,
                    }),
                );
            }
        }
    }

    fn restore(&mut self, at: usize, volume: VolumeId, Restore { to, since_ms, .. }: Restore) {
        let failure = self
            .strikes(Trouble::FailedRestore)
            .then(|| "a disk is full".to_owned());
        let is_whole = failure.is_none() && !self.strikes(Trouble::SlowPrimary);
        let blocks = if is_whole { BLOCKS_MAX } else { 1 };
        let cluster = &mut self.clusters[at];
        cluster.volumes.entry(volume).or_default()[..blocks]
            .copy_from_slice(&cluster.images[&(to, volume)][..blocks]);
        if is_whole || failure.is_some() {
            let (primary, epoch) = (REPLICA, cluster.catalog.volumes[&volume].epoch);
            self.apply(
                at,
                Command::Snapshot(SnapshotCommand::EndRestore {
                    volume,
                    primary,
                    epoch,
                    to,
                    since_ms,
                    failure,
                }),
            );
        }
    }
}
