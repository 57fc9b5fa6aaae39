//! Handlers that register, list and revoke tokens and client certificates.

use crate::access::DECIDED_WITHIN;
use crate::certificates::warnings;
use crate::context::{Api, propose};
use crate::errors::HttpError;
use crate::handler::{Call, Handler, Reply};
use crate::{gather, tokens};
use axum::http::StatusCode;
use ipnet::IpNet;
use isthmus_advice::facts::Facts;
use isthmus_advice::joining;
use isthmus_api::{
    AccessRole, ApiError, CreateCredential, Credential, CredentialKind, CredentialList,
    CredentialState, JoinRights, endpoints,
};
use isthmus_catalog::{self as stored, AccessCommand, Command, Fingerprint, JoinCommand, Level};
use isthmusd_data_path::clock::corrected_ms;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

impl Handler for endpoints::list_credentials {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        Ok(listed(&gather::facts_of_nodes(api.cluster.as_ref()).await))
    }
}

impl Handler for endpoints::create_credential {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let cause = call.cause(&self.body.reason)?;
        let fingerprint = fingerprint(&self.body.sha256)
            .ok_or_else(|| HttpError::field("sha256", "use 64 hex digits"))?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        if catalog.level == Level::FIRST {
            return Err(HttpError::conflict(
                ApiError::new("this cluster can't keep credentials yet")
                    .because("it is still at level 1")
                    .next("install this version on all nodes, then run domain-ctl upgrade finish"),
            ));
        }
        let now_ms = corrected_ms().max(catalog.access.agreed_ms);
        let join = self.body.join.clone();
        let credential = record(self.body, now_ms)?;
        let created = shown(fingerprint, &credential, join.clone(), now_ms);
        let command = match &join {
            None => Command::Access(AccessCommand::Admit {
                fingerprint,
                credential: Box::new(credential),
            }),
            Some(rights) => JoinCommand::Invite(
                fingerprint,
                credential,
                joining::stored_rights(&catalog, rights)?,
            )
            .into(),
        };
        propose(&api, call.id, cause, command).await?;
        Ok(created)
    }
}

impl Handler for endpoints::revoke_credentials {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let Self { name, query } = self;
        let cause = call.cause(&query.reason)?;
        let is_meant =
            |holder: &str, id: &str| holder == name && query.id.as_ref().is_none_or(|it| it == id);
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        // At the first level there are none, so nothing is proposed.
        let first = (catalog.access.credentials.iter())
            .find_map(|(id, it)| is_meant(&it.holder, &id.to_string()).then_some(*id))
            .ok_or_else(|| HttpError {
                status: StatusCode::NOT_FOUND,
                error: ApiError::new(format!("{name} has no such credential"))
                    .next("see domain-ctl get credentials"),
            })?;
        let command = AccessCommand::Revoke {
            holder: name.clone(),
            only: query.id.is_some().then_some(first),
        };
        propose(&api, call.id, cause, Command::Access(command)).await?;
        let mut list = listed(&gather::facts_of_nodes(api.cluster.as_ref()).await);
        list.items.retain(|it| is_meant(&it.name, &it.id));
        Ok(list)
    }
}

/// A role as the API says it.
pub fn shown_role(role: stored::AccessRole) -> AccessRole {
    match role {
        stored::AccessRole::Viewer => AccessRole::Viewer,
        stored::AccessRole::Operator => AccessRole::Operator,
        stored::AccessRole::Admin => AccessRole::Admin,
    }
}

fn fingerprint(hex: &str) -> Option<Fingerprint> {
    let digits: Option<Vec<u32>> = hex.chars().map(|it| it.to_digit(16)).collect();
    let digits = digits.filter(|it| it.len() == 64)?;
    let byte = |at: usize| (digits[2 * at] * 16 + digits[2 * at + 1]) as u8;
    Some(Fingerprint(std::array::from_fn(byte)))
}

fn record(wanted: CreateCredential, now_ms: u64) -> Result<stored::Credential, HttpError> {
    if !(1..=CreateCredential::LIFETIME_SECONDS_MAX).contains(&wanted.lifetime_seconds) {
        return Err(HttpError::field(
            "lifetime_seconds",
            "a credential lasts from 1 second to 3650 days",
        ));
    }
    if wanted.kind == CredentialKind::Token && !wanted.volumes.is_empty() {
        return Err(HttpError::field(
            "volumes",
            "only a certificate can open volumes",
        ));
    }
    if wanted.join.is_some() && wanted.kind != CredentialKind::Token {
        return Err(HttpError::field("join", "only a token can add nodes"));
    }
    if wanted.role.is_none() && wanted.volumes.is_empty() && wanted.join.is_none() {
        return Err(HttpError::field(
            "role",
            "without a role or volumes, it would allow nothing",
        ));
    }
    let networks = wanted.networks.iter().map(|text| {
        let address = text.parse::<IpAddr>().map(IpNet::from);
        match address.or_else(|_| text.parse::<IpNet>()) {
            Ok(network) => Ok(network.trunc().to_string()),
            Err(_) => Err(HttpError::field(
                "networks",
                format!("'{text:.64}' is not a network: use e.g. 10.0.1.0/24"),
            )),
        }
    });
    Ok(stored::Credential {
        holder: wanted.name,
        kind: match wanted.kind {
            CredentialKind::Token => stored::CredentialKind::Token,
            CredentialKind::Certificate => stored::CredentialKind::Certificate,
        },
        role: wanted.role.map(|role| match role {
            AccessRole::Viewer => stored::AccessRole::Viewer,
            AccessRole::Operator => stored::AccessRole::Operator,
            AccessRole::Admin => stored::AccessRole::Admin,
        }),
        volumes: wanted.volumes,
        networks: networks.collect::<Result<_, _>>()?,
        created_ms: now_ms,
        expires_ms: now_ms.saturating_add(wanted.lifetime_seconds * 1000),
        revoked_ms: None,
    })
}

fn listed(facts: &Facts) -> CredentialList {
    let access = &facts.catalog.access;
    let now_ms = corrected_ms().max(access.agreed_ms);
    let all = access.credentials.iter();
    let rights = |id| joining::shown_rights(&facts.catalog, facts.catalog.joining.tokens.get(id)?);
    let mut items: Vec<_> = all
        .map(|(id, it)| shown(*id, it, rights(id), now_ms))
        .collect();
    let tokens = tokens::valid(access, now_ms / 1000, usize::MAX).into_iter();
    let certificates = warnings::clients(access, now_ms / 1000).into_iter();
    let mut renewals = BTreeMap::from_iter(tokens.filter_map(|it| Some((it.id, it.warning?.1))));
    renewals.extend(
        certificates
            .filter(|it| it.expiring)
            .map(|it| (it.id, it.next)),
    );
    for item in &mut items {
        item.renewal = renewals.remove(&item.id);
    }
    items.sort_by(|one, other| (&one.name, one.created_ms).cmp(&(&other.name, other.created_ms)));
    CredentialList {
        items,
        observed: facts.observed(),
    }
}

fn shown(
    id: Fingerprint,
    record: &stored::Credential,
    join: Option<JoinRights>,
    now_ms: u64,
) -> Credential {
    Credential {
        join,
        name: record.holder.clone(),
        id: id.to_string(),
        kind: match record.kind {
            stored::CredentialKind::Token => CredentialKind::Token,
            stored::CredentialKind::Certificate => CredentialKind::Certificate,
        },
        role: record.role.map(shown_role),
        volumes: record.volumes.clone(),
        networks: record.networks.clone(),
        state: match record.revoked_ms {
            Some(_) => CredentialState::Revoked,
            None if record.expires_ms <= now_ms => CredentialState::Expired,
            None => CredentialState::Valid,
        },
        created_ms: record.created_ms,
        expires_ms: record.expires_ms,
        renewal: None,
    }
}
