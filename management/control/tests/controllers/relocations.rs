//! The source serves again if a point that its relocation needs can't be cut.

use crate::cluster::{done, look, report, serve, with_volumes};
use isthmus_catalog::{
    Catalog, Command, Contact, Cut, FarCommand, Fingerprint, Invitation, Pace, Pairing, PeerChange,
    PeerCommand, ProtectionCommand, ProtectionPlan, RelocationRequest, Role, SealedSecret,
    SnapshotCommand, Subjects, VolumeCommand,
};
use isthmus_control::far::Points;
use isthmus_engine::{NodeId, Position, VolumeId};

const DATA: VolumeId = VolumeId(1);
const PEER_ID: u64 = 99;

fn protection(command: ProtectionCommand) -> Command {
    Command::Far(Box::new(FarCommand::Protection("p".to_owned(), command)))
}

fn peer(command: PeerCommand) -> Command {
    Command::Far(Box::new(FarCommand::Peer("far".to_owned(), command)))
}

fn pair(catalog: &mut Catalog) {
    let token = Fingerprint([1; 32]);
    let invitation = Invitation {
        expires_ms: u64::MAX,
        name: None,
        change: PeerChange::default(),
    };
    done(
        catalog,
        Command::Far(Box::new(FarCommand::Invite(token, invitation))),
    );
    let pairing = Pairing {
        cluster_id: PEER_ID,
        contact: Contact {
            addresses: vec!["https://far:1".to_owned()],
            is_chosen: false,
            authority: "authority".to_owned(),
        },
        token: SealedSecret::default(),
        admits: token,
    };
    done(catalog, peer(PeerCommand::Accept(token, pairing)));
}

/// A source that has cut its relocation's last point.
fn relocating() -> Catalog {
    let mut catalog = with_volumes(&["data"]);
    serve(&mut catalog, DATA);
    pair(&mut catalog);
    let create = ProtectionCommand::Create {
        id: 1,
        peer: "far".to_owned(),
        plan: ProtectionPlan {
            pace: Pace::Every { seconds: 60 },
            time_zone: "UTC".to_owned(),
            subjects: Subjects::Selected("app=db".to_owned()),
            keep: 1,
            keep_remote: 1,
            rpo_ms_max: None,
        },
        volumes: [DATA].into(),
    };
    done(&mut catalog, protection(create));
    let mut said = catalog.announcement(catalog.peer("far").unwrap());
    said.protections.get_mut("p").unwrap().standing.role = Role::Receiver;
    done(&mut catalog, peer(PeerCommand::Heard(PEER_ID, said)));
    let request = RelocationRequest {
        turn: 2,
        force: false,
    };
    done(
        &mut catalog,
        protection(ProtectionCommand::Relocate(request)),
    );
    let cut = ProtectionCommand::Cut {
        after: 0,
        snapshot: "last".to_owned(),
        volumes: [DATA].into(),
        note: None,
    };
    done(&mut catalog, protection(cut));
    let data = &catalog.volumes[&DATA];
    let cut = SnapshotCommand::NoteCut {
        snapshot: catalog.snapshots.named("last").unwrap().0,
        volume: DATA,
        primary: data.primary.unwrap(),
        epoch: data.epoch,
        cut: Cut {
            position: Position {
                epoch: data.epoch,
                ..Position::default()
            },
            bytes: data.bytes,
        },
    };
    done(&mut catalog, Command::Snapshot(cut));
    catalog
}

/// Whether the controller cancels the relocation after a minute in which the catalog stays as it is.
fn is_cancelled(catalog: &Catalog) -> bool {
    let reports = [1, 2, 3].map(|node| (NodeId(node), report(node))).into();
    let mut points = Points::default();
    look(&mut points, catalog, &reports, 100);
    let commands = look(&mut points, catalog, &reports, 160).commands;
    commands
        .iter()
        .any(|it| it.0 == protection(ProtectionCommand::CancelRelocation))
}

#[test]
fn a_relocation_is_cancelled_if_the_point_for_changed_settings_is_not_cut() {
    let mut catalog = relocating();
    assert!(!is_cancelled(&catalog));
    let label = VolumeCommand::Label {
        volume: DATA,
        changes: [("tier".to_owned(), Some("gold".to_owned()))].into(),
    };
    done(&mut catalog, Command::Volume(label));
    assert!(is_cancelled(&catalog));
}
