//! The payload memory that all connections share. It is cut into pools, so that no kind of client can take all of it.

use crate::room::Room;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::{Mutex, Notify};

/// Kernels and hypervisors seldom send more at once.
const USUAL_BYTES_MAX: usize = 2 << 20;

/// A part of the budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pool {
    /// A quarter, for the only request of a connection, in turn.
    Usual,
    /// The same for larger ones.
    Large,
    /// Half, for whoever comes first. Nobody waits for it.
    Common,
}

impl Pool {
    /// In the order in which they are paid back.
    pub(crate) const ALL: [Pool; 3] = [Pool::Usual, Pool::Large, Pool::Common];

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
