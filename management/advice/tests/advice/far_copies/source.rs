//! What a source concludes from its receiver's answers.

use super::*;
use isthmus_advice::far::view;
use isthmus_catalog::RelocationRequest;
use isthmus_engine::Time;
use std::time::Duration;

#[test]
fn a_point_that_this_protection_has_not_cut_completes_no_sync() {
    let mut cluster = Cluster::serving();
    cluster.protect();
    let mut shown = |at_ms| {
        cluster.hear_receiver(|it| it.newest = Some(PointId { number: 4, at_ms }));
        view::protections(&cluster.facts()).remove(0)
    };
    assert_eq!(shown(NOW_MS - 1).far_point, None, "an earlier protection's");
    assert!(!shown(NOW_MS + 1).has_delivered(1), "cut before a rollback");
}

#[test]
fn a_relocation_is_cancelled_once_its_transfer_stands_still() {
    let (mut cluster, mut points) = (Cluster::serving(), Points::default());
    cluster.protect();
    cluster.hear_receiver(|_| ());
    cluster.about_shop(ProtectionCommand::Relocate(RelocationRequest {
        turn: 2,
        force: false,
    }));
    for (seconds, left, is_cancelled) in [
        (0, 9, false),
        (70, 8, false),
        (120, 8, false),
        (140, 8, true),
    ] {
        cluster
            .hear_receiver(|it| (it.receiving, it.progress) = (Some(POINT), Some([left, seconds])));
        let findings = points.look(&View {
            catalog: &cluster.catalog,
            voters: &[NODE].into(),
            roster: None,
            reports: &Default::default(),
            now: Time::default() + Duration::from_secs(seconds),
            now_ms: NOW_MS,
        });
        assert_eq!(
            format!("{:?}", findings.commands).contains("CancelRelocation"),
            is_cancelled,
            "{seconds}"
        );
    }
}
