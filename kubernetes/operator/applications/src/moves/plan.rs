//! The plan of a failover or failback. Pure: the operator and `--dry-run` gather the facts, and both get their plan here.
//!
//! The plan is an action's [`Progress`], from which [`super::course`] derives the stages.

use super::{Move, refuse};
use isthmus_resources::action::{ActionSpec, ActionType, FarProgress, Progress};
use isthmus_resources::domains::Domains;
use isthmus_resources::schedule::FarStatus;
use isthmus_resources::{Error, MigrationSchedule, marks};

const ACTIVE: &str = "Active";

/// What one of the two Kubernetes clusters knows.
#[derive(Clone, Debug)]
pub struct Facts<'a> {
    /// What is asked for.
    pub spec: &'a ActionSpec,
    /// The destination's static copy of the schedule.
    pub copy: &'a MigrationSchedule,
    /// Its points, for an asynchronous pair.
    pub far: Option<FarStatus>,
    /// Whether this cluster is the destination.
    pub is_destination: bool,
    /// The domains of this cluster's storage.
    pub domains: Domains,
    /// That storage, as in [`marks::STORAGE`].
    pub storage: Option<String>,
    /// The destination's domain, as its operator has reported it.
    pub destination_domain: Option<String>,
    /// The domains of which no node answers.
    pub silent_domains: Vec<String>,
}

/// The namespaces that an action asks for, sorted.
///
/// # Errors
/// If the schedule does not have them, or they can't move alone.
pub fn namespaces(spec: &ActionSpec, copy: &MigrationSchedule) -> Result<Vec<String>, Error> {
    let (all, asked) = (copy.namespaces(), spec.namespaces());
    let foreign = Vec::from_iter(asked.iter().filter(|it| !all.contains(it)).cloned());
    if !foreign.is_empty() {
        return refuse(&format!(
            "provided namespaces [{}] are not a subset of the namespaces being migrated by the given MigrationSchedule",
            foreign.join(" ")
        ));
    }
    let mut chosen = all.clone();
    chosen.retain(|it| asked.is_empty() || asked.contains(it));
    if chosen.is_empty() {
        return refuse("the MigrationSchedule selects no namespace");
    }
    if copy.status.far.is_some() && chosen != all {
        return refuse(
            "the volumes of an asynchronous schedule are one group, so all its namespaces move together",
        );
    }
    Ok(chosen)
}

/// The plan. `decision` is [`super::decide`]'s answer for these namespaces.
///
/// # Errors
/// Why the action must not begin.
pub fn make(facts: &Facts<'_>, decision: Result<Move, Error>) -> Result<Progress, Error> {
    let (source_domain, destination_domain) = domains(facts)?;
    let decision = decision?;
    let (parameter, point) = (
        &facts.spec.action_parameter.failover_parameter,
        facts.spec.point(),
    );
    let mut progress = Progress {
        schedule: facts.copy.metadata.name.clone().unwrap_or_default(),
        namespaces: decision.namespaces.clone(),
        source_domain,
        destination_domain,
        keeps_copies: decision.keeps_copies,
        warnings: decision.warnings.clone(),
        far: facts.far.as_ref().map(|it| FarProgress {
            protection: it.protection.clone(),
            point,
        }),
        ..Progress::default()
    };
    if facts.spec.action_type == ActionType::Failback {
        return Ok(progress);
    }
    let state = |name: &str| {
        let mut infos = facts.domains.cluster_domain_infos.iter();
        infos.find(|it| it.name == name).map(|it| it.state.as_str())
    };
    // A far source's storage does not know the destination's domain.
    if let Some(state) = state(&progress.destination_domain)
        .filter(|it| *it != ACTIVE && (facts.is_destination || facts.far.is_none()))
    {
        return refuse(&format!(
            "the destination's cluster domain {0} is {state}; run `domain-ctl activate clusterdomain {0} --wait` first",
            progress.destination_domain
        ));
    }
    let source = &progress.source_domain;
    progress.source_is_down = match (&facts.far, state(source)) {
        (Some(far), _) => is_far_source_left(far, point)?,
        (None, _) if point.is_some() => {
            return refuse(
                "a synchronous pair has no points, and its failover loses nothing; leave out the point",
            );
        }
        (None, None) => {
            return refuse(&format!(
                "the storage cluster does not have the source's cluster domain {source}"
            ));
        }
        (None, Some(state)) => state != ACTIVE || facts.silent_domains.contains(source),
    };
    progress.without_source =
        parameter.skip_source_operations || decision.leaves_out_source(progress.source_is_down);
    Ok(progress)
}

/// The source's domain, and the destination's.
fn domains(facts: &Facts<'_>) -> Result<(String, String), Error> {
    let (here, is_far) = (facts.domains.local_domain.clone(), facts.far.is_some());
    let storages = marks::get(facts.copy, marks::SOURCE_STORAGE).zip(facts.storage.as_deref());
    if !is_far && storages.is_some_and(|(theirs, ours)| theirs != ours) {
        return refuse(
            "the two Kubernetes clusters use different storage clusters, and no point has been sent; see `domain-ctl get migrations` at the source",
        );
    }
    let reported = match facts.is_destination {
        true => marks::get(facts.copy, marks::SOURCE_DOMAIN),
        false => facts.destination_domain.as_deref(),
    };
    let mut others = facts
        .domains
        .cluster_domain_infos
        .iter()
        .filter(|it| it.name != here);
    let there = match (
        reported.filter(|it| !it.is_empty()),
        others.next(),
        others.next(),
    ) {
        (Some(there), _, _) => there.to_owned(),
        (None, Some(only), None) => only.name.clone(),
        (None, _, _) => {
            return refuse(
                "the other cluster's domain is not known; check that its operator reaches the storage",
            );
        }
    };
    match facts.is_destination {
        _ if !is_far && there == here => refuse(&format!(
            "both Kubernetes clusters are in cluster domain {here}; check each operator's --api or --domain"
        )),
        true => Ok((there, here)),
        false => Ok((here, there)),
    }
}

/// Whether a far failover goes on without the source's last writes.
fn is_far_source_left(far: &FarStatus, point: Option<i64>) -> Result<bool, Error> {
    if far.serves && point.is_some() {
        return refuse(&format!(
            "this cluster serves protection {} already, and can't go back to a point",
            far.protection
        ));
    }
    let needs_point = !far.protection.is_empty() && !far.serves && !far.has_all_writes;
    if needs_point || point.is_some() {
        far.check(point)?;
    }
    Ok(far.serves || point.is_some() || far.source_is_unreachable)
}

#[cfg(test)]
mod tests;
