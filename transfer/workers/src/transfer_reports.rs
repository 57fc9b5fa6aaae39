//! The jobs that this node works on, as it reports them to its peers.

use isthmus_advice::telemetry::TransferTelemetry;
use isthmus_catalog::JobId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// All of them, by job and fencing number. Clones share the list.
#[derive(Clone, Default)]
pub struct Transfers(Arc<Mutex<BTreeMap<(JobId, u64), TransferTelemetry>>>);

/// One of them. It is reported until this is dropped.
pub struct Transfer(Transfers, (JobId, u64));

impl Transfers {
    /// Starts reporting a job.
    pub fn begin(&self, job: JobId, fence: u64) -> Transfer {
        let telemetry = TransferTelemetry {
            job: job.0,
            fence,
            ..TransferTelemetry::default()
        };
        self.0.lock().insert((job, fence), telemetry);
        Transfer(self.clone(), (job, fence))
    }

    /// Their present state.
    pub fn list(&self) -> Vec<TransferTelemetry> {
        self.0.lock().values().cloned().collect()
    }
}

impl Transfer {
    /// Changes what is reported.
    pub fn update(&self, change: impl FnOnce(&mut TransferTelemetry)) {
        let Transfer(Transfers(all), key) = self;
        all.lock().get_mut(key).map(change);
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        let Transfer(Transfers(all), key) = self;
        all.lock().remove(key);
    }
}
