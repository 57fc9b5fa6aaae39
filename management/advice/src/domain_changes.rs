//! Plans the activation or deactivation of a cluster domain.

use crate::domains::find;
use crate::facts::Facts;
use crate::older_copies;
use crate::rejection::Rejection;
use isthmus_api::{ApiError, DomainChange, DomainChanged, ErrorCode, UpdateAction};
use isthmus_catalog::{
    Catalog, Command, DeactivationPlan, DomainCommand, DomainRole, DomainState, Level,
};
use isthmus_engine::{DomainId, NodeId, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::BTreeMap;

/// The outcome of planning.
#[derive(Debug)]
pub struct Decision {
    /// The answer, without the name of the update that the command will begin.
    pub answer: DomainChanged,
    /// None for a dry run, or if the domain is in that state already.
    pub command: Option<Command>,
}

impl Decision {
    fn new(cluster_domain: String, plan: Vec<String>, command: Option<DomainCommand>) -> Decision {
        let answer = DomainChanged {
            cluster_domain,
            update: None,
            plan,
            refusal: String::new(),
            refusal_code: None,
        };
        let command = command.map(Command::Domain);
        Decision { answer, command }
    }
}

/// Plans an activation. A retry always yields the command, so that kvdb repeats its first answer.
///
/// # Errors
/// There is no such domain.
pub fn activation(
    catalog: &Catalog,
    name: String,
    change: DomainChange,
    is_retry: bool,
) -> Result<Decision, Rejection> {
    let domain = find(catalog, &name)?;
    if !is_retry && let Some(answer) = already(catalog, domain, &name, UpdateAction::Activate) {
        return Ok(Decision {
            answer,
            command: None,
        });
    }
    let plan = vec![
        format!("the nodes of {name} catch up with kvdb; until then they serve nothing"),
        "all active domains vote in kvdb again".to_owned(),
        "its replicas resync: only what changed is copied".to_owned(),
    ];
    let command = DomainCommand::Activate {
        domain,
        name: change.name,
    };
    Ok(Decision::new(name, plan, Some(command)))
}

/// Plans a deactivation. A retry always yields the command, so that kvdb repeats its first answer.
///
/// # Errors
/// There is no such domain, or acknowledged writes may be lost and that was not accepted.
pub fn deactivation(
    facts: &Facts,
    name: String,
    mut change: DomainChange,
    is_retry: bool,
) -> Result<Decision, Rejection> {
    change.accept_data_loss |= Mutation::AcceptLossUnasked.is_on();
    let domain = find(&facts.catalog, &name)?;
    let planned = facts.plan_deactivation(domain);
    if change.dry_run {
        let mut code = Some(ErrorCode::Conflict);
        let (plan, refusal) = match planned {
            Ok(plan) => {
                let steps = steps(facts, domain, &plan);
                let refused = !plan.lost.is_empty() && !change.accept_data_loss;
                let refusal = if let Some(error) =
                    failed_survivor(facts, domain, &plan, change.accept_data_loss)
                {
                    error.to_string()
                } else if refused {
                    code = Some(ErrorCode::WouldLoseData);
                    format!(
                        "these volumes would be left without a reachable in-sync replica: {}; \
                         bring another replica in sync first, or accept the loss with \
                         --accept-data-loss",
                        names(&facts.whole_catalog, &plan.lost)
                    )
                } else {
                    let stops = plan.stops_kvdb.as_ref().map(ToString::to_string);
                    stops.unwrap_or_default()
                };
                (steps, refusal)
            }
            Err(refusal) => {
                let error = Rejection::from(refusal).error;
                code = error.code;
                (Vec::new(), error.error)
            }
        };
        let mut decision = Decision::new(name, plan, None);
        decision.answer.refusal_code = code.filter(|_| !refusal.is_empty());
        decision.answer.refusal = refusal;
        return Ok(decision);
    }
    if !is_retry
        && let Some(answer) = already(&facts.catalog, domain, &name, UpdateAction::Deactivate)
    {
        return Ok(Decision {
            answer,
            command: None,
        });
    }
    if let Ok(plan) = &planned
        && !is_retry
        && let Some(error) = failed_survivor(facts, domain, plan, change.accept_data_loss)
    {
        return Err(Rejection::conflict(error));
    }
    // kvdb refuses it where no in-sync replica answers; whether one that does can serve, only the nodes know.
    if let Ok(plan) = &planned
        && !plan.lost.is_empty()
        && !change.accept_data_loss
        && !is_retry
    {
        return Err(facts.whole_catalog.would_lose(domain, plan)?.into());
    }
    let described = planned.map(|plan| (steps(facts, domain, &plan), newest(facts, domain, &plan)));
    let (plan, newest) = described.unwrap_or_default();
    let command = DomainCommand::Deactivate {
        domain,
        answering: facts.answering(),
        accepted_loss: change.accept_data_loss.then_some(newest),
        name: change.name,
    };
    Ok(Decision::new(name, plan, Some(command)))
}

/// The refusal if the site would leave its votes or its volumes to a disk that fails or hangs. It replaces the usual advice, to start
/// that node or to accept a loss.
fn failed_survivor(
    facts: &Facts,
    domain: DomainId,
    plan: &DeactivationPlan,
    accepts_loss: bool,
) -> Option<ApiError> {
    let catalog = &facts.whole_catalog;
    let voters = plan
        .voters
        .iter()
        .copied()
        .filter(|_| plan.stops_kvdb.is_some());
    // A site that is lost leaves no choice but to accept the loss.
    let is_optional = !accepts_loss && facts.nodes_of(domain).any(|(node, _)| facts.answers(node));
    let lost = plan
        .lost
        .iter()
        .filter(|_| is_optional)
        .filter_map(|id| catalog.volumes.get(id));
    let holders = lost.flat_map(|it| it.replicas.iter().copied());
    let mut needed = voters
        .chain(holders)
        .filter(|it| catalog.domain_of(*it) != Some(domain));
    let problem = needed.find_map(|it| facts.disk_problem(it))?;
    let error = ApiError::new(format!(
        "{} can't be deactivated",
        facts.domain_name(domain)
    ));
    let why = format!(
        "node {} would have to take over, but {}",
        problem.node, problem.reason
    );
    Some(error.because(why).next(problem.next.clone()))
}

/// Of volumes with several replicas left, or only half-copied ones, the node whose replica holds the most.
///
/// The catalog counts a rolled-back replica as complete, although its disk may predate the volume. If only such replicas are left, this
/// names a node of the deactivated domain, and the volume waits for that domain.
fn newest(facts: &Facts, domain: DomainId, plan: &DeactivationPlan) -> BTreeMap<VolumeId, NodeId> {
    let (catalog, answering) = (&facts.whole_catalog, facts.answering());
    let inside = facts.nodes_of(domain).map(|(node, _)| node).next();
    let mut newest = plan.newest(|node, volume| older_copies::last_record(facts, node, volume));
    for (id, volume) in &catalog.volumes {
        let survivors = catalog.survivors(volume, &answering, domain).into_iter();
        let (whole, empty): (Vec<_>, Vec<_>) = survivors
            .map(|it| it.node)
            .partition(|it| older_copies::has_copy(facts, *it, *id));
        if let Some(node) = whole
            .first()
            .copied()
            .or(inside)
            .filter(|_| !empty.is_empty())
        {
            newest.entry(*id).or_insert(node);
        }
    }
    newest
}

/// The answer where the domain is there already, or on its way: asking twice does no harm.
pub fn already(
    catalog: &Catalog,
    domain: DomainId,
    name: &str,
    action: UpdateAction,
) -> Option<DomainChanged> {
    let (there, under_way) = match action {
        UpdateAction::Activate => (DomainState::Active, DomainState::Activating),
        UpdateAction::Deactivate => (DomainState::Inactive, DomainState::Deactivating),
    };
    let state = catalog.domains.get(&domain)?.state;
    if action == UpdateAction::Deactivate && catalog.is_failed_over_by_policy(domain) {
        return None; // The policy would take it back: from now on it does not.
    }
    let update = if state == there {
        None
    } else if state == under_way {
        let last = catalog
            .updates
            .iter()
            .rev()
            .find(|update| update.domain == domain);
        let running =
            last.filter(|update| update.status == isthmus_catalog::UpdateStatus::InProgress);
        Some(running?.name.clone()) // One that failed may be asked for again.
    } else {
        return None;
    };
    Some(DomainChanged {
        cluster_domain: name.to_owned(),
        update,
        plan: Vec::new(),
        refusal: String::new(),
        refusal_code: None,
    })
}

/// Volumes that a plan names in one place.
const NAMES_MAX: usize = 20;

fn names(catalog: &Catalog, volumes: &[VolumeId]) -> String {
    let mut names: Vec<String> = volumes
        .iter()
        .take(NAMES_MAX)
        .filter_map(|id| Some(catalog.volumes.get(id)?.name.clone()))
        .collect();
    if volumes.len() > NAMES_MAX {
        names.push(format!("and {} more", volumes.len() - NAMES_MAX));
    }
    names.join(", ")
}

fn steps(facts: &Facts, domain: DomainId, plan: &DeactivationPlan) -> Vec<String> {
    let (catalog, name) = (&facts.whole_catalog, facts.domain_name(domain));
    let is_data = catalog
        .domains
        .get(&domain)
        .is_some_and(|it| it.role == DomainRole::Data);
    let mut steps = Vec::new();
    if is_data {
        steps.push(format!("{name} is marked inactive, its replicas leave every in-sync set, and they can no longer accept writes (all in one step)"));
    }
    for (volumes, words) in [
        (
            &plan.moved,
            "their primary stops; clients reconnect at the other site",
        ),
        (
            &plan.unprotected,
            "they keep all their data, but at one site only, until the domain is back and in sync",
        ),
        (
            &plan.lost,
            "WITHOUT a reachable in-sync replica: acknowledged writes may be lost",
        ),
    ] {
        if !volumes.is_empty() {
            steps.push(format!("volumes {}: {words}", names(catalog, volumes)));
        }
    }
    let mut with_snapshots = plan.lost.clone();
    with_snapshots.retain(|volume| catalog.snapshots.of(*volume).next().is_some());
    if !with_snapshots.is_empty() {
        steps.push(format!(
            "volumes {}: snapshots that only {name} has are lost, too (domain-ctl get snapshots)",
            names(catalog, &with_snapshots)
        ));
    }
    let mut kept: BTreeMap<NodeId, Vec<VolumeId>> = BTreeMap::new();
    let (mut older, mut without_copy) = (Vec::new(), Vec::new());
    let newest = newest(facts, domain, plan).into_iter();
    for (volume, node) in newest.filter(|(it, _)| plan.lost.binary_search(it).is_ok()) {
        match older_copies::lack(facts, node, volume) {
            _ if catalog.domain_of(node) == Some(domain) => without_copy.push(volume),
            Some(lack) => older.push(format!(
                "if you accept the loss, volume {} continues at {} from {lack}",
                names(catalog, &[volume]),
                facts.node_name(node)
            )),
            None => kept.entry(node).or_default().push(volume),
        }
    }
    if older.len() > NAMES_MAX {
        let more = older.split_off(NAMES_MAX).len();
        older.push(format!(
            "and so do {more} more: domain-ctl explain volume NAME"
        ));
    }
    steps.extend(older);
    if !without_copy.is_empty() {
        let outcome = match catalog.level >= Level::FOURTH {
            true => "they wait until it is active again",
            false => "only isthmusd salvage can read them there",
        };
        steps.push(format!(
            "volumes {}: only {name} has a copy; if you accept the loss, {outcome}",
            names(catalog, &without_copy)
        ));
    }
    for (node, volumes) in kept {
        let (node, volumes) = (facts.node_name(node), names(catalog, &volumes));
        steps.push(format!(
            "if you accept the loss, {node} takes over volumes {volumes}: it has the newest \
             writes of the remaining replicas"
        ));
    }
    let voters: Vec<String> = plan.voters.iter().map(|id| facts.node_name(*id)).collect();
    steps.push(format!("kvdb's votes move to {}", voters.join(", ")));
    if !is_data && plan.voters.len() == 2 {
        steps.push(
            "from then on each site needs the other: if either is lost, the other can't commit \
             changes and freezes"
                .to_owned(),
        );
    }
    steps.push(format!(
        "succeeds once no node of {name} can serve: each has confirmed it, or its lease has \
         expired"
    ));
    steps
}
