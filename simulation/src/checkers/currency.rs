//! A store that went back takes no part where kvdb holds evidence against it.
//!
//! Why it must hold: only a copy that holds the node's last accepted start, the epoch of each last opening and all marks may pass for
//! current (I13; the bound is in decision 9). Any other one would serve old data, or be copied over newer ones.

use isthmus_catalog::{Mark, NodeRecord};
use isthmus_engine::{Epoch, Incarnation, Seq};

/// kvdb has accepted the start of a store that knows these `earlier` lives, and had this record of its node until then.
///
/// # Errors
/// When the store does not know the start before.
pub fn is_accepted(
    incarnation: Incarnation,
    earlier: &[u64],
    before: &NodeRecord,
) -> Result<(), String> {
    if before.incarnation != Some(incarnation) || earlier.contains(&before.starts) {
        return Ok(());
    }
    Err(format!(
        "a start of {} is accepted, though its store does not know life {:x}",
        before.name, before.starts
    ))
}

/// A member of a volume's last opened set acts on a catalog with this mark.
///
/// # Errors
/// When it holds less.
pub fn takes_part(epoch: Epoch, end: Seq, mark: &Mark) -> Result<(), String> {
    if epoch >= mark.epoch && end >= mark.committed.last.seq {
        return Ok(());
    }
    Err(format!(
        "takes part with epoch {epoch} and records up to {end}, behind {mark:?}"
    ))
}
