//! Peer tokens, both halves of pairing, and a peer's settings.

use super::shared::{self, commit, refusal};
use crate::context::{Api, earlier};
use crate::errors::HttpError;
use crate::guard::caller::CallingPeer;
use crate::handler::{Call, Handler, IdCheck, Reply};
use crate::{gather, login};
use isthmus_advice::far::wire::PairRequest;
use isthmus_advice::far::{plan, view};
use isthmus_api::kubectl::Object;
use isthmus_api::{Peer, PeerDeleted, PeerList, PeerToken, PeerTokenCreated, Secret, endpoints};
use isthmus_catalog::{
    Catalog, Contact, FarCommand, Fingerprint, Invitation, Pairing, PeerCommand,
};
use isthmus_transport::visitors::fingerprint;
use isthmusd_data_path::clock::now_ms;
use isthmusd_data_path::pages::Span;
use isthmusd_workers::far::calls;
use std::sync::Arc;

const TOKEN_LASTS_MS: u64 = 3_600_000;

impl Handler for endpoints::list_peers {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let (catalog, observed) = gather::catalog(api.cluster.as_ref()).await;
        Ok(PeerList {
            items: view::peers(&catalog, now_ms()),
            observed,
        })
    }
}

impl Handler for endpoints::create_peer_token {
    // The catalog does not keep the secret, so a repeat could not return it.
    const ID: IdCheck = IdCheck::Never;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (wanted, catalog) = (self.body, shared::catalog(&api).await?);
        let cause = call.cause(&wanted.reason)?;
        let contact = own_contact(&api, &catalog, wanted.addresses).await?;
        let ((secret, token), expires_ms) = (new_secret()?, cause.at_ms + TOKEN_LASTS_MS);
        let change = plan::rights(wanted.volumes, wanted.min_retention_seconds);
        commit(
            &api,
            &call,
            cause,
            FarCommand::Invite(
                token,
                Invitation {
                    expires_ms,
                    name: wanted.name,
                    change,
                },
            ),
        )
        .await?;
        let token = PeerToken {
            cluster_id: catalog.cluster_id,
            addresses: contact.addresses,
            addresses_are_chosen: contact.is_chosen,
            authority: contact.authority,
            secret,
        };
        Ok(PeerTokenCreated {
            token: Secret(token.encode()),
            expires_ms,
        })
    }
}

impl Handler for endpoints::create_peer {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (wanted, catalog) = (self.body, shared::catalog(&api).await?);
        let (name, cause) = (wanted.name, call.cause(&wanted.reason)?);
        if earlier(&catalog, call.id).is_some() {
            return shown(&api, &name).await;
        }
        let token =
            PeerToken::decode(&wanted.token.0).map_err(|it| HttpError::field("token", it))?;
        let change = plan::rights(wanted.volumes, wanted.min_retention_seconds);
        // All that can fail here comes before the token is used up.
        catalog.check_pairing(&name, token.cluster_id, &change)?;
        Contact::check_addresses(&token.addresses)?;
        let (peering, headline) = (
            shared::peering(&api, &catalog)?,
            format!("peer {name} was not created"),
        );
        let ((ours, presents), (theirs, admits)) = (new_secret()?, new_secret()?);
        let request = PairRequest {
            cluster_id: catalog.cluster_id,
            cluster_name: catalog.cluster_name.clone(),
            contact: own_contact(&api, &catalog, wanted.own_addresses).await?,
            token: theirs,
            presents,
        };
        let pairing = Pairing {
            cluster_id: token.cluster_id,
            contact: Contact {
                addresses: token.addresses.clone(),
                is_chosen: token.addresses_are_chosen,
                authority: token.authority.clone(),
            },
            token: calls::seal(peering, token.cluster_id, ours.0)
                .await
                .map_err(refusal(&headline))?,
            admits,
        };
        calls::pair(peering, token, request)
            .await
            .map_err(refusal(&headline))?;
        commit(
            &api,
            &call,
            cause,
            FarCommand::Peer(name.clone(), PeerCommand::Pair(pairing, change)),
        )
        .await?;
        shown(&api, &name).await
    }
}

impl Handler for endpoints::peering_pair {
    const ID: IdCheck = IdCheck::Never;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (request, catalog): (PairRequest, _) =
            (shared::parsed(self.body)?, shared::catalog(&api).await?);
        let caller = call.extensions.get::<CallingPeer>();
        let token = caller
            .ok_or_else(|| HttpError::not_found("the request has no peer token"))?
            .token;
        let sealed = calls::seal(
            shared::peering(&api, &catalog)?,
            request.cluster_id,
            request.token.0,
        )
        .await;
        let pairing = Pairing {
            cluster_id: request.cluster_id,
            contact: request.contact,
            token: sealed.map_err(refusal("it can't store the credentials"))?,
            admits: request.presents,
        };
        let mut cause = call.cause("")?;
        cause.who = format!("the holder of peer token {token}");
        commit(
            &api,
            &call,
            cause,
            FarCommand::Peer(request.cluster_name, PeerCommand::Accept(token, pairing)),
        )
        .await?;
        Ok(Object::new())
    }
}

impl Handler for endpoints::change_peer {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let cause = call.cause(&self.body.reason)?;
        let command = PeerCommand::Change(plan::peer(self.body)?);
        commit(
            &api,
            &call,
            cause,
            FarCommand::Peer(self.name.clone(), command),
        )
        .await?;
        shown(&api, &self.name).await
    }
}

impl Handler for endpoints::delete_peer {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (name, cause) = (self.name, call.cause(&self.query.reason)?);
        let protections = shown(&api, &name)
            .await
            .map(|it| it.protections)
            .unwrap_or_default();
        commit(
            &api,
            &call,
            cause,
            FarCommand::Peer(name.clone(), PeerCommand::Delete),
        )
        .await?;
        Ok(PeerDeleted { name, protections })
    }
}

async fn shown(api: &Api, name: &str) -> Result<Peer, HttpError> {
    let catalog = shared::catalog(api).await?;
    Ok(view::peer(&catalog, name, catalog.peer(name)?, now_ms()))
}

async fn own_contact(
    api: &Api,
    catalog: &Catalog,
    chosen: Vec<String>,
) -> Result<Contact, HttpError> {
    let authority = login::trusted_authorities(&api.authority, catalog);
    let authority = authority
        .map_err(|it| refusal("this node can't read its certificate authority")(it.to_string()))?;
    Ok(plan::contact(
        catalog,
        &api.cluster.observe_some(Span::NONE).await,
        chosen,
        authority,
    )?)
}

/// 256 random bits.
fn new_secret() -> Result<(Secret, Fingerprint), HttpError> {
    let parts = (0..4).map(|_| shared::random().map(|it| format!("{it:016x}")));
    let secret: String = parts.collect::<Result<_, _>>()?;
    let token = Fingerprint(fingerprint(secret.as_bytes()));
    Ok((Secret(secret), token))
}
