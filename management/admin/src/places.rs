//! Handlers that say where a volume is used: published to a node by an orchestrator, and moved from one site to the other.

use crate::access::DECIDED_WITHIN;
use crate::context::{Api, propose};
use crate::errors::HttpError;
use crate::handler::{Call, Handler, IdCheck, Reply};
use crate::modify::shown;
use crate::{gather, survivors};
use axum::http::HeaderMap;
use isthmus_advice::domains::find;
use isthmus_advice::facts::node_named;
use isthmus_advice::ownership::publication;
use isthmus_advice::publications::{check_not_forwarding, is_idle, way_out};
use isthmus_advice::relocation::{domain_of, goal, goals, primaries_in, returning_to};
use isthmus_api::{ApiError, DomainRelocated, endpoints};
use isthmus_catalog::{Catalog, Cause, Command, Refusal, RequestId, VolumeCommand};
use isthmus_engine::{NodeId, VolumeId};
use isthmusd_data_path::clock::now_ms;
use std::collections::BTreeSet;
use std::sync::Arc;

/// How often a publication looks whether the primary has heard of it, and the pause in between.
const ACTED_LOOKS_MAX: u32 = 40;
const ACTED_PAUSE: std::time::Duration = std::time::Duration::from_millis(50);

impl Handler for endpoints::publish_volume {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (catalog, volume) = api.confirmed_volume(&self.name).await?;
        let node = node_named(&catalog, &self.body.node)?;
        let command = Command::Volume(publication(&catalog, volume, node, &self.body)?);
        let now = catalog.published(volume).map(|now| now.node);
        if let Some(holder) = now.filter(|holder| *holder != node) {
            let facts = gather::facts_of_volume(api.cluster.as_ref(), &self.name).await;
            check_not_forwarding(&facts, volume, holder)?;
        }
        let cause = call.cause("")?;
        place(&api, (call.id, cause), command, &catalog, volume, now).await?;
        until_primary_has_acted(&api, &self.name).await;
        shown(&api, &self.name).await
    }
}

/// Waits until the volume's primary has acted on this node's catalog, and so has closed other machines' connections (I16). A primary that
/// does not answer is not waited for.
pub(crate) async fn until_primary_has_acted(api: &Api, name: &str) {
    let mut revision = None;
    for _ in 0..ACTED_LOOKS_MAX {
        let facts = gather::facts_of_volume(api.cluster.as_ref(), name).await;
        let revision = *revision.get_or_insert(facts.catalog.revision);
        let primary = facts.volume_named(name).ok().and_then(|(_, it)| it.primary);
        let runtime = (primary.and_then(|it| facts.observations.get(&it.node)))
            .and_then(|seen| seen.runtime.as_ref().filter(|_| seen.answers));
        if runtime.is_none_or(|it| it.acted_on_revision >= revision) {
            return;
        }
        tokio::time::sleep(ACTED_PAUSE).await;
    }
}

impl Handler for endpoints::unpublish_volume {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (_, volume) = api.confirmed_volume(&self.name).await?;
        let facts = gather::facts_of_volume(api.cluster.as_ref(), &self.name).await;
        let node = node_named(&facts.catalog, &self.body.node)?;
        check_not_forwarding(&facts, volume, node)?;
        let idle = is_idle(&facts, volume, node);
        let command = Command::Volume(VolumeCommand::Unpublish { volume, node, idle });
        let cause = call.cause("")?;
        let (request, held_by) = ((call.id, cause), Some(node));
        place(&api, request, command, &facts.catalog, volume, held_by).await?;
        until_primary_has_acted(&api, &self.name).await;
        shown(&api, &self.name).await
    }
}

/// Has the command applied; a refusal because `held_by` may serve the volume says what ends that, and when time does.
async fn place(
    api: &Api,
    (id, cause): (RequestId, Cause),
    command: Command,
    catalog: &Catalog,
    volume: VolumeId,
    held_by: Option<NodeId>,
) -> Result<(), HttpError> {
    match api.cluster.propose(id, cause, command).await? {
        isthmus_catalog::Answer::Refused(
            refusal @ (Refusal::Published { .. } | Refusal::MayServe { .. }),
        ) => Err(HttpError::conflict(way_out(
            ApiError::new(refusal.to_string()),
            catalog,
            volume,
            held_by,
            now_ms(),
        ))),
        isthmus_catalog::Answer::Refused(refusal) => Err(refusal.into()),
        _ => Ok(()),
    }
}

impl Handler for endpoints::relocate_volume {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let Self { name, body: wanted } = self;
        api.confirmed_volume(&name).await?;
        let facts = gather::facts_of_volume(api.cluster.as_ref(), &name).await;
        let nodes = goals(&facts, &wanted.to)?;
        let facts = survivors::probed(api.cluster.as_ref(), facts, |it| nodes.contains(&it)).await;
        let (volume, record) = facts.volume_named(&name)?;
        let to = goal(&facts, (volume, record), &nodes).map_err(|reason| {
            refused(
                &format!("volume {name} can't be moved to {}", wanted.to),
                reason,
            )
        })?;
        let cause = call.cause(&wanted.reason)?;
        let command = Command::Volume(VolumeCommand::Relocate { volume, to });
        propose(&api, call.id, cause, command).await?;
        shown(&api, &name).await
    }
}

impl Handler for endpoints::relocate_domain {
    const ID: IdCheck = IdCheck::Never;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let cause = call.cause(&self.body.reason)?;
        api.cluster.confirmed(DECIDED_WITHIN).await?;
        let facts = gather::facts(api.cluster.as_ref()).await;
        let from = find(&facts.catalog, &self.name)?;
        let to: BTreeSet<NodeId> = match &self.body.to {
            Some(to) => goals(&facts, to)?,
            None => facts.catalog.nodes.keys().copied().collect(),
        };
        let to: BTreeSet<NodeId> = to
            .into_iter()
            .filter(|node| domain_of(&facts.catalog, *node) != Some(from))
            .collect();
        let facts = survivors::probed(api.cluster.as_ref(), facts, |it| to.contains(&it)).await;
        let mut answer = DomainRelocated {
            cluster_domain: self.name,
            moving: Vec::new(),
            refused: Vec::new(),
        };
        for (volume, record) in primaries_in(&facts.catalog, from) {
            let id = api.request_id(&HeaderMap::new())?;
            let moved = match goal(&facts, (volume, record), &to) {
                Err(reason) => Err(reason),
                Ok(to) => propose(
                    &api,
                    id,
                    cause.clone(),
                    Command::Volume(VolumeCommand::Relocate { volume, to }),
                )
                .await
                .map_err(|error| error.error.to_string()),
            };
            match moved {
                Ok(_) => answer.moving.push(record.name.clone()),
                Err(reason) => answer.refused.push((record.name.clone(), reason)),
            }
        }
        // These are away already, and would otherwise come back by themselves.
        for (volume, to) in returning_to(&facts.catalog, from) {
            let id = api.request_id(&HeaderMap::new())?;
            let command = Command::Volume(VolumeCommand::Relocate { volume, to });
            if let Err(error) = propose(&api, id, cause.clone(), command).await {
                let name = facts.catalog.volumes[&volume].name.clone();
                answer.refused.push((name, error.error.to_string()));
            }
        }
        Ok(answer)
    }
}

fn refused(error: &str, reason: String) -> HttpError {
    HttpError::conflict(ApiError::new(error).because(reason))
}
