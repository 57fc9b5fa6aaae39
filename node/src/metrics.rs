//! What a node tells Prometheus about itself and its replicas.
//!
//! What happens often (clients' requests, journal writes) is counted by the host, in plain integers on its own thread, and copied out a part
//! at a time when somebody asks. What happens rarely (commands for kvdb) goes through the `metrics` facade into one recorder for the process.
//! Each page is made from a recorder of its own, so that what is gone (a deleted volume) is gone from the next page; decision 20 has the why.
//!
//! The page is bounded: so many volumes have series of their own, the others are counted together; and it is made once a second at most,
//! whoever asks.
//!
//! Reading order: [`crate::series`] (every series there is), [`crate::counters`], [`sample`] (what is known now), `totals` (counters that never fall), [`page`] (its text), [`listener`].

pub mod backups;
mod far;
pub mod listener;
pub mod page;
pub mod sample;
mod totals;

#[cfg(test)]
mod tests;

use crate::own_state::OwnState;
use metrics_exporter_prometheus::PrometheusHandle;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;
use totals::Totals;

/// A page serves whoever asks within so long.
const KEPT_FOR: Duration = Duration::from_secs(1);

/// Makes the page.
pub struct Metrics {
    own: Arc<OwnState>,
    events: PrometheusHandle,
    /// Volumes with series of their own.
    volumes_max: usize,
    last: Mutex<Option<(Instant, Arc<str>)>>,
    totals: Mutex<Totals>,
}

impl Metrics {
    /// Of this node.
    pub fn new(own: Arc<OwnState>, events: PrometheusHandle, volumes_max: usize) -> Metrics {
        Metrics {
            own,
            events,
            volumes_max,
            last: Mutex::new(None),
            totals: Mutex::default(),
        }
    }

    /// What is known now, in Prometheus's text format.
    pub async fn page(&self) -> Arc<str> {
        // One at a time: who comes meanwhile gets the same page.
        let mut last = self.last.lock().await;
        if let Some((_, page)) = last.as_ref().filter(|(made, _)| made.elapsed() < KEPT_FOR) {
            return Arc::clone(page);
        }
        let mut totals = self.totals.lock().await;
        let counted = |volume, label: &str, row: &mut sample::Row| totals.count(volume, label, row);
        let mut sample = sample::take(&self.own, self.volumes_max, counted).await;
        totals.finish(&self.own.kvdb.catalog(), &mut sample.rows);
        let events = self.events.clone();
        let text =
            tokio::task::spawn_blocking(move || page::text(&sample) + &events.render()).await;
        let page: Arc<str> = text.unwrap_or_default().into();
        *last = Some((Instant::now(), Arc::clone(&page)));
        page
    }
}
