//! What is wrong with a protection, and what to do about it.

use super::unproven;
use crate::facts::Facts;
use crate::observation::Observations;
use isthmus_api::{Protection, ProtectionProblem, size, timestamp};
use isthmus_catalog::{Catalog, Membership, ProtectionRecord, Relation, Role};

/// A change of the roles that takes longer than this is reported.
const CHANGE_MS_MAX: u64 = 30_000;
/// By this time after a failover, a lost source is usually recorded as unreachable.
const UNHEARD_MS_MAX: u64 = 20_000;

/// The problems, worst first. `shown` has the figures.
pub(super) fn find(
    facts: &Facts,
    record: &ProtectionRecord,
    shown: &Protection,
) -> Vec<ProtectionProblem> {
    let (catalog, name) = (&*facts.whole_catalog, &shown.name);
    let mut problems =
        Vec::from_iter(
            of_roles(facts, record, name).map(|(reason, next)| ProtectionProblem {
                critical: true,
                reason,
                next,
            }),
        );
    problems.extend(of_unheard_failover(facts, record, name));
    let mut warn = |reason: String, next: String| {
        problems.push(ProtectionProblem {
            critical: false,
            reason,
            next,
        })
    };
    let describe = format!("see domain-ctl describe protection {name} at both ends");
    match catalog.far.peer_with_id(record.peer) {
        None => warn(
            "its peer was removed, so nothing is copied".to_owned(),
            format!(
                "pair with that cluster again, or run domain-ctl delete protection {name}; its volumes and points stay"
            ),
        ),
        Some((peer, it)) => {
            if let Some((since_ms, why)) = &it.unreachable {
                let lost = match record.standing.role {
                    Role::Receiver => {
                        format!("; if it is lost, run domain-ctl failover protection {name}")
                    }
                    _ => String::new(),
                };
                warn(
                    format!(
                        "peer {peer} has been unreachable since {}: {why}",
                        timestamp::to_the_second(*since_ms)
                    ),
                    format!("check that cluster and the link{lost}"),
                );
            }
        }
    }
    match (&record.refusal, &record.heard) {
        (Some(why), None) => warn(
            format!("the peer does not receive it: {why}"),
            format!("correct that, or run domain-ctl delete protection {name}"),
        ),
        (Some(why), Some(_)) => warn(
            why.clone(),
            format!(
                "correct that and relocate again, or run domain-ctl relocate protection {name} --cancel"
            ),
        ),
        (None, None) if !record.standing.role.sends() => warn(
            "the peer no longer has it".to_owned(),
            format!(
                "if the source has lost its data, run domain-ctl failover protection {name}; domain-ctl delete protection {name} makes the copies ordinary volumes"
            ),
        ),
        (None, _) => {}
    }
    if record.request.is_some()
        && record
            .heard
            .as_ref()
            .is_some_and(|it| it.standing.role == Role::Source)
    {
        warn(
            "the source has not begun the relocation that was asked for here".to_owned(),
            format!(
                "wait, and check that it reaches this cluster; or run domain-ctl relocate protection {name} --cancel"
            ),
        );
    }
    if record.is_suspended() {
        let place = if record.details.options.is_suspended {
            "here"
        } else {
            "at the peer"
        };
        warn(
            "it is suspended, so nothing is copied".to_owned(),
            format!("run domain-ctl resume protection {name} {place}"),
        );
    }
    for id in record
        .volumes(Membership::Current)
        .filter(|it| catalog.is_unproven_copy(*it))
    {
        let copy = &catalog.volumes[&id].name;
        warn(
            format!("its copy {copy} has no chosen replica, so no point can arrive"),
            unproven::next_step(
                name,
                record.standing.role,
                copy,
                catalog.may_delete_copy(id),
            ),
        );
    }
    if let Some(why) = catalog.describe_newest_flaw(record) {
        warn(
            why,
            "it is fetched again while the source answers; check this cluster's disks".to_owned(),
        );
    }
    for id in record
        .volumes(Membership::Former)
        .filter(|it| catalog.is_stranded_copy(*it))
    {
        let copy = &catalog.volumes[&id].name;
        warn(
            format!("only an inactive site has its former copy {copy}"),
            format!("if that site will not return, run domain-ctl delete volume {copy}"),
        );
    }
    for why in record.details.cut_failure.iter().chain(&record.problem) {
        warn(why.clone(), describe.clone());
    }
    if let Some(why) = record.heard.as_ref().and_then(|it| it.problem.as_ref()) {
        warn(format!("at the peer, {why}"), describe.clone());
    }
    if let Some(transfer) = record.transfer.filter(|it| {
        catalog
            .jobs
            .get(it.job)
            .is_some_and(|it| it.blocked_since_ms.is_some())
    }) {
        let why = worker_report(catalog, &facts.observations, record)
            .and_then(|it| it.obstacle.as_deref());
        warn(
            format!(
                "its transfer is blocked: {}",
                why.unwrap_or("it makes no progress")
            ),
            format!("see domain-ctl describe job {}", transfer.job),
        );
    }
    if let Some((reason, next)) = of_rpo(record, shown, facts.now_ms) {
        warn(reason, next.unwrap_or(describe));
    }
    problems
}

/// Volumes are out of service, or both ends serve them.
fn of_roles(facts: &Facts, record: &ProtectionRecord, name: &str) -> Option<(String, String)> {
    let theirs = record
        .peer_state()
        .map(|(it, relation)| (it.standing.role, relation));
    let is_late = facts.now_ms.saturating_sub(record.role_since_ms) > CHANGE_MS_MAX;
    let (reverse, failover) = (
        format!("domain-ctl reverse protection {name}"),
        format!("domain-ctl failover protection {name}"),
    );
    let (reason, next) = match (record.standing.role, theirs) {
        (Role::Source, _) if record.is_doubted => (
            "its volumes take no clients until the peer confirms that this cluster is still the source",
            format!(
                "wait for the peer; if it is lost and has not taken over, run domain-ctl confirm protection {name}"
            ),
        ),
        (Role::Source, Some((role, Relation::Diverged | Relation::Same))) if role.sends() => (
            "both clusters serve its volumes, and their contents are diverging",
            format!(
                "choose one, and run {reverse} at the other; its writes are kept as a snapshot"
            ),
        ),
        (Role::Superseded, _) => (
            "the peer has failed over, so its volumes take no clients here, and have no far copy",
            format!("run {reverse} here; to keep this cluster's content instead, run {failover}"),
        ),
        (Role::Relocating { .. }, _) if is_late && record.is_demoted => (
            "this cluster was demoted, and the peer has not been promoted",
            format!(
                "promote the peer, or run domain-ctl relocate protection {name}; to serve here again, add --cancel"
            ),
        ),
        (Role::Relocating { .. }, _) if is_late => (
            "its volumes take no clients until the peer has the last point",
            format!("wait, or run domain-ctl relocate protection {name} --cancel"),
        ),
        (Role::HandedOver { .. }, _) if is_late => (
            "this cluster has given up its role, and has not heard that the peer has taken it",
            format!("check the peer; if it is lost or can't take the role, run {failover} here"),
        ),
        (Role::FailingOver { .. }, _) if is_late => (
            "its failover has not finished",
            "see domain-ctl get jobs".to_owned(),
        ),
        (Role::Receiver, Some((Role::Receiver | Role::Superseded, _))) if is_late => (
            "neither cluster is its source",
            format!("run {failover} at the cluster whose content you want to keep"),
        ),
        _ => return None,
    };
    Some((reason.to_owned(), next))
}

/// The peer answers, and takes itself for the source although this end has failed over.
fn of_unheard_failover(
    facts: &Facts,
    record: &ProtectionRecord,
    name: &str,
) -> Option<ProtectionProblem> {
    let ((theirs, relation), (_, peer)) = (
        record.peer_state()?,
        facts.catalog.far.peer_with_id(record.peer)?,
    );
    let both_serve = record.serves() && theirs.standing.role == Role::Source && !theirs.is_doubted;
    (both_serve && relation == Relation::Ahead && peer.unreachable.is_none()).then(|| ProtectionProblem {
        critical: facts.now_ms.saturating_sub(record.role_since_ms) > UNHEARD_MS_MAX,
        reason: "the peer has not heard of the failover, so both clusters may serve its volumes".to_owned(),
        next: format!("stop the applications there, let it reach this cluster, and run domain-ctl reverse protection {name} there"),
    })
}

fn of_rpo(
    record: &ProtectionRecord,
    shown: &Protection,
    now_ms: u64,
) -> Option<(String, Option<String>)> {
    let target_ms = shown.plan.rpo_target_seconds?.saturating_mul(1000);
    let target = timestamp::age(target_ms, 0);
    let peer_role = record.heard.as_ref().map(|it| it.standing.role);
    let reason = match shown.rpo_ms {
        _ if record.standing.role == Role::Superseded => return None,
        _ if record.serves() && peer_role == Some(Role::Superseded) => {
            let next = format!(
                "run domain-ctl reverse protection {} at the old source",
                shown.name
            );
            return Some((
                "its volumes have no far copy since the failover".to_owned(),
                Some(next),
            ));
        }
        Some(rpo_ms) if rpo_ms > target_ms => format!(
            "its newest point at the receiver is {} old, and the target is {target}",
            timestamp::age(rpo_ms, 0)
        ),
        None if shown.far_point.is_some() => {
            "its RPO is unknown, because its newest point is dated in the future: check the clocks"
                .to_owned()
        }
        None if now_ms.saturating_sub(record.role_since_ms) > target_ms.min(600_000) => {
            "no point is known to have arrived yet, so its RPO is unknown".to_owned()
        }
        _ => return None,
    };
    let rates = shown.needed_bytes_per_second.zip(shown.last_transfer);
    let next = rates.map(|(needed, last)| {
        format!(
            "its schedule needs about {}/s, and the last transfer got {}/s: raise the limit or the link's bandwidth, or choose a higher target with --rpo",
            size::format(needed),
            size::format(last.bytes.saturating_mul(1000) / last.took_ms.max(1))
        )
    });
    Some((reason, next))
}

pub(super) fn worker_report<'a>(
    catalog: &Catalog,
    observations: &'a Observations,
    record: &ProtectionRecord,
) -> Option<&'a crate::telemetry::TransferTelemetry> {
    let id = record.transfer?.job;
    let job = catalog.jobs.get(id)?;
    let mut transfers = observations.get(&job.worker?)?.said()?.transfers.iter();
    transfers.find(|it| (it.job, it.fence) == (id.0, job.fence))
}
