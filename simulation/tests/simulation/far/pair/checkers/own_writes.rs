//! Writes that only one end has may be the ones that matter, and only an operator can tell. So until they have reached the peer, they stay in
//! their volume or in a snapshot that no keep rule deletes, unless an operator deletes or restores over them.

use super::super::cluster::{Cluster, Content};
use super::{Commit, Rule, Verdict, require};
use isthmus_catalog::{Command, SnapshotCommand};
use isthmus_engine::VolumeId;
use std::collections::BTreeSet;

/// By end and volume: what clients have left there, and the peer has not received.
#[derive(Default)]
pub struct OwnWrites(BTreeSet<(usize, VolumeId, Content)>);

impl OwnWrites {
    pub fn note_write(
        &mut self,
        (at, volume): (usize, VolumeId),
        earlier: Content,
        content: Content,
    ) {
        self.0.remove(&(at, volume, earlier));
        self.0.insert((at, volume, content));
    }

    pub fn check(&mut self, commit: &Commit<'_>) -> Verdict {
        let cluster = commit.cluster();
        if let Some(point) = commit.new_point().filter(|it| it.received_ms.is_some()) {
            for volume in cluster.catalog.snapshots[&point.snapshot].members.keys() {
                self.0
                    .retain(|it| it.2 != cluster.images[&(point.snapshot, *volume)]);
            }
        }
        if let Command::Snapshot(SnapshotCommand::Restore { volume, .. }) = commit.request.command {
            self.0.remove(&(commit.at, volume, cluster.content(volume)));
        }
        let is_lost = |(at, volume, content): &(usize, VolumeId, Content)| {
            *at == commit.at && !keeps(cluster, *volume, *content)
        };
        if commit.is_destructive() {
            self.0.retain(|it| !is_lost(it));
        }
        let lost = self.0.iter().find(|it| is_lost(it));
        require(lost.is_none(), Rule::OwnWrites, || {
            format!("{lost:?} is nowhere any more")
        })
    }
}

fn keeps(cluster: &Cluster, volume: VolumeId, content: Content) -> bool {
    let is_point = |snapshot| {
        cluster
            .record()
            .is_some_and(|it| it.points.iter().any(|it| it.snapshot == snapshot))
    };
    let mut snapshots = cluster
        .catalog
        .snapshots
        .of(volume)
        .filter(|(id, it)| it.is_ready() && !is_point(*id));
    cluster.live_volumes().contains(&volume)
        && (cluster.content(volume) == content
            || snapshots.any(|(id, _)| cluster.images[&(id, volume)] == content))
}
