//! Requests to a peer's HTTPS API. Any of its data nodes will do, and connections are kept, because a handshake costs two round trips.
//! While none can be reached, requests go through the mailbox.

use crate::node::{Node, PeerConnections};
use crate::repositories::peers;
use crate::seams::Response;
use bytes::Bytes;
use futures_util::StreamExt;
use http::StatusCode;
use isthmus_advice::far::wire::{AnswerPart, UNAVAILABLE_PREFIX};
use isthmus_api::endpoint::Endpoint;
use isthmus_api::endpoints::peering_answer;
use isthmus_api::{ApiError, fallback};
use isthmus_catalog::Pairing;
use isthmus_runtime::{detach, timeout};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::Semaphore;

/// A node answers within 9 s, and a stream has a frame every 2 s.
const SILENCE_MAX: Duration = Duration::from_secs(11);
const ANSWER_BYTES_MAX: usize = 4 << 20;

/// Why a request has failed. The texts are for people.
#[derive(Clone, Debug, thiserror::Error, Serialize, Deserialize)]
pub enum PeerError {
    /// No node could answer. It may pass.
    #[error("{0}")]
    Unreachable(String),
    /// The peer answers, but can't read the point now.
    #[error("{0}")]
    Unreadable(String),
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
#[derive(Clone)]
pub struct PeerClient(Arc<PeerConnections>);

impl PeerClient {
    /// The client for a paired cluster. It is shared until the pairing changes.
    pub async fn of(own: &Arc<Node>, pairing: &Pairing) -> Result<PeerClient, PeerError> {
        if let Some((_, connections)) =
            (own.peers.lock().get(&pairing.cluster_id)).filter(|it| it.0 == *pairing)
        {
            return Ok(PeerClient(Arc::clone(connections)));
        }
        let key = peers::key(own, pairing.token.key).await;
        let token = key.and_then(|it| {
            String::from_utf8(it.open(&purpose(pairing.cluster_id), &pairing.token)?).ok()
        });
        let lost = || {
            PeerError::Unreachable("no data node that answers has the key to its credentials; if the key is lost, pair again".to_owned())
        };
        let client = PeerClient::new(
            own,
            pairing.cluster_id,
            pairing.contact.addresses.clone(),
            &pairing.contact.authority,
            token.ok_or_else(lost)?,
        )?;
        let (catalog, mut clients) = (own.kvdb.catalog(), own.peers.lock());
        clients.retain(|id, _| catalog.far.peer_with_id(*id).is_some());
        clients.insert(pairing.cluster_id, (pairing.clone(), Arc::clone(&client.0)));
        Ok(client)
    }

    /// A client that trusts only this authority.
    pub fn new(
        own: &Node,
        cluster_id: u64,
        addresses: Vec<String>,
        authority: &str,
        token: String,
    ) -> Result<PeerClient, PeerError> {
        let invalid =
            |why| PeerError::Refused(format!("its certificate authority is not usable: {why}"));
        Ok(PeerClient(Arc::new(PeerConnections {
            http: own.link.client(authority).map_err(invalid)?,
            addresses,
            token,
            first: AtomicUsize::new(0),
            failures: AtomicUsize::new(0),
            probe: Semaphore::new(1),
            mailbox: own.mailbox(cluster_id),
        })))
    }

    /// Sends a message, and parses the answer.
    pub async fn call<T: DeserializeOwned>(
        &self,
        path: &str,
        message: &impl Serialize,
    ) -> Result<T, PeerError> {
        let body = whole(self.send(path, message).await?).await?;
        serde_json::from_slice(&body).map_err(not_understood)
    }

    /// Sends a message, and returns the successful response.
    pub async fn send(&self, path: &str, message: &impl Serialize) -> Result<Response, PeerError> {
        Ok(self.exchange(path, message).await?.0)
    }

    /// The same, with the address that has answered; none for the mailbox.
    pub async fn exchange(
        &self,
        path: &str,
        message: &impl Serialize,
    ) -> Result<(Response, Option<&str>), PeerError> {
        let mailbox = &self.0.mailbox;
        if self.0.failures.load(Relaxed) < self.0.addresses.len() || !mailbox.is_polled() {
            match self.send_to_any(path, message).await {
                Err(PeerError::Unreachable(_)) if mailbox.is_polled() => {}
                decided => return decided.map(|(response, address)| (response, Some(address))),
            }
        }
        self.probe();
        let posted = mailbox.post(path, serde_json::to_string(message).unwrap_or_default());
        Ok((checked(posted).await?, None))
    }

    /// Posts a part of an answer to the node that has asked for it.
    pub async fn answer(&self, address: &str, part: &AnswerPart) -> Result<(), PeerError> {
        let body = serde_json::to_vec(part).unwrap_or_default().into();
        whole(self.send_to(address, peering_answer::PATH, body).await?)
            .await
            .map(drop)
    }

    /// Tries the addresses again, without delaying a request. The peer's refusal of an answer that it has not asked for shows a route.
    fn probe(&self) {
        let client = self.clone();
        detach(async move {
            if let Ok(_only_one) = client.0.probe.try_acquire() {
                let _ = client
                    .send_to_any(peering_answer::PATH, &AnswerPart::default())
                    .await;
            }
        });
    }

    /// Sends a message to one node after another, until one decides.
    async fn send_to_any(
        &self,
        path: &str,
        message: &impl Serialize,
    ) -> Result<(Response, &str), PeerError> {
        let body = Bytes::from(serde_json::to_vec(message).unwrap_or_default());
        let (first, count, mut reasons) = (
            self.0.first.load(Relaxed),
            self.0.addresses.len(),
            BTreeMap::new(),
        );
        let mut unreadable = None;
        for place in (first..first + count).map(|it| it % count) {
            match self
                .send_to(&self.0.addresses[place], path, body.clone())
                .await
            {
                Err(PeerError::Unreachable(why)) => {
                    self.0.first.store((place + 1) % count, Relaxed);
                    self.0.failures.fetch_add(1, Relaxed);
                    reasons.insert(place, format!("{}: {why}", self.0.addresses[place]));
                }
                // Another node may reach a replica that this one does not.
                Err(error @ PeerError::Unreadable(_)) => unreadable = Some(error),
                decided => {
                    self.0.failures.store(0, Relaxed);
                    return Ok((decided?, &self.0.addresses[place]));
                }
            }
        }
        Err(unreadable.unwrap_or_else(|| {
            PeerError::Unreachable(Vec::from_iter(reasons.into_values()).join("; "))
        }))
    }

    async fn send_to(&self, address: &str, path: &str, body: Bytes) -> Result<Response, PeerError> {
        checked(self.0.http.post(address, path, &self.0.token, body)).await
    }
}

/// Waits for a response, and turns a refusal into an error.
async fn checked(
    posted: impl Future<Output = Result<Response, String>>,
) -> Result<Response, PeerError> {
    let sent = timeout(SILENCE_MAX, posted);
    let response = (sent.await.map_err(|_| silent())?).map_err(PeerError::Unreachable)?;
    let status = response.status;
    if status.is_success() {
        return Ok(response);
    }
    let error = serde_json::from_slice::<ApiError>(&whole(response).await?);
    let words = error.as_ref().map_or_else(
        |_| format!("it answers {status}"),
        |it| format!("{:.400}", it.to_string().replace('\n', " ")),
    );
    Err(match status {
        _ if error.is_ok_and(|it| fallback::lacks_peering(status.as_u16(), &it)) => {
            PeerError::Unreachable("it runs a version without far copies: upgrade it".to_owned())
        }
        StatusCode::NOT_FOUND => PeerError::Gone(words),
        StatusCode::PRECONDITION_FAILED => PeerError::NoBase,
        _ if status.is_client_error() => PeerError::Refused(words),
        _ if words.starts_with(UNAVAILABLE_PREFIX) => PeerError::Unreadable(words),
        _ => PeerError::Unreachable(words),
    })
}

/// The next piece of a response's body; none at its end.
pub async fn piece(response: &mut Response) -> Result<Option<Bytes>, PeerError> {
    timeout(SILENCE_MAX, response.body.next())
        .await
        .map_err(|_| silent())?
        .transpose()
        .map_err(PeerError::Unreachable)
}

/// What a peer's token is sealed for.
pub fn purpose(cluster_id: u64) -> String {
    format!("peer {cluster_id:016x}")
}

/// The error for an answer that can't be parsed.
pub fn not_understood(error: serde_json::Error) -> PeerError {
    PeerError::Refused(format!(
        "this version does not understand its answer ({error}): upgrade this cluster"
    ))
}

/// A response's whole body.
pub async fn whole(mut response: Response) -> Result<Vec<u8>, PeerError> {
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
