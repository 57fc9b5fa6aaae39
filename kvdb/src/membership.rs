//! How the group stands, and one change of it. Which change is due, `isthmus-control` decides.

use isthmus_catalog::members::{MemberId, Roster, Step};
use openraft::raft::VoteRequest;
use openraft::{ChangeMembers, EmptyNode};
use std::time::Duration;

use crate::group::Vote;
use crate::handle::{HandOver, Kvdb, Shared};
use crate::metrics::{contacts, members};
use crate::runtime::{self, Instant as _, Runtime, WatchReceiver as _};

/// A step is waited for at most so long.
const STEP_WITHIN: Duration = Duration::from_secs(5);

impl<R: Runtime> Kvdb<R> {
    /// How the group stands, if this member believes to lead it. Asks nobody.
    #[must_use]
    pub fn roster(&self) -> Option<Roster> {
        let metrics = self.shared.raft.metrics().borrow_and_update().clone();
        let leads = metrics.state.is_leader() && metrics.current_leader == Some(metrics.id);
        if !leads || metrics.running_state.is_err() {
            return None;
        }
        let (voters, learners) = members(&metrics);
        let last = metrics.last_log_index.unwrap_or(0);
        let matched = metrics.replication.iter().flatten();
        Some(Roster {
            leader: metrics.id,
            voters,
            learners,
            silence: (contacts(&metrics).into_iter())
                .filter_map(|(member, ago)| Some((member, ago?)))
                .collect(),
            entries_behind: matched
                .filter_map(|(member, id)| Some((*member, last.saturating_sub(id.as_ref()?.index))))
                .collect(),
            reachable_within: self.shared.config.reachable_within,
        })
    }

    /// Changes the group, in bounded time. A failure is logged; the next [`Kvdb::roster`] shows what is left to do.
    pub async fn take_step(&self, step: Step) {
        tracing::info!(?step, "kvdb's membership follows the catalog");
        let taken = runtime::timeout::<R, _>(STEP_WITHIN, self.shared.take_step(step));
        if taken.await.is_err() {
            tracing::warn!("a kvdb membership change is taking too long; retrying");
        }
    }
}

impl<R: Runtime> Shared<R> {
    async fn take_step(&self, step: Step) {
        match step {
            Step::AddLearner(member) => {
                let added = self.raft.add_learner(member, EmptyNode::new(), false).await;
                report("add a learner", added.map(drop));
            }
            Step::HandOver(to) => self.hand_over(to).await,
            Step::SetVoters(voters) => {
                let changed = self.raft.change_membership(voters, true).await;
                report("change the voters", changed.map(drop));
            }
            Step::Forget(gone) => {
                let changed = self
                    .raft
                    .change_membership(ChangeMembers::RemoveNodes(gone), true)
                    .await;
                report("forget members", changed.map(drop));
            }
        }
    }

    /// A leader that hands over sends no more heartbeats in its term. If the others were rolled back meanwhile, they wait for its log, and
    /// elect nobody. So it steps down if no successor appears, and can be elected again.
    pub(crate) async fn end_stalled_hand_over(&self) {
        let Some(HandOver { vote, to, begun }) = *self.handed_over.lock() else {
            return;
        };
        let has_successor = self.raft.metrics().borrow_watched().vote != vote;
        if !has_successor && begun.elapsed() > self.config.election_timeout * 6 {
            // Only a higher vote deposes an openraft leader. Nobody counts this one, because its answer goes nowhere.
            let request = VoteRequest {
                vote: Vote::new(vote.leader_id.term + 1, to),
                last_log_id: self.log.last(),
                leadership_transfer: true,
            };
            report("step down", self.raft.vote(request).await.map(drop));
        }
    }

    async fn hand_over(&self, to: MemberId) {
        let mut changes = self.raft.metrics();
        let vote = changes.borrow_and_update().vote;
        let begun = runtime::now::<R>();
        {
            let mut last = self.handed_over.lock();
            last.take_if(|it| it.vote != vote);
            last.get_or_insert(HandOver { vote, to, begun });
        }
        report(
            "hand the leadership over",
            self.raft.trigger().transfer_leader(to).await,
        );
        let me = self.member();
        while changes.borrow_and_update().current_leader == Some(me) {
            if changes.changed().await.is_err() {
                return;
            }
        }
    }
}

fn report<E: std::fmt::Display>(what: &str, result: Result<(), E>) {
    if let Err(error) = result {
        tracing::warn!(%error, "kvdb could not {what}; retrying");
    }
}
