//! The content of the snapshots that points and backups are made from, as read directly at a replica.
//!
//! The checkers of a single cluster show that a snapshot equals its volume. Here, every copy must equal that snapshot.

use super::Rule;
use crate::regions::content::{self, Content, GARBAGE};
use crate::regions::world::{Handle, World};
use isthmus_catalog::Catalog;
use isthmus_engine::{Position, SnapshotId, VolumeId};
use isthmus_runtime::{sleep, timeout};
use std::collections::BTreeMap;
use std::time::Duration;

const READ_WITHIN: Duration = Duration::from_secs(2);
const ROUNDS_MAX: usize = 20;

/// One volume's part of a snapshot. A forced generation or a rollback may give ids out again, but with another time or cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Image {
    pub end: usize,
    pub installation: usize,
    pub volume: VolumeId,
    snapshot: SnapshotId,
    created_ms: u64,
    cut: Option<Position>,
}

/// Those that were read before they were deleted.
pub type Images = BTreeMap<Image, Content>;

impl World {
    /// The images of a snapshot in this catalog of a cluster.
    pub fn images_of(&self, end: usize, catalog: &Catalog, snapshot: SnapshotId) -> Vec<Image> {
        let (installation, record) = (
            self.ends[end].installation,
            catalog.snapshots.get(&snapshot),
        );
        let images = record.into_iter().flat_map(|record| {
            let created_ms = record.created_ms;
            (record.members.iter()).map(move |(&volume, member)| Image {
                end,
                installation,
                volume,
                snapshot,
                created_ms,
                cut: member.cut.map(|it| it.position),
            })
        });
        images.collect()
    }

    /// Reads an image that is about to be copied.
    pub(super) fn record_image(&self, image: Image) {
        self.spawn(|world| async move {
            let Some(content) = read(&world, image).await else {
                return;
            };
            if content.contains(&GARBAGE) {
                (world.violate(
                    Rule::PointContent,
                    format!("{image:?} has bytes that nobody wrote"),
                ))
                .await;
            }
            world
                .with(move |it| _ = it.checkers.images.insert(image, content))
                .await;
        });
    }
}

/// Tries all replicas for a while. None if the image is deleted, or none shows it.
pub async fn read(world: &Handle, image: Image) -> Option<Content> {
    for _ in 0..ROUNDS_MAX {
        let (catalog, bytes) = world.with(move |it| locate(it, image)).await?;
        for node in &catalog.volumes.get(&image.volume)?.replicas {
            let place = (image.end, node.0 as usize - 1);
            let read = content::read(world, place, (image.volume, Some(image.snapshot)), bytes);
            if let Ok(Some(content)) = timeout(READ_WITHIN, read).await {
                return world
                    .with(move |it| locate(it, image))
                    .await
                    .map(|_| content);
            }
        }
        sleep(READ_WITHIN / 4).await;
    }
    None
}

/// The catalog and the image's size, as long as it exists.
pub fn locate(world: &mut World, image: Image) -> Option<(std::sync::Arc<Catalog>, u64)> {
    let catalog = world.catalog(image.end);
    let record = catalog.snapshots.get(&image.snapshot)?;
    let is_same = world.ends[image.end].installation == image.installation
        && record.created_ms == image.created_ms;
    let cut = record.members.get(&image.volume)?.cut?;
    (is_same && image.cut == Some(cut.position) && !record.is_deleted)
        .then(|| (catalog.clone(), cut.bytes))
}
