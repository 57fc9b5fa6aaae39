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

#[test]
fn an_export_holds_its_snapshots_until_it_ends_in_any_way() {
    use super::jobs::{FIRST, cancel};
    use crate::{ExportJob, JobCommand};
    let end = |failure| {
        Command::Job(JobCommand::End {
            job: FIRST,
            fence: 1,
            failure,
        })
    };
    for command in [
        Some(end(None)),
        Some(end(Some("gone".to_owned()))),
        Some(cancel(FIRST)),
        None,
    ] {
        let mut cluster = Cluster::with_volume();
        cluster.raise_to_third();
        let [old, new] = ["old", "new"].map(|it| cluster.snapshot(it, &[DEMO]));
        let export = |snapshot, base| {
            let what = ExportJob {
                volume: DEMO,
                snapshot,
                base,
            };
            Command::Job(JobCommand::Export {
                what,
                node: NodeId(2),
            })
        };
        cluster.refused(export(old, Some(new)));
        cluster.done(export(new, Some(old)));
        cluster.refused(delete("old"));
        cluster.refused(delete("new"));
        match command {
            Some(command) => _ = cluster.done(command),
            None => cluster.force_generation(),
        }
        assert_eq!(
            (
                cluster.catalog.hold_count(),
                cluster.catalog.jobs.running().count()
            ),
            (0, 0)
        );
    }
}
