//! Going on without quorum, what a kvdb was saved as, and naming the replica that counts of a volume.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};
use std::fmt::Write;

/// A saved copy of kvdb's catalog, as `domain-ctl kvdb snapshot save` writes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KvdbSnapshot {
    /// The format's name and version: `isthmus-kvdb-snapshot/1`.
    pub format: String,
    /// The cluster's name.
    pub cluster: String,
    /// The cluster's ID, in hex.
    pub cluster_id: String,
    /// The generation of the cluster that it was taken in.
    pub generation: String,
    /// The catalog's revision.
    pub revision: u64,
    /// When it was taken, in ms since 1970.
    pub taken_ms: u64,
    /// How many nodes it knows.
    pub nodes: u32,
    /// How many volumes it knows.
    pub volumes: u32,
    /// Whether a majority of kvdb's voters confirmed that it was the newest one.
    pub confirmed: bool,
    /// The CRC-32 of the catalog's bytes.
    pub crc32: u32,
    /// The catalog's bytes, in hex.
    pub catalog: String,
}

impl KvdbSnapshot {
    /// Names this format and its version.
    pub const FORMAT: &str = "isthmus-kvdb-snapshot/1";
    /// Bytes of a catalog that can be saved, at most.
    pub const CATALOG_BYTES_MAX: usize = 16 << 20;

    /// The text and the checksum of a catalog's bytes.
    #[must_use]
    pub fn sealed(bytes: &[u8]) -> (String, u32) {
        let mut text = String::with_capacity(bytes.len() * 2);
        for byte in bytes {
            // A string takes all that is written to it.
            let _ = write!(text, "{byte:02x}");
        }
        (text, crc32fast::hash(bytes))
    }

    /// The catalog's bytes.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn bytes(&self) -> Result<Vec<u8>, String> {
        if self.format != KvdbSnapshot::FORMAT {
            return Err(format!(
                "its format is {:?}, this version reads {:?}: use the domain-ctl that wrote it, or a newer one",
                self.format,
                KvdbSnapshot::FORMAT
            ));
        }
        if self.catalog.len() > KvdbSnapshot::CATALOG_BYTES_MAX * 2 {
            return Err("it is too long for a snapshot".to_owned());
        }
        let digits = self.catalog.as_bytes();
        let digit = |byte: u8| char::from(byte).to_digit(16);
        let bytes: Option<Vec<u8>> = digits
            .chunks(2)
            .map(|pair| match pair {
                [high, low] => u8::try_from(digit(*high)? << 4 | digit(*low)?).ok(),
                _ => None,
            })
            .collect();
        let bytes = bytes.ok_or("its catalog is not valid hex")?;
        if crc32fast::hash(&bytes) != self.crc32 {
            return Err("it is damaged: its catalog's checksum does not match".to_owned());
        }
        Ok(bytes)
    }
}

/// Makes a surviving node continue without the other nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RecoverKvdb {
    /// Confirms that no other node is serving, or will serve before it has connected to this one.
    #[serde(default)]
    pub others_are_off: bool,
    /// Show what would happen, without changing anything.
    #[serde(default)]
    pub dry_run: bool,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default)]
    pub reason: String,
    /// Continue with this catalog instead of the survivor's own.
    #[serde(default)]
    pub snapshot: Option<KvdbSnapshot>,
}

/// The plan or the result of recovering kvdb.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Recovery {
    /// The survivor.
    pub node: String,
    /// Its cluster domain.
    pub domain: String,
    /// The generation that ends.
    pub from: String,
    /// The new generation; null in a dry run.
    pub generation: Option<String>,
    /// The revision of the catalog that the new generation starts with.
    pub revision: u64,
    /// The number of volumes. A volume is not served until one of its replicas is chosen.
    pub volumes: u32,
    /// The other nodes that answer now. They will join the new generation.
    pub answering: Vec<String>,
    /// The nodes that do not answer. They must be off, and will join when they connect to this node.
    pub silent: Vec<String>,
    /// Items that are newer than the saved catalog and are kept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<String>,
    /// Items that the saved catalog can't restore, and later choices that the restore undoes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<String>,
    /// What becomes of data that neither catalog knows; omitted before version 0.3.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub unknown_data: String,
}

/// Chooses which replica of a volume to keep.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RecoverVolume {
    /// The node whose replica to keep; null only lists the replicas.
    #[serde(default)]
    pub from: Option<String>,
    /// Accept the loss of writes that only other replicas hold.
    #[serde(default)]
    pub accept_data_loss: bool,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default)]
    pub reason: String,
}

/// The known state of a volume's replicas, and which one was chosen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VolumeRecovery {
    /// The volume's name.
    pub volume: String,
    /// Whether the volume is not served until a replica is chosen.
    pub unproven: bool,
    /// Its replicas.
    pub replicas: Vec<ReplicaEvidence>,
    /// The node whose replica was chosen; null if nothing was changed.
    pub named: Option<String>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// The known state of one replica of an unproven volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReplicaEvidence {
    /// Its node.
    pub node: String,
    /// Its cluster domain.
    pub domain: String,
    /// Whether it was in the last in-sync set that the survivor knew.
    pub was_in_sync: bool,
    /// Whether its node answers now.
    pub answers: bool,
    /// When its node was last heard from, in ms since 1970.
    pub heard_at_ms: Option<u64>,
    /// Whether its blocks form a consistent point-in-time image; null if not reported.
    pub whole: Option<bool>,
    /// The epoch of its last record; empty if not reported.
    pub epoch: String,
    /// The sequence number of its last record.
    pub last_seq: Option<u64>,
    /// The last position that it knows as committed.
    pub committed_seq: Option<u64>,
    /// Why it can't be chosen, or what choosing it would lose; empty if nothing is known.
    pub reason: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(bytes: &[u8]) -> KvdbSnapshot {
        let (catalog, crc32) = KvdbSnapshot::sealed(bytes);
        KvdbSnapshot {
            format: KvdbSnapshot::FORMAT.to_owned(),
            cluster: "demo".to_owned(),
            cluster_id: "7".to_owned(),
            generation: "0".to_owned(),
            revision: 1,
            taken_ms: 1,
            nodes: 3,
            volumes: 0,
            confirmed: true,
            crc32,
            catalog,
        }
    }

    #[test]
    fn a_snapshot_comes_back_as_it_was() {
        let bytes: Vec<u8> = (0..=255).collect();
        assert_eq!(snapshot(&bytes).bytes(), Ok(bytes));
        assert_eq!(snapshot(&[]).bytes(), Ok(Vec::new()));
    }

    #[test]
    fn every_change_of_a_snapshot_is_noticed() {
        let sound = snapshot(b"catalog");
        for place in 0..sound.catalog.len() {
            for letter in ["0", "f", "x", ""] {
                let mut other = sound.clone();
                other.catalog.replace_range(place..=place, letter);
                assert_eq!(other.bytes().is_ok(), other == sound, "{other:?}");
            }
        }
        let other = KvdbSnapshot {
            format: "isthmus-kvdb-snapshot/2".to_owned(),
            ..sound
        };
        assert!(other.bytes().unwrap_err().contains("snapshot/2"));
    }
}
