//! Calling the roll, answering it, and telling the catalog who stayed silent.

use futures_util::future::join_all;
use isthmus_catalog::{Cause, Command, NodeCommand, Request};
use isthmus_engine::NodeId;
use isthmus_mutation::Mutation;
use std::collections::BTreeSet;
use std::sync::Weak;

use super::tally::Tally;
use crate::admission::Admission;
use crate::group::{EntryName, MemberId};
use crate::handle::{Kvdb, Shared};
use crate::metrics::members;
use crate::runtime::{self, Instant as _, InstantOf, Runtime, WatchReceiver as _};
use crate::wire::{self, Call, Message, Presence, Reply};

/// What is carried from round to round.
struct Rounds<R: Runtime> {
    /// Since when it could go on, and waits for silent members only.
    waits_since: Option<InstantOf<R>>,
    /// If it went on as the only voter: the members that have not answered since. They may have got their votes back.
    missed: BTreeSet<NodeId>,
    /// Whether it needs the votes of learners with newer logs. It can't be elected, so it stays behind, which `status` reports.
    lacks_votes: bool,
}

/// Runs until kvdb is dropped, or stops.
pub(crate) async fn attend<R: Runtime>(shared: Weak<Shared<R>>) {
    let mut rounds = Rounds::<R> {
        waits_since: None,
        missed: BTreeSet::new(),
        lacks_votes: false,
    };
    while let Some(shared) = shared.upgrade() {
        let kvdb = Kvdb { shared };
        let (metrics, heartbeat) = (kvdb.metrics(), kvdb.shared.config.heartbeat);
        let pause = match kvdb.admission() {
            _ if metrics.stopped.is_some() => return,
            Admission::Outvoted => return,
            // Raft has not told yet what it found on the disk.
            _ if metrics.voters.is_empty() => heartbeat / 2,
            Admission::Calling if Mutation::SkipRollCall.is_on() => {
                let mut gate = kvdb.shared.gate.lock();
                gate.was_admitted = true;
                gate.note_contact();
                kvdb.shared.admit(&mut gate, Admission::Current);
                heartbeat
            }
            Admission::Calling | Admission::CatchingUp => {
                let tally = kvdb.shared.call_the_roll().await;
                rounds.count(&kvdb.shared, &tally);
                // After a power cut, every node calls all others.
                heartbeat / 2 * (kvdb.shared.config.nodes.len() as u32 / 4).max(1)
            }
            Admission::Current => {
                if metrics
                    .quorum_contact
                    .is_some_and(|ago| ago < heartbeat * 2)
                {
                    kvdb.shared.gate.lock().note_contact();
                }
                Box::pin(Rounds::tell_catalog(&kvdb)).await;
                if !rounds.missed.is_empty() && !Mutation::LeadOnAlone.is_on() {
                    let tally = Box::pin(kvdb.shared.call_the_roll()).await;
                    rounds.count_latecomers(&kvdb.shared, &tally);
                }
                R::to_beat(heartbeat)
            }
        };
        drop(kvdb);
        runtime::sleep::<R>(pause).await;
    }
}

impl<R: Runtime> Rounds<R> {
    fn count(&mut self, kvdb: &Shared<R>, tally: &Tally) {
        let mut silent = kvdb.awaited();
        silent.retain(|node| !tally.others.contains_key(node));
        let (all_answer, catalog) = (silent.is_empty(), kvdb.catalog());
        let mut gate = kvdb.gate.lock();
        for (node, other) in &tally.others {
            gate.meet(*node, other.process);
        }
        gate.lost_entries |= tally.lost_entries();
        gate.was_outlived |= !gate.was_admitted && tally.was_outlived();
        // Against earlier rounds only: in this one the leader may have answered first.
        let went_back = |leader: &Presence| !leader.holds_callers || leader.last < gate.committed;
        if tally.leader().is_some_and(went_back) {
            return kvdb.admit(&mut gate, Admission::Outvoted);
        }
        gate.committed = gate.committed.max(tally.committed());
        let is_proven = tally.leader().is_some() || all_answer && tally.unheard().is_empty();
        // Machines that come up after a power cut need longer than it takes to reach one that runs.
        let patience = match gate.was_admitted || gate.was_outlived {
            true => kvdb.config.election_timeout * 2,
            false => kvdb.config.reachable_within,
        };
        let waits = !is_proven && tally.could_go_on();
        self.waits_since = waits.then(|| self.waits_since.unwrap_or_else(runtime::now::<R>));
        let has_caught_up = gate.admission == Admission::CatchingUp && tally.own.last >= gate.floor;
        if !has_caught_up {
            if !is_proven
                && self
                    .waits_since
                    .is_none_or(|since| since.elapsed() < patience)
            {
                return;
            }
            gate.unheard.extend(tally.unheard());
            if tally.votes_alone() && !is_proven {
                let active = silent
                    .iter()
                    .filter(|node| catalog.in_active_domain(**node));
                gate.unheard
                    .extend(active.filter(|_| tally.others.is_empty()));
                self.missed = silent;
            }
            gate.floor = tally.newest().max(gate.committed);
            gate.was_admitted = true;
            gate.note_contact();
        }
        self.lacks_votes =
            (self.lacks_votes || tally.has_newer_learner()) && !tally.could_have_leader();
        if tally.own.last < gate.floor || self.lacks_votes {
            return kvdb.admit(&mut gate, Admission::CatchingUp);
        }
        self.waits_since = None;
        kvdb.admit(&mut gate, Admission::Current);
    }

    /// Nothing is committed without the only voter. If something was, there are two groups, and this one ends.
    fn count_latecomers(&mut self, kvdb: &Shared<R>, tally: &Tally) {
        self.missed
            .retain(|node| tally.votes_alone() && !tally.others.contains_key(node));
        let lacks = |id| !kvdb.log.holds(EntryName { id, request: None });
        if tally.votes_alone() && tally.committed_by_voters().any(lacks) {
            kvdb.admit(&mut kvdb.gate.lock(), Admission::Outvoted);
        }
    }

    /// Says without whom this member went on; or that it agrees, where others went on without it.
    async fn tell_catalog(kvdb: &Kvdb<R>) {
        let (node, catalog) = (kvdb.member().node, kvdb.catalog());
        let mut unconfirmed = catalog.nodes.values().map(|it| &it.went_on_without);
        let silent = kvdb.shared.gate.lock().unheard.clone();
        let command = if !silent.is_empty() {
            Command::Node(NodeCommand::WentOnWithout { node, silent })
        } else if unconfirmed.any(|silent| silent.contains(&node)) {
            Command::Node(NodeCommand::Agrees { node })
        } else {
            return;
        };
        let cause = Cause {
            who: catalog.node_name(node),
            why: "roll call".to_owned(),
            at_ms: 0,
        };
        let request = Request {
            id: kvdb.next_request(),
            cause,
            command,
        };
        let within = kvdb.shared.config.election_timeout;
        if kvdb.propose_request(request, within).await.is_ok() {
            kvdb.shared.gate.lock().unheard.clear();
        }
    }
}

impl<R: Runtime> Shared<R> {
    /// The other members that may have voted since this one's log ends.
    fn awaited(&self) -> BTreeSet<NodeId> {
        let (voters, learners) = members(&self.raft.metrics().borrow_and_update());
        let catalog = self.catalog();
        (voters.union(&learners).map(|member| member.node))
            .filter(|node| *node != self.config.node)
            .filter(|node| !catalog.is_diskless(*node) && !catalog.is_declared_off(*node))
            .collect()
    }

    async fn call_the_roll(&self) -> Tally {
        let me = self.config.node;
        let call = Call {
            generation: self.config.lineage.id(),
            member: self.member(),
            process: self.config.client,
            committed: self.log.committed(),
        };
        let request = wire::encode_message(&Message::<R>::RollCall(call)).unwrap_or_default();
        let mut called: BTreeSet<NodeId> = self.others().into_iter().collect();
        called.extend(&self.gate.lock().knocked);
        let catalog = self.catalog();
        called.retain(|node| *node != me && !catalog.is_diskless(*node));
        let within = self.config.election_timeout;
        let calls: Vec<_> = (called.iter())
            .map(|node| self.peers.call(*node, request.clone(), within))
            .collect();
        let answers = called.into_iter().zip(join_all(calls).await);
        let others = answers.filter_map(|(node, answer)| match wire::decode_reply(&answer.ok()?) {
            Ok(Reply::<R>::Present(presence)) => Some((node, *presence)),
            _ => None,
        });
        Tally {
            me,
            others: others.collect(),
            own: self.presence(&call),
        }
    }

    pub(crate) async fn answer_roll_call(&self, from: NodeId, call: Call) -> Reply<R> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let takes_part =
            metrics.running_state.is_ok() && self.gate.lock().admission != Admission::Outvoted;
        if !takes_part || call.generation != self.config.lineage.id() {
            return Reply::Failed("this node takes no part in the caller's kvdb".to_owned());
        }
        let leads = metrics.state.is_leader() && {
            let confirmed = runtime::timeout::<R, _>(self.config.heartbeat * 2, self.read_index());
            matches!(confirmed.await, Ok(Reply::ReadIndex(_)))
        };
        let outlived_caller = self.gate.lock().meet(from, call.process);
        Reply::Present(Box::new(Presence {
            leads,
            outlived_caller,
            ..self.presence(&call)
        }))
    }

    fn presence(&self, call: &Call) -> Presence {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let nodes = |voters: &BTreeSet<MemberId>| voters.iter().map(|voter| voter.node).collect();
        let voters = metrics.membership_config.membership().get_joint_config();
        Presence {
            process: self.config.client,
            outlived_caller: false,
            vote: metrics.vote,
            last: self.log.last(),
            committed: self.log.committed().map(|name| name.id),
            voters: voters.iter().map(nodes).collect(),
            leads: false,
            holds_callers: call.committed.is_none_or(|name| self.log.holds(name)),
            caller_confirmed: (metrics.replication.as_ref())
                .and_then(|all| *all.get(&call.member)?),
        }
    }
}
