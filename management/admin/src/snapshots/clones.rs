//! Creating a volume: an empty one, or a clone of a snapshot. A clone's replicas are on the nodes of its original's.

use super::holdings;
use crate::access::DECIDED_WITHIN;
use crate::context::{Api, earlier, propose};
use crate::errors::HttpError;
use crate::handler::{Call, Handler, IdCheck, Input, Reply};
use crate::{changes, gather, input, room};
use isthmus_advice::links;
use isthmus_advice::snapshots::names;
use isthmus_api::endpoint::Parser;
use isthmus_api::{ApiError, CloneVolume, LinkAction, NewVolume, VolumeCreated, endpoints};
use isthmus_catalog::{Answer, Catalog, Command, Refusal, SnapshotCommand, VolumePolicy};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::sync::Arc;

/// What tells the two kinds of body apart.
#[derive(Deserialize)]
struct Source {
    from_snapshot: Option<IgnoredAny>,
}

impl Handler for endpoints::create_volume {
    const ID: IdCheck = IdCheck::Last;

    fn read(input: &mut Input<'_>) -> Result<Self, HttpError> {
        // Parsing the one variant that is meant gives errors that name the field.
        let source = serde_json::from_slice::<Source>(input.bytes).ok();
        let body = match source.and_then(|it| it.from_snapshot) {
            Some(_) => NewVolume::Clone(input.body()?),
            None => {
                input::request_id(&input.head.headers).and(input.body().map(NewVolume::Empty))?
            }
        };
        Ok(Self { body })
    }

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        match self.body {
            NewVolume::Empty(wanted) => changes::create_volume(&api, &call, wanted).await,
            NewVolume::Clone(wanted) => clone(&api, &call, wanted).await,
        }
    }
}

async fn clone(api: &Api, call: &Call, wanted: CloneVolume) -> Result<VolumeCreated, HttpError> {
    let (id, cluster) = (call.id, api.cluster.as_ref());
    let cause = call.cause(&wanted.reason)?;
    let name = wanted.name.clone();
    input::name(&name)?;
    let catalog = cluster.confirmed(DECIDED_WITHIN).await?;
    if let Some(Answer::Volume(made)) = earlier(&catalog, id) {
        return Ok(VolumeCreated { name, id: made.0 });
    }
    if catalog.volumes.named(&name).is_some() {
        return Err(Refusal::VolumeExists(name).into());
    }
    let member = wanted.from_volume.as_deref();
    let (snapshot, volume) = names::image_named(&catalog, &wanted.from_snapshot, member)?;
    let original = catalog.volumes.get(&volume);
    let original = original.ok_or(Refusal::UnknownVolume(volume))?;
    let policy = policy(&catalog, &wanted, &original.policy)?;

    if cluster.link_action() == LinkAction::RefuseNew {
        let facts = gather::facts_of_nodes(cluster).await;
        links::check_new_volume(&facts, &name, &original.replicas)?;
    }
    let unmade = ApiError::new(format!("volume {name} was not created"));
    let (answering, held) = tokio::join!(
        room::for_clone(cluster, &catalog, original, &name),
        holdings::check_held(&api.cluster, &catalog, (volume, snapshot), unmade)
    );
    let answering = held.and(answering)?;
    let command = Command::Snapshot(SnapshotCommand::Clone {
        name: name.clone(),
        snapshot,
        volume,
        bytes: wanted.bytes,
        policy: Some(policy),
    });
    let Answer::Volume(made) = propose(api, id, cause, command).await? else {
        return Err(changes::id_used(&name));
    };
    room::until_made(cluster, &name, made, answering).await?;
    Ok(VolumeCreated { name, id: made.0 })
}

fn policy(
    catalog: &Catalog,
    wanted: &CloneVolume,
    original: &VolumePolicy,
) -> Result<VolumePolicy, HttpError> {
    let preferred = wanted.preferred_domain.as_ref();
    let preferred = preferred.map(|name| changes::preferred_domain(catalog, name));
    Ok(VolumePolicy {
        on_peer_loss: (wanted.on_peer_loss).map_or(original.on_peer_loss, changes::on_peer_loss),
        durability: (wanted.durability).map_or(original.durability, changes::durability),
        preferred_domain: preferred.transpose()?.or(original.preferred_domain),
    })
}
