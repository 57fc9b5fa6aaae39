//! What an operator does with snapshots, and who reads them.

use super::World;
use bytes::Bytes;
use isthmus_catalog::{Answer, Command, DomainCommand, SnapshotCommand, SnapshotState};
use isthmus_engine::{BLOCK_BYTES, DomainId, NodeId, SnapshotId, Time, VolumeId};
use isthmus_host::{Changed, ClientError, ImageRequest, Outcome, Outputs};

impl World {
    fn order(&mut self, command: SnapshotCommand) -> Answer {
        let answer = self.apply(Command::Snapshot(command));
        assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
        answer
    }

    pub fn begin_snapshot(&mut self, name: &str, volumes: &[u64]) {
        let volumes = volumes.iter().copied().map(VolumeId).collect();
        let name = name.to_owned();
        self.order(SnapshotCommand::Take { name, volumes });
    }

    pub fn snapshot_state(&self, name: &str) -> SnapshotState {
        self.catalog.snapshots.named(name).unwrap().1.state.clone()
    }

    pub fn id_of(&self, name: &str) -> SnapshotId {
        self.catalog.snapshots.named(name).unwrap().0
    }

    pub fn snapshot(&mut self, name: &str, volumes: &[u64]) {
        self.begin_snapshot(name, volumes);
        self.run_until("it is ready", |world| {
            world.snapshot_state(name) == SnapshotState::Ready
        });
    }

    pub fn delete_snapshot(&mut self, name: &str) {
        let name = name.to_owned();
        self.order(SnapshotCommand::Delete { name });
    }

    /// The operator gives the first site up, and names the second node's replica of volume 1 as the newest.
    pub fn go_on_from_older_copy(&mut self) {
        let answer = self.apply(Command::Domain(DomainCommand::Deactivate {
            domain: DomainId(1),
            answering: [NodeId(2), NodeId(3)].into(),
            accepted_loss: Some([(VolumeId(1), NodeId(2))].into()),
            name: None,
        }));
        assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
        let (domain, proof) = (DomainId(1), "it is off".to_owned());
        self.apply(Command::Domain(DomainCommand::Deactivated {
            domain,
            proof,
        }));
    }

    /// Returns the clone's number.
    pub fn clone_of(&mut self, volume: u64, snapshot: &str) -> u64 {
        let answer = self.order(SnapshotCommand::Clone {
            name: format!("of-{snapshot}"),
            snapshot: self.id_of(snapshot),
            volume: VolumeId(volume),
            bytes: None,
            policy: None,
        });
        let Answer::Volume(clone) = answer else {
            panic!("{answer:?}")
        };
        clone.0
    }

    pub fn begin_restore(&mut self, volume: u64, snapshot: &str, before: &str) {
        self.order(SnapshotCommand::Restore {
            volume: VolumeId(volume),
            snapshot: self.id_of(snapshot),
            before: before.to_owned(),
            force: true,
        });
    }

    fn ask_image(&mut self, node: usize, volume: u64, name: &str, ask: ImageRequest) -> Outcome {
        self.requests += 1;
        let (number, now, mut outputs) = (self.requests, Time(self.now), Outputs::default());
        let snapshot = self.id_of(name);
        (self.host(node)).ask_image(now, VolumeId(volume), snapshot, number, ask, &mut outputs);
        self.take(node, outputs);
        self.answer(number)
    }

    /// The first blocks of an image.
    pub fn image(
        &mut self,
        node: usize,
        volume: u64,
        name: &str,
        blocks: u64,
    ) -> Result<Bytes, ClientError> {
        let (offset, length) = (0, blocks * BLOCK_BYTES);
        match self.ask_image(node, volume, name, ImageRequest::Read { offset, length }) {
            Outcome::Data(parts) => Ok(parts.concat().into()),
            Outcome::Failed(error) => Err(error),
            other => panic!("{other:?}"),
        }
    }

    /// First block, blocks, and whether they are zeroes.
    pub fn changes(
        &mut self,
        node: usize,
        volume: u64,
        since: Option<&str>,
        name: &str,
    ) -> Vec<(u64, u64, bool)> {
        let (since, offset) = (since.map(|since| self.id_of(since)), 0);
        let in_blocks =
            |it: Changed| (it.offset / BLOCK_BYTES, it.length / BLOCK_BYTES, it.is_zero);
        match self.ask_image(node, volume, name, ImageRequest::Changes { since, offset }) {
            Outcome::Changes {
                changes,
                next: None,
            } => changes.into_iter().map(in_blocks).collect(),
            other => panic!("{other:?}"),
        }
    }
}
