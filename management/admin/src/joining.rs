//! The handler by which a machine with a join token becomes a node, and the readiness probe (decision 92).
//!
//! Everything that can fail comes before the commit, and the certificate after it.

use crate::access::DECIDED_WITHIN;
use crate::context::Api;
use crate::errors::HttpError;
use crate::handler::{Call, Handler, IdCheck, Reply};
use crate::visitors::judgement::Presented;
use crate::{gather, login};
use isthmus_advice::joining;
use isthmus_api::{
    ApiError, JoinCluster, Joined, JoinedCertificates, NodeMembership, NodeRole, Secret, endpoints,
};
use isthmus_catalog::{Answer, Command, Fingerprint, JoinCommand, Joiner, Refusal};
use isthmus_engine::NodeId;
use isthmus_transport::visitors::fingerprint;
use isthmus_transport::{Authority, NODE_LIFETIME, port_check};
use isthmusd_data_path::random;
use rustls::pki_types::SubjectPublicKeyInfoDer;
use rustls::pki_types::pem::PemObject;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use tokio::task::spawn_blocking;

/// The ids of nodes that join later, above those that people choose. They are picked at random: no file lists all nodes, and the
/// cluster knows neither of bundles that were not started yet nor of nodes that a restore of kvdb has lost.
pub const PICKED_IDS: Range<u32> = 100_000..10_000_000;
const ATTEMPT_BYTES_MIN: usize = 32;
const KEY_BYTES_MAX: usize = 4096;

impl Handler for endpoints::join_cluster {
    const ID: IdCheck = IdCheck::Never;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let wanted = self.body;
        let token =
            *(call.extensions.get::<Presented>()).expect("the guard admits only join tokens here");
        let (peer, public_key) = parsed(&wanted)?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let rights = (catalog.joining.tokens.get(&token.fingerprint))
            .and_then(|it| joining::shown_rights(&catalog, it))
            .ok_or_else(|| HttpError::not_found("the join token has ended"))?;
        joining::check(&catalog, &rights, &wanted)?;

        let attempt = Fingerprint(fingerprint(wanted.attempt.0.as_bytes()));
        let node = catalog.joined_by(attempt).map_or_else(pick_id, Ok)?;
        let mut cause = call.cause("")?;
        cause.who = format!(
            "the holder of join token {} from {}",
            token.fingerprint, token.from
        );
        let command = Command::from(JoinCommand::Join(Joiner {
            token: token.fingerprint,
            attempt,
            node,
            name: wanted.name,
            peer_address: peer.to_string(),
            api_address: wanted.api_address,
            nbd_address: wanted.nbd_address,
            labels: wanted.labels,
        }));
        catalog
            .would_change(command.clone(), cause.clone())
            .map_err(conflict)?;
        let (authority, authority_key) = load_authority(&api).await?;
        let trusted = login::authority(&api)?;
        if wanted.check_ports {
            check_ports(peer, catalog.node_name(api.cluster.this_node())).await?;
        }
        let facts = gather::facts_of_nodes(api.cluster.as_ref()).await;
        let mut joined = Joined {
            id: node.0,
            cluster: catalog.cluster_name.clone(),
            sites: joining::sites(&catalog),
            members: joining::members(&facts),
            settings: api.cluster.shared_settings(),
            certificates: None,
        };
        if wanted.dry_run {
            return Ok(joined);
        }

        if let Answer::Refused(refusal) = api.cluster.propose(call.id, cause, command).await? {
            return Err(conflict(refusal));
        }
        // As at a renewal, a node without the authority's key can't name another machine's address.
        let is_data = rights.role == NodeRole::Data;
        let own = (is_data || peer.ip() == token.from).then(|| peer.ip().to_string());
        let mut hosts = Vec::from_iter(
            ["localhost", "127.0.0.1"]
                .map(str::to_owned)
                .into_iter()
                .chain(own),
        );
        hosts.retain(|it| authority.certificate().permits(it));
        let certificate = authority
            .with_agreed_time(catalog.access.agreed_ms / 1000)
            .certify_node(node, &public_key, &hosts, NODE_LIFETIME)
            .map_err(|error| unable("this node can't sign the certificate", &error))?;
        joined.certificates = Some(JoinedCertificates {
            certificate,
            authority: trusted,
            authority_key: is_data.then_some(authority_key),
        });
        Ok(joined)
    }
}

impl Handler for endpoints::get_readiness {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        match api.cluster.membership() {
            NodeMembership::Member => Ok(NodeMembership::Member),
            NodeMembership::Removed => Err(HttpError::unavailable(ApiError::new(
                "this node was removed from the cluster",
            ).next("to use its machine again, stop the node, erase its data and configuration, and join with a new token"))),
            NodeMembership::Starting => Err(HttpError::unavailable(
                ApiError::new("the cluster has not registered this node's start yet")
                    .next("see domain-ctl status"),
            )),
        }
    }
}

fn parsed(
    wanted: &JoinCluster,
) -> Result<(SocketAddr, SubjectPublicKeyInfoDer<'static>), HttpError> {
    let address = |field, text: &str| {
        (text.parse::<SocketAddr>())
            .map_err(|_| HttpError::field(field, "use an IP address and a port"))
    };
    let peer = address("peer_address", &wanted.peer_address)?;
    address("api_address", &wanted.api_address)?;
    wanted
        .nbd_address
        .as_deref()
        .map(|it| address("nbd_address", it))
        .transpose()?;
    if wanted.attempt.0.len() < ATTEMPT_BYTES_MIN {
        let why = format!("use at least {ATTEMPT_BYTES_MIN} random characters");
        return Err(HttpError::field("attempt", why));
    }
    let key = Some(&wanted.public_key)
        .filter(|it| it.len() <= KEY_BYTES_MAX && rcgen::SubjectPublicKeyInfo::from_pem(it).is_ok())
        .and_then(|it| SubjectPublicKeyInfoDer::from_pem_slice(it.as_bytes()).ok());
    let why = "use a PEM public key: P-256, P-384, Ed25519 or RSA";
    Ok((
        peer,
        key.ok_or_else(|| HttpError::field("public_key", why))?,
    ))
}

fn pick_id() -> Result<NodeId, HttpError> {
    let number =
        random::number().map_err(|error| unable("this node has no random numbers", &error))?;
    Ok(NodeId(
        PICKED_IDS.start + (number % PICKED_IDS.len() as u64) as u32,
    ))
}

/// The authority, and its key as PEM.
async fn load_authority(api: &Api) -> Result<(Authority, Secret), HttpError> {
    let (file, cluster) = (api.authority.clone(), api.cluster.cluster_id());
    let loaded = spawn_blocking(move || {
        let key = std::fs::read_to_string(file.with_file_name("ca-key.pem"))?;
        std::io::Result::Ok((Authority::beside(&file, cluster)?, Secret(key)))
    });
    loaded.await.unwrap_or_else(|error| Err(error.into())).map_err(|error| {
        let error = ApiError::new("this node can't use the authority's key").because(error.to_string());
        HttpError::unavailable(error.next(
            "use the address of a data node; if your own authority signs, use isthmusd config new-node --signing-request",
        ))
    })
}

async fn check_ports(peer: SocketAddr, own_name: String) -> Result<(), HttpError> {
    let checked = spawn_blocking(move || port_check::check(peer)).await;
    checked
        .unwrap_or_else(|error| Err(error.to_string()))
        .map_err(|why| {
            let error = ApiError::new(format!(
                "node {own_name} can't reach the new node at {}",
                peer.ip()
            ));
            HttpError::conflict(
                error
                    .because(why)
                    .next("open that port between all nodes, for both TCP and UDP"),
            )
        })
}

fn conflict(refusal: Refusal) -> HttpError {
    HttpError::conflict(ApiError::new(refusal.to_string()))
}

fn unable(what: &str, error: &dyn std::fmt::Display) -> HttpError {
    HttpError::unavailable(ApiError::new(what).because(error.to_string()))
}
