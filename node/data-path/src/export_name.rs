//! What an export's name says: which volume, and how its client uses it. It is `VOLUME`, `VOLUME?shared` where the client knows that others use the
//! volume at the same time, or `VOLUME?attachment=ID` for the device of `isthmusd attach`, or `VOLUME?inspect` for its check before a take-over.
//! No volume's name has a `?` or an `@`: `VOLUME@SNAPSHOT` is a snapshot.

use isthmus_catalog::{AttachmentId, AttachmentState, Catalog, DomainState, Level, VolumeRecord};
use isthmus_engine::BLOCK_BYTES;
use isthmus_engine::{NodeId, VolumeId};
pub use isthmus_host::writers::Manner;
use isthmus_nbd::ExportEntry;
use isthmus_nbd::ExportInfo;
use isthmus_nbd::{Connection, Refusal, RefusalKind, Tenure};
use isthmus_transport::forwarding::Intent;
use std::net::{IpAddr, Ipv4Addr};

pub const SHARED: &str = "shared";
const INSPECT: &str = "inspect";
const ATTACHMENT: &str = "attachment=";
/// After an attachment's id: its client reaches only this node, which forwards it while another node is the primary.
const FORWARD: &str = "&forward";

/// The name of the volume that an export's name means.
pub fn volume_of(export: &str) -> &str {
    export.split(['?', '@']).next().unwrap_or(export)
}

/// The name of the snapshot that an export's name means, if it means one.
pub fn snapshot_of(export: &str) -> Option<&str> {
    let name = export.split_once('?').map_or(export, |(name, _)| name);
    name.split_once('@').map(|(_, snapshot)| snapshot)
}

/// Whether an export's name says that others use the volume, too.
pub fn is_shared(export: &str) -> bool {
    export.split_once('?').is_some_and(|(_, it)| it == SHARED)
}

/// Whether an export's name claims to be an attachment's.
pub fn is_attachment(export: &str) -> bool {
    let manner = export.split_once('?');
    manner.is_some_and(|(_, it)| it.starts_with(ATTACHMENT))
}

/// Whether an attachment's client asks to be forwarded by a node that holds a replica.
pub fn wants_forwarding(export: &str) -> bool {
    is_attachment(export) && export.ends_with(FORWARD)
}

/// A volume that was asked for by name.
pub struct Found<'a> {
    pub volume: VolumeId,
    pub record: &'a VolumeRecord,
    pub manner: Manner,
}

impl Found<'_> {
    /// The intent of a client that is opening it now.
    pub fn intent(&self, catalog: &Catalog, client: &Connection) -> Option<Intent> {
        let resumes = || catalog.level >= Level::FOURTH && client.resumes(&self.record.name);
        match self.manner {
            Manner::Alone if client.is_stand_in() => Some(Intent::StandIn),
            Manner::Alone => resumes().then_some(Intent::Resume),
            Manner::Inspect => Some(Intent::Inspect),
            Manner::Shared | Manner::Attachment(_) => None,
        }
    }
}

/// What this name stands for.
///
/// # Errors
/// There is no such volume, or no such way to use one.
pub fn find<'a>(catalog: &'a Catalog, name: &str) -> Result<Found<'a>, Refusal> {
    let (volume_name, manner) = match name.split_once('?') {
        Some((volume_name, manner)) => (volume_name, Some(manner)),
        None => (name, None),
    };
    let named = catalog.volumes.named(volume_name);
    let attachment = manner.and_then(|manner| {
        let id = manner.strip_prefix(ATTACHMENT)?;
        AttachmentId::parse(id.strip_suffix(FORWARD).unwrap_or(id))
    });
    // An attachment takes this kind of refusal as final, so it gets it only with proof.
    if attachment.is_some_and(|id| {
        catalog.attachment(named.map(|(_, record)| record), id) == AttachmentState::Ended
    }) {
        return Err(Refusal {
            kind: RefusalKind::Unknown,
            message: format!(
                "this attachment of volume {volume_name} has ended: it was detached or taken over, or the volume was recovered from an older replica"
            ),
        });
    }
    let Some((volume, record)) = named else {
        return Err(Refusal {
            kind: match attachment {
                Some(_) => RefusalKind::Policy,
                None => RefusalKind::Unknown,
            },
            message: format!(
                "there is no volume {volume_name} (as far as this node knows); `domain-ctl get volumes` lists them"
            ),
        });
    };
    let inspects = manner == Some(INSPECT) && catalog.level >= Level::FOURTH;
    if let Some(unknown) =
        manner.filter(|manner| *manner != SHARED && !inspects && attachment.is_none())
    {
        return Err(Refusal {
            kind: RefusalKind::Unknown,
            message: format!(
                "unknown option ?{unknown} after the volume name: open {volume_name}, or {volume_name}?{SHARED} if its clients are designed to share a disk"
            ),
        });
    }
    Ok(Found {
        volume,
        record,
        manner: match (attachment, manner) {
            (Some(id), _) => Manner::Attachment(id),
            (None, Some(_)) if inspects => Manner::Inspect,
            (None, Some(_)) => Manner::Shared,
            (None, None) => Manner::Alone,
        },
    })
}

/// The address of a client's machine, from [`isthmus_nbd::Connection::machine`]. A Unix socket has none, and counts as loopback.
pub fn address_of(machine: &str) -> IpAddr {
    let address = machine.parse().map(|it: IpAddr| it.to_canonical());
    address.unwrap_or(Ipv4Addr::LOCALHOST.into())
}

/// The tenure of an export for which only a client's connection keeps other writers out. A deactivation or a take-over ends it.
pub fn tenure(catalog: &Catalog, me: NodeId, name: &str) -> Option<Tenure> {
    let Found {
        volume,
        record,
        manner,
    } = find(catalog, name).ok()?;
    let site = catalog.domains.get(&catalog.domain_of(me)?)?;
    let has_tenure = catalog.level >= Level::FOURTH
        && site.state == DomainState::Active
        && manner == Manner::Alone
        && !is_held_exclusively(record)
        && !record.is_closed();
    let taken = record.ownership.taken_revision.unwrap_or(0);
    has_tenure.then_some(Tenure([volume.0, site.since_ms, taken]))
}

/// Whether the volume is published, or attached without `--shared`.
pub fn is_held_exclusively(record: &VolumeRecord) -> bool {
    record.published.is_some() || record.attachments.values().any(|it| !it.shared)
}

/// The volumes as they are listed.
pub fn entries(catalog: &Catalog) -> Vec<ExportEntry> {
    let volumes = catalog.volumes.live();
    volumes
        .map(|(_, record)| ExportEntry {
            name: record.name.clone(),
            description: info(record).description,
        })
        .collect()
}

/// A volume's size and manner, as the catalog has them.
pub fn info(record: &VolumeRecord) -> ExportInfo {
    ExportInfo {
        bytes: record.bytes,
        block_bytes_min: record.block_bytes,
        block_bytes_preferred: BLOCK_BYTES as u32,
        read_only: false,
        description: format!("Isthmus volume {}", record.name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isthmus_catalog::{Handover, VolumePolicy};
    use isthmus_engine::Epoch;
    use std::collections::BTreeSet;

    fn catalog() -> Catalog {
        let record = VolumeRecord {
            name: "db".to_owned(),
            bytes: 4096,
            block_bytes: 512,
            created_ms: 0,
            policy: VolumePolicy::default(),
            epoch: Epoch::default(),
            primary: None,
            opened: false,
            in_sync: BTreeSet::new(),
            opened_set: BTreeSet::new(),
            granted_set: BTreeSet::new(),
            complete: BTreeSet::new(),
            handover: Handover::default(),
            served: false,
            replicas: BTreeSet::new(),
            ..VolumeRecord::default()
        };
        let mut catalog = Catalog::default();
        catalog.volumes.insert(VolumeId(7), record);
        catalog
    }

    #[test]
    fn a_volume_is_opened_by_its_name_alone_or_with_what_is_known() {
        let catalog = catalog();
        let shares = |name| find(&catalog, name).map(|found| (found.volume, found.manner));
        assert_eq!(shares("db"), Ok((VolumeId(7), Manner::Alone)));
        assert_eq!(shares("db?shared"), Ok((VolumeId(7), Manner::Shared)));
        for (name, said) in [
            ("db?", "open db, or db?shared"),
            ("db?shraed", "?shraed after the volume name"),
            ("db?shared?shared", "?shared?shared after"),
            ("other?shared", "no volume other "),
            ("other", "no volume other "),
        ] {
            let refusal = shares(name).unwrap_err();
            assert_eq!(refusal.kind, RefusalKind::Unknown);
            assert!(refusal.message.contains(said), "{name}: {refusal:?}");
        }
    }

    #[test]
    fn an_attachment_is_refused_for_good_only_by_a_catalog_that_would_hold_it() {
        let mut catalog = catalog();
        catalog.revision = 5;
        let refusal = |name| find(&catalog, name).err().map(|refusal| refusal.kind);
        assert_eq!(refusal("db?attachment=5-1"), Some(RefusalKind::Unknown));
        assert_eq!(refusal("gone?attachment=5-1"), Some(RefusalKind::Unknown));
        assert_eq!(refusal("db?attachment=6-1"), None, "the host decides");
        assert_eq!(refusal("new?attachment=6-1"), Some(RefusalKind::Policy));
    }
}
