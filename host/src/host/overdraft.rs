//! Recovery of a journal that has no room to carry its records in doubt forward. Versions before 0.3 could exceed their credit, and each
//! crash in a checkpoint leaves one more copy of the records.
//!
//! Such a journal can take neither a second copy of its records nor those of its peers, and so nothing is ever committed. The records
//! can't be dropped, because some of them may have been acknowledged. The journal is doubled instead, until they are within its credit.

use crate::credit::Ledger;
use crate::paths::JOURNAL_FOLDER;
use crate::replica::Replica;
use isthmus_engine::{NodeId, VolumeId};
use isthmus_journal::{Disk, Journal, JournalError};
use std::collections::BTreeMap;

/// The ledger of the replicas that a start has recovered. Doubles their journal first if it is too full.
pub(super) fn open_ledger<D: Disk, R>(
    me: NodeId,
    disk: &mut D,
    journal: &mut Journal,
    replicas: &mut BTreeMap<VolumeId, Replica<R>>,
) -> Result<Ledger, JournalError> {
    let mut ledger = Ledger::new(me, journal.shape());
    ledger.set_replicas(replicas.len());
    for replica in replicas.values_mut() {
        replica.update_charge(&mut ledger);
    }
    // With room for a second copy, the records can wait for the marks or the promotion that commit them.
    let mut is_too_full = !ledger.can_carry_all(journal.capacity_bytes() - journal.used_bytes());
    while is_too_full {
        let mib = journal.capacity_bytes() >> 20;
        match journal.double(disk, JOURNAL_FOLDER) {
            Ok(()) => tracing::warn!(
                "the journal was full of uncommitted writes: doubled it to {} MiB so that they can be committed",
                2 * mib
            ),
            Err(error) if journal.has_failed() => return Err(error),
            Err(error) => {
                tracing::error!(
                    %error,
                    "the journal is full of uncommitted writes, and could not be doubled: if writes wait, free {mib} MiB on its disk and restart this node"
                );
                break;
            }
        }
        ledger.set_shape(journal.shape());
        is_too_full = ledger.is_overdrawn();
    }
    Ok(ledger)
}
