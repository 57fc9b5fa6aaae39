//! Holds keep snapshots, and the deleted volumes under them.

use super::snapshots::delete;
use super::*;
use crate::SnapshotCommand;

fn held() -> Cluster {
    let mut cluster = Cluster::with_two();
    cluster.raise_to_third();
    let snapshot = cluster.snapshot("kept", &[DEMO]);
    cluster.snapshot("other", &[DEMO]);
    for tag in ["audit", "backup"].map(str::to_owned) {
        cluster.done(Command::Snapshot(SnapshotCommand::Hold { snapshot, tag }));
    }
    let bytes = cluster.catalog.encode().unwrap();
    assert_eq!(Catalog::decode(&bytes).unwrap(), cluster.catalog);
    cluster
}

#[test]
fn a_held_snapshot_is_deleted_only_by_force_which_names_the_holders() {
    let mut cluster = held();
    assert!(
        cluster
            .refused(delete("kept"))
            .to_string()
            .contains("audit by")
    );
    let name = "kept".to_owned();
    cluster.done(Command::Snapshot(SnapshotCommand::DeleteHeld { name }));
    assert!(
        cluster
            .catalog
            .audit
            .back()
            .unwrap()
            .what
            .contains("backup by")
    );
    assert!(cluster.catalog.snapshots.named("kept").is_none());
}

#[test]
fn a_deleted_volume_is_erased_with_its_last_hold() {
    let mut cluster = held();
    let (volume, snapshot) = (DEMO, cluster.id("kept"));
    cluster.done(Command::Volume(VolumeCommand::Delete {
        volume,
        idle: None,
    }));
    assert!(cluster.catalog.snapshots.named("other").is_none());
    for tag in ["audit", "backup"].map(str::to_owned) {
        assert!(
            cluster.catalog.snapshots[&snapshot]
                .members
                .contains_key(&DEMO)
        );
        assert!(!cluster.catalog.is_dispensable(DEMO));
        cluster.done(Command::Snapshot(SnapshotCommand::Release {
            snapshot,
            tag,
        }));
    }
    assert!(!cluster.catalog.volumes.contains_key(&DEMO));
}
