//! Which of Raft's messages reach a member that has not proven yet that it is current.

use isthmus_catalog::{Command, Finding, Level, NodeCommand};
use isthmus_engine::NodeId;
use isthmus_mutation::Mutation;
use openraft::raft::AppendEntriesRequest;

use crate::admission::{Admission, Gate};
use crate::group::{EntryName, LogId, Types};
use crate::handle::{Kvdb, Shared};
use crate::metrics::members;
use crate::runtime::{Instant as _, Runtime, WatchReceiver as _};
use crate::wire::{Protocol, Question};

const CALLING: &str = "this node is waiting to compare its log with the other voters";
const OUTVOTED: &str = "this node has committed changes that kvdb's leader lacks";

impl<R: Runtime> Kvdb<R> {
    /// How far this member takes part.
    #[must_use]
    pub fn admission(&self) -> Admission {
        self.shared.gate.lock().admission
    }

    /// What the roll call has found out about this store, if it is not the cluster's present.
    #[must_use]
    pub fn finding(&self) -> Option<Finding> {
        let gate = self.shared.gate.lock();
        match gate.admission {
            Admission::Outvoted => Some(Finding::Outvoted),
            _ => gate.lost_entries.then_some(Finding::Log),
        }
    }

    /// Whether all nodes that answered its first roll call were started anew since this node last ran.
    #[must_use]
    pub fn started_with_all(&self) -> bool {
        !self.shared.gate.lock().was_outlived
    }
}

impl<R: Runtime> Shared<R> {
    pub(crate) fn admit(&self, gate: &mut Gate<R>, admission: Admission) {
        if gate.admission != admission && gate.admission != Admission::Outvoted {
            tracing::debug!(?admission, "kvdb's roll call");
            gate.admission = admission;
            (self.raft.runtime_config()).elect(admission == Admission::Current);
        }
    }

    /// Why this node may ask nothing of kvdb, if it may not: the answer could be of another past than its own.
    pub(crate) fn may_ask(&self) -> Result<(), &'static str> {
        let gate = self.gate.lock();
        match gate.admission {
            Admission::Outvoted => Err(OUTVOTED),
            _ if !gate.was_admitted => Err(CALLING),
            _ => Ok(()),
        }
    }

    /// The same for one question. A start waits for the note of who was silent: if it is refused, this process ends, and the next one finds a leader.
    pub(crate) fn may_put(&self, question: &Question) -> Result<(), &'static str> {
        let is_start = matches!(question, Question::Propose(it) if matches!(it.command, Command::Node(NodeCommand::Start(_))));
        match is_start && !self.gate.lock().unheard.is_empty() {
            true => Err("this node must first record which voters did not answer"),
            false => self.may_ask(),
        }
    }

    /// Whether it believes to lead, and has to prove first that its log is the newest.
    pub(crate) fn leads_unproven(&self) -> bool {
        let is_current = self.gate.lock().admission == Admission::Current;
        !is_current && self.raft.metrics().borrow_watched().state.is_leader()
    }

    /// A machine that was reverted together with its memory notices nothing but that all its sessions end.
    pub(crate) fn note_session_over(&self, peer: NodeId) {
        let (mut voters, _) = members(&self.raft.metrics().borrow_and_update());
        let votes = voters.remove(&self.member());
        if !votes || voters.is_empty() || self.catalog().level == Level::FIRST {
            return;
        }
        let mut gate = self.gate.lock();
        gate.parted.insert(peer);
        if voters.iter().all(|voter| gate.parted.contains(&voter.node)) {
            self.admit(&mut gate, Admission::Calling);
        }
    }

    /// Why Raft must not hear this, if it must not.
    pub(crate) fn lets_in(&self, from: NodeId, protocol: &Protocol<R>) -> Result<(), &'static str> {
        let mut gate = self.gate.lock();
        let catches_up = match gate.admission {
            Admission::Calling => {
                gate.knocked.insert(from);
                return Err(CALLING);
            }
            Admission::Outvoted => return Err(OUTVOTED),
            Admission::CatchingUp => true,
            Admission::Current => false,
        };
        match protocol {
            Protocol::Vote(_) | Protocol::PreVote(_) if gate.parted.contains(&from) => {
                self.admit(&mut gate, Admission::Calling);
                Err(CALLING)
            }
            Protocol::Vote(request) | Protocol::PreVote(request)
                if catches_up && request.last_log_id < gate.floor =>
            {
                Err("another voter holds a newer log")
            }
            Protocol::Append(request) => self.lets_in_append(&mut gate, from, request),
            _ => Ok(()),
        }
    }

    /// The commit position that Raft may take from this request: an entry that this member holds once the request is appended.
    ///
    /// openraft remembers a position beyond its log, and applies it to the entries of later leaders. If a rolled-back majority has
    /// lost that entry, it would apply uncommitted entries, or stop at missing ones.
    pub(crate) fn provable_commit(
        &self,
        request: &AppendEntriesRequest<Types<R>>,
    ) -> Option<LogId> {
        if Mutation::CommitUnseenEntries.is_on() {
            return request.leader_commit;
        }
        if request.vote < self.raft.metrics().borrow_watched().vote {
            return None;
        }
        // Heartbeats overtake entries.
        let mut gate = self.gate.lock();
        let earlier = gate.announced.filter(|(vote, _)| *vote == request.vote);
        let commit = request.leader_commit.max(earlier.map(|(_, id)| id))?;
        gate.announced = Some((request.vote, commit));
        let holds = |id| self.log.holds(EntryName { id, request: None });
        if !request.prev_log_id.is_none_or(holds) {
            return None;
        }
        if Some(commit) <= request.prev_log_id {
            return holds(commit).then_some(commit);
        }
        let appended = request.entries.iter().map(|entry| entry.log_id);
        appended
            .filter(|id| *id <= commit)
            .max()
            .or(request.prev_log_id)
    }

    fn lets_in_append(
        &self,
        gate: &mut Gate<R>,
        from: NodeId,
        request: &AppendEntriesRequest<Types<R>>,
    ) -> Result<(), &'static str> {
        if request.vote < self.raft.metrics().borrow_watched().vote {
            // Raft tells it that it was deposed.
            return Ok(());
        }
        // This member may have forgotten that it voted for a later one.
        let deposed = |floor: LogId| floor.leader_id > request.vote.leader_id;
        if gate.admission == Admission::CatchingUp && gate.floor.is_some_and(deposed) {
            return Err("another voter follows a later leader");
        }
        let committed = self.log.committed().map(|name| name.id.index);
        let before = request
            .prev_log_id
            .map(|id| EntryName { id, request: None });
        let names = before
            .into_iter()
            .chain(request.entries.iter().map(EntryName::of));
        let settled = names.take_while(|name| Some(name.id.index) <= committed);
        // Its heartbeats name only what both logs share.
        let known = gate.contradiction.filter(|(vote, _)| *vote == request.vote);
        let mut shown = settled.chain(known.map(|(_, name)| name));
        let Some(other) = shown.find(|name| !self.log.holds(*name)) else {
            gate.note_contact();
            return Ok(());
        };
        gate.contradiction = Some((request.vote, other));
        // While another leader is heard, it is this one that went back.
        if gate.led_at.elapsed() > self.config.reachable_within || self.gives_way(gate, from) {
            self.admit(gate, Admission::Outvoted);
        }
        Err(OUTVOTED)
    }

    /// After a fork, each side may have a majority of its own voters. Their leaders then depose each other for as long as both take part.
    ///
    /// The side that went on without the `rival` gives way first: the rival may hold what that side has lost.
    fn gives_way(&self, gate: &mut Gate<R>, rival: NodeId) -> bool {
        let (catalog, period) = (self.catalog(), self.config.reachable_within);
        let was_silent = (catalog.nodes.values()).any(|it| it.went_on_without.contains(&rival));
        let patience = period * if was_silent { 2 } else { 3 };
        gate.note_dispute(period) > patience && !Mutation::LeadOnAlone.is_on()
    }
}
