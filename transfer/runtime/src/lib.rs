//! The clocks, tasks and random numbers of workers and repositories (decision 86).
//!
//! Each function uses tokio and the system, unless its thread is inside [`enter`]. Only the simulator calls that.
//!
//! Code on this seam repeats from a seed if it also keeps to these rules:
//! * Every `select!` is `biased`.
//! * No `static` holds a node's state, and no hash map's order decides anything.
//! * Of tokio it uses only `select!`, `join!` and `sync`, without `watch`.

mod random;
mod replacement;
mod task;
mod time;

pub use random::{Process, process, random};
pub use replacement::{Runtime, enter};
pub use task::{Stopped, Task, blocking, detach, spawn};
pub use time::{Elapsed, Instant, now_ms, sleep, sleep_until, timeout};
