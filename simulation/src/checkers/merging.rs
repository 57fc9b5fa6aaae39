//! When snapshots are deleted and all is quiet, every replica lets go of their images, and in the end nothing is left to merge.
//!
//! Why it must hold: deleting snapshots is what an operator does about a full disk. Each replica frees the space by itself, from what the
//! catalog says, also after a restart in the middle and without a primary. An image that stayed would have no name to delete it by.

use isthmus_catalog::Catalog;
use isthmus_host::VolumeStatus;

/// What a replica has yet to let go of, in words.
#[must_use]
pub fn left_to_merge(catalog: &Catalog, status: &VolumeStatus) -> Option<String> {
    let (volume, images) = (status.volume, &status.images);
    let mut held = images.held.iter().map(|held| held.snapshot);
    if let Some(snapshot) = held.find(|snapshot| catalog.is_image_dropped(*snapshot, volume)) {
        return Some(format!(
            "holds the deleted image {} of {volume}",
            snapshot.0
        ));
    }
    (images.merging).map(|progress| format!("is merging {volume}: {progress:?}"))
}
