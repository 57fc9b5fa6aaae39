//! Creating tokens; listing and revoking credentials.

use crate::arguments::{CreateJoinToken, CreateToken, Revoke, Selection};
use crate::client::Client;
use crate::commands::{NOTHING_FOUND, select};
use crate::failure::Failure;
use crate::{output, table, timestamp};
use isthmus_api::credentials::{new_token, sha256};
use isthmus_api::{
    ApiError, CreateCredential, Credential, CredentialKind, Identity, JoinRights, JoinToken,
    NodeRole, RevokeQuery, endpoints,
};
use serde::Serialize;

#[derive(Serialize)]
struct Created {
    token: String,
    #[serde(flatten)]
    credential: Credential,
}

/// `create token`. The cluster gets only its digest.
pub fn create_token(client: &Client, wanted: CreateToken) -> Result<(), Failure> {
    let token = new_token().ok_or_else(no_randomness)?;
    let request = CreateCredential {
        join: None,
        name: wanted.name,
        kind: CredentialKind::Token,
        sha256: sha256(token.as_bytes()),
        role: Some(wanted.role),
        volumes: Vec::new(),
        networks: wanted.from_network,
        lifetime_seconds: wanted.expires,
        reason: wanted.reason,
    };
    let credential = client.call(&endpoints::create_credential(&request))?;
    output::complain(&format!(
        "Created token {} for {}, role {}, valid until {}. It is shown only once.",
        credential.id,
        credential.name,
        wanted.role,
        timestamp::to_the_second(credential.expires_ms)
    ));
    output::print(&Created { token, credential }, |it| {
        format!("{}\n", it.token)
    })
}

/// `create join-token`.
pub fn create_join_token(client: &Client, wanted: CreateJoinToken) -> Result<(), Failure> {
    let (role, site) = (wanted.role, wanted.site);
    let name = wanted
        .name
        .unwrap_or_else(|| format!("{:.63}", format!("join-{}-{site}", role.as_str())));
    let uses_left = wanted.uses.or((role != NodeRole::Diskless).then_some(1));
    let rights = JoinRights {
        site,
        role,
        uses_left,
    };
    let (cluster_id, authority) = (
        client.call(&endpoints::whoami())?.cluster_id,
        client.authority()?,
    );
    let (token, mut request) =
        JoinToken::new(cluster_id, authority, name, rights.clone(), wanted.expires)
            .ok_or_else(no_randomness)?;
    (request.networks, request.reason) = (wanted.from_network, wanted.reason);
    let credential = client.call(&endpoints::create_credential(&request))?;
    output::complain(&format!(
        "Created token {} ({}) to {}, valid until {}. It is shown only once.{}",
        credential.id,
        credential.name,
        joins(&rights),
        timestamp::to_the_second(credential.expires_ms),
        match role {
            NodeRole::Data => " Its holder gets the key of the cluster's authority.",
            NodeRole::Witness | NodeRole::Diskless => "",
        }
    ));
    let token = token.encode();
    output::print(&Created { token, credential }, |it| {
        format!("{}\n", it.token)
    })
}

/// `get credentials`.
pub fn get(client: &Client, wanted: &Selection) -> Result<(), Failure> {
    let mut list = client.call(&endpoints::list_credentials())?;
    let missing =
        |name: &str| Failure::Refused(ApiError::new(format!("{name} has no credentials")));
    select(&mut list.items, &wanted.names, |it| &it.name, missing)?;
    output::print(&list, |list| {
        if list.items.is_empty() {
            return NOTHING_FOUND.to_owned();
        }
        let headers = [
            "NAME", "ID", "KIND", "ROLE", "VOLUMES", "NETWORKS", "STATE", "EXPIRES",
        ];
        let renewals = list.items.iter().filter_map(|it| {
            let (kind, id, name) = (it.kind, &it.id, &it.name);
            Some(format!(
                "\nThe {kind} {id} of {name} expires soon: {}\n",
                it.renewal.as_ref()?
            ))
        });
        table::render(&headers, &list.items.iter().map(row).collect::<Vec<_>>())
            + &String::from_iter(renewals)
    })
}

/// `revoke`.
pub fn revoke(client: &Client, wanted: &Revoke) -> Result<(), Failure> {
    let (reason, id) = (wanted.reason.clone(), wanted.id.clone());
    let query = RevokeQuery { reason, id };
    let revoked = client.call(&endpoints::revoke_credentials(&wanted.name, &query))?;
    let line = |it: &Credential| format!("Revoked {} {} of {}\n", it.kind, it.id, it.name);
    output::print(&revoked, |list| list.items.iter().map(line).collect())
}

/// `whoami`.
pub fn whoami(client: &Client) -> Result<(), Failure> {
    output::print(&client.call(&endpoints::whoami())?, |it: &Identity| {
        let mut text = format!("Name:       {}\nRole:       {}\n", it.who, it.role);
        if let Some(at_ms) = it.expires_ms {
            text += &format!("Expires:    {}\n", timestamp::to_the_second(at_ms));
        }
        text += &format!("Cluster:    {}\n", it.cluster);
        for fingerprint in &it.authority_fingerprints {
            text += &format!("Authority:  {fingerprint}\n");
        }
        text
    })
}

fn row(credential: &Credential) -> Vec<String> {
    let listed = |all: &[String], none: &str| match all {
        [] => none.to_owned(),
        all => all.join(","),
    };
    vec![
        credential.name.clone(),
        credential.id.clone(),
        credential.kind.to_string(),
        (credential.role.map(|it| it.to_string()))
            .or(credential.join.as_ref().map(joins))
            .unwrap_or_else(|| "-".to_owned()),
        listed(&credential.volumes, "-"),
        listed(&credential.networks, "any"),
        match credential.renewal {
            Some(_) => "Expiring".to_owned(),
            None => format!("{:?}", credential.state),
        },
        timestamp::to_the_second(credential.expires_ms),
    ]
}

fn joins(rights: &JoinRights) -> String {
    let (role, site) = (rights.role.as_str(), &rights.site);
    match rights.uses_left {
        None => format!("add {role} nodes at {site}"),
        Some(0) => format!("used up: added {role} nodes at {site}"),
        Some(1) => format!("add 1 {role} node at {site}"),
        Some(uses) => format!("add {uses} {role} nodes at {site}"),
    }
}

fn no_randomness() -> Failure {
    Failure::Refused(ApiError::new(
        "can't get random numbers from the operating system",
    ))
}
