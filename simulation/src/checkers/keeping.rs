//! Every replica in the in-sync set has the image of every Ready snapshot, whole.
//!
//! Why it must hold: a cut is noted when it is committed, so every member has its record durably, also where writes are answered before
//! that; and a replica joins the set only when it has copied the images, too. Otherwise a failover would lose snapshots while all says
//! "in sync", and a clone could not be read there.
//!
//! Images may be missing that were asked for before an accepted loss, a forced generation or a rollback. They never differ (`images`).

use super::images::Image;
use isthmus_catalog::{Catalog, Cut};
use isthmus_host::VolumeStatus;
use std::collections::BTreeSet;

/// Which images may be missing.
#[derive(Debug, Default)]
pub struct Keeping {
    known: BTreeSet<Image>,
    excused: BTreeSet<Image>,
}

impl Keeping {
    /// kvdb has committed that an image is to be made.
    pub fn asked(&mut self, image: Image) {
        self.known.insert(image);
    }

    /// These of the images so far may be missing from now on.
    pub fn excuse(&mut self, is_excused: impl Fn(&Image) -> bool) {
        (self.excused).extend(self.known.iter().copied().filter(is_excused));
    }

    /// Whether it may be missing.
    #[must_use]
    pub fn is_excused(&self, image: Image) -> bool {
        self.excused.contains(&image)
    }

    /// A member of the set says what it holds. It may take a moment to hear that the cut is committed, but not a later record.
    ///
    /// # Errors
    /// When the image is not among that.
    pub fn member_says(&self, image: Image, cut: Cut, status: &VolumeStatus) -> Result<(), String> {
        let is_due = status.whole && status.committed > cut.position.seq;
        match is_due && !self.is_excused(image) && !has_whole(status, image) {
            true => Err(format!(
                "is in sync and has committed up to {}, but lacks {image}, cut at {}: it holds {:?}",
                status.committed, cut.position.seq, status.images.held
            )),
            false => Ok(()),
        }
    }
}

/// Whether a replica says that it has all of an image.
#[must_use]
pub fn has_whole(status: &VolumeStatus, image: Image) -> bool {
    (status.images.held.iter()).any(|held| held.snapshot == image.snapshot && held.is_whole)
}

/// The images of all Ready snapshots, also of those that are kept only for clones.
pub fn ready_images(catalog: &Catalog) -> impl Iterator<Item = (Image, Cut)> {
    let ready = (catalog.snapshots.iter()).filter(|(_, record)| record.is_ready());
    ready.flat_map(|(snapshot, record)| {
        record.members.iter().filter_map(|(volume, member)| {
            let (volume, snapshot) = (*volume, *snapshot);
            Some((Image { volume, snapshot }, member.cut?))
        })
    })
}
