//! Shows the cluster's settings, and checks changes to them.

use crate::facts::Facts;
use crate::observation::reports;
use crate::rejection::Rejection;
use isthmus_api::{ChangeSettings, ClusterSettings, Observed};
use isthmus_catalog::{Catalog, Command, UpkeepCommand};
use isthmus_control::upkeep::usage::disk_bytes;
use std::ops::RangeInclusive;

const REBUILD_AFTER_SECONDS: RangeInclusive<u32> = 5..=30 * 86_400;
const OVERCOMMIT_PERCENT: RangeInclusive<u32> = 10..=100_000;

/// The present settings.
pub fn shown(catalog: &Catalog, observed: Observed) -> ClusterSettings {
    ClusterSettings {
        rebuild_after_seconds: catalog.upkeep.rebuild_after_seconds.unwrap_or(0),
        overcommit_limit_percent: catalog.upkeep.overcommit_percent_max.unwrap_or(0),
        observed,
    }
}

/// The command that changes them.
///
/// # Errors
/// If a value is out of range.
pub fn change(facts: &Facts, wanted: &ChangeSettings) -> Result<Command, Rejection> {
    let (seconds, percent) = (
        wanted.rebuild_after_seconds,
        wanted.overcommit_limit_percent,
    );
    if seconds.is_some_and(|it| it != 0 && !REBUILD_AFTER_SECONDS.contains(&it)) {
        return Err(Rejection::field(
            "rebuild_after_seconds",
            "use 5 seconds to 30 days, or turn it off",
        ));
    }
    if percent.is_some_and(|it| it != 0 && !OVERCOMMIT_PERCENT.contains(&it)) {
        return Err(Rejection::field(
            "overcommit_limit_percent",
            "use 10 % to 100000 %, or turn it off",
        ));
    }
    Ok(Command::from(UpkeepCommand::Configure {
        rebuild_after_seconds: seconds,
        overcommit_percent_max: percent,
        disk_bytes: disk_bytes(
            &facts.catalog,
            &reports(&facts.catalog, &facts.observations),
        ),
    }))
}
