//! How much of one connection may be in flight: from a request's admission until its reply was written.

use crate::budget::{Budget, Pool};
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// Payload that a connection holds without asking the budget: small requests touch nothing that is shared, and wait for no other client.
const OWN_BYTES: usize = 128 << 10;
/// How long a client may take for one payload, or one batch of replies, while others wait for the memory.
const TRANSFER_WITHIN: Duration = Duration::from_secs(10);

/// Bytes borrowed from each pool.
type Loans = [usize; Pool::ALL.len()];

/// The bound on what is in flight. One task admits, one releases.
pub(crate) struct Window {
    requests: AtomicUsize,
    bytes: AtomicUsize,
    requests_max: usize,
    bytes_max: usize,
    released: Notify,
    budget: Arc<Budget>,
    /// They cover what `bytes` is beyond [`OWN_BYTES`].
    loans: Mutex<Loans>,
}

impl Window {
    #[cfg(test)]
    pub(crate) fn new(requests_max: usize, bytes_max: usize) -> Window {
        let budget = Budget::new(Arc::new(crate::room::Unlimited));
        Window::within(budget, requests_max, bytes_max)
    }

    pub(crate) fn within(budget: Arc<Budget>, requests_max: usize, bytes_max: usize) -> Window {
        assert!(requests_max > 0, "a window without requests admits none");
        Window {
            requests: AtomicUsize::new(0),
            bytes: AtomicUsize::new(0),
            requests_max,
            bytes_max,
            released: Notify::new(),
            budget,
            loans: Mutex::default(),
        }
    }

    /// How many requests are in flight.
    pub(crate) fn requests(&self) -> usize {
        self.requests.load(Ordering::Acquire)
    }

    /// Waits for the next release, or returns at once when there was one since somebody waited last.
    pub(crate) async fn released(&self) {
        self.released.notified().await;
    }

    /// Counts what is no request and is released like one. It has no bytes, and needs no place.
    pub(crate) fn admit_besides(&self) {
        self.requests.fetch_add(1, Ordering::AcqRel);
    }

    /// Waits until one more request, with so many bytes of payload in either direction, has its place.
    /// A request larger than the whole window is admitted alone. `answers` ends if the export is not frozen; it is run only if the budget is stalled.
    pub(crate) async fn admit(&self, bytes: usize, answers: impl Future<Output = ()>) {
        while !self.try_admit(bytes) {
            if self.requests() == 0 {
                if bytes <= OWN_BYTES {
                    return self.count(bytes);
                }
                let queue = Pool::queue_for(bytes);
                let spare = async {
                    self.budget.stalled(queue).await;
                    answers.await;
                    self.budget.take(Pool::Spare, bytes).await;
                };
                let pool = tokio::select! {
                    biased;
                    () = self.budget.take(queue, bytes) => queue,
                    () = spare => Pool::Spare,
                };
                return self.count_borrowed(pool, bytes);
            }
            // A release between the look and this wait has left its permit: no wake-up is lost.
            self.released().await;
        }
    }

    /// The same, if there is a place now.
    pub(crate) fn try_admit(&self, bytes: usize) -> bool {
        // Only one task adds, so what is seen here can only have shrunk when it is used.
        let (requests, taken) = (self.requests(), self.bytes.load(Ordering::Acquire));
        let fits = requests < self.requests_max && taken.saturating_add(bytes) <= self.bytes_max;
        if requests > 0 && !fits {
            return false;
        }
        if bytes == 0 || taken + bytes <= OWN_BYTES {
            self.count(bytes);
        } else if self.budget.try_take(Pool::Common, bytes) {
            self.count_borrowed(Pool::Common, bytes);
        } else {
            return false;
        }
        true
    }

    fn count(&self, bytes: usize) {
        self.requests.fetch_add(1, Ordering::AcqRel);
        self.bytes.fetch_add(bytes, Ordering::AcqRel);
    }

    fn count_borrowed(&self, pool: Pool, bytes: usize) {
        let mut loans = self.loans.lock();
        loans[pool as usize] += bytes;
        self.count(bytes);
        self.settle(&mut loans);
    }

    /// Pays back what is not needed any more.
    fn settle(&self, loans: &mut Loans) {
        let needed = self.bytes.load(Ordering::Acquire).saturating_sub(OWN_BYTES);
        self.repay(loans, loans.iter().sum::<usize>().saturating_sub(needed));
    }

    fn repay(&self, loans: &mut Loans, mut bytes: usize) {
        for pool in Pool::ALL {
            let part = loans[pool as usize].min(bytes);
            if part > 0 {
                loans[pool as usize] -= part;
                bytes -= part;
                self.budget.repay(pool, part);
            }
        }
    }

    /// The connection is over: pays everything back.
    pub(crate) fn close(&self) {
        self.repay(&mut self.loans.lock(), usize::MAX);
    }

    /// Moves bytes from or to the client. Fails if that takes long while others wait for memory that this connection holds.
    pub(crate) async fn transfer<T>(
        &self,
        moving: impl Future<Output = io::Result<T>>,
    ) -> io::Result<T> {
        tokio::select! {
            biased;
            moved = moving => moved,
            () = self.holds_others_up() => {
                tracing::warn!("NBD client cut off: it stalled while holding memory that other clients need");
                Err(io::ErrorKind::TimedOut.into())
            }
        }
    }

    async fn holds_others_up(&self) {
        loop {
            tokio::time::sleep(TRANSFER_WITHIN).await;
            let loans = *self.loans.lock();
            let is_missed = |pool| loans[pool as usize] > 0 && self.budget.is_waited_for(pool);
            if Pool::ALL.into_iter().any(is_missed) {
                return;
            }
        }
    }

    /// Gives back what `requests` requests with `bytes` bytes in all had taken.
    pub(crate) fn release(&self, requests: usize, bytes: usize) {
        // Bytes first: who sees no request in flight must see none of their bytes.
        let before = self.bytes.fetch_sub(bytes, Ordering::AcqRel);
        assert!(before >= bytes, "released {bytes} bytes of {before}");
        if before > OWN_BYTES {
            self.settle(&mut self.loans.lock());
        }
        let before = self.requests.fetch_sub(requests, Ordering::AcqRel);
        assert!(
            before >= requests,
            "released {requests} requests of {before}"
        );
        self.released.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::room::Room;
    use std::future::{pending, ready};
    use tokio::time::timeout;

    struct Small;

    impl Room for Small {
        fn refusal(&self, _clients: usize) -> Option<String> {
            None
        }

        fn payload_bytes(&self) -> usize {
            8 << 20
        }
    }

    #[tokio::test]
    async fn frozen_exports_that_hold_the_budget_do_not_stop_one_that_answers() {
        let budget = Budget::new(Arc::new(Small));
        let window = || Window::within(Arc::clone(&budget), 8, 64 << 20);
        let frozen = || async {
            let window = window();
            let admitted = timeout(Duration::ZERO, window.admit(1 << 20, pending())).await;
            admitted.ok().map(|()| window)
        };
        let mut holders = Vec::new();
        while let Some(holder) = frozen().await {
            holders.push(holder);
            assert!(holders.len() < 10, "the budget is a bound");
        }
        let healthy = window();
        for _ in 0..3 {
            let admitted = timeout(Duration::from_secs(60), healthy.admit(1 << 20, ready(())));
            admitted.await.expect("it gets spare memory");
            healthy.release(1, 1 << 20);
            assert!(frozen().await.is_none(), "a frozen export gets none");
        }
    }
}
