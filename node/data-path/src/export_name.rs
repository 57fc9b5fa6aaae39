//! What an export's name says: which volume, and how its client uses it. It is `VOLUME`, or `VOLUME?shared` where the client knows that others use the
//! volume at the same time. No volume's name has a `?`.

use isthmus_catalog::{Catalog, VolumeRecord};
use isthmus_engine::BLOCK_BYTES;
use isthmus_engine::VolumeId;
use isthmus_nbd::ExportEntry;
use isthmus_nbd::ExportInfo;
use isthmus_nbd::{Refusal, RefusalKind};

const SHARED: &str = "shared";

/// A volume that was asked for by name.
pub struct Found<'a> {
    pub volume: VolumeId,
    pub record: &'a VolumeRecord,
    /// The client knows that others use the volume, too.
    pub shares: bool,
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
    let Some((volume, record)) = catalog.volumes.named(volume_name) else {
        return Err(Refusal {
            kind: RefusalKind::Unknown,
            message: format!(
                "there is no volume {volume_name} (as far as this node knows); `domain-ctl get volumes` lists them"
            ),
        });
    };
    if let Some(unknown) = manner.filter(|manner| *manner != SHARED) {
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
        shares: manner.is_some(),
    })
}

/// The volumes as they are listed.
pub fn entries(catalog: &Catalog) -> Vec<ExportEntry> {
    let volumes = catalog.volumes.values();
    volumes
        .map(|record| ExportEntry {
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
        let shares = |name| find(&catalog, name).map(|found| (found.volume, found.shares));
        assert_eq!(shares("db"), Ok((VolumeId(7), false)));
        assert_eq!(shares("db?shared"), Ok((VolumeId(7), true)));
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
}
