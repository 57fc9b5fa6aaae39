//! After a forced generation, tells kvdb what the replicas here hold beyond its catalog: volumes, snapshots and sizes (decision 61).

use super::Host;
use crate::output::Outputs;
use isthmus_catalog::{Command, Level, ReplicaCommand};
use isthmus_engine::{Time, VolumeId};
use isthmus_journal::Disk;
use std::collections::BTreeSet;
use std::time::Duration;

/// Pause before kvdb is told again; it doubles up to the maximum. A clone is refused until its origin is adopted.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(250);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(60);

/// The replicas that may hold more than the catalog knows.
#[derive(Debug, Default)]
pub(super) struct Adoption {
    volumes: BTreeSet<VolumeId>,
    due: Time,
    pause: Duration,
}

impl Adoption {
    pub fn deadline(&self) -> Option<Time> {
        (!self.volumes.is_empty()).then_some(self.due)
    }
}

impl<D: Disk, R> Host<D, R> {
    /// A new catalog concerns these volumes.
    pub(super) fn check_for_adoption(&mut self, volumes: &BTreeSet<VolumeId>) {
        if self.catalog.generation > 0 && self.catalog.level >= Level::THIRD {
            let lacking = volumes.iter().filter(|it| self.adoption_of(**it).is_some());
            let lacking: Vec<VolumeId> = lacking.copied().collect();
            self.adoption.volumes.extend(lacking);
        }
    }

    pub(super) fn propose_adoptions(&mut self, now: Time, outputs: &mut Outputs<R>) {
        if self.adoption.deadline().is_none_or(|due| now < due) {
            return;
        }
        let (count, pause) = (self.adoption.volumes.len(), self.adoption.pause);
        for volume in std::mem::take(&mut self.adoption.volumes) {
            if let Some(command) = self.adoption_of(volume) {
                outputs.commands.push((volume, command));
                self.adoption.volumes.insert(volume);
            }
        }
        self.adoption.pause = match self.adoption.volumes.len() < count {
            true => RETRY_PAUSE_MIN,
            false => (pause * 2).clamp(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX),
        };
        self.adoption.due = now + self.adoption.pause;
    }

    fn adoption_of(&self, volume: VolumeId) -> Option<Command> {
        let found = self.replicas.get(&volume)?.inventory(&self.catalog);
        self.catalog.lacks(volume, self.me.node, &found).then(|| {
            Command::Replica(ReplicaCommand::Adopt {
                volume,
                replica: self.me,
                found: Box::new(found),
            })
        })
    }
}
