//! A source: the points that it keeps for its peer, and changes of settings while it relocates.

use super::*;
use crate::{OnPeerLoss, RelocationRequest};

fn changes() -> [Command; 3] {
    let volume = DEMO;
    [
        VolumeCommand::ChangePolicy {
            volume,
            on_peer_loss: Some(OnPeerLoss::Suspend),
            durability: None,
            preferred_domain: None,
        },
        VolumeCommand::Limit {
            volume,
            iops: Some(100),
            bytes_per_second: None,
            burst_seconds: None,
        },
        VolumeCommand::Label {
            volume,
            changes: [("tier".to_owned(), Some("gold".to_owned()))].into(),
        },
    ]
    .map(Command::Volume)
}

impl Cluster {
    /// It has cut no point yet, and keeps one.
    fn source(level: Level) -> Cluster {
        let mut cluster = Cluster::paired(PeerChange::default());
        cluster.catalog.level = level;
        cluster.done(create("demo"));
        cluster.done(protection(ProtectionCommand::Create {
            id: 1,
            peer: "far".to_owned(),
            plan: plan(1),
            volumes: [DEMO].into(),
        }));
        cluster
    }

    /// It has cut the last point, which the peer has not reported yet.
    fn relocating(level: Level) -> Cluster {
        let mut cluster = Cluster::source(level);
        cluster.cut_point();
        cluster.deliver();
        let request = RelocationRequest {
            turn: 2,
            force: false,
        };
        cluster.done(protection(ProtectionCommand::Relocate(request)));
        cluster.cut_point();
        cluster
    }

    fn begin_own_point(&mut self) {
        self.done(protection(ProtectionCommand::Cut {
            after: self.catalog.far.protections["p"].last_number,
            snapshot: "own".to_owned(),
            volumes: [DEMO].into(),
            note: None,
        }));
    }

    fn cut_point(&mut self) {
        self.begin_own_point();
        self.cut_demo();
    }

    /// The peer reports the newest point. Returns whether this end has handed over.
    fn deliver(&mut self) -> bool {
        let mut said = self.catalog.announcement(self.catalog.peer("far").unwrap());
        said.protections.get_mut("p").unwrap().standing.role = Role::Receiver;
        self.done(peer(PeerCommand::Heard(PEER_ID, said)));
        let role = self.catalog.far.protections["p"].standing.role;
        matches!(role, Role::HandedOver { .. })
    }
}

#[test]
fn a_change_during_a_relocation_delays_the_hand_over_by_one_point() {
    for change in changes() {
        let mut cluster = Cluster::relocating(Level::FOURTH);
        cluster.done(change.clone());
        assert!(!cluster.deliver());
        cluster.cut_point();
        // A repeated command changes nothing, and needs no point.
        cluster.done(change);
        assert!(cluster.deliver());
    }
}

#[test]
fn a_change_after_the_hand_over_is_refused() {
    let mut cluster = Cluster::relocating(Level::FOURTH);
    assert!(cluster.deliver());
    for change in changes() {
        let refusal = cluster.refused(change);
        assert!(refusal.to_string().contains("make it there"), "{refusal}");
    }
}

#[test]
fn the_third_level_decides_as_version_0_3() {
    let mut cluster = Cluster::relocating(Level::THIRD);
    let [policy, limits, _] = changes();
    cluster.done(policy);
    assert!(cluster.deliver());
    cluster.done(limits);
}

#[test]
fn a_late_request_for_an_earlier_point_does_not_release_the_one_in_transfer() {
    let mut cluster = Cluster::source(Level::FOURTH);
    (1..=5).for_each(|_| cluster.cut_point());
    let points = cluster.catalog.far.protections["p"].points.clone();
    let read = |number: usize| {
        protection(ProtectionCommand::Read {
            point: points[number - 1].id,
            base: Some(points[number - 2].id),
        })
    };
    let prune = || {
        protection(ProtectionCommand::Prune(
            points.iter().map(|it| it.snapshot).collect(),
        ))
    };
    cluster.done(read(4));
    cluster.done(read(2));
    cluster.done(prune());
    assert_eq!(cluster.point_numbers(), [1, 2, 3, 4, 5]);
    cluster.done(read(5));
    cluster.done(prune());
    assert_eq!(cluster.point_numbers(), [4, 5]);
}

#[test]
fn the_rise_to_the_fourth_level_gives_up_the_point_that_is_being_cut() {
    let mut cluster = Cluster::source(Level::THIRD);
    cluster.begin_own_point();
    let (to, mut reports) = (Level::FOURTH, levels::reports());
    reports.values_mut().for_each(|it| it.terms.newest = to);
    cluster.done(Command::Cluster(ClusterCommand::RaiseLevel { to, reports }));
    assert!(cluster.catalog.snapshots.cutting(DEMO).is_none());
    cluster.cut_point();
    assert_eq!(cluster.point_numbers(), [2]);
}
