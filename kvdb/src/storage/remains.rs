//! The catalog that a stopped member's store comes to, as far as the store can be read.

use bytes::Bytes;
use isthmus_catalog::{Answer, Catalog, codec};
use isthmus_engine::VolumeId;
use isthmus_journal::{DamagedRecord, Disk, Journal, JournalError};
use isthmus_mutation::Mutation;
use openraft::EntryPayload;
use std::collections::BTreeSet;

use super::retained::Replay;
use super::snapshots::SnapshotFiles;
use super::{Record, journal_folder};
use crate::error::KvdbError;
use crate::group::{Entry, LogId, kind};

/// What is left of a store.
#[derive(Debug)]
pub struct Remains {
    /// The newest snapshot, with the committed log applied up to its end or its first gap.
    pub catalog: Catalog,
    /// Whether the store is damaged, so that later changes are missing.
    pub is_damaged: bool,
}

/// Corrects a single flipped bit in a record.
pub(super) fn rescue(damaged: &DamagedRecord) -> Option<Bytes> {
    let corrected = damaged.corrected()?;
    tracing::warn!("corrected a flipped bit in kvdb's log; check the disk");
    Some(corrected)
}

/// Reads the store in `folder`. Like any recovery of a journal, this writes to `disk`.
///
/// # Errors
/// `Store`, when the disk fails, or a newer version has written the store.
pub fn remains<D: Disk>(disk: &mut D, folder: &str) -> Result<Remains, KvdbError> {
    let store = |error: &dyn std::fmt::Display| KvdbError::Store(error.to_string());
    let (mut replay, mut is_newer) = (Replay::default(), false);
    let mut each = |_, _, bytes: Bytes| match Record::decode(&bytes) {
        Some((record, is_rewritten)) => replay.apply(record, is_rewritten),
        None => is_newer = true,
    };
    let opened = Journal::open_with(disk, &journal_folder(folder), 0, &rescue, &mut each);
    let mut is_damaged = match opened {
        Ok(_) => false,
        Err(error @ (JournalError::Io { .. } | JournalError::UnknownVersion { .. })) => {
            return Err(store(&error));
        }
        Err(_) => true,
    };
    let log = replay.current();
    let purged = log.purged.as_ref().map(|(index, _)| *index);
    let (_, snapshot) = SnapshotFiles::open(disk, folder, purged).map_err(|it| store(&it))?;
    let applied = (snapshot.as_ref()).and_then(|it| Some(it.meta.last_log_id?.index));
    is_damaged |= applied < purged;
    let decoded = snapshot.map(|it| Catalog::decode(&it.catalog)).transpose();
    let mut catalog = decoded.map_err(|it| store(&it))?.unwrap_or_default();

    let mut heard: BTreeSet<VolumeId> = catalog.volumes.keys().copied().collect();
    let committed = (log.committed.as_ref()).map(|it| codec::unseal::<LogId>(kind::LOG_ID, it));
    let committed = committed.transpose().map_err(|it| store(&it))?;
    let first = applied.map_or(0, |index| index.saturating_add(1));
    for (expected, (index, bytes)) in (first..).zip(log.entries.range(first..)) {
        if *index != expected {
            is_damaged = true;
            break;
        }
        let Ok(entry) = codec::unseal::<Entry>(kind::ENTRY, bytes) else {
            is_newer = true;
            break;
        };
        // The majority may have replaced a later entry, and given its ids to other volumes or snapshots.
        if (Some(entry.log_id) <= committed || Mutation::ForceUncommittedEntries.is_on())
            && let EntryPayload::Normal(proposal) = entry.payload
            && let Answer::Volume(made) = catalog.apply(&proposal.0)
        {
            heard.insert(made);
        }
    }
    if is_newer {
        let why = "the log has records of an unknown kind: use the release that wrote them";
        return Err(store(&why));
    }
    // The operator may want to undo a recent deletion, so replicas on nodes that have missed it are kept.
    let gone = heard.iter().filter(|id| !catalog.volumes.contains_key(*id));
    catalog.unheard.extend(gone.map(|id| (id.0, id.0 + 1)));
    Ok(Remains {
        catalog,
        is_damaged,
    })
}
