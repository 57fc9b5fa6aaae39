//! An image is its volume at one moment: it holds every write that was acknowledged before the snapshot was asked for, and none that began
//! after its cut was noted in kvdb (which is before it is Ready).
//!
//! Why it must hold: a primary orders the cut when it has seen the snapshot in the catalog, so after all that was acknowledged by then; and it
//! notes the cut when that is committed, so every later write follows it in every log.
//!
//! How it is checked: the image is one more read of the whole volume, which lasts from the one commit to the other (`sectors`).

use super::images::{Image, Images};
use super::{Kind, NEVER, Operation, Stamp};
use isthmus_engine::VolumeId;
use std::collections::BTreeMap;

/// Added to a snapshot's id, this is the number of the read that stands for its images. No client's number is as high.
pub const IMAGE_READS_FROM: u64 = 1_000_000_000;

/// Whether an operation stands for an image.
pub fn is_image(operation: &Operation) -> bool {
    operation.kind == Kind::Read && operation.number >= IMAGE_READS_FROM
}

/// When each image was asked for, and when its cut was noted.
#[derive(Debug, Default)]
pub struct Moments(BTreeMap<Image, (Stamp, Stamp)>);

impl Moments {
    /// kvdb has committed that an image is to be made.
    pub fn asked(&mut self, now: Stamp, image: Image) {
        self.0.entry(image).or_insert((now, NEVER));
    }

    /// kvdb has committed its cut; a second time, if a forced generation has forgotten the first.
    pub fn cut(&mut self, now: Stamp, image: Image) {
        if let Some((_, cut)) = self.0.get_mut(&image) {
            *cut = now;
        }
    }

    /// All nodes went back together: the ids of these images may be given out again.
    pub fn forget(&mut self, is_forgotten: impl Fn(Image) -> bool) {
        self.0.retain(|image, _| !is_forgotten(*image));
    }

    /// The reads that stand for a volume's images.
    pub fn reads(&self, volume: VolumeId, images: &Images) -> Vec<Operation> {
        let of_volume = self.0.iter().filter(|(image, _)| image.volume == volume);
        let reads = of_volume.filter_map(|(image, (asked, cut))| {
            let content = images.content(*image)?;
            let number = IMAGE_READS_FROM + image.snapshot.0;
            let mut read = Operation::new(number, volume, Kind::Read, 0, content.len() as u64);
            (read.begun, read.done, read.saw) = (*asked, *cut, content.to_vec());
            Some(read)
        });
        reads.collect()
    }
}
