//! The payload memory that all connections share. It is cut into pools, so that no kind of client can take all of it.

use crate::room::Room;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::{Mutex, Notify};
use tokio::time::{Instant, sleep_until};

/// Kernels and hypervisors seldom send more at once.
const USUAL_BYTES_MAX: usize = 2 << 20;

/// A pool that has lent nothing for this long is held by requests that do not end. It is longer than the default lease, so a volume
/// that has lost a member has stopped answering by then.
const STALLED_AFTER: Duration = Duration::from_secs(5);

/// A part of the budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pool {
    /// A quarter, for the only request of a connection, in turn.
    Usual,
    /// The same for larger ones.
    Large,
    /// Half, for whoever comes first. Nobody waits for it.
    Common,
    /// An eighth on top, for exports that answer while frozen ones hold the other pools (I15).
    Spare,
}

impl Pool {
    /// In the order in which they are paid back.
    pub(crate) const ALL: [Pool; 4] = [Pool::Spare, Pool::Usual, Pool::Large, Pool::Common];

    /// Where a request waits for its turn.
    pub(crate) fn queue_for(bytes: usize) -> Pool {
        if bytes <= USUAL_BYTES_MAX {
            Pool::Usual
        } else {
            Pool::Large
        }
    }
}

/// The budget of one server.
pub(crate) struct Budget {
    room: Arc<dyn Room>,
    accounts: [Account; Pool::ALL.len()],
}

#[derive(Default)]
struct Account {
    lent_bytes: AtomicUsize,
    /// Held by the first who waits; fair.
    turn: Mutex<()>,
    repaid: Notify,
    /// When a request last got its turn.
    lent_at: parking_lot::Mutex<Option<Instant>>,
}

impl Budget {
    pub(crate) fn new(room: Arc<dyn Room>) -> Arc<Budget> {
        Arc::new(Budget {
            room,
            accounts: Default::default(),
        })
    }

    /// Takes bytes if they fit. A request larger than its queue's whole pool is taken alone.
    pub(crate) fn try_take(&self, pool: Pool, bytes: usize) -> bool {
        let all = self.room.payload_bytes();
        let more = |lent: usize| {
            let fits = match pool {
                Pool::Usual | Pool::Large => lent == 0 || lent + bytes <= all / 4,
                Pool::Spare => lent == 0 || lent + bytes <= all / 8,
                Pool::Common => lent + bytes <= all / 2,
            };
            fits.then_some(lent + bytes)
        };
        let lent = &self.accounts[pool as usize].lent_bytes;
        lent.fetch_update(Ordering::AcqRel, Ordering::Acquire, more)
            .is_ok()
    }

    /// Takes bytes after all who have waited longer. Dropped, it has taken nothing.
    pub(crate) async fn take(&self, pool: Pool, bytes: usize) {
        let account = &self.accounts[pool as usize];
        let _turn = account.turn.lock().await;
        while !self.try_take(pool, bytes) {
            account.repaid.notified().await;
        }
        *account.lent_at.lock() = Some(Instant::now());
    }

    /// Returns once the queue of this pool has stopped moving.
    pub(crate) async fn stalled(&self, pool: Pool) {
        loop {
            let lent_at = *self.accounts[pool as usize].lent_at.lock();
            match lent_at.map(|at| at + STALLED_AFTER) {
                Some(stalled_at) if stalled_at > Instant::now() => sleep_until(stalled_at).await,
                _ => return,
            }
        }
    }

    pub(crate) fn repay(&self, pool: Pool, bytes: usize) {
        let account = &self.accounts[pool as usize];
        let before = account.lent_bytes.fetch_sub(bytes, Ordering::AcqRel);
        assert!(before >= bytes, "repaid {bytes} bytes of {before}");
        account.repaid.notify_one();
    }

    pub(crate) fn is_waited_for(&self, pool: Pool) -> bool {
        self.accounts[pool as usize].turn.try_lock().is_err()
    }
}
