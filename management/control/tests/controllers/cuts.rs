use crate::cluster::{done, look, report, serve, with_volumes};
use isthmus_catalog::{Catalog, Command, SnapshotCommand};
use isthmus_control::cuts::Cuts;
use isthmus_engine::{NodeId, SnapshotId, VolumeId};

fn take(catalog: &mut Catalog, name: &str, volumes: &[u64]) {
    let (name, volumes) = (
        name.to_owned(),
        volumes.iter().copied().map(VolumeId).collect(),
    );
    done(
        catalog,
        Command::Snapshot(SnapshotCommand::Take { name, volumes }),
    );
}

/// b1 is silent.
fn failed(cuts: &mut Cuts, catalog: &Catalog, second: u64) -> Vec<String> {
    let reports = [1, 3].map(|node| (NodeId(node), report(node))).into();
    let commands = look(cuts, catalog, &reports, second).commands.into_iter();
    let whys = commands.map(|(command, _)| match command {
        Command::Snapshot(SnapshotCommand::Fail { why, .. }) => why,
        other => panic!("{other:?}"),
    });
    whys.collect()
}

#[test]
fn a_snapshot_fails_after_twenty_seconds_over_all_attempts_and_names_what_it_waited_for() {
    let mut catalog = with_volumes(&["data", "wal"]);
    serve(&mut catalog, VolumeId(1));
    take(&mut catalog, "both", &[1, 2]);
    let mut cuts = Cuts::default();
    assert!(failed(&mut cuts, &catalog, 100).is_empty());

    let data = &catalog.volumes[&VolumeId(1)];
    let void = SnapshotCommand::Void {
        snapshot: SnapshotId(1),
        volume: VolumeId(1),
        primary: data.primary.unwrap(),
        epoch: data.epoch,
    };
    done(&mut catalog, Command::Snapshot(void));
    take(&mut catalog, "later", &[1]);
    assert!(failed(&mut cuts, &catalog, 119).is_empty());
    assert_eq!(
        failed(&mut cuts, &catalog, 120),
        [
            "it was not ready after 20 s: volume wal has no primary (no answer from b1); see domain-ctl status, then take it again"
        ]
    );

    serve(&mut catalog, VolumeId(2));
    let whys = failed(&mut cuts, &catalog, 139);
    assert!(
        whys[0].contains(
            "volume data was not snapshotted by its primary a1 (no answer from b1); volume wal"
        ),
        "{whys:?}"
    );
    assert!(
        whys[1].contains("volume data waits for snapshot both"),
        "{whys:?}"
    );
}
