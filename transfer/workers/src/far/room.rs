//! A transfer that does not fit fails before it writes (I22). Undoing it later would leave its space in use.

use crate::seams::Observer;
use isthmus_advice::observation;
use isthmus_api::size;
use isthmus_catalog::Catalog;
use isthmus_control::far::spare_bytes;
use isthmus_engine::{NodeId, VolumeId};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Mutex;

/// Smaller changes are not worth a round of questions. The leader ends any transfer on a disk that is nearly full.
const CHECKED_BYTES_MIN: u64 = 4 << 20;

/// The space for one transfer.
pub struct Room {
    cluster: Arc<dyn Observer>,
    /// By node, without the claims so far. The nodes are asked once.
    spare: Mutex<Option<BTreeMap<NodeId, u64>>>,
}

impl Room {
    pub fn new(cluster: Arc<dyn Observer>) -> Room {
        Room {
            cluster,
            spare: Mutex::default(),
        }
    }

    /// Forgets the claims, because the volumes begin again.
    pub async fn reset(&self) {
        *self.spare.lock().await = None;
    }

    /// Claims space at each replica of the volume. The error names a disk that lacks it.
    pub async fn claim(&self, catalog: &Catalog, id: VolumeId, bytes: u64) -> Result<(), String> {
        let Some(volume) = catalog
            .volumes
            .get(&id)
            .filter(|_| bytes >= CHECKED_BYTES_MIN)
        else {
            return Ok(());
        };
        let mut known = self.spare.lock().await;
        if known.is_none() {
            *known = Some(spare_bytes(
                catalog,
                &observation::reports(catalog, &self.cluster.observe().await),
            ));
        }
        for (node, spare) in known
            .iter_mut()
            .flatten()
            .filter(|it| volume.replicas.contains(it.0))
        {
            *spare = spare.checked_sub(bytes).ok_or_else(|| {
                format!(
                    "the disk of {} is too full: volume {} needs {}, and {} are left; make room there",
                    catalog.node_name(*node), volume.name, size::format(bytes), size::format(*spare)
                )
            })?;
        }
        Ok(())
    }
}
