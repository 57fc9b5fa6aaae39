//! Carries the admin API's questions about a repository to a data node, and answers them there.

use super::messages::{ClientQuestion, RepositoryCall, RepositoryReply};
use super::{health, opening, pages, ranges, writers};
use crate::node::Node;
use crate::seams::{Pool, Service};
use bytes::Bytes;
use isthmus_api::{BackupDataQuery, BackupFiles, BackupSet, FilesPart, StagedFiles, VolumeData};
use isthmus_catalog::RepositorySettings;
use isthmus_engine::NodeId;
use isthmus_repository::{Error, FILE_LIMITS};
use isthmus_runtime::{Instant, Task, timeout};
use isthmus_transfer::VolumeError;

use std::sync::Arc;
use std::time::Duration;

/// Longer than a store may take for its first answer, and shorter than a request to the admin API.
const ANSWER_WITHIN: Duration = Duration::from_millis(7800);
/// A slow listing goes on after its request has timed out, and so fills the cache for the next one.
const RUNS_WITHIN: Duration = Duration::from_secs(60);
/// No further node is asked after this time, because the request's own limit is near.
const NEXT_NODE_WITHIN: Duration = Duration::from_millis(1500);
const _: () = assert!(matches!(
    FILE_LIMITS,
    (
        BackupFiles::COUNT_MAX,
        BackupFiles::BYTES_MAX,
        BackupFiles::PART_BYTES_MAX
    )
));

/// Asks a node, which may be this one.
pub async fn ask(own: &Arc<Node>, node: NodeId, call: RepositoryCall) -> Option<RepositoryReply> {
    if node == own.id {
        return Some(run(Arc::clone(own), call).await);
    }
    let (request, within) = (
        serde_json::to_vec(&call).ok()?,
        ANSWER_WITHIN + Duration::from_millis(200),
    );
    let answer = own
        .sessions
        .call(node, Service::Repositories, request.into(), within);
    serde_json::from_slice(&answer.await.ok()?).ok()
}

/// Reads a range of a backup at the nearest data node that can. The order is stable, so that one node's open backup serves all requests.
///
/// # Errors
/// The first node's.
pub async fn read_backup(
    own: &Arc<Node>,
    name: &str,
    settings: &RepositorySettings,
    query: BackupDataQuery,
) -> Result<VolumeData, VolumeError> {
    let catalog = own.kvdb.catalog();
    let mut nodes = Vec::from_iter(catalog.nodes.keys().copied().filter(|&it| {
        let is_reached = it == own.id || own.sessions.is_connected(it);
        is_reached && catalog.is_data_node(it) && catalog.in_active_domain(it)
    }));
    nodes.sort_by_key(|it| {
        (
            *it != own.id,
            catalog.domain_of(*it) != catalog.domain_of(own.id),
        )
    });
    let call = RepositoryCall::Read {
        name: name.to_owned(),
        settings: Box::new(settings.clone()),
        query,
    };
    let (begun, mut first) = (Instant::now(), None);
    for node in (nodes.into_iter()).take_while(|_| begun.elapsed() < NEXT_NODE_WITHIN) {
        let at = |why: &str| format!("at {}: {why}", catalog.node_name(node));
        first.get_or_insert(match ask(own, node, call.clone()).await {
            Some(RepositoryReply::Data(data)) => return Ok(data),
            Some(RepositoryReply::Opening) => {
                VolumeError::Unavailable(at("the backup's index is still being loaded"))
            }
            Some(RepositoryReply::Unreadable(why)) => VolumeError::Failed(at(&why)),
            Some(RepositoryReply::Failed(why)) => VolumeError::Unavailable(at(&why)),
            _ => VolumeError::Unavailable(at("the node does not answer, or runs version 0.3")),
        });
    }
    let none = || VolumeError::Unavailable("no data node of an active domain answers".to_owned());
    Err(first.unwrap_or_else(none))
}

/// Answers a peer.
pub async fn answer(own: Arc<Node>, request: &[u8]) -> Option<Bytes> {
    let reply = run(own, serde_json::from_slice(request).ok()?).await;
    serde_json::to_vec(&reply).ok().map(Bytes::from)
}

async fn run(own: Arc<Node>, call: RepositoryCall) -> RepositoryReply {
    let replied = async {
        if !own.kvdb.catalog().is_data_node(own.id) {
            return Err("this is not a data node".to_owned());
        }
        let permit = Arc::clone(&own.repository_calls).acquire_owned().await;
        let node = Arc::clone(&own);
        let task = own.spawn(Pool::Calls, async move {
            let _permit = permit;
            timeout(RUNS_WITHIN, reply(&node, call)).await
        })?;
        (Task::detached(task).await.flatten())
            .map_err(|it| it.to_string())?
            .map_err(|it| it.to_string())?
    };
    let slow = |_| {
        Err(
            "the store has not answered in time. Check it and the network, and try again"
                .to_owned(),
        )
    };
    let replied = timeout(ANSWER_WITHIN, replied).await.unwrap_or_else(slow);
    replied.unwrap_or_else(RepositoryReply::Failed)
}

async fn reply(own: &Arc<Node>, call: RepositoryCall) -> Result<RepositoryReply, String> {
    match call {
        RepositoryCall::Open {
            name,
            known,
            access,
        } => opening::configure(own, &name, known.map(|it| *it), *access).await,
        RepositoryCall::Client {
            name,
            settings,
            question,
        } => {
            let reply = serve_client(own, &name, &settings, question).await;
            reply.map_err(|it| it.to_string())
        }
        RepositoryCall::Read {
            name,
            settings,
            query,
        } => match ranges::read(own, &name, &settings, &query).await {
            Ok(data) => Ok(data.map_or(RepositoryReply::Opening, RepositoryReply::Data)),
            Err(error) if error.is_transient() => Err(error.to_string()),
            Err(error) => Ok(RepositoryReply::Unreadable(error.to_string())),
        },
        RepositoryCall::List {
            name,
            settings,
            prefix,
            after,
            shares_volumes,
        } => {
            let listed = async {
                opening::open(own, &name, &settings)
                    .await?
                    .list_matching(prefix.as_deref().unwrap_or_default())
                    .await
            };
            let before = own.kvdb.catalog();
            let listed = listed.await;
            if prefix.is_none() || listed.is_err() {
                health::report(own, &before, &name, &listed).await;
            }
            let listing = listed.map_err(|it| it.to_string())?;
            Ok(pages::page(
                &name,
                listing,
                after,
                prefix.is_some(),
                shares_volumes,
            ))
        }
    }
}

async fn serve_client(
    own: &Arc<Node>,
    name: &str,
    settings: &RepositorySettings,
    question: ClientQuestion,
) -> Result<RepositoryReply, Error> {
    let repository = opening::open(own, name, settings).await?;
    Ok(match question {
        ClientQuestion::Stage(it) => {
            let id = repository
                .stage(it.after.as_deref(), it.part.labels, it.part.files)
                .await?;
            RepositoryReply::Staged(StagedFiles { id })
        }
        ClientQuestion::Files(it) => {
            let (files, has_more) = repository.files(&it.backup, it.part).await?;
            let part = BackupFiles {
                files,
                ..BackupFiles::default()
            };
            RepositoryReply::Files(FilesPart { part, has_more })
        }
        ClientQuestion::Set(it) => {
            let ours = writers::writer(&own.kvdb.catalog(), settings, it.writer.as_deref());
            let found = repository.set_writer(&it.set).await?;
            RepositoryReply::Set(BackupSet {
                is_ours: found.as_ref().is_some_and(|it| it.token == ours.token),
                writer: found.map(|it| it.description),
            })
        }
    })
}
