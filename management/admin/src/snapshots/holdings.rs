//! Which images the nodes hold, as they say themselves.

use crate::access::{ClusterAccess, ImageAnswer, ImageQuestion};
use crate::errors::HttpError;
use isthmus_advice::snapshots::held::Holdings;
use isthmus_api::ApiError;
use isthmus_catalog::Catalog;
use isthmus_engine::{NodeId, SnapshotId, VolumeId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// A secondary has a new image only once it hears that the cut is committed.
pub const ARRIVES_WITHIN: Duration = Duration::from_secs(2);
pub const LOOK_PERIOD: Duration = Duration::from_millis(10);

/// Asks each of these nodes about its volumes, all at once.
pub async fn gather(
    cluster: &Arc<dyn ClusterAccess>,
    catalog: &Catalog,
    wanted: BTreeMap<NodeId, Vec<VolumeId>>,
) -> Holdings {
    let mut asked = JoinSet::new();
    for (node, volumes) in wanted {
        let (cluster, pages) = (Arc::clone(cluster), pages(catalog, volumes));
        asked.spawn(async move {
            let mut images = Vec::new();
            for page in pages {
                let answer = cluster.about_images(node, ImageQuestion::Held(page));
                let ImageAnswer::Held(held) = answer.await? else {
                    return None;
                };
                images.extend(held);
            }
            Some((node, images))
        });
    }
    asked.join_all().await.into_iter().flatten().collect()
}

/// Refuses to build on an image unless every in-sync replica that answers has it, and one does.
pub async fn check_held(
    cluster: &Arc<dyn ClusterAccess>,
    catalog: &Catalog,
    (volume, snapshot): (VolumeId, SnapshotId),
    error: ApiError,
) -> Result<(), HttpError> {
    let members = catalog.volumes.get(&volume).map(|it| &it.in_sync);
    let members = Vec::from_iter(members.into_iter().flatten().map(|it| it.node));
    let name = catalog.snapshots.get(&snapshot).map_or("", |it| &it.name);
    let begun = Instant::now();
    loop {
        let wanted = members.iter().map(|node| (*node, vec![volume])).collect();
        let holdings = gather(cluster, catalog, wanted).await;
        let Some(reason) = holdings.shortfall(catalog, volume, snapshot) else {
            return Ok(());
        };
        if begun.elapsed() >= ARRIVES_WITHIN {
            let next = format!("see domain-ctl describe snapshot {name}");
            return Err(HttpError::conflict(error.because(reason).next(next)));
        }
        sleep(LOOK_PERIOD).await;
    }
}

/// The volumes in groups, so that no answer has too many images.
fn pages(catalog: &Catalog, volumes: Vec<VolumeId>) -> Vec<Vec<VolumeId>> {
    let (mut pages, mut room) = (Vec::<Vec<VolumeId>>::new(), 0);
    for volume in volumes {
        let images = catalog.snapshots.of(volume).count().max(1);
        match pages.last_mut() {
            Some(page) if images <= room => page.push(volume),
            _ => {
                pages.push(vec![volume]);
                room = ImageQuestion::IMAGES_MAX;
            }
        }
        room = room.saturating_sub(images);
    }
    pages
}
