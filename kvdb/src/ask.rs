//! How a question reaches the leader: here, if this node leads; else by asking it; else over any node that reaches it.

use futures_util::future::{Either, select};
use isthmus_catalog::{Answer, Catalog, Cause, ClusterCommand, Command, Level, Refusal, Request};
use isthmus_engine::NodeId;
use isthmus_mutation::Mutation;
use openraft::ReadPolicy;
use openraft::errors::{
    ClientWriteError, Fatal, ForwardReason, ForwardToLeader, LinearizableReadError, RaftError,
};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use crate::error::KvdbError;
use crate::group::{MemberId, Proposal, Types};
use crate::handle::{Kvdb, Shared};
use crate::metrics::members;
use crate::runtime::{self, Instant as _, InstantOf, Runtime, WatchReceiver as _};
use crate::wire::{self, Message, Question, Reply};

/// Between two attempts, unless something changes before.
const ATTEMPT_PAUSE: Duration = Duration::from_millis(100);
/// One attempt takes at most so long: longer than a slow commit, shorter than what anybody waits for.
const ATTEMPT_WITHIN: Duration = Duration::from_secs(1);

impl<R: Runtime> Kvdb<R> {
    /// Commits a command, and returns how the catalog answered. Tries, also over other nodes, for [`crate::KvdbConfig::within`];
    /// the command is applied at most once.
    ///
    /// # Errors
    /// `Unavailable`, when that was not long enough: the command may have been applied, or may be later.
    pub async fn propose(&self, command: Command, cause: Cause) -> Result<Answer, KvdbError> {
        let request = Request {
            id: self.next_request(),
            cause,
            command,
        };
        self.propose_request(request, self.shared.config.within)
            .await
    }

    /// Commits a request whose id was made by [`Kvdb::next_request`]: a repeat of it, after an error, is applied once.
    ///
    /// # Errors
    /// Those of [`Kvdb::propose`].
    pub async fn propose_request(
        &self,
        request: Request,
        within: Duration,
    ) -> Result<Answer, KvdbError> {
        request
            .encode()
            .map_err(|error| KvdbError::TooLarge(error.to_string()))?;
        let mut has_stray = false;
        let answer = self.submit(request.clone(), within, &mut has_stray).await?;
        match has_stray {
            true => Box::pin(self.conclude(request, answer, within)).await,
            false => Ok(answer),
        }
    }

    /// The final answer to a request of which a copy may still arrive. The catalog remembers only requests that changed something, so that
    /// copy could otherwise take effect after a refusal.
    async fn conclude(
        &self,
        mut request: Request,
        answer: Answer,
        within: Duration,
    ) -> Result<Answer, KvdbError> {
        let is_refused = matches!(answer, Answer::Refused(_));
        let is_for_joining = matches!(request.command, Command::Node(_) | Command::Cluster(_));
        let lacks_catalog = self.catalog().cluster_id == 0 && !Mutation::TrustEmptyLevel.is_on();
        if is_refused && lacks_catalog && !is_for_joining {
            // A new member learns the level only with the catalog. A node that is refused entry never gets one.
            Box::pin(self.confirm_within(within)).await?;
        }
        if self.catalog().level < Level::FOURTH {
            if !is_refused {
                return Ok(answer);
            }
            // This covers only a copy that arrives within the pause.
            runtime::sleep::<R>(ATTEMPT_PAUSE).await;
            let again = self.submit(request, ATTEMPT_WITHIN, &mut false).await;
            return Ok(again.unwrap_or(answer));
        }
        request.command = Command::conclude(&answer);
        let within = if is_refused { within } else { ATTEMPT_WITHIN };
        match self.submit(request, within, &mut false).await {
            Err(error) if is_refused => Err(error),
            Ok(Answer::Refused(_)) | Err(_) => Ok(answer),
            Ok(recorded) => Ok(recorded),
        }
    }

    async fn submit(
        &self,
        request: Request,
        within: Duration,
        has_stray: &mut bool,
    ) -> Result<Answer, KvdbError> {
        match self
            .shared
            .ask(&Question::Propose(request), within, has_stray)
            .await?
        {
            Reply::Answer(answer) => Ok(answer),
            other => Err(unexpected(within, &other)),
        }
    }

    /// The catalog with everything in it that was committed before the call: proves that a majority answers.
    ///
    /// # Errors
    /// `Unavailable`, when none does within [`crate::KvdbConfig::within`], or this node has not caught up by then.
    pub async fn confirm(&self) -> Result<Arc<Catalog>, KvdbError> {
        self.confirm_within(self.shared.config.within).await
    }

    /// The same, with a time of the caller's choice.
    ///
    /// # Errors
    /// As [`Kvdb::confirm`].
    pub async fn confirm_within(&self, within: Duration) -> Result<Arc<Catalog>, KvdbError> {
        let deadline = runtime::now::<R>() + within;
        let index = match (self.shared.ask(&Question::ReadIndex, within, &mut false)).await? {
            Reply::ReadIndex(index) => index,
            other => return Err(unexpected(within, &other)),
        };
        let left = deadline.saturating_duration_since(runtime::now::<R>());
        let applied = self
            .shared
            .raft
            .wait(Some(left))
            .applied_index_at_least(index, "a confirmed read")
            .await;
        applied.map_err(|error| KvdbError::Unavailable {
            within,
            last: error.to_string(),
        })?;
        Ok(self.catalog())
    }
}

fn unexpected<R: Runtime>(within: Duration, reply: &Reply<R>) -> KvdbError {
    KvdbError::Unavailable {
        within,
        last: format!("another question was answered: {reply:?}"),
    }
}

impl<R: Runtime> Shared<R> {
    /// Sets `has_stray` if the question also went to a node whose answer is not the one returned.
    async fn ask(
        &self,
        question: &Question,
        within: Duration,
        has_stray: &mut bool,
    ) -> Result<Reply<R>, KvdbError> {
        let deadline = runtime::now::<R>() + within;
        loop {
            let metrics = self.raft.metrics().borrow_and_update().clone();
            if let Err(fatal) = metrics.running_state {
                let answered = match fatal {
                    Fatal::Stopped => None,
                    _ => self.ask_others(question, deadline, has_stray).await,
                };
                return answered.ok_or(KvdbError::Stopped(fatal.to_string()));
            }
            let leader = metrics.current_leader;
            let attempt = self.attempt(question, deadline, has_stray);
            let last = match self.while_led_by(leader, attempt).await {
                Some(Ok(reply)) => return Ok(reply),
                Some(Err(reason)) => reason,
                None => "another node has become the leader".to_owned(),
            };
            let left = deadline.saturating_duration_since(runtime::now::<R>());
            if left.is_zero() {
                return Err(KvdbError::Unavailable { within, last });
            }
            // Either way it is time to try again.
            let led_by_another = self.led_by_another_than(leader);
            drop(runtime::timeout::<R, _>(left.min(ATTEMPT_PAUSE), led_by_another).await);
        }
    }

    /// The future's output; none when another member leads before that: whoever led may be gone, and whoever was asked may be waiting for it.
    async fn while_led_by<T>(
        &self,
        leader: Option<MemberId>,
        future: impl Future<Output = T> + Send,
    ) -> Option<T> {
        match select(pin!(future), pin!(self.led_by_another_than(leader))).await {
            Either::Left((output, _)) => Some(output),
            Either::Right(_) => None,
        }
    }

    /// Returns as soon as this node knows of another leader. A question alone makes openraft report anew: who took that for news would ask
    /// without a pause, for as long as no majority answers.
    async fn led_by_another_than(&self, leader: Option<MemberId>) {
        let mut changes = self.raft.metrics();
        loop {
            let known = changes.borrow_and_update().current_leader;
            if known.is_some() && known != leader {
                return;
            }
            if changes.changed().await.is_err() {
                // Raft has ended here: the others may answer all the same.
                return std::future::pending().await;
            }
        }
    }

    /// kvdb has failed on this node, mostly because its disk failed. What the node gives up then (its primary's rights) is to be
    /// noted all the same, also when the others first have to elect a leader in its place; a read would wait for this node's own copy,
    /// which stays where it is.
    async fn ask_others(
        &self,
        question: &Question,
        deadline: InstantOf<R>,
        has_stray: &mut bool,
    ) -> Option<Reply<R>> {
        if !matches!(question, Question::Propose(_)) {
            return None;
        }
        loop {
            if let Ok(reply) = self.attempt(question, deadline, has_stray).await {
                return Some(reply);
            }
            let left = deadline.saturating_duration_since(runtime::now::<R>());
            if left.is_zero() {
                return None;
            }
            runtime::sleep::<R>(left.min(ATTEMPT_PAUSE)).await;
        }
    }

    /// Tries this node, then the leader that it knows, then one other node after the other.
    async fn attempt(
        &self,
        question: &Question,
        deadline: InstantOf<R>,
        has_stray: &mut bool,
    ) -> Result<Reply<R>, String> {
        self.may_put(question)?;
        let mut leader = None;
        let mut last = match self.answer_as_leader(question, deadline).await {
            Reply::NotLeader { leader: known } => {
                leader = known;
                "this node is not the leader".to_owned()
            }
            Reply::Failed(reason) => reason,
            reply => return Ok(reply),
        };
        let mut asked = vec![self.config.node];
        let mut others: Vec<NodeId> = self.others();
        if self.catalog().cluster_id == 0 {
            others.extend(self.peers.connected());
        }
        for (node, may_forward) in leader
            .into_iter()
            .map(|leader| (leader, false))
            .chain(others.into_iter().map(|node| (node, true)))
        {
            if asked.contains(&node) || runtime::now::<R>() >= deadline {
                continue;
            }
            asked.push(node);
            let had_stray = std::mem::replace(has_stray, true);
            match self.ask_node(node, question, may_forward, deadline).await {
                Ok(Reply::NotLeader { leader }) => {
                    last = format!("{node} is not the leader, and follows {leader:?}")
                }
                Ok(Reply::Failed(reason)) => last = format!("{node}: {reason}"),
                Ok(reply) => {
                    *has_stray = had_stray;
                    return Ok(reply);
                }
                Err(reason) => last = format!("{node}: {reason}"),
            }
        }
        Err(last)
    }

    /// Voters first, then all other nodes.
    pub(crate) fn others(&self) -> Vec<NodeId> {
        let (voters, learners) = members(&self.raft.metrics().borrow_and_update());
        let known = voters.into_iter().chain(learners).map(|member| member.node);
        known.chain(self.config.nodes.iter().copied()).collect()
    }

    async fn ask_node(
        &self,
        node: NodeId,
        question: &Question,
        may_forward: bool,
        deadline: InstantOf<R>,
    ) -> Result<Reply<R>, String> {
        let within = deadline
            .saturating_duration_since(runtime::now::<R>())
            .min(ATTEMPT_WITHIN);
        let within_ms = u64::try_from(within.as_millis()).unwrap_or(u64::MAX);
        let message = Message::<R>::Question {
            generation: self.config.lineage.id(),
            question: question.clone(),
            may_forward,
            within_ms,
        };
        let request = wire::encode_message(&message).map_err(|error| error.to_string())?;
        let answer = self
            .peers
            .call(node, request, within)
            .await
            .map_err(|error| error.to_string())?;
        wire::decode_reply(&answer).map_err(|error| error.to_string())
    }

    /// Answers if this node leads; a peer may ask once removed.
    pub(crate) async fn answer(
        &self,
        question: &Question,
        may_forward: bool,
        within: Duration,
    ) -> Reply<R> {
        let deadline = runtime::now::<R>() + within.min(ATTEMPT_WITHIN);
        match self.answer_as_leader(question, deadline).await {
            Reply::NotLeader {
                leader: Some(leader),
            } if may_forward && leader != self.config.node => {
                let asking = self.ask_node(leader, question, false, deadline);
                let known = self.raft.metrics().borrow_and_update().current_leader;
                match self.while_led_by(known, asking).await {
                    Some(Ok(reply)) => reply,
                    Some(Err(reason)) => Reply::Failed(format!("{leader}: {reason}")),
                    None => Reply::Failed(format!("{leader} is no longer the leader")),
                }
            }
            reply => reply,
        }
    }

    async fn answer_as_leader(&self, question: &Question, deadline: InstantOf<R>) -> Reply<R> {
        if self.leads_unproven() || self.stands_aside() {
            return Reply::NotLeader { leader: None };
        }
        let within = deadline
            .saturating_duration_since(runtime::now::<R>())
            .min(ATTEMPT_WITHIN);
        let answering = async {
            match question {
                Question::Propose(request) => self.commit(request).await,
                Question::ReadIndex => self.read_index().await,
            }
        };
        let late = |_| Reply::Failed("no majority answered the leader in time".to_owned());
        runtime::timeout::<R, _>(within, answering)
            .await
            .unwrap_or_else(late)
    }

    async fn commit(&self, request: &Request) -> Reply<R> {
        // A generation begins with it, and nobody asks for it in one.
        if matches!(
            request.command,
            Command::Cluster(ClusterCommand::ForceGeneration { .. })
        ) {
            return Reply::Failed("a generation is not forced by a majority".to_owned());
        }
        // What a member does not know it refuses together with all that comes with it: so nothing of a later level gets into the log.
        if let Command::Cluster(ClusterCommand::RaiseLevel { to, reports }) = &request.command {
            // Just elected, it may not have applied yet that a node went back to a version that can't read this.
            // (In a box, since the compiler gives up on futures that are nested too deeply.)
            if let Err(reply) = Box::pin(self.catch_up()).await {
                return reply;
            }
            if let Err(refusal) = self.catalog().check_rise(*to, reports) {
                return Reply::Answer(Answer::Refused(refusal));
            }
        } else if let Command::Cluster(ClusterCommand::Form { cluster_id, .. }) = &request.command
            && request.command.level() > Level::FIRST
        {
            if let Err(reply) = Box::pin(self.catch_up()).await {
                return reply;
            }
            // A cluster that is there may have members that can't read this.
            match self.catalog().cluster_id {
                0 => {}
                ours if ours == *cluster_id => return Reply::Answer(Answer::Done),
                ours => return Reply::Answer(Answer::Refused(Refusal::OtherCluster(ours))),
            }
        } else if request.command.level() > self.catalog().level {
            // Just elected, it may not have applied the rise yet.
            return Reply::Failed(format!("the cluster is at level {}", self.catalog().level));
        }
        // Retries would pile up, and then fill the healthy members' journals with entries that no snapshot can replace yet.
        if self.is_log_stalled() {
            return Reply::Failed("the disk of kvdb's leader hangs".to_owned());
        }
        let mut written = self.raft.client_write(Proposal(request.clone())).await;
        if let Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to))) = &written
            && to.reason == ForwardReason::LeaseExpired
        {
            self.until_heard().await;
            written = self.raft.client_write(Proposal(request.clone())).await;
        }
        match written {
            Ok(written) => Reply::Answer(written.data),
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to))) => not_leader(&to),
            Err(error) => Reply::Failed(error.to_string()),
        }
    }

    /// Returns once this node, which leads, has applied all that was committed before the call; else what to answer.
    async fn catch_up(&self) -> Result<(), Reply<R>> {
        let index = match self.read_index().await {
            Reply::ReadIndex(index) => index,
            other => return Err(other),
        };
        let wait = self.raft.wait(Some(ATTEMPT_WITHIN));
        let applied = wait.applied_index_at_least(index, "a leader's own catalog");
        let failed = |error: openraft::metrics::WaitError| Reply::Failed(error.to_string());
        applied.await.map(drop).map_err(failed)
    }

    /// Just elected, a node leads as soon as a majority has answered it: that is worth waiting for, for a heartbeat. The others would only
    /// ask it back.
    async fn until_heard(&self) {
        let mut changes = self.raft.metrics();
        let heard = async {
            while changes.borrow_and_update().last_quorum_acked.is_none() {
                if changes.changed().await.is_err() {
                    return;
                }
            }
        };
        // Whether it was heard shows in what it answers next.
        drop(runtime::timeout::<R, _>(self.config.heartbeat, heard).await);
    }

    pub(crate) async fn read_index(&self) -> Reply<R> {
        match self.raft.get_read_log_id(ReadPolicy::ReadIndex).await {
            Ok((read, _)) => Reply::ReadIndex(Some(read.index())),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(to))) => not_leader(&to),
            Err(error) => Reply::Failed(error.to_string()),
        }
    }
}

fn not_leader<R: Runtime>(to: &ForwardToLeader<Types<R>>) -> Reply<R> {
    Reply::NotLeader {
        leader: to.leader_id.map(|leader| leader.node),
    }
}
