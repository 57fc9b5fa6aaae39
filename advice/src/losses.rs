//! Volumes that may have lost acknowledged writes lately, for `status` (I17).

use crate::facts::Facts;
use isthmus_api::{DataLoss, timestamp};
use isthmus_catalog::LossCause;

/// How long a loss is shown. The audit trail keeps it.
const SHOWN_MS: u64 = 24 * 3600 * 1000;
const LISTED_MAX: usize = 100;

/// The newest first.
pub fn recent(facts: &Facts) -> Vec<DataLoss> {
    let losses = facts.catalog.volumes.live().filter_map(|(id, volume)| {
        let loss = volume.loss.as_ref();
        let loss = loss.filter(|it| facts.now_ms.saturating_sub(it.at_ms) < SHOWN_MS)?;
        let mut text = facts.catalog.describe_loss(*id)?;
        if let LossCause::Accepted {
            unprotected_since_ms: Some(since_ms),
        } = loss.cause
        {
            text += &format!("; out of sync since {}", timestamp::to_the_second(since_ms));
        }
        Some(DataLoss {
            volume: volume.name.clone(),
            at_ms: loss.at_ms,
            text,
        })
    });
    let mut losses = Vec::from_iter(losses);
    losses.sort_by_key(|loss| std::cmp::Reverse(loss.at_ms));
    losses.truncate(LISTED_MAX);
    losses
}
