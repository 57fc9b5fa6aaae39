//! A runtime that takes the place of tokio and the system on one thread.

use futures_util::future::BoxFuture;
use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

thread_local! {
    static CURRENT: RefCell<Option<Arc<dyn Runtime>>> = const { RefCell::new(None) };
}

/// One simulated process.
pub trait Runtime: Send + Sync {
    /// Its monotonic clock.
    fn now(&self) -> Duration;
    /// Its wall clock, in ms since 1970.
    fn now_ms(&self) -> u64;
    /// Ends when the monotonic clock shows this time.
    fn sleep_until(&self, time: Duration) -> BoxFuture<'static, ()>;
    /// Starts a task.
    fn spawn(&self, task: BoxFuture<'static, ()>);
    /// Draws random bytes.
    fn fill(&self, bytes: &mut [u8]);
    /// A number that differs between processes.
    fn process(&self) -> u64;
}

/// Runs `work` with `runtime` in the place of tokio and the system.
pub fn enter<T>(runtime: Arc<dyn Runtime>, work: impl FnOnce() -> T) -> T {
    /// Restores the outer runtime, also after a panic.
    struct Outer(Option<Arc<dyn Runtime>>);
    impl Drop for Outer {
        fn drop(&mut self) {
            CURRENT.set(self.0.take());
        }
    }
    let _outer = Outer(CURRENT.replace(Some(runtime)));
    work()
}

pub(crate) fn current() -> Option<Arc<dyn Runtime>> {
    // A task may be dropped while its thread exits.
    CURRENT.try_with(|it| it.borrow().clone()).ok().flatten()
}
