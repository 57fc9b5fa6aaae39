//! The threads that use repositories. Those of jobs have a lower priority, so that clients' requests come first.

use crate::limits::threads;
use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle, Runtime};

/// Such a thread gets a quarter of a contested processor. With much less, it could hold a lock that the data thread needs for too long.
const JOBS_NICENESS: i32 = 5;
/// Threads for computing and for files. A file server that hangs holds those that use it.
const BLOCKING_MAX: usize = 16;

/// The runtime of jobs.
///
/// # Errors
/// If the node may start no more threads.
pub fn for_jobs() -> Result<Handle, String> {
    static RUNTIME: Mutex<Option<Runtime>> = Mutex::new(None);
    handle(&RUNTIME, JOBS_NICENESS)
}

/// The runtime of calls from the admin API and from peers. They have a time limit, which a busy machine must not make them miss.
///
/// # Errors
/// If the node may start no more threads.
pub fn for_calls() -> Result<Handle, String> {
    static RUNTIME: Mutex<Option<Runtime>> = Mutex::new(None);
    handle(&RUNTIME, 0)
}

/// A runtime starts with its first use, and lasts as long as the process.
fn handle(runtime: &Mutex<Option<Runtime>>, niceness: i32) -> Result<Handle, String> {
    let mut runtime = runtime.lock();
    if let Some(runtime) = runtime.as_ref() {
        return Ok(runtime.handle().clone());
    }
    let needed = threads::workers() + BLOCKING_MAX;
    if threads::available(needed) < needed {
        return Err(format!(
            "backups need {needed} more threads than this node may start: raise TasksMax in its unit"
        ));
    }
    let mut builder = Builder::new_multi_thread();
    builder
        .worker_threads(threads::workers())
        .max_blocking_threads(BLOCKING_MAX);
    builder.thread_name("backups").on_thread_start(move || {
        // If this fails, backups still work.
        let _ = rustix::process::setpriority_process(Some(rustix::thread::gettid()), niceness);
    });
    let started = threads::runtime(&mut builder).map_err(|error| format!("{error:#}"))?;
    Ok(runtime.insert(started).handle().clone())
}
