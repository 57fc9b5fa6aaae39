//! Turns an operator's settings for a peer or a protection into the catalog's.

use crate::observation::Observations;
use crate::rejection::Rejection;
use isthmus_api::{self as api, ApiError};
use isthmus_catalog::{
    Catalog, Contact, Keep, Pace, PeerChange, PeerLimit, ProtectionPlan, Refusal, Subjects,
};
use isthmus_control::schedules::{Calendar, subjects};
use isthmus_engine::{NodeId, VolumeId};
use std::collections::BTreeSet;

const KEEP_USUAL: u16 = 2;
const KEEP_REMOTE_USUAL: u16 = 24;

/// The plan with the given settings, and otherwise the earlier ones or the defaults.
///
/// # Errors
/// A setting is missing or invalid.
pub fn protection(
    catalog: &Catalog,
    wanted: api::ProtectionPlan,
    old: Option<&ProtectionPlan>,
    now_ms: u64,
) -> Result<ProtectionPlan, Rejection> {
    let wrong = |problem: String| Rejection::field("the protection", problem);
    let pace = match (old, wanted.every_seconds, wanted.cron) {
        (Some(old), None, None) => old.pace.clone(),
        (_, every_seconds, cron) => crate::schedules::plan::pace(every_seconds, cron)?,
    };
    let zone = wanted.time_zone.as_deref().or(old.map(|it| &*it.time_zone));
    let calendar = Calendar::new(&pace, zone.unwrap_or("UTC")).map_err(wrong)?;
    if calendar.next_after(now_ms).is_none() {
        return Err(wrong(
            "it would never take a point: no month has such a day".to_owned(),
        ));
    }
    let subjects = match (wanted.volumes.is_empty(), wanted.selector, old) {
        (false, None, _) => Subjects::Named(wanted.volumes.into_iter().collect()),
        (true, Some(selector), _) => Subjects::Selected(selector),
        (true, None, Some(old)) => old.subjects.clone(),
        _ => return Err(wrong("give either volumes or a selector".to_owned())),
    };
    let lacking = subjects::find(catalog, &subjects).map_err(wrong)?.lacking;
    if let Some(name) = lacking
        .first()
        .filter(|_| old.is_none_or(|it| it.subjects != subjects))
    {
        return Err(Rejection::not_found(format!(
            "volume {name:.63} does not exist"
        )));
    }
    Ok(ProtectionPlan {
        pace,
        time_zone: calendar.zone_name().to_owned(),
        subjects,
        keep: wanted.keep.or(old.map(|it| it.keep)).unwrap_or(KEEP_USUAL),
        keep_remote: (wanted.keep_remote.or(old.map(|it| it.keep_remote)))
            .unwrap_or(KEEP_REMOTE_USUAL),
        rpo_ms_max: (wanted.rpo_target_seconds.map(|it| it.saturating_mul(1000)))
            .or(old.and_then(|it| it.rpo_ms_max)),
    })
}

/// Takes the hourly to monthly keep rules out of the settings. None if they name no such rule.
pub fn take_keep_rules(wanted: &mut api::ProtectionPlan, old: Keep) -> Option<Keep> {
    let given = [
        &mut wanted.keep_hourly,
        &mut wanted.keep_daily,
        &mut wanted.keep_weekly,
        &mut wanted.keep_monthly,
    ]
    .map(Option::take);
    let [hourly, daily, weekly, monthly] = given;
    given.iter().any(Option::is_some).then(|| Keep {
        last: 0,
        hourly: hourly.unwrap_or(old.hourly),
        daily: daily.unwrap_or(old.daily),
        weekly: weekly.unwrap_or(old.weekly),
        monthly: monthly.unwrap_or(old.monthly),
    })
}

/// The volumes that a new protection begins with.
///
/// # Errors
/// One of them would be left out.
pub fn first_volumes(
    catalog: &Catalog,
    name: &str,
    plan: &ProtectionPlan,
) -> Result<BTreeSet<VolumeId>, Rejection> {
    match isthmus_control::far::group(catalog, name, &plan.subjects) {
        (volumes, None) => Ok(volumes),
        (_, Some(why)) => Err(Rejection::conflict(
            ApiError::new(format!("protection {name:.63} was not created")).because(why),
        )),
    }
}

/// The change of a peer.
///
/// # Errors
/// The time zone is unknown.
pub fn peer(wanted: api::ChangePeer) -> Result<PeerChange, Rejection> {
    let zone = |name: String| {
        Calendar::new(&Pace::Every { seconds: 1 }, &name).map(|it| it.zone_name().to_owned())
    };
    let limit = |it: api::PeerLimit| PeerLimit {
        minutes: it.minutes,
        bytes_per_second_max: it.bytes_per_second_max,
    };
    Ok(PeerChange {
        limits: wanted.limits.map(|it| it.into_iter().map(limit).collect()),
        time_zone: (wanted.time_zone.map(zone).transpose())
            .map_err(|it| Rejection::field("time_zone", it))?,
        addresses: wanted.addresses.map(trimmed),
        ..rights(wanted.volumes, wanted.min_retention_seconds)
    })
}

/// The rights that a peer gets when it is paired.
#[must_use]
pub fn rights(volumes: Option<Vec<String>>, min_retention_seconds: Option<u64>) -> PeerChange {
    PeerChange {
        volumes,
        retention_ms_min: min_retention_seconds.map(|it| it.saturating_mul(1000)),
        ..PeerChange::default()
    }
}

/// How peers reach this cluster: at the `chosen` addresses, or else at those of its data nodes.
///
/// # Errors
/// There are none, or they are invalid.
pub fn contact(
    catalog: &Catalog,
    observations: &Observations,
    chosen: Vec<String>,
    authority: String,
) -> Result<Contact, Rejection> {
    let is_chosen = !chosen.is_empty();
    let mut nodes = Vec::from_iter(
        observations
            .iter()
            .filter(|(node, _)| catalog.is_data_node(**node)),
    );
    // Each site gets its share of a list that is too long.
    let rank = |node: &NodeId| {
        catalog
            .nodes
            .range(..node)
            .filter(|(_, it)| Some(it.domain) == catalog.domain_of(*node))
            .count()
    };
    nodes.sort_by_key(|(node, _)| rank(node));
    let own = nodes
        .into_iter()
        .filter_map(|(_, it)| it.runtime.as_ref()?.https_url.clone());
    let addresses = trimmed(match is_chosen {
        true => chosen,
        false => own.take(isthmus_catalog::Far::LIST_MAX).collect(),
    });
    if addresses.is_empty() {
        let error = ApiError::new("peers can't reach this cluster")
            .because("none of its data nodes serves HTTPS");
        return Err(Rejection::conflict(error.next(
            "set listen.https in their configuration, and restart them one at a time",
        )));
    }
    Contact::check_addresses(&addresses)?;
    Ok(Contact {
        addresses,
        is_chosen,
        authority,
    })
}

/// Refuses at a node that holds neither data nor the keys of secrets, and at one whose domain is not active (I8).
///
/// # Errors
/// 503, so that a client tries its next node.
pub fn check_node(catalog: &Catalog, node: NodeId) -> Result<(), Rejection> {
    crate::jobs::check_level(catalog)?;
    if catalog.is_data_node(node) && catalog.in_active_domain(node) {
        return Ok(());
    }
    let error = ApiError::new(format!(
        "node {} can't handle requests about peers",
        catalog.node_name(node)
    ));
    Err(Rejection::unavailable(
        error
            .because("it is not a data node in an active domain")
            .next("choose such a node with --api"),
    ))
}

/// Refuses a protection that is not shared with the cluster of this id, as if it did not exist.
///
/// # Errors
/// 404.
pub fn check_shared(catalog: &Catalog, name: &str, peer: u64) -> Result<(), Rejection> {
    match catalog.protection(name)?.peer == peer {
        true => Ok(()),
        false => Err(Refusal::UnknownProtection(name.to_owned()).into()),
    }
}

fn trimmed(addresses: Vec<String>) -> Vec<String> {
    (addresses
        .iter()
        .map(|it| it.trim().trim_end_matches('/').to_owned()))
    .collect()
}
