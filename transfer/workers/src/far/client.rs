//! Requests to a peer's HTTPS API. Any of its data nodes will do, and connections are kept, because a handshake costs two round trips.

use crate::own_state::OwnState;
use crate::repositories::peers;
use bytes::Bytes;
use isthmus_api::ApiError;
use isthmus_catalog::Pairing;
use parking_lot::Mutex;
use reqwest::{Response, StatusCode};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::timeout;

const CONNECT_WITHIN: Duration = Duration::from_secs(3);
/// A node answers within 9 s, and a stream has a frame every 2 s.
const SILENCE_MAX: Duration = Duration::from_secs(11);
/// A node closes a connection that is quiet for 15 s.
const IDLE_MAX: Duration = Duration::from_secs(10);
const ANSWER_BYTES_MAX: usize = 4 << 20;

/// Why a request has failed. The texts are for people.
#[derive(Clone, Debug, thiserror::Error)]
pub enum PeerError {
    /// No node could answer. It may pass.
    #[error("{0}")]
    Unreachable(String),
    /// The peer does not have the point or the protection.
    #[error("{0}")]
    Gone(String),
    /// It does not have the base.
    #[error("the peer no longer has the base")]
    NoBase,
    /// It has refused for another reason.
    #[error("{0}")]
    Refused(String),
}

/// A client of one peer.
pub struct PeerClient {
    http: reqwest::Client,
    addresses: Vec<String>,
    token: String,
    /// The place of the address that is tried first.
    first: AtomicUsize,
}

impl PeerClient {
    /// The client for a paired cluster. It is shared until the pairing changes.
    pub async fn of(own: &Arc<OwnState>, pairing: &Pairing) -> Result<Arc<PeerClient>, PeerError> {
        static CLIENTS: Mutex<BTreeMap<u64, (Pairing, Arc<PeerClient>)>> =
            Mutex::new(BTreeMap::new());
        if let Some((_, client)) = CLIENTS
            .lock()
            .get(&pairing.cluster_id)
            .filter(|it| it.0 == *pairing)
        {
            return Ok(Arc::clone(client));
        }
        let key = peers::key(own, pairing.token.key).await;
        let token = key.and_then(|it| {
            String::from_utf8(it.open(&purpose(pairing.cluster_id), &pairing.token)?).ok()
        });
        let lost = || {
            PeerError::Unreachable("no data node that answers has the key to its credentials; if the key is lost, pair again".to_owned())
        };
        let client = Arc::new(PeerClient::new(
            pairing.contact.addresses.clone(),
            &pairing.contact.authority,
            token.ok_or_else(lost)?,
        )?);
        let (catalog, mut clients) = (own.kvdb.catalog(), CLIENTS.lock());
        clients.retain(|id, _| catalog.far.peer_with_id(*id).is_some());
        clients.insert(pairing.cluster_id, (pairing.clone(), Arc::clone(&client)));
        Ok(client)
    }

    /// A client that trusts only this authority.
    pub fn new(
        addresses: Vec<String>,
        authority: &str,
        token: String,
    ) -> Result<PeerClient, PeerError> {
        let invalid = |why: &dyn std::fmt::Display| {
            PeerError::Refused(format!("its certificate authority is not usable: {why}"))
        };
        let mut roots = rustls::RootCertStore::empty();
        roots.add_parsable_certificates(
            CertificateDer::pem_slice_iter(authority.as_bytes()).flatten(),
        );
        let tls = rustls::ClientConfig::builder_with_provider(Arc::new(
            rustls::crypto::ring::default_provider(),
        ));
        let tls = tls
            .with_safe_default_protocol_versions()
            .map_err(|it| invalid(&it))?;
        let http = reqwest::Client::builder()
            .user_agent(concat!("isthmusd/", env!("CARGO_PKG_VERSION")))
            .tls_backend_preconfigured(tls.with_root_certificates(roots).with_no_client_auth())
            .https_only(true)
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .connect_timeout(CONNECT_WITHIN)
            .pool_idle_timeout(IDLE_MAX);
        Ok(PeerClient {
            http: http.build().map_err(|it| invalid(&it))?,
            addresses,
            token,
            first: AtomicUsize::new(0),
        })
    }

    /// Sends a message, and parses the answer.
    pub async fn call<T: DeserializeOwned>(
        &self,
        path: &str,
        message: &impl Serialize,
    ) -> Result<T, PeerError> {
        let body = whole(self.send(path, message).await?).await?;
        serde_json::from_slice(&body).map_err(|it| {
            PeerError::Refused(format!(
                "this version does not understand its answer ({it}): upgrade this cluster"
            ))
        })
    }

    /// Sends a message to one node after another, until one decides.
    pub async fn send(&self, path: &str, message: &impl Serialize) -> Result<Response, PeerError> {
        let body = Bytes::from(serde_json::to_vec(message).unwrap_or_default());
        let (first, count, mut reasons) = (
            self.first.load(Relaxed),
            self.addresses.len(),
            BTreeMap::new(),
        );
        for place in (first..first + count).map(|it| it % count) {
            match self
                .send_to(&self.addresses[place], path, body.clone())
                .await
            {
                Err(PeerError::Unreachable(why)) => {
                    self.first.store((place + 1) % count, Relaxed);
                    reasons.insert(place, format!("{}: {why}", self.addresses[place]));
                }
                decided => return decided,
            }
        }
        Err(PeerError::Unreachable(
            Vec::from_iter(reasons.into_values()).join("; "),
        ))
    }

    async fn send_to(&self, address: &str, path: &str, body: Bytes) -> Result<Response, PeerError> {
        let request = self
            .http
            .post(format!("{address}{path}"))
            .bearer_auth(&self.token);
        let sent = timeout(
            SILENCE_MAX,
            request
                .header("content-type", "application/json")
                .body(body)
                .send(),
        );
        let response = sent.await.map_err(|_| silent())?.map_err(broken)?;
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let error = serde_json::from_slice::<ApiError>(&whole(response).await?);
        let words = error.as_ref().map_or_else(
            |_| format!("it answers {status}"),
            |it| format!("{:.400}", it.to_string().replace('\n', " ")),
        );
        Err(match status {
            // A node of 0.2 takes a peer's token for a user's.
            _ if error.is_ok_and(|it| it.error.starts_with("there is no /"))
                || words.contains("domain-ctl login") =>
            {
                PeerError::Unreachable(
                    "it runs a version without far copies: upgrade it".to_owned(),
                )
            }
            StatusCode::NOT_FOUND => PeerError::Gone(words),
            StatusCode::PRECONDITION_FAILED => PeerError::NoBase,
            _ if status.is_client_error() => PeerError::Refused(words),
            _ => PeerError::Unreachable(words),
        })
    }
}

/// The next piece of a response's body; none at its end.
pub async fn piece(response: &mut Response) -> Result<Option<Bytes>, PeerError> {
    timeout(SILENCE_MAX, response.chunk())
        .await
        .map_err(|_| silent())?
        .map_err(broken)
}

/// What a peer's token is sealed for.
pub fn purpose(cluster_id: u64) -> String {
    format!("peer {cluster_id:016x}")
}

async fn whole(mut response: Response) -> Result<Vec<u8>, PeerError> {
    let mut body = Vec::new();
    while let Some(piece) = piece(&mut response).await? {
        body.extend_from_slice(&piece);
        if body.len() > ANSWER_BYTES_MAX {
            return Err(PeerError::Refused("its answer is too long".to_owned()));
        }
    }
    Ok(body)
}

fn silent() -> PeerError {
    PeerError::Unreachable(format!(
        "it has sent nothing for {} s",
        SILENCE_MAX.as_secs()
    ))
}

fn broken(error: reqwest::Error) -> PeerError {
    let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |it| it.source());
    PeerError::Unreachable(causes.last().map(ToString::to_string).unwrap_or_default())
}
