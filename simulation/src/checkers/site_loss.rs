//! If `status` says that a site can be lost safely, or a deactivation is planned without `--accept-data-loss`, then a usable replica outside
//! that site holds every acknowledged write.
//!
//! Why it must hold: operators and the failover policy switch a site off on this word. The checker compares the logs themselves, so it does
//! not trust the catalog's in-sync sets.

use isthmus_engine::{Position, Seq};

/// The writes that a volume has acknowledged.
#[derive(Clone, Copy, Debug)]
pub struct Acknowledged {
    /// The last record that was durable on all members.
    pub committed: Seq,
    /// With durability `flush`: the last record that was acknowledged from memory.
    pub held: Option<Position>,
}

/// A whole, usable replica.
#[derive(Clone, Copy, Debug)]
pub struct Holder {
    /// Whether it is in the site that is lost.
    pub is_lost: bool,
    /// Whether it belongs to the last opened in-sync set.
    pub is_member: bool,
    /// The end of its log.
    pub end: Position,
}

/// Checks one volume.
///
/// # Errors
/// When no replica outside the site holds enough.
pub fn check(acknowledged: Acknowledged, holders: &[Holder]) -> Result<(), String> {
    // Unflushed writes that every in-sync replica has lost already are not lost with the site.
    let members = holders.iter().filter(|it| it.is_member);
    let held = (acknowledged.held).min(members.map(|it| it.end).max());
    let mut ends = holders.iter().filter(|it| !it.is_lost).map(|it| it.end);
    match ends.any(|end| end.seq >= acknowledged.committed && Some(end) >= held) {
        true => Ok(()),
        false => Err(format!(
            "no replica elsewhere holds {acknowledged:?}: {holders:?}"
        )),
    }
}
