//! Volumes that may have lost acknowledged writes lately, for `status` (I17).

use crate::facts::Facts;
use crate::rejection::Rejection;
use isthmus_api::{AcknowledgedLosses, ApiError, DataLoss, timestamp};
use isthmus_catalog::{Command, Level, Loss, LossCause, UpkeepCommand, VolumeRecord};
use std::collections::BTreeMap;

/// How long a loss is shown, unless it awaits its acknowledgement. The audit trail keeps it.
const SHOWN_MS: u64 = 24 * 3600 * 1000;
const LISTED_MAX: usize = 100;

/// The newest first.
pub fn recent(facts: &Facts) -> Vec<DataLoss> {
    let losses = facts.catalog.volumes.live().filter_map(|(id, volume)| {
        let loss = volume.loss.as_ref();
        let loss =
            loss.filter(|it| is_recent(facts, it) || unacknowledged(facts, volume).is_some())?;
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

/// The loss that keeps the verdict from OK. Below level 4 it can't be acknowledged, and counts for a day.
pub fn unacknowledged<'a>(facts: &Facts, volume: &'a VolumeRecord) -> Option<&'a Loss> {
    volume
        .unacknowledged_loss()
        .filter(|it| facts.catalog.level >= Level::FOURTH || is_recent(facts, it))
}

/// Acknowledges the losses of these volumes, or of all if none is named.
pub fn acknowledgement(
    facts: &Facts,
    names: &[String],
) -> Result<(Command, AcknowledgedLosses), Rejection> {
    let level = facts.catalog.level;
    if level < Level::FOURTH {
        let error = ApiError::new("this cluster can't record an acknowledgement yet")
            .because(format!("that needs level 4, and it is at level {level}"))
            .next(
                "run domain-ctl upgrade finish; until then, the warning ends a day after the loss",
            );
        return Err(Rejection::conflict(error));
    }
    let chosen: BTreeMap<_, _> = match names {
        [] => facts
            .catalog
            .volumes
            .live()
            .map(|(id, it)| (*id, it))
            .collect(),
        _ => names
            .iter()
            .map(|it| facts.volume_named(it))
            .collect::<Result<_, _>>()?,
    };
    let losses = chosen
        .into_iter()
        .filter_map(|(id, it)| Some(((id, it.unacknowledged_loss()?.at_ms), it.name.clone())));
    let (losses, volumes) = losses.unzip();
    Ok((
        UpkeepCommand::AcknowledgeLosses(losses).into(),
        AcknowledgedLosses { volumes },
    ))
}

fn is_recent(facts: &Facts, loss: &Loss) -> bool {
    facts.now_ms.saturating_sub(loss.at_ms) < SHOWN_MS
}
