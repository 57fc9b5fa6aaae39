//! Raft's timers run only while they can have an effect.
//!
//! openraft looks at them five times a heartbeat, which wakes an idle node more often than anything else. But a leader only has to send its
//! heartbeats, and a member that has just heard its leader has nothing to do. While nothing is proposed, the leader sends half as many.

use std::sync::Weak;
use std::time::Duration;

use crate::admission::Admission;
use crate::config::KvdbConfig;
use crate::handle::Shared;
use crate::runtime::{self, Instant as _, Runtime, WatchReceiver as _};

/// For so long after the log last grew, every heartbeat is sent: members that come back or catch up wait for them.
const CALM_AFTER: Duration = Duration::from_secs(3);

/// Runs until kvdb is dropped, or stops.
pub(crate) async fn keep<R: Runtime>(shared: Weak<Shared<R>>) {
    let Some(mut role) = shared.upgrade().map(|it| it.raft.server_metrics()) else {
        return;
    };
    let (mut last, mut grew) = (None, runtime::now::<R>());
    while let Some(kvdb) = shared.upgrade() {
        let newest = kvdb.log.last();
        if newest != last {
            (last, grew) = (newest, runtime::now::<R>());
        }
        let leads = role.borrow_and_update().state.is_leader();
        let rest = match leads {
            true => Some(R::to_beat(period(&kvdb.config, grew.elapsed()))),
            false => kvdb.loyal_for(),
        };
        kvdb.raft.runtime_config().tick(rest.is_none());
        // A leader that is behind, or whose disk hangs, lets the others elect another.
        let admission = kvdb.gate.lock().admission;
        if leads
            && !kvdb.stands_aside()
            && matches!(admission, Admission::Calling | Admission::Current)
            && kvdb.raft.trigger().heartbeat().await.is_err()
        {
            return;
        }
        if leads && admission == Admission::Current && !kvdb.stands_aside() {
            Box::pin(kvdb.end_stalled_hand_over()).await;
        }
        let pause = rest.unwrap_or(kvdb.config.heartbeat);
        drop(kvdb);
        if let Ok(Err(_)) = runtime::timeout::<R, _>(pause, role.changed()).await {
            return;
        }
    }
}

/// From one heartbeat to the next. One that is lost must never end a voter's loyalty.
fn period(config: &KvdbConfig, calm_for: Duration) -> Duration {
    let is_calm = calm_for >= CALM_AFTER && config.election_timeout >= config.heartbeat * 5;
    config.heartbeat * if is_calm { 2 } else { 1 }
}

impl<R: Runtime> Shared<R> {
    /// For how long this member will not stand for election, even if its leader resigns.
    fn loyal_for(&self) -> Option<Duration> {
        let silence = (*self.leader_heard.lock())?.elapsed();
        let left = self.config.election_wait_min().saturating_sub(silence);
        (!left.is_zero()).then_some(left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isthmus_engine::{Incarnation, NodeId};

    #[test]
    fn heartbeats_are_halved_only_in_a_calm_and_if_one_may_still_be_lost() {
        let mut config = KvdbConfig::new(NodeId(1), Incarnation(1), 1, [NodeId(1)].into());
        assert_eq!(period(&config, CALM_AFTER / 2), config.heartbeat);
        assert_eq!(period(&config, CALM_AFTER), config.heartbeat * 2);
        for heartbeats in 3..10 {
            config.election_timeout = config.heartbeat * heartbeats;
            assert!(period(&config, CALM_AFTER) * 2 < config.election_timeout);
        }
    }
}
