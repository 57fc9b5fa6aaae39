//! A source whose volume's settings change while it relocates.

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
    /// It has cut the last point, which the peer has not reported yet.
    fn relocating(level: Level) -> Cluster {
        let mut cluster = Cluster::paired(PeerChange::default());
        cluster.catalog.level = level;
        cluster.done(create("demo"));
        cluster.done(protection(ProtectionCommand::Create {
            id: 1,
            peer: "far".to_owned(),
            plan: plan(1),
            volumes: [DEMO].into(),
        }));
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

    fn cut_point(&mut self) {
        self.done(protection(ProtectionCommand::Cut {
            after: self.catalog.far.protections["p"].last_number,
            snapshot: "own".to_owned(),
            volumes: [DEMO].into(),
            note: None,
        }));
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
