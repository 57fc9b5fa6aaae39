//! Keeps the throttles of the volumes that this node has served in step with the catalog.

use isthmus_catalog::{Catalog, Concerned};
use isthmus_engine::VolumeId;
use isthmus_nbd::throttle::{Rates, Throttle};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A throttle lasts as long as its volume, so reconnecting earns no new burst.
#[derive(Default)]
pub struct Throttles(BTreeMap<VolumeId, Arc<Throttle>>);

impl Throttles {
    /// The throttle for a new connection.
    pub fn of(&mut self, catalog: &Catalog, volume: VolumeId) -> Arc<Throttle> {
        let throttle = Arc::clone(self.0.entry(volume).or_default());
        self.update(catalog, volume);
        throttle
    }

    /// Applies changed limits, and forgets erased volumes.
    pub fn on_catalog(&mut self, catalog: &Catalog, concerned: &Concerned) {
        let volumes = match concerned {
            Concerned::Volumes(volumes) => volumes,
            Concerned::All => &self.0.keys().copied().collect(),
        };
        for volume in volumes {
            self.update(catalog, *volume);
        }
    }

    fn update(&mut self, catalog: &Catalog, volume: VolumeId) {
        let Some(throttle) = self.0.get(&volume) else {
            return;
        };
        match catalog.volumes.get(&volume).map(|it| it.io_limits) {
            Some(limits) => throttle.set(Rates {
                iops: limits.iops,
                bytes_per_second: limits.bytes_per_second,
                burst: Duration::from_secs(limits.burst_seconds),
            }),
            None => drop(self.0.remove(&volume)),
        }
    }
}
