//! Reaches a peer through another data node, if this one has no route. Streams are not relayed: their job moves to that node.

use super::callbacks;
use super::client::{PeerClient, PeerError, not_understood, whole};
use crate::commit::KVDB_WITHIN;
use crate::node::Node;
use crate::seams::Service;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use isthmus_api::endpoint::Endpoint;
use isthmus_api::endpoints::peering_state;
use isthmus_catalog::Pairing;
use isthmus_engine::NodeId;
use isthmus_mutation::Mutation;
use isthmus_runtime::{Instant, timeout};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;

/// Longer than a peer may be silent. The next call goes on with the addresses that this one has not tried.
const ANSWER_WITHIN: Duration = Duration::from_secs(15);
/// After this time a node tries its own route again, which delays one request if that still fails.
const RELAY_KEPT: Duration = Duration::from_secs(600);

/// What one data node asks another. Version 0.3 gives an empty answer.
#[derive(Serialize, Deserialize)]
pub enum Question {
    /// Whether kvdb has a majority there.
    HasMajority,
    /// Sends a message to the peer with this cluster id.
    CallPeer {
        peer: u64,
        path: String,
        message: Value,
    },
}

/// Sends a message to the peer from this node, or else from another one.
pub async fn call<T: DeserializeOwned>(
    own: &Arc<Node>,
    pairing: &Pairing,
    path: &str,
    message: &impl Serialize,
) -> Result<T, PeerError> {
    let peer = pairing.cluster_id;
    let through = |node| async move {
        let message = serde_json::to_value(message).ok()?;
        let question = Question::CallPeer {
            peer,
            path: path.to_owned(),
            message,
        };
        let _permit = own.relayed_calls.acquire().await;
        match serde_json::from_slice::<Result<Value, PeerError>>(
            &ask(own, node, &question, ANSWER_WITHIN).await?,
        )
        .ok()?
        {
            Err(PeerError::Unreachable(_)) => None,
            decided => Some((node, decided)),
        }
    };
    if let Some(node) = of(own, peer)
        && let Some((_, answer)) = through(node).await
    {
        return serde_json::from_value(answer?).map_err(not_understood);
    }
    own.relays.lock().remove(&peer);
    let error = match directly(own, pairing, path, message).await {
        Err(error @ PeerError::Unreachable(_)) if !Mutation::AskFromOneNode.is_on() => error,
        decided => return decided,
    };
    let others = super::turn::data_nodes(own)
        .into_iter()
        .filter(|it| *it != own.id);
    let mut attempts = FuturesUnordered::from_iter(others.map(through));
    while let Some(attempt) = attempts.next().await {
        if let Some((node, answer)) = attempt {
            own.relays.lock().insert(peer, (node, Instant::now()));
            return serde_json::from_value(answer?).map_err(not_understood);
        }
    }
    Err(error)
}

/// The node through which this one reaches the peer with this cluster id, unless it has a route of its own.
pub fn of(own: &Node, peer: u64) -> Option<NodeId> {
    let (node, since) = *own.relays.lock().get(&peer)?;
    (since.elapsed() < RELAY_KEPT).then_some(node)
}

/// None if the node does not answer in time.
pub async fn ask(own: &Node, node: NodeId, question: &Question, within: Duration) -> Option<Bytes> {
    let request = serde_json::to_vec(question).ok()?.into();
    own.sessions
        .call(node, Service::DataNodes, request, within)
        .await
        .ok()
}

/// Answers another data node.
pub async fn answer(own: &Arc<Node>, asker: NodeId, question: Question) -> Option<Bytes> {
    let answer = match question {
        Question::HasMajority => serde_json::to_vec(&own.kvdb.confirm(KVDB_WITHIN).await.is_ok()),
        Question::CallPeer {
            peer,
            path,
            message,
        } => {
            let catalog = own.kvdb.catalog();
            let is_allowed = path.starts_with("/v1/peering/")
                && [asker, own.id]
                    .into_iter()
                    .all(|it| catalog.is_data_node(it) && catalog.in_active_domain(it));
            let (_, record) = catalog.far.peer_with_id(peer).filter(|_| is_allowed)?;
            let answer = timeout(
                ANSWER_WITHIN,
                directly::<Value>(own, &record.pairing, &path, &message),
            )
            .await
            .ok()?;
            if answer.is_ok() {
                // Or two nodes could pass a job back and forth.
                own.relays.lock().remove(&peer);
            }
            serde_json::to_vec(&answer)
        }
    };
    answer.ok().map(Bytes::from)
}

async fn directly<T: DeserializeOwned>(
    own: &Arc<Node>,
    pairing: &Pairing,
    path: &str,
    message: &impl Serialize,
) -> Result<T, PeerError> {
    let client = PeerClient::of(own, pairing).await?;
    let (response, address) = client.exchange(path, message).await?;
    let body = whole(response).await?;
    if let Some(address) = address.filter(|_| path == peering_state::PATH) {
        callbacks::answer(own, (&client, address), pairing.admits, &body);
    }
    serde_json::from_slice(&body).map_err(not_understood)
}
