//! Handlers that change something: each makes one command for kvdb, which applies it once per request id.

use crate::access::DECIDED_WITHIN;
use crate::context::{Api, earlier, propose};
use crate::errors::HttpError;
use crate::handler::{Call, Handler, IdCheck, Reply};
use crate::{gather, input, room, survivors};
use axum::http::StatusCode;
use isthmus_advice::domain_changes::{self, Decision};
use isthmus_advice::domains::find;
use isthmus_advice::links;
use isthmus_api::{
    CreateVolume, DomainChange, DomainChanged, LinkAction, VolumeCreated, endpoints,
};
use isthmus_catalog::{
    Answer, Catalog, Cause, Command, DomainRole, Durability, OnPeerLoss, Placement, RequestId,
    VolumeCommand, VolumePolicy,
};
use isthmus_engine::DomainId;
use std::sync::Arc;

impl Handler for endpoints::activate_domain {
    const ID: IdCheck = IdCheck::Last;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        begin_activation(&api, self.name, &call, self.body).await
    }
}

/// 202 if an update was recorded, 200 if none was needed.
pub(super) async fn begin_activation(
    api: &Api,
    name: String,
    call: &Call,
    change: DomainChange,
) -> Result<(StatusCode, DomainChanged), HttpError> {
    for (field, set) in [
        ("accept_data_loss", change.accept_data_loss),
        ("dry_run", change.dry_run),
    ] {
        if set {
            return Err(HttpError::field(field, "it applies only to deactivations"));
        }
    }
    let cause = call.cause(&change.reason)?;
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    let is_retry = earlier(&catalog, call.id).is_some();
    let decision = domain_changes::activation(&catalog, name, change, is_retry)?;
    carry_out(api, call.id, cause, decision).await
}

impl Handler for endpoints::deactivate_domain {
    const ID: IdCheck = IdCheck::Last;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        begin_deactivation(&api, self.name, &call, self.body).await
    }
}

/// 202 if an update was recorded, 200 for a dry run or if none was needed.
pub(super) async fn begin_deactivation(
    api: &Api,
    name: String,
    call: &Call,
    change: DomainChange,
) -> Result<(StatusCode, DomainChanged), HttpError> {
    let cause = call.cause(&change.reason)?;
    let mut facts = gather::facts(api.cluster.as_ref()).await;
    if !facts.confirmed {
        api.cluster.confirmed(DECIDED_WITHIN).await?;
        facts = gather::facts(api.cluster.as_ref()).await;
    }
    let domain = find(&facts.catalog, &name)?;
    let facts = survivors::awaited(api.cluster.as_ref(), facts, domain).await;
    let is_retry = earlier(&facts.catalog, call.id).is_some();
    let decision = domain_changes::deactivation(&facts, name, change, is_retry)?;
    carry_out(api, call.id, cause, decision).await
}

async fn carry_out(
    api: &Api,
    id: RequestId,
    cause: Cause,
    Decision {
        mut answer,
        command,
    }: Decision,
) -> Result<(StatusCode, DomainChanged), HttpError> {
    let Some(command) = command else {
        return Ok((StatusCode::OK, answer));
    };
    if let Answer::Update(update) = propose(api, id, cause, command).await? {
        answer.update = Some(update);
    }
    Ok((StatusCode::ACCEPTED, answer))
}

/// Creates an empty volume.
pub(super) async fn create_volume(
    api: &Api,
    call: &Call,
    wanted: CreateVolume,
) -> Result<VolumeCreated, HttpError> {
    let (id, cause) = (call.id, call.cause(&wanted.reason)?);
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
    let placement = room::placement(api.cluster.as_ref(), &wanted).await?;
    check_links(api, id, &wanted, &placement).await?;
    let answering = room::for_volume(api.cluster.as_ref(), id, &wanted, &placement).await?;
    let (name, bytes, block_bytes) = (wanted.name.clone(), wanted.bytes, wanted.block_bytes);
    let command = Command::Volume(
        if placement.disks.is_empty() && placement.disk_selector.is_none() {
            VolumeCommand::Create {
                name,
                bytes,
                block_bytes,
                policy,
                replicas_per_domain: wanted.replicas_per_domain,
            }
        } else {
            VolumeCommand::CreatePlaced {
                name,
                bytes,
                block_bytes,
                policy,
                placement: Box::new(placement),
            }
        },
    );
    let Answer::Volume(volume) = propose(api, id, cause, command).await? else {
        return Err(id_used(&wanted.name));
    };
    room::until_made(api.cluster.as_ref(), &wanted.name, volume, answering).await?;
    Ok(VolumeCreated {
        name: wanted.name,
        id: volume.0,
    })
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
pub(super) async fn check_links(
    api: &Api,
    id: RequestId,
    wanted: &CreateVolume,
    placement: &Placement,
) -> Result<(), HttpError> {
    if api.cluster.link_action() != LinkAction::RefuseNew {
        return Ok(());
    }
    let facts = gather::facts_of_nodes(api.cluster.as_ref()).await;
    let is_there = facts.volume_named(&wanted.name).is_ok();
    // A repetition is answered as the first try was; one that is there is refused for that.
    if is_there || earlier(&facts.catalog, id).is_some() {
        return Ok(());
    }
    match facts.catalog.place_by(placement, wanted.bytes) {
        Ok(places) => Ok(links::check_new_volume(&facts, &wanted.name, &places)?),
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
