//! The facts and remedies about a protection in a volume's explanation.

use super::wording::remedy;
use crate::snapshots::of_volume;
use isthmus_api::Remedy;
use isthmus_catalog::{Catalog, Membership, Role};
use isthmus_engine::VolumeId;

pub const RULE: &str = "a protection's volumes take clients only at its source, so that the two clusters never diverge unnoticed";

pub fn facts(catalog: &Catalog, id: VolumeId) -> Vec<String> {
    let (protection, standby) = of_volume::protection(catalog, id);
    let member = standby.or(protection.map(|it| format!("protection {it} copies it to a peer")));
    let transfer = of_volume::transfer(catalog, id)
        .map(|(_, job)| format!("job {job} is writing the peer's next point to it"));
    member.into_iter().chain(transfer).collect()
}

/// The ways to use a volume that its protection keeps closed.
pub fn remedies(catalog: &Catalog, id: VolumeId) -> Vec<Remedy> {
    let Some((name, record)) = catalog.protection_of(id).filter(|(_, it)| !it.serves()) else {
        return Vec::new();
    };
    let run = |verb: &str, consequence: &str| {
        remedy(format!("domain-ctl {verb} protection {name}"), consequence)
    };
    match record.standing.role {
        _ if record.members.get(&id) == Some(&Membership::Former) => Vec::new(),
        Role::Source => vec![run(
            "confirm",
            "lets clients in; if the peer has failed over meanwhile, both clusters then take writes",
        )],
        Role::Receiver => vec![
            remedy(
                format!("domain-ctl drill --protection {name}"),
                "tests the newest point on clones, while transfers continue",
            ),
            run("relocate", "moves the service here; nothing is lost"),
            run(
                "failover",
                "only if the source is lost: serves the newest point here, without the writes after it",
            ),
        ],
        Role::Superseded => vec![run(
            "reverse",
            "follows the peer; writes that only this cluster has are kept as a snapshot",
        )],
        Role::Relocating { .. } | Role::HandedOver { .. } | Role::FailingOver { .. } => {
            vec![run("describe", "shows the progress of the role change")]
        }
    }
}
