//! An image is the same bytes on every replica that has it whole, for ever; and what it says is not allocated is zero.
//!
//! Why it must hold: a snapshot is a record in the volume's one order of writes, so every replica cuts after the same records, and nothing
//! after the cut touches what lies below it. A resync copies images as they are, and the merge of a deleted one keeps what its neighbours
//! show. No loss excuses a difference: clones, restores and backups use whichever replica is near, and take it for the same point.

use crate::content::{UNSEEN, ZEROES};
use isthmus_engine::{NodeId, SnapshotId, VolumeId};
use std::collections::BTreeMap;
use std::fmt;

/// What a snapshot holds of one volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Image {
    /// Of which volume.
    pub volume: VolumeId,
    /// In which snapshot.
    pub snapshot: SnapshotId,
}

impl fmt::Display for Image {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "image {} of {}", self.snapshot.0, self.volume)
    }
}

/// The write that each sector of each image holds, and who showed that first. Deleted ones stay: a read may outlast the deletion.
#[derive(Debug, Default)]
pub struct Images(BTreeMap<Image, (Vec<u64>, NodeId)>);

impl Images {
    /// What an image holds, once it has been read whole.
    #[must_use]
    pub fn content(&self, image: Image) -> Option<&[u64]> {
        self.0.get(&image).map(|(content, _)| content.as_slice())
    }

    /// A node shows an image whole.
    ///
    /// # Errors
    /// When it was something else before.
    pub fn saw_whole(&mut self, image: Image, node: NodeId, saw: Vec<u64>) -> Result<(), String> {
        let Some(known) = self.content(image) else {
            self.0.insert(image, (saw, node));
            return Ok(());
        };
        if known.len() != saw.len() {
            let (then, now) = (known.len(), saw.len());
            return Err(format!("{image} had {then} sectors, and has {now}"));
        }
        self.saw(image, node, 0, &saw)
    }

    /// A node shows some sectors of an image.
    ///
    /// # Errors
    /// When they were something else before.
    pub fn saw(&self, image: Image, node: NodeId, first: u64, saw: &[u64]) -> Result<(), String> {
        let Some((known, first_node)) = self.0.get(&image) else {
            return Ok(());
        };
        let mut sectors = (first..).zip(saw.iter().zip(known.iter().skip(first as usize)));
        match sectors.find(|(_, (now, then))| **now != UNSEEN && now != then) {
            None => Ok(()),
            Some((sector, (now, then))) => Err(format!(
                "sector {sector} of {image} held {} at {first_node}, and holds {} at {node}",
                describe(*then),
                describe(*now)
            )),
        }
    }

    /// All nodes went back together: the ids of these images may be given out again.
    pub fn forget(&mut self, is_forgotten: impl Fn(Image) -> bool) {
        self.0.retain(|image, _| !is_forgotten(*image));
    }
}

/// What a sector holds, for people.
pub(super) fn describe(write: u64) -> String {
    match write {
        ZEROES => "zeroes".to_owned(),
        _ => format!("write {write}"),
    }
}
