//! What a restored or lagging catalog keeps of the data on the replicas.

use super::snapshots::{WAL, Word, delete, take, word};
use super::*;
use crate::apply::Differences;
use crate::{Cut, Inventory, Origin, SnapshotCommand};
use isthmus_engine::{Position, SnapshotId};

const MIB: u64 = 1 << 20;

impl Cluster {
    fn serving_at(level: Level) -> Cluster {
        let mut cluster = Cluster::with_two();
        cluster.catalog.level = level;
        cluster.serve(1);
        cluster
    }

    fn ready_snapshot(&mut self, name: &str) -> SnapshotId {
        self.done(take(name, &[DEMO]));
        let (id, _) = self.catalog.snapshots.named(name).unwrap();
        self.done(word(&self.catalog, Word::Cut, id, DEMO));
        id
    }

    pub(super) fn force_generation(&mut self) {
        let id = self.requests;
        self.done(Command::Cluster(ClusterCommand::ForceGeneration { id }));
        assert_eq!(self.catalog.broken_rules(), Vec::<String>::new());
        let bytes = self.catalog.encode().unwrap();
        assert_eq!(Catalog::decode(&bytes).unwrap(), self.catalog);
    }

    pub(super) fn restore_kvdb(&mut self, saved: &Catalog) -> Differences {
        let held = self.catalog.clone();
        let restored = saved.clone().restored_over(&held, 7, &held.lineage);
        let (catalog, differences) = restored.unwrap();
        self.catalog = catalog;
        self.force_generation();
        differences
    }
}

fn erase(volume: VolumeId) -> Command {
    Command::Volume(VolumeCommand::Delete { volume, idle: None })
}

fn adopt(volume: VolumeId, node: u32, origin: Option<Origin>, images: &[SnapshotId]) -> Command {
    let cut = Cut {
        position: Position::default(),
        bytes: MIB,
    };
    let found = Inventory {
        bytes: 4 * MIB,
        epoch: Epoch::ZERO,
        origin,
        images: images.iter().map(|id| (*id, cut)).collect(),
    };
    Command::Replica(ReplicaCommand::Adopt {
        volume,
        replica: replica(node),
        found: Box::new(found),
    })
}

#[test]
fn a_restore_keeps_sizes_snapshots_clones_and_volumes_and_lists_what_is_gone() {
    for level in [Level::SECOND, Level::THIRD] {
        let mut cluster = Cluster::serving_at(level);
        let old = cluster.ready_snapshot("nightly");
        let saved = cluster.catalog.clone();
        let (volume, bytes) = (DEMO, 2 * MIB);
        cluster.done(Command::Volume(VolumeCommand::Expand { volume, bytes }));
        cluster.done(delete("nightly"));
        let snapshot = cluster.ready_snapshot("nightly");
        cluster.done(Command::Snapshot(SnapshotCommand::Clone {
            name: "copy".to_owned(),
            snapshot,
            volume,
            bytes: None,
            policy: None,
        }));
        cluster.done(erase(WAL));
        cluster.done(create("wal"));

        let differences = cluster.restore_kvdb(&saved);
        let catalog = &cluster.catalog;
        assert_eq!(catalog.volumes[&DEMO].bytes, bytes);
        assert_eq!(catalog.snapshots.named("nightly").unwrap().0, snapshot);
        assert!(!catalog.is_image_dropped(snapshot, DEMO) && catalog.is_image_dropped(old, DEMO));
        assert!(catalog.volumes.named("copy").unwrap().1.origin.is_some());
        assert_ne!(catalog.volumes.named("wal").unwrap().0, WAL);
        assert!(!catalog.was_deleted(WAL), "a node that was off may hold it");
        assert_eq!(differences.kept.len(), 4, "{differences:?}");
        let lost = differences.lost.join("\n");
        assert!(
            lost.contains("volume wal") && lost.contains("snapshot nightly"),
            "{lost}"
        );
    }
}

#[test]
fn a_restore_brings_back_what_a_lagging_generation_never_heard_of() {
    let mut cluster = Cluster::serving_at(Level::THIRD);
    let lagging = cluster.catalog.clone();
    let snapshot = cluster.ready_snapshot("nightly");
    cluster.done(create("later"));
    let saved = std::mem::replace(&mut cluster.catalog, lagging);
    cluster.force_generation();
    assert_eq!(cluster.restore_kvdb(&saved).lost, Vec::<String>::new());
    assert!(cluster.catalog.volumes.named("later").is_some());
    cluster.done(delete("nightly"));
    assert!(cluster.catalog.is_image_dropped(snapshot, DEMO));
}

#[test]
fn what_only_replicas_know_is_kept_until_it_is_adopted_and_deleted() {
    let mut cluster = Cluster::serving_at(Level::THIRD);
    cluster.done(take("cutting", &[DEMO]));
    cluster.force_generation();
    let (cutting, snapshot, clone) = (SnapshotId(1), SnapshotId(2), VolumeId(3));
    let is_dropped = |cluster: &Cluster, id| cluster.catalog.is_image_dropped(id, DEMO);
    assert!(!is_dropped(&cluster, cutting) && !is_dropped(&cluster, snapshot));

    let origin = Some(Origin {
        volume: DEMO,
        snapshot,
    });
    cluster.refused(adopt(clone, 1, origin, &[]));
    cluster.done(adopt(DEMO, 1, None, &[cutting, snapshot]));
    (1..=2).for_each(|node| _ = cluster.done(adopt(clone, node, origin, &[])));
    assert_eq!(cluster.demo().bytes, 4 * MIB);
    let catalog = &cluster.catalog;
    assert!(
        ["cutting", "recovered-2"].iter().all(|it| catalog
            .snapshots
            .named(it)
            .unwrap()
            .1
            .is_ready())
    );
    assert_eq!(
        catalog.volumes.named("recovered-3").unwrap().1.replicas,
        nodes(&[1, 2])
    );
    assert!(catalog.is_unproven(clone) && catalog.broken_rules().is_empty());

    cluster.done(erase(clone));
    cluster.done(delete("recovered-2"));
    cluster.done(adopt(DEMO, 2, None, &[snapshot]));
    assert!(cluster.catalog.was_deleted(clone) && is_dropped(&cluster, snapshot));
}
