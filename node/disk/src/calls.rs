//! Synchronous calls that the caller can walk away from. A thread in a system call on a hung disk can't be interrupted, and the disk's caller
//! also carries the node's network traffic.

use crate::errands::Errands;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::Duration;

/// Runs calls one at a time. By default they run on the caller's thread, however long they take.
#[derive(Default)]
pub(crate) struct Calls {
    thread: Errands,
    patience: Option<Duration>,
    is_running: Arc<AtomicBool>,
}

impl Calls {
    /// Calls run on a thread of their own, and the caller waits for `patience` at most.
    pub(crate) fn bounded(patience: Duration) -> Calls {
        Calls {
            thread: Errands::start("disk-call"),
            patience: Some(patience),
            is_running: Arc::default(),
        }
    }

    /// Whether a call has timed out and is still running.
    pub(crate) fn is_blocked(&self) -> bool {
        self.is_running.load(Ordering::Acquire)
    }

    /// The call's result, or `TimedOut`. While one is blocked no other begins, so none can overtake it.
    pub(crate) fn run<T: Send + 'static>(
        &self,
        call: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let Some(patience) = self.patience else {
            return call();
        };
        let hangs = || io::Error::new(io::ErrorKind::TimedOut, "the disk hangs");
        if self.is_running.swap(true, Ordering::AcqRel) {
            return Err(hangs());
        }
        let ((done, result), is_running) = (mpsc::sync_channel(1), Arc::clone(&self.is_running));
        self.thread.push(move || {
            let result = call();
            is_running.store(false, Ordering::Release);
            // The caller may have stopped waiting.
            let _ = done.send(result);
        });
        result.recv_timeout(patience).map_err(|_| hangs())?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_that_hangs_times_out_and_no_other_overtakes_it() {
        let mut calls = Calls::bounded(Duration::from_millis(10));
        let (resume, hang) = mpsc::channel::<()>();
        let first = calls.run(move || Ok(hang.recv()));
        assert_eq!(first.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert!(calls.is_blocked());
        assert!(calls.run::<()>(|| panic!("it must not begin")).is_err());
        drop(resume);
        // Dropping the thread waits for it.
        calls.thread = Errands::default();
        assert!(!calls.is_blocked());
        assert_eq!(calls.run(|| Ok(7)).unwrap(), 7);
    }
}
