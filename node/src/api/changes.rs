//! Handlers that change something: each makes one command for kvdb, which applies it once per request id.

use crate::api::access::{ClusterAccess, DECIDED_WITHIN};
use crate::api::errors::HttpError;
use crate::api::facts::Facts;
use crate::api::reads;
use crate::api::room;
use crate::api::routes::Api;
use crate::api::{input, links, older_copies, survivors};
use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use isthmus_api::{
    CreateVolume, DomainChange, DomainChanged, LinkAction, UpdateAction, VolumeCreated,
};
use isthmus_catalog::{
    Answer, Catalog, Cause, Command, DeactivationPlan, DomainCommand, DomainRole, DomainState,
    Durability, OnPeerLoss, RequestId, VolumeCommand, VolumePolicy,
};
use isthmus_engine::{DomainId, NodeId, VolumeId};
use isthmusd_data_path::clock::now_ms;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Who asks, in the audit trail.
const OPERATOR: &str = "operator";

/// An operator's wish: whose, as it was authenticated, or else as the caller says it of itself.
pub(super) fn operator(headers: &HeaderMap, why: String) -> Cause {
    let caller = input::caller(headers);
    let authenticated = headers.get(input::AUTHENTICATED_HEADER);
    Cause {
        who: match (authenticated, caller.as_str()) {
            (Some(who), _) => String::from_utf8_lossy(who.as_bytes()).into_owned(),
            (None, "") => OPERATOR.to_owned(),
            (None, caller) => format!("{OPERATOR} ({caller})"),
        },
        why,
        at_ms: now_ms(),
    }
}

/// Has a command applied.
pub(super) async fn propose<A: ClusterAccess>(
    api: &Api<A>,
    id: RequestId,
    cause: Cause,
    command: Command,
) -> Result<Answer, HttpError> {
    match api.cluster.propose(id, cause, command).await? {
        Answer::Refused(refusal) => Err(refusal.into()),
        answer => Ok(answer),
    }
}

/// The recorded answer to an earlier try of the same request.
pub(super) fn earlier(catalog: &Catalog, id: RequestId) -> Option<&Answer> {
    catalog
        .answers
        .iter()
        .rev()
        .find(|(known, _)| *known == id)
        .map(|(_, answer)| answer)
}

/// POST /v1/clusterdomains/{name}/activate
pub async fn activate<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Result<(StatusCode, Json<DomainChanged>), HttpError> {
    begin_activation(&api, name, &headers, input::body(&headers, &bytes)?).await
}

/// 202 if an update was recorded, 200 if none was needed.
pub(super) async fn begin_activation<A: ClusterAccess>(
    api: &Api<A>,
    name: String,
    headers: &HeaderMap,
    change: DomainChange,
) -> Result<(StatusCode, Json<DomainChanged>), HttpError> {
    let id = api.request_id(headers)?;
    for (field, set) in [
        ("accept_data_loss", change.accept_data_loss),
        ("dry_run", change.dry_run),
    ] {
        if set {
            return Err(HttpError::field(field, "it applies only to deactivations"));
        }
    }
    let cause = operator(headers, input::reason(&change.reason)?);
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    let domain = find(&catalog, &name)?;
    let plan = vec![
        format!("the nodes of {name} catch up with kvdb; until then they serve nothing"),
        "the votes go back to all active domains".to_owned(),
        "its replicas resync: only what changed is copied".to_owned(),
    ];
    if earlier(&catalog, id).is_none()
        && let Some(answer) = already(&catalog, domain, &name, UpdateAction::Activate)
    {
        return Ok((StatusCode::OK, Json(answer)));
    }
    let command = Command::Domain(DomainCommand::Activate {
        domain,
        name: change.name,
    });
    let answer = propose(api, id, cause, command).await?;
    Ok((StatusCode::ACCEPTED, Json(changed(name, answer, plan))))
}

/// POST /v1/clusterdomains/{name}/deactivate
pub async fn deactivate<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Result<(StatusCode, Json<DomainChanged>), HttpError> {
    begin_deactivation(&api, name, &headers, input::body(&headers, &bytes)?).await
}

/// 202 if an update was recorded, 200 for a dry run or if none was needed.
pub(super) async fn begin_deactivation<A: ClusterAccess>(
    api: &Api<A>,
    name: String,
    headers: &HeaderMap,
    change: DomainChange,
) -> Result<(StatusCode, Json<DomainChanged>), HttpError> {
    let id = api.request_id(headers)?;
    let cause = operator(headers, input::reason(&change.reason)?);
    let mut facts = reads::facts(api.cluster.as_ref()).await;
    if !facts.confirmed {
        api.cluster.confirmed(DECIDED_WITHIN).await?;
        facts = reads::facts(api.cluster.as_ref()).await;
    }
    let domain = find(&facts.catalog, &name)?;
    let facts = survivors::awaited(api.cluster.as_ref(), facts, domain).await;
    let answering = facts.answering();
    let planned = facts.plan_deactivation(domain);
    if change.dry_run {
        let (plan, refusal) = match planned {
            Ok(plan) => {
                let steps = steps(&facts, &name, &plan);
                let refused = !plan.lost.is_empty() && !change.accept_data_loss;
                let refusal = if refused {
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
            Err(refusal) => (Vec::new(), refusal.to_string()),
        };
        return Ok((
            StatusCode::OK,
            Json(DomainChanged {
                cluster_domain: name,
                update: None,
                plan,
                refusal,
            }),
        ));
    }
    if earlier(&facts.catalog, id).is_none()
        && let Some(answer) = already(&facts.catalog, domain, &name, UpdateAction::Deactivate)
    {
        return Ok((StatusCode::OK, Json(answer)));
    }
    // kvdb refuses it where no in-sync replica answers; whether one that does can serve, only the nodes know.
    if let Ok(plan) = &planned
        && !plan.lost.is_empty()
        && !change.accept_data_loss
        && earlier(&facts.catalog, id).is_none()
    {
        return Err(facts.whole_catalog.would_lose(domain, plan)?.into());
    }
    let newest = planned.as_ref().map(|plan| newest(&facts, plan));
    let newest = newest.unwrap_or_default();
    let plan = planned
        .map(|plan| steps(&facts, &name, &plan))
        .unwrap_or_default();
    let command = Command::Domain(DomainCommand::Deactivate {
        domain,
        answering,
        accepted_loss: change.accept_data_loss.then_some(newest),
        name: change.name,
    });
    let answer = propose(api, id, cause, command).await?;
    Ok((StatusCode::ACCEPTED, Json(changed(name, answer, plan))))
}

/// Of lost volumes with several replicas left, or only half-copied ones, the node whose replica holds the most.
fn newest(facts: &Facts, plan: &DeactivationPlan) -> BTreeMap<VolumeId, NodeId> {
    plan.newest(|node, volume| older_copies::last_record(facts, node, volume))
}

pub(super) fn find(catalog: &Catalog, name: &str) -> Result<DomainId, HttpError> {
    let found = catalog
        .domains
        .iter()
        .find(|(_, record)| record.name == name);
    found
        .map(|(id, _)| *id)
        .ok_or_else(|| HttpError::not_found(format!("provided cluster domain {name} not found")))
}

fn changed(name: String, answer: Answer, plan: Vec<String>) -> DomainChanged {
    let update = match answer {
        Answer::Update(update) => Some(update),
        _ => None,
    };
    DomainChanged {
        cluster_domain: name,
        update,
        plan,
        refusal: String::new(),
    }
}

/// The answer where the domain is there already, or on its way: asking twice does no harm.
pub(super) fn already(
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

fn steps(facts: &Facts, name: &str, plan: &DeactivationPlan) -> Vec<String> {
    let catalog = &facts.whole_catalog;
    let is_data = facts
        .domain_named(name)
        .is_some_and(|(_, domain)| domain.role == DomainRole::Data);
    let mut steps = Vec::new();
    if is_data {
        steps.push(format!("{name} is marked inactive, its replicas leave every in-sync set, every volume's epoch rises (one commit)"));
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
    let mut older = Vec::new();
    for (volume, node) in newest(facts, plan) {
        match older_copies::lack(facts, node, volume) {
            Some(lack) => older.push(format!(
                "if you accept the loss, volume {} goes on at {} from {lack}",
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

/// Creates an empty volume.
pub(super) async fn create_volume<A: ClusterAccess>(
    api: &Api<A>,
    headers: &HeaderMap,
    bytes: &[u8],
) -> Result<(StatusCode, Json<VolumeCreated>), HttpError> {
    let id = api.request_id(headers)?;
    let wanted: CreateVolume = input::body(headers, bytes)?;
    let cause = operator(headers, input::reason(&wanted.reason)?);
    check(&wanted)?;
    let preferred_domain = match &wanted.preferred_domain {
        None => None,
        Some(name) => {
            let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
            Some(preferred_domain(&catalog, name)?)
        }
    };
    let policy = VolumePolicy {
        on_peer_loss: on_peer_loss(wanted.on_peer_loss),
        durability: durability(wanted.durability),
        preferred_domain,
    };
    check_links(api, id, &wanted).await?;
    let answering = room::for_volume(api.cluster.as_ref(), id, &wanted).await?;
    let command = Command::Volume(VolumeCommand::Create {
        name: wanted.name.clone(),
        bytes: wanted.bytes,
        block_bytes: wanted.block_bytes,
        policy,
        replicas_per_domain: wanted.replicas_per_domain,
    });
    let Answer::Volume(volume) = propose(api, id, cause, command).await? else {
        return Err(id_used(&wanted.name));
    };
    room::until_made(api.cluster.as_ref(), &wanted.name, volume, answering).await?;
    Ok((
        StatusCode::CREATED,
        Json(VolumeCreated {
            name: wanted.name,
            id: volume.0,
        }),
    ))
}

/// The command for a new volume was answered as an earlier request with its id.
pub(super) fn id_used(name: &str) -> HttpError {
    let error = format!("the request id of volume {name} was used for something else");
    HttpError::conflict(isthmus_api::ApiError::new(error).next("retry with a new request id"))
}

pub(super) fn preferred_domain(catalog: &Catalog, name: &str) -> Result<DomainId, HttpError> {
    let mut domains = catalog.domains.iter();
    let found = domains.find(|(_, record)| record.name == name && record.role == DomainRole::Data);
    found.map(|(id, _)| *id).ok_or_else(|| {
        let problem = format!("'{name}' is not a data domain of this cluster");
        HttpError::field("preferred_domain", problem)
    })
}

pub(super) fn on_peer_loss(wanted: isthmus_api::OnPeerLoss) -> OnPeerLoss {
    match wanted {
        isthmus_api::OnPeerLoss::Degrade => OnPeerLoss::Degrade,
        isthmus_api::OnPeerLoss::Suspend => OnPeerLoss::Suspend,
    }
}

pub(super) fn durability(wanted: isthmus_api::Durability) -> Durability {
    match wanted {
        isthmus_api::Durability::Acknowledged => Durability::Acknowledged,
        isthmus_api::Durability::Flush => Durability::Flush,
    }
}

/// Whether the links to where its replicas would be are good enough for a new volume. Not asked by the command itself: what links are like is
/// measured, not agreed on; and a volume that is created just as its link becomes too slow is one that was created before.
async fn check_links<A: ClusterAccess>(
    api: &Api<A>,
    id: RequestId,
    wanted: &CreateVolume,
) -> Result<(), HttpError> {
    if api.cluster.link_action() != LinkAction::RefuseNew {
        return Ok(());
    }
    let facts = reads::facts_of_nodes(api.cluster.as_ref()).await;
    let is_there = facts.volume_named(&wanted.name).is_ok();
    // A repetition is answered as the first try was; one that is there is refused for that.
    if is_there || earlier(&facts.catalog, id).is_some() {
        return Ok(());
    }
    match facts.catalog.place(wanted.replicas_per_domain) {
        Ok(places) => links::check_new_volume(&facts, &wanted.name, &places),
        // The command says why.
        Err(_) => Ok(()),
    }
}

fn check(wanted: &CreateVolume) -> Result<(), HttpError> {
    input::name(&wanted.name)?;
    if wanted.bytes == 0
        || !wanted.bytes.is_multiple_of(4096)
        || wanted.bytes > Catalog::VOLUME_BYTES_MAX
    {
        let problem = format!(
            "{} bytes: a size must be a multiple of 4096, more than 0 and at most 256 TiB",
            wanted.bytes
        );
        return Err(HttpError::field("bytes", problem));
    }
    if !(1..=Catalog::REPLICAS_PER_DOMAIN_MAX).contains(&wanted.replicas_per_domain) {
        return Err(HttpError::field(
            "replicas_per_domain",
            format!(
                "{}: use 1 to {}",
                wanted.replicas_per_domain,
                Catalog::REPLICAS_PER_DOMAIN_MAX
            ),
        ));
    }
    if !matches!(wanted.block_bytes, 512 | 4096) {
        return Err(HttpError::field(
            "block_bytes",
            format!("{}: use 512 or 4096", wanted.block_bytes),
        ));
    }
    Ok(())
}
