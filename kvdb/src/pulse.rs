//! Raft's timers run only while they can have an effect.
//!
//! openraft looks at them five times a heartbeat, which wakes an idle node more often than anything else. But a leader only has to send its
//! heartbeats, and a member that has just heard its leader has nothing to do.

use std::sync::Weak;
use std::time::Duration;

use crate::admission::Admission;
use crate::handle::Shared;
use crate::runtime::{self, Instant as _, Runtime, WatchReceiver as _};

/// Runs until kvdb is dropped, or stops.
pub(crate) async fn keep<R: Runtime>(shared: Weak<Shared<R>>) {
    let Some(mut role) = shared.upgrade().map(|it| it.raft.server_metrics()) else {
        return;
    };
    while let Some(kvdb) = shared.upgrade() {
        let leads = role.borrow_and_update().state.is_leader();
        let rest = match leads {
            true => Some(R::to_beat(kvdb.config.heartbeat)),
            false => kvdb.loyal_for(),
        };
        kvdb.raft.runtime_config().tick(rest.is_none());
        // A leader that is behind lets the others elect another.
        let admission = kvdb.gate.lock().admission;
        if leads
            && matches!(admission, Admission::Calling | Admission::Current)
            && kvdb.raft.trigger().heartbeat().await.is_err()
        {
            return;
        }
        let pause = rest.unwrap_or(kvdb.config.heartbeat);
        drop(kvdb);
        if let Ok(Err(_)) = runtime::timeout::<R, _>(pause, role.changed()).await {
            return;
        }
    }
}

impl<R: Runtime> Shared<R> {
    /// For how long this member will not stand for election, even if its leader resigns.
    fn loyal_for(&self) -> Option<Duration> {
        let silence = (*self.leader_heard.lock())?.elapsed();
        let left = self.config.election_wait_min().saturating_sub(silence);
        (!left.is_zero()).then_some(left)
    }
}
