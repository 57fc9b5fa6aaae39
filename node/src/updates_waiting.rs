//! What each domain update in progress waits for: the leader shows it to operators.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// By the update's name.
#[derive(Clone, Debug, Default)]
pub struct UpdatesWaiting(Arc<Mutex<BTreeMap<String, String>>>);

impl UpdatesWaiting {
    /// A copy of what is waited for.
    pub fn list(&self) -> Vec<(String, String)> {
        self.0.lock().clone().into_iter().collect()
    }

    /// These wait now, and no others.
    pub fn set(&self, now: &BTreeMap<String, String>) {
        let before = std::mem::replace(&mut *self.0.lock(), now.clone());
        for (update, waits) in now.iter().filter(|(name, _)| !before.contains_key(*name)) {
            tracing::info!(update, waits, "domain update in progress");
        }
    }
}
