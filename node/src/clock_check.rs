//! Compares this machine's wall clock with those of the other nodes, so that a wrong one expires no token early or late.
//!
//! The catalog's agreed time is too coarse for that: it can be an hour old.

use isthmus_advice::observation::reports;
use isthmus_control::time::{SKEW_MS, passed_ms};
use isthmusd_admin::access::ClusterAccess;
use isthmusd_data_path::clock;
use isthmusd_data_path::pages::Span;
use std::sync::Arc;
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(1);
/// While most nodes are silent, the pause doubles up to this.
const RETRY_MAX: Duration = Duration::from_secs(8);

/// Asks the nodes at the start, when the clock is set, and when the cluster agrees on a new time. Runs until it is dropped.
pub async fn run(cluster: Arc<dyn ClusterAccess>) {
    let (mut compared, mut pause) = (None::<(u64, i64)>, PERIOD);
    loop {
        let catalog = cluster.local();
        let (agreed_ms, booted_ms) = (
            catalog.access.agreed_ms,
            difference(clock::now_ms(), clock::now().0 / 1_000_000),
        );
        if compared
            .take_if(|(_, then)| then.abs_diff(booted_ms) > SKEW_MS)
            .is_some()
        {
            clock::correct_by(0);
        }
        if agreed_ms > 0 && compared.is_none_or(|(then, _)| then != agreed_ms) {
            let observations = cluster.observe_some(Span::NONE).await;
            pause = RETRY_MAX.min(pause * 2);
            if let Some(passed_ms) = passed_ms(&catalog, &reports(&catalog, &observations)) {
                let error_ms = difference(passed_ms, clock::now_ms());
                clock::correct_by(if error_ms.unsigned_abs() > SKEW_MS {
                    error_ms
                } else {
                    0
                });
                (compared, pause) = (Some((agreed_ms, booted_ms)), PERIOD);
            }
        }
        tokio::time::sleep(isthmus_kvdb::to_beat(pause)).await;
    }
}

fn difference(one_ms: u64, other_ms: u64) -> i64 {
    one_ms.wrapping_sub(other_ms).cast_signed()
}
