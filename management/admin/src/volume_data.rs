//! The handlers that read a range of a snapshot or a backup.
//!
//! That data never changes, so they use this node's own catalog. A mount sends many requests, and none waits for a silent node.

use crate::context::Api;
use crate::errors::HttpError;
use crate::handler::{Call, Handler, Reply};
use isthmus_advice::streams::image_bytes;
use isthmus_api::{ApiError, VolumeData, endpoints};
use isthmus_catalog::Catalog;
use isthmus_engine::{SnapshotId, VolumeId};
use isthmus_transfer::{Image, VolumeError};
use isthmusd_workers::Node;
use isthmusd_workers::repositories::calls;
use isthmusd_workers::transfers::reading::ImageReader;
use std::sync::Arc;
use std::time::Duration;

/// This node may learn of a new snapshot or repository a moment after the client.
const KNOWN_WITHIN: Duration = Duration::from_secs(1);

impl Handler for endpoints::get_snapshot_data {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let Self { name, query } = self;
        check_range(query.offset, query.length)?;
        let (snapshot, volume) = (SnapshotId(query.snapshot_id), VolumeId(query.volume_id));
        let is_there = |catalog: &Catalog| {
            (catalog.snapshots.named(&name)).is_some_and(|(id, it)| {
                id == snapshot && it.is_ready() && it.members.contains_key(&volume)
            })
        };
        let catalog = api.cluster.awaited(KNOWN_WITHIN, &is_there).await;
        if !is_there(&catalog) {
            return Err(HttpError::not_found(format!(
                "snapshot {name:.100} with this ID and volume not found"
            )));
        }
        let bytes = image_bytes(&catalog, snapshot, volume);
        let reader = ImageReader::new(Arc::clone(workers(&api)?), volume, snapshot, bytes);
        let read = reader.read(query.offset, query.length).await;
        read.map(|it| VolumeData::new(&it)).map_err(failure)
    }
}

impl Handler for endpoints::get_backup_data {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let Self { name, query } = self;
        check_range(query.offset, query.length)?;
        let is_there = |catalog: &Catalog| catalog.repositories.contains_key(&name);
        let catalog = api.cluster.awaited(KNOWN_WITHIN, &is_there).await;
        let settings = &catalog.repository(&name)?.settings;
        let read = calls::read_backup(workers(&api)?, &name, settings, query).await;
        read.map_err(failure)
    }
}

fn check_range(offset: u64, length: u64) -> Result<(), HttpError> {
    if !offset.is_multiple_of(VolumeData::BLOCK_BYTES) {
        return Err(HttpError::field("offset", "use a multiple of 4096"));
    }
    if !length.is_multiple_of(VolumeData::BLOCK_BYTES) || length > VolumeData::BYTES_MAX {
        let problem = format!("use a multiple of 4096, up to {}", VolumeData::BYTES_MAX);
        return Err(HttpError::field("length", problem));
    }
    Ok(())
}

fn workers(api: &Api) -> Result<&Arc<Node>, HttpError> {
    let missing = || {
        failure(VolumeError::Unavailable(
            "this node moves no data".to_owned(),
        ))
    };
    api.cluster.workers().ok_or_else(missing)
}

fn failure(error: VolumeError) -> HttpError {
    match error {
        VolumeError::Unavailable(why) => HttpError::unavailable(ApiError::new(why)),
        VolumeError::Failed(why) | VolumeError::NoBase(why) => {
            HttpError::conflict(ApiError::new(why))
        }
    }
}
