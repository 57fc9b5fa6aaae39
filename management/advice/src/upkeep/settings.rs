//! Shows the cluster's settings, and checks changes to them.

use crate::facts::Facts;
use crate::observation::reports;
use crate::rejection::{Rejection, Unavailable};
use isthmus_api::{
    ApiError, ChangeSettings, ClusterSettings, FailoverChoice, FailoverPolicy, FailoverSettings,
};
use isthmus_catalog::{Command, DomainRole, Level, UpkeepCommand};
use isthmus_control::upkeep::usage::disk_bytes;
use isthmus_engine::NodeId;
use std::ops::RangeInclusive;

const REBUILD_AFTER_SECONDS: RangeInclusive<u32> = 5..=30 * 86_400;
const OVERCOMMIT_PERCENT: RangeInclusive<u32> = 10..=100_000;
/// The same as for `failover.after_ms` in a node's configuration.
const FAILOVER_AFTER_SECONDS: RangeInclusive<u32> = 3..=3600;

/// The present settings.
pub fn shown(facts: &Facts) -> ClusterSettings {
    let catalog = &facts.catalog;
    ClusterSettings {
        rebuild_after_seconds: catalog.upkeep.rebuild_after_seconds.unwrap_or(0),
        overcommit_limit_percent: catalog.upkeep.overcommit_percent_max.unwrap_or(0),
        failover: failover(facts),
        observed: facts.observed(),
    }
}

/// The failover policy that applies; none if that depends on a node that does not tell.
pub fn failover(facts: &Facts) -> Option<FailoverSettings> {
    if let Some(it) = facts.catalog.upkeep.failover {
        return Some(FailoverSettings {
            policy: FailoverPolicy {
                automatic: it.is_automatic,
                after_ms: it.after_ms,
                auto_activate: it.auto_activate,
            },
            from_configuration: false,
            differing_nodes: Vec::new(),
        });
    }
    let configured = |node: NodeId| facts.observations.get(&node)?.said()?.failover;
    let policy = configured(facts.kvdb.leader.map_or(facts.this_node, NodeId))?;
    let differs = |other: FailoverPolicy| (other.automatic || policy.automatic) && other != policy;
    let differing = (facts.catalog.nodes.iter())
        .filter(|(id, node)| !node.is_diskless && configured(**id).is_some_and(differs));
    Some(FailoverSettings {
        policy,
        from_configuration: true,
        differing_nodes: differing.map(|(_, node)| node.name.clone()).collect(),
    })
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
    let disk_bytes = disk_bytes(
        &facts.catalog,
        &reports(&facts.catalog, &facts.observations),
    );
    let has_details = wanted.failover_after_seconds.is_some() || wanted.auto_activate.is_some();
    let failover = match wanted.failover {
        None if !has_details => {
            return Ok(Command::from(UpkeepCommand::Configure {
                rebuild_after_seconds: seconds,
                overcommit_percent_max: percent,
                disk_bytes,
            }));
        }
        _ if facts.catalog.level < Level::FOURTH => {
            let error = ApiError::new("the failover policy is not a cluster setting yet")
                .because("that needs level 4")
                .next("upgrade all nodes, then run domain-ctl upgrade finish");
            return Err(Rejection::conflict(error));
        }
        Some(FailoverChoice::Configuration) if !has_details => None,
        _ => Some(new_policy(facts, wanted, has_details)?),
    };
    Ok(Command::from(UpkeepCommand::ConfigureWithFailover {
        rebuild_after_seconds: seconds,
        overcommit_percent_max: percent,
        disk_bytes,
        failover,
    }))
}

/// The values that are not given stay as they apply now.
fn new_policy(
    facts: &Facts,
    wanted: &ChangeSettings,
    has_details: bool,
) -> Result<isthmus_catalog::FailoverPolicy, Rejection> {
    let present = failover(facts).filter(|_| facts.confirmed).ok_or_else(|| {
        Unavailable(
            "the present failover policy is unknown, because kvdb's leader does not answer"
                .to_owned(),
        )
    })?;
    let present = present.policy;
    let is_automatic =
        (wanted.failover).map_or(present.automatic, |it| it == FailoverChoice::Automatic);
    if has_details && !is_automatic {
        return Err(Rejection::field(
            "failover",
            "a delay and automatic activation apply only to the policy automatic: set that too",
        ));
    }
    let seconds = wanted.failover_after_seconds;
    if seconds.is_some_and(|it| !FAILOVER_AFTER_SECONDS.contains(&it)) {
        return Err(Rejection::field(
            "failover_after_seconds",
            "use 3 seconds to 1 hour",
        ));
    }
    let has_witness = (facts.catalog.domains.iter()).any(|(id, it)| {
        it.role == DomainRole::Witness && facts.catalog.nodes_with_store(*id).next().is_some()
    });
    if is_automatic && !has_witness {
        let error = ApiError::new("this cluster can't fail over automatically")
            .because("it has no witness to decide which site is lost")
            .next("add a witness first");
        return Err(Rejection::conflict(error));
    }
    Ok(isthmus_catalog::FailoverPolicy {
        is_automatic,
        after_ms: seconds.map_or(present.after_ms, |it| u64::from(it) * 1000),
        auto_activate: wanted.auto_activate.unwrap_or(present.auto_activate),
    })
}
