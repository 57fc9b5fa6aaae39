//! No volume takes clients while its primary holds only a part of a restore's records, unless the operator has accepted that (I17).
//!
//! Why it must hold: no client has ever seen that mixture, and no file system recovers from it. The catalog keeps marks per replica; this
//! checker goes by log positions instead. A restore's records lie after the cut of `before`, up to the log's end when it was completed.

use isthmus_engine::{Position, VolumeId};
use std::collections::BTreeMap;

/// The restores of each volume: the cut before each, and the first position that is no mixture of it.
#[derive(Debug, Default)]
pub struct HalfRestores(BTreeMap<VolumeId, BTreeMap<Position, Option<Position>>>);

impl HalfRestores {
    /// A restore may write from this cut on.
    pub fn begins(&mut self, volume: VolumeId, cut: Position) {
        self.0.entry(volume).or_default().entry(cut).or_default();
    }

    /// Logs that end here or later hold no unfinished restore.
    pub fn ends(&mut self, volume: VolumeId, end: Position) {
        for open in self.0.entry(volume).or_default().values_mut() {
            open.get_or_insert(end);
        }
    }

    /// The operator has taken the volume as it is, or a forced generation does not know its restores.
    pub fn forget(&mut self, volume: VolumeId) {
        self.0.remove(&volume);
    }

    /// The volume takes clients at a primary whose log ends here.
    ///
    /// # Errors
    /// When that is within a restore.
    pub fn serves(&self, volume: VolumeId, end: Position) -> Result<(), String> {
        let mut restores = self.0.get(&volume).into_iter().flatten();
        match restores.find(|(cut, done)| **cut < end && done.is_none_or(|done| end < done)) {
            Some((cut, done)) => Err(format!(
                "{volume} is served at {end:?}, within the restore from {cut:?} to {done:?}"
            )),
            None => Ok(()),
        }
    }
}
