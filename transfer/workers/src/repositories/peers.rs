//! What data nodes ask each other: for the keys of stored secrets, and whether they see the same folder.

use crate::node::Node;
use crate::seams::{Pool, Service};
use crate::secrets::SecretKey;
use bytes::Bytes;
use futures_util::future::join_all;
use isthmus_catalog::{Catalog, DomainRole, DomainState};
use isthmus_engine::NodeId;
use isthmus_repository::{Repository, Sighting, sees_probe};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

const ANSWER_WITHIN: Duration = Duration::from_secs(2);

#[derive(Serialize, Deserialize)]
enum Question {
    StoreKey(SecretKey),
    FetchKey(u64),
    SeesProbe { url: String, token: String },
}

#[derive(Serialize, Deserialize)]
enum Answer {
    Done,
    Key(SecretKey),
    OtherFolder,
    Failed(String),
}

/// Answers a peer; none unless both are data nodes.
pub async fn answer(own: Arc<Node>, peer: NodeId, request: &[u8]) -> Option<Bytes> {
    let catalog = own.kvdb.catalog();
    if !catalog.is_data_node(peer) || !catalog.is_data_node(own.id) {
        return None;
    }
    let answer = match serde_json::from_slice(request).ok()? {
        Question::StoreKey(key) => store(&own, key)
            .await
            .map_or_else(Answer::Failed, |()| Answer::Done),
        Question::FetchKey(id) => Answer::Key(own.machine.key(id)?),
        Question::SeesProbe { url, token } => {
            let look = async move { sees_probe(&url, &token).await };
            match own.spawn(Pool::Calls, look).ok()?.await.ok()? {
                Sighting::Same => Answer::Done,
                Sighting::OtherFolder => Answer::OtherFolder,
                Sighting::NoRepository(why) => Answer::Failed(why),
            }
        }
    };
    serde_json::to_vec(&answer).ok().map(Bytes::from)
}

/// The key with this id, from this node or else from a peer.
pub async fn key(own: &Arc<Node>, id: u64) -> Option<SecretKey> {
    if let Some(key) = own.machine.key(id) {
        return Some(key);
    }
    let answers = ask_all(own, &own.kvdb.catalog(), &Question::FetchKey(id)).await;
    let key = answers.into_iter().find_map(|(_, answer)| match answer {
        Answer::Key(key) if key.id() == id => Some(key),
        _ => None,
    })?;
    if let Err(error) = store(own, key).await {
        tracing::warn!(error, "can't store the key of the repositories' secrets");
    }
    Some(key)
}

/// A key that is durable in every active data domain. It is this node's first, or a new one.
///
/// # Errors
/// Which domain lacks it, and why.
pub async fn shared_key(own: &Arc<Node>) -> Result<SecretKey, String> {
    let known = own
        .machine
        .key_ids()
        .first()
        .and_then(|id| own.machine.key(*id));
    let key = known.unwrap_or_else(SecretKey::random);
    store(own, key).await?;
    let catalog = own.kvdb.catalog();
    let mut answers = ask_all(own, &catalog, &Question::StoreKey(key)).await;
    answers.push((own.id, Answer::Done));
    let domains = catalog.domains.iter();
    for (id, domain) in
        domains.filter(|(_, it)| (it.role, it.state) == (DomainRole::Data, DomainState::Active))
    {
        let there = answers
            .iter()
            .filter(|(node, _)| catalog.domain_of(*node) == Some(*id));
        let why = match there
            .map(|it| &it.1)
            .min_by_key(|it| !matches!(it, Answer::Done))
        {
            Some(Answer::Done) => continue,
            Some(Answer::Failed(why)) => why,
            _ => "none of its data nodes answers; start one, or deactivate the domain",
        };
        return Err(format!(
            "the key for its secrets can't be stored in {}: {why}",
            domain.name
        ));
    }
    Ok(key)
}

/// Checks that the data nodes that answer see this node's folder under the same path. With `must_be_mounted`, having none is wrong too.
///
/// # Errors
/// Which node sees something else.
pub async fn check_folder(
    own: &Node,
    (repository, url): (&Repository, &str),
    must_be_mounted: bool,
) -> Result<(), String> {
    if !url.starts_with("file:") {
        return Ok(());
    }
    // A folder that can't be written gets no backups, and a backup would say why.
    let Ok(token) = repository.write_probe().await else {
        return Ok(());
    };
    let (catalog, url) = (own.kvdb.catalog(), url.to_owned());
    let answers = ask_all(
        own,
        &catalog,
        &Question::SeesProbe {
            url,
            token: token.clone(),
        },
    )
    .await;
    // A prune removes the probe if this fails.
    let _ = repository.remove_probe(&token).await;
    for (node, answer) in answers {
        let what = match answer {
            Answer::OtherFolder => "it sees a different folder at that path".to_owned(),
            Answer::Failed(why) if must_be_mounted => why,
            _ => continue,
        };
        return Err(format!(
            "nodes {} and {} do not see the same folder under that path; at {0}: {what}. Mount the same share on all data nodes",
            catalog.node_name(node),
            own.name
        ));
    }
    Ok(())
}

async fn store(own: &Arc<Node>, key: SecretKey) -> Result<(), String> {
    if own.machine.key(key.id()).is_some() {
        return Ok(());
    }
    own.machine.store_key(key).await
}

/// The answers of the other data nodes.
async fn ask_all(own: &Node, catalog: &Catalog, question: &Question) -> Vec<(NodeId, Answer)> {
    let request = &Bytes::from(serde_json::to_vec(question).unwrap_or_default());
    let nodes = catalog.nodes.keys().copied();
    let nodes = nodes
        .filter(|it| *it != own.id && catalog.is_data_node(*it) && own.sessions.is_connected(*it));
    let asked = nodes.map(|node| async move {
        let answer = own
            .sessions
            .call(node, Service::DataNodes, request.clone(), ANSWER_WITHIN);
        Some((node, serde_json::from_slice(&answer.await.ok()?).ok()?))
    });
    join_all(Vec::from_iter(asked))
        .await
        .into_iter()
        .flatten()
        .collect()
}
