//! Reads a snapshot or changes a volume at a node, which may be this one.
//!
//! ```text
//! request:  head length u32 LE | head as JSON | the data of the writes, in order
//! answer:   status u8          | the data that was read, the token of the process that made the changes (none from 0.3), or an error's text
//! ```
//! Calls share the control connection with kvdb, so few of them are under way at once.

use crate::commit::{KVDB_WITHIN, Patience};
use crate::node::Node;
use crate::seams::Service;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures_util::future::join_all;
use isthmus_catalog::{Catalog, Command, JobId, ReplicaCommand, Sighting};
use isthmus_engine::{NodeId, SnapshotId, VolumeId};
use isthmus_host::{ClientError, ClientRequest, ImageRequest, Outcome};
use isthmus_mutation::Mutation;
use isthmus_runtime::{process, timeout};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The most data that one call reads or writes: one record of the journal.
pub const BYTES_MAX: u64 = 1 << 20;
/// The most changes in one call.
pub const CHANGES_MAX: usize = 256;
/// A peer gives up on a call after this time, so that a frozen volume does not keep the session's streams.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

/// What is asked.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[allow(missing_docs, reason = "offsets and lengths are in bytes")]
pub enum Question {
    /// Reads from an image.
    Read {
        volume: VolumeId,
        snapshot: SnapshotId,
        offset: u64,
        length: u64,
    },
    /// Changes a volume for the worker with this job and fencing number. The changes run at once.
    Change {
        volume: VolumeId,
        worker: (JobId, u64),
        changes: Vec<Change>,
    },
}

/// One change of a volume.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[allow(missing_docs, reason = "offsets and lengths are in bytes")]
pub enum Change {
    /// Writes data.
    Write {
        offset: u64,
        length: usize,
        #[serde(skip)]
        data: Bytes,
    },
    /// Zeroes a range, and frees its space.
    Zero { offset: u64, length: u64 },
    /// Makes all acknowledged changes durable, and marks them in kvdb, so that a rollback of the disk is detected (I13).
    Flush,
}

/// Why a node did not do it.
#[derive(Clone, Debug)]
pub enum Failure {
    /// The range has a bad block there.
    Unreadable(String),
    /// Anything else; it may pass.
    Unable(String),
}

/// Asks a node, and returns the data that was read, or for changes its process's token. The caller bounds the wait.
///
/// # Errors
/// The node can't do it, or does not answer. Changes may have been made all the same.
pub async fn ask(own: &Node, node: NodeId, question: &Question) -> Result<Bytes, Failure> {
    if node == own.id {
        return run(own, node, question).await;
    }
    let _permit = own.transfer_calls.acquire().await;
    let answer = own.sessions.call(
        node,
        Service::Transfers,
        encode(question),
        ANSWER_WITHIN * 2,
    );
    let mut answer = answer.await.map_err(Failure::Unable)?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    match answer.try_get_u8() {
        Ok(0) => Ok(answer),
        Ok(1) => Err(Failure::Unreadable(text(&answer))),
        Ok(_) => Err(Failure::Unable(text(&answer))),
        Err(_) => Err(Failure::Unable(
            "it does not understand the request".to_owned(),
        )),
    }
}

/// Answers a peer.
pub async fn answer(own: &Node, peer: NodeId, request: Bytes) -> Bytes {
    let Some(question) = decode(request) else {
        return Bytes::new();
    };
    let (status, content) = match timeout(ANSWER_WITHIN, run(own, peer, &question)).await {
        Ok(Ok(data)) => (0, data),
        Ok(Err(Failure::Unreadable(why))) => (1, why.into()),
        Ok(Err(Failure::Unable(why))) => (2, why.into()),
        Err(_) => (2, "its replica does not answer".into()),
    };
    [&[status], &content[..]].concat().into()
}

async fn run(own: &Node, asker: NodeId, question: &Question) -> Result<Bytes, Failure> {
    let catalog = own.kvdb.catalog();
    for node in [asker, own.id] {
        catalog.check_gate(node).map_err(Failure::Unable)?;
    }
    match *question {
        Question::Read {
            volume,
            snapshot,
            offset,
            length,
        } => {
            let request = ImageRequest::Read { offset, length };
            result(own.volumes.ask_image(volume, snapshot, request).await)
        }
        Question::Change {
            volume,
            worker,
            ref changes,
        } => {
            let submit = |change: &Change| {
                let request = match change.clone() {
                    Change::Write { offset, data, .. } => ClientRequest::Write { offset, data },
                    Change::Zero { offset, length } => ClientRequest::Zero { offset, length },
                    Change::Flush => ClientRequest::Flush,
                };
                own.volumes.submit_for_job(volume, worker, request)
            };
            let outcomes = join_all(changes.iter().map(submit)).await;
            (outcomes.into_iter()).try_fold(Bytes::new(), |_, outcome| result(outcome))?;
            if matches!(changes[..], [.., Change::Flush]) && !Mutation::SkipTransferMark.is_on() {
                note_mark(own, volume, worker.0)
                    .await
                    .map_err(Failure::Unable)?;
            }
            Ok(Bytes::copy_from_slice(&process().token.to_le_bytes()))
        }
    }
}

/// Succeeds once the catalog's mark covers all that this node's replica has committed.
async fn note_mark(own: &Node, volume: VolumeId, job: JobId) -> Result<(), String> {
    let moved = "the volume's replicas have changed";
    let mark = own.volumes.mark(volume).await.ok_or(moved)?;
    let is_noted = |catalog: &Catalog| {
        (catalog.mark(volume)).is_some_and(|it| it.committed.last.seq >= mark.committed.last.seq)
    };
    if is_noted(&own.kvdb.catalog()) {
        return Ok(());
    }
    let command = Command::Replica(ReplicaCommand::NoteMarks {
        replica: mark.replica,
        sightings: vec![(volume, mark.epoch, Sighting::Committed(mark.committed))],
    });
    let committed = own
        .commit(own.cause_of(job), command, Patience::Brief)
        .await;
    committed.map_err(|it| it.to_string())?;
    let is_done = Mutation::AssumeTransferMark.is_on()
        || is_noted(&own.kvdb.catalog())
        || is_noted(&*own.kvdb.confirm(KVDB_WITHIN).await?);
    is_done.then_some(()).ok_or_else(|| moved.to_owned())
}

fn result(outcome: Outcome) -> Result<Bytes, Failure> {
    match outcome {
        Outcome::Done => Ok(Bytes::new()),
        Outcome::Data(mut parts) if parts.len() == 1 => Ok(parts.swap_remove(0)),
        Outcome::Data(parts) => Ok(parts.concat().into()),
        Outcome::Failed(ClientError::Unreadable(why)) => Err(Failure::Unreadable(why)),
        Outcome::Failed(error) => Err(Failure::Unable(error.to_string())),
        Outcome::Status(_) | Outcome::Changes { .. } | Outcome::Attached => Err(Failure::Unable(
            "unexpected response from the host".to_owned(),
        )),
    }
}

fn encode(question: &Question) -> Bytes {
    let head = serde_json::to_vec(question).expect("a question has no maps");
    let changes = match question {
        Question::Read { .. } => &[][..],
        Question::Change { changes, .. } => changes,
    };
    let data = changes.iter().filter_map(|change| match change {
        Change::Write { data, .. } => Some(data),
        Change::Zero { .. } | Change::Flush => None,
    });
    let mut request =
        BytesMut::with_capacity(4 + head.len() + data.clone().map(Bytes::len).sum::<usize>());
    request.put_u32_le(head.len() as u32);
    request.put_slice(&head);
    data.for_each(|it| request.put_slice(it));
    request.freeze()
}

fn decode(mut request: Bytes) -> Option<Question> {
    let length = request.try_get_u32_le().ok()? as usize;
    let mut take = |length: usize| (length <= request.len()).then(|| request.split_to(length));
    let mut question = serde_json::from_slice(&take(length)?).ok()?;
    match &mut question {
        Question::Read { length, .. } if *length <= BYTES_MAX => {}
        Question::Change { changes, .. } if changes.len() <= CHANGES_MAX => {
            for change in changes {
                if let Change::Write { length, data, .. } = change {
                    *data = take(*length)?;
                }
            }
        }
        Question::Read { .. } | Question::Change { .. } => return None,
    }
    Some(question)
}
