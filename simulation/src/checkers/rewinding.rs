//! A member that lacks an acknowledged write is not promoted while another member of the last opened set holds it (I17).
//!
//! Why it must hold: the new primary's log becomes everybody's, so it would take back a write that has not been lost. This checker compares
//! the logs themselves, and so does not trust kvdb's record of who has lost a cache. That kvdb announces a real loss is checked by `flushing`,
//! which excuses no other.

use isthmus_engine::{NodeId, Position, VolumeId};
use std::collections::BTreeMap;

/// The last write that each volume has acknowledged since it was opened.
#[derive(Debug, Default)]
pub struct Rewinding(BTreeMap<VolumeId, Position>);

impl Rewinding {
    /// A primary has acknowledged everything up to `last`.
    pub fn answered(&mut self, volume: VolumeId, last: Position) {
        let known = self.0.entry(volume).or_insert(last);
        *known = last.max(*known);
    }

    /// The last write that was acknowledged from memory since the volume was opened.
    pub fn last_answered(&self, volume: VolumeId) -> Option<Position> {
        self.0.get(&volume).copied()
    }

    /// All members have the new primary's log, durably. Or, below level 3, all have lost their caches, and any of them may lead.
    pub fn forget(&mut self, volume: VolumeId) {
        self.0.remove(&volume);
    }

    /// A member is promoted. Each comes with the end of its log.
    ///
    /// # Errors
    /// When another member holds more of what was acknowledged.
    pub fn promoted(
        &self,
        volume: VolumeId,
        (leader, end): (NodeId, Position),
        mut members: impl Iterator<Item = (NodeId, Position)>,
    ) -> Result<(), String> {
        let Some(answered) = self.0.get(&volume).copied() else {
            return Ok(());
        };
        match members.find(|(_, theirs)| answered.min(*theirs) > end) {
            Some((member, theirs)) => Err(format!(
                "{leader} leads {volume} with a log that ends at {end}, though writes up to {answered} were acknowledged and the log of {member} ends at {theirs}"
            )),
            None => Ok(()),
        }
    }
}
