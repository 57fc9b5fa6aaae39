//! Who leads when the leader's process is gone.
//!
//! That a process has ended is a fact, and its peers hear it at once: the kernel closes its connections. So nobody has to wait for a
//! time-out then: a voter whose session with the leader is over stands for election. From one place an overloaded leader, or one that is cut off
//! from here only, looks the same; so it asks first (pre-vote), and a majority must miss the leader, too. A site that is cut off or without
//! power closes nothing: there the time-outs remain.
//!
//! Raft lets anybody stand at any time: nothing but time rests on this.

use isthmus_catalog::Catalog;
use isthmus_catalog::members::is_witness;
use isthmus_engine::NodeId;
use openraft::raft::TransferLeaderRequest;
use std::time::Duration;

use crate::admission::Admission;
use crate::group::{MemberId, Vote};
use crate::handle::Kvdb;
use crate::metrics::{RaftMetrics, members};
use crate::runtime::{self, Runtime, WatchReceiver as _};

/// How often a voter stands. The others may hear a moment later that the leader is gone, and say no before.
const TRIES_MAX: u32 = 4;

impl<R: Runtime> Kvdb<R> {
    /// To be told when the session with a peer is over, whatever the reason. If that peer leads, this node sees to it that another one does
    /// soon. Returns when there is nothing more to do about it, within some heartbeats.
    pub async fn session_over(&self, peer: NodeId) {
        self.shared.note_session_over(peer);
        let raft = &self.shared.raft;
        let metrics = raft.metrics().borrow_and_update().clone();
        let (vote, leader) = (metrics.vote, metrics.vote.leader_id.node_id);
        if !vote.committed || leader.node != peer {
            return;
        }
        let Some(turn) = turn(self.member(), leader, &self.catalog(), &metrics) else {
            return;
        };
        // For a while after a heartbeat a voter says no to everybody else. What a leader says that resigns ends that, here only; after a false
        // alarm this voter is without that patience until the next term.
        let resigned = TransferLeaderRequest::new(vote, leader, None);
        if raft.handle_transfer_leader(resigned).await.is_err() {
            return;
        }
        let heartbeat = self.shared.config.heartbeat;
        let mut pause = heartbeat * turn;
        for attempt in 0..TRIES_MAX {
            if self.is_voted_on(vote, pause).await
                || self.admission() != Admission::Current
                || raft.trigger().elect(true).await.is_err()
            {
                return;
            }
            pause = heartbeat / 4 * 2_u32.pow(attempt);
        }
    }

    /// Whether this node's vote becomes another one within a time, or Raft ends here: others see to it, or it is done.
    async fn is_voted_on(&self, vote: Vote, within: Duration) -> bool {
        let mut changes = self.shared.raft.metrics();
        let voted_on = async {
            while changes.borrow_and_update().vote == vote {
                if changes.changed().await.is_err() {
                    return;
                }
            }
        };
        runtime::timeout::<R, _>(within, voted_on).await.is_ok()
    }
}

/// How many voters stand before this one after `lost` has led: one after the other, data nodes before witnesses, which would hand over at
/// once. None: this one has no vote.
fn turn<R: Runtime>(
    me: MemberId,
    lost: MemberId,
    catalog: &Catalog,
    metrics: &RaftMetrics<R>,
) -> Option<u32> {
    let (mut voters, _) = members(metrics);
    voters.remove(&lost);
    let place = |member: &MemberId| (is_witness(catalog, member.node), *member);
    let before = voters.iter().filter(|voter| place(voter) < place(&me));
    let before = u32::try_from(before.count()).unwrap_or(u32::MAX);
    voters.contains(&me).then_some(before)
}
