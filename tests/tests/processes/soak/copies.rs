//! An application's newest snapshot, far point and backup must be recent, and match the model.

use super::RECOVERY;
use super::application::{Application, VOLUME_BYTES, now_ms};
use crate::processes::far::steps::{Cluster, Node, Pair, SOON, run};
use isthmus_api::{BackupList, SnapshotList, SnapshotState};
use tests::verify;

pub fn check(Pair { near, far }: &Pair, application: &Application) {
    let (name, volumes) = (application.name(), Vec::from_iter(application.volumes()));
    let compare = |cluster: &Cluster, suffix: &str, time_ms: u64| {
        let copy = format!("{name}{suffix}");
        let age_ms = now_ms().saturating_sub(time_ms);
        assert!(
            u128::from(age_ms) < 2 * RECOVERY.as_millis(),
            "{copy} is {age_ms} ms old"
        );
        let images = volumes
            .iter()
            .map(|it| read(cluster, &format!("{it}{suffix}")));
        application.check_copy(&copy, &Vec::from_iter(images), time_ms);
    };

    let snapshots: SnapshotList = near
        .get(&["get", "snapshots", "--volume", &volumes[0]])
        .unwrap();
    let scheduled = (snapshots.items.iter())
        .filter(|it| it.state == SnapshotState::Ready && it.schedule.as_ref() == Some(&name));
    let newest = scheduled.max_by_key(|it| it.id).unwrap();
    compare(near, &format!("@{}", newest.name), newest.created_ms);

    let protection = far.until_protection(&format!("{name}-far"), |it| {
        it.points.last().is_some_and(|it| it.flaw.is_none())
    });
    let point = protection.points.last().unwrap();
    compare(far, &format!("@{}", point.snapshot), point.at_ms);

    let backups: BackupList = near
        .get(&["get", "backups", "--volume", &volumes[0]])
        .unwrap();
    let backup = backups.items.last().unwrap();
    for volume in &volumes {
        run(
            near,
            &format!(
                "restore volume {volume}-copy --volume {volume} --backup {}",
                backup.id
            ),
        );
    }
    compare(near, "-copy", backup.time_ms);
    run(
        near,
        &format!("delete volume {}-copy --now --yes", volumes.join("-copy ")),
    );
}

fn read(cluster: &Cluster, export: &str) -> Vec<u8> {
    let mut image = vec![0; VOLUME_BYTES];
    let mut session = verify::open(&cluster.nbd(Node::B1), export, SOON);
    session.read(0, &mut image).unwrap();
    session.close();
    image
}
