//! What this node answers to its peers.

use bytes::Bytes;
use isthmus_catalog::Catalog;
use isthmus_engine::NodeId;
use isthmus_mutation::Mutation;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse};
use std::time::Duration;

use crate::assembly::assemble;
use crate::group::{MemberId, Snapshot, Types, Vote};
use crate::handle::{Kvdb, Shared};
use crate::runtime::{self, Runtime, WatchReceiver as _};
use crate::wire::{self, Message, Protocol, Reply, SnapshotChunk};

impl<R: Runtime> Kvdb<R> {
    /// Answers what node `from` has asked by [`crate::Peers::call`]. Any bytes get an answer, in bounded time.
    pub async fn serve(&self, from: NodeId, request: Bytes) -> Bytes {
        let reply = match wire::decode_message(&request) {
            Ok(Message::Protocol { to, protocol }) => self.shared.take(from, to, protocol).await,
            Ok(Message::Question { generation, .. })
                if generation != self.shared.config.lineage.id() =>
            {
                let ours = &self.shared.config.lineage;
                Reply::Failed(format!(
                    "this node belongs to generation {ours}, the question does not"
                ))
            }
            Ok(Message::Question {
                generation: _,
                question,
                may_forward,
                within_ms,
            }) => {
                self.shared
                    .answer(&question, may_forward, Duration::from_millis(within_ms))
                    .await
            }
            Ok(Message::RollCall(call)) => Box::pin(self.shared.answer_roll_call(from, call)).await,
            Err(error) => Reply::Failed(error.to_string()),
        };
        wire::encode_reply(&reply)
    }
}

impl<R: Runtime> Shared<R> {
    async fn take(&self, from: NodeId, to: MemberId, protocol: Protocol<R>) -> Reply<R> {
        if to != self.member() {
            return Reply::Failed(format!(
                "this is member {}, the message was for {to}",
                self.member()
            ));
        }
        let speaker = match &protocol {
            Protocol::Append(request) => request.vote.leader_id.node_id,
            Protocol::Vote(request) | Protocol::PreVote(request) => request.vote.leader_id.node_id,
            Protocol::TransferLeader(request) => request.from_leader().leader_id.node_id,
            Protocol::Snapshot(chunk) => chunk.vote.leader_id.node_id,
        };
        if speaker.node != from {
            return Reply::Failed(format!("node {from} can't speak for member {speaker}"));
        }
        if let Err(reason) = self.lets_in(from, &protocol) {
            return Reply::Failed(reason.to_owned());
        }
        let failed = |error: &dyn std::fmt::Display| Reply::Failed(error.to_string());
        match protocol {
            // The leader's retries would pile up in memory for as long as the disk hangs.
            Protocol::Append(_) | Protocol::Snapshot(_) if self.storage.hangs_for().is_some() => {
                failed(&"the disk of this node hangs")
            }
            Protocol::Append(mut request) => {
                request.leader_commit = self.provable_commit(&request);
                let came = runtime::now::<R>();
                let answer = self.raft.append_entries(request).await;
                if let Ok(answer) = &answer
                    && !matches!(answer, AppendEntriesResponse::HigherVote(_))
                {
                    *self.leader_heard.lock() = Some(came);
                }
                answer.map_or_else(|error| failed(&error), Reply::Append)
            }
            Protocol::Vote(request) => self
                .raft
                .vote(request)
                .await
                .map_or_else(|error| failed(&error), Reply::Vote),
            Protocol::PreVote(request) => self
                .raft
                .pre_vote(request)
                .await
                .map_or_else(|error| failed(&error), Reply::Vote),
            Protocol::TransferLeader(request) => self
                .raft
                .handle_transfer_leader(request)
                .await
                .map_or_else(|error| failed(&error), Reply::TransferLeader),
            Protocol::Snapshot(chunk) => self.take_chunk(from, chunk).await,
        }
    }

    async fn take_chunk(&self, from: NodeId, chunk: SnapshotChunk) -> Reply<R> {
        let assembled = match assemble(&mut self.assembly.lock(), from, chunk) {
            Ok(None) => return Reply::NextChunk,
            Ok(Some(assembled)) => assembled,
            Err(reason) => return Reply::Failed(reason.to_owned()),
        };
        if let Err(error) = Catalog::decode(&assembled.data) {
            return Reply::Failed(format!("the snapshot is no catalog: {error}"));
        }
        let last = assembled.meta.last_log_id;
        let is_beyond_vote = last.is_some_and(|last| last.leader_id > assembled.vote.leader_id);
        let committed = self.raft.metrics().borrow_and_update().local_committed;
        let is_contradiction = last > committed
            && last.map(|last| last.index) <= committed.map(|committed| committed.index);
        if is_beyond_vote || is_contradiction {
            return Reply::Failed("the snapshot contradicts the log of this node".to_owned());
        }
        let snapshot = Snapshot {
            meta: assembled.meta,
            snapshot: Bytes::from(assembled.data),
        };
        (self.install_durably(assembled.vote, snapshot).await)
            .map_or_else(Reply::Failed, Reply::Snapshot)
    }

    /// openraft confirms a repeated snapshot at once, even while the first one waits for the disk. It answers an empty append only
    /// after all earlier writes, so one follows here.
    async fn install_durably(
        &self,
        vote: Vote,
        snapshot: Snapshot,
    ) -> Result<SnapshotResponse<Types<R>>, String> {
        let barrier = AppendEntriesRequest {
            vote,
            prev_log_id: snapshot.meta.last_log_id,
            entries: Vec::new(),
            leader_commit: None,
        };
        let installed = self.raft.install_full_snapshot(vote, snapshot).await;
        let response = installed.map_err(|error| error.to_string())?;
        if response.vote != vote || Mutation::ConfirmUnwrittenSnapshot.is_on() {
            return Ok(response);
        }
        match self.raft.append_entries(barrier).await {
            Ok(AppendEntriesResponse::Success) => Ok(response),
            Ok(other) => Err(format!("the snapshot was superseded: {other}")),
            Err(error) => Err(error.to_string()),
        }
    }
}
