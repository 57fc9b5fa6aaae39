//! The threads that hash, compress and encrypt backups. They have a low priority, so that clients' requests come first.

use crate::limits::threads;
use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle, Runtime};

/// Such a thread gets a tenth of a contested processor. With less, it could hold a lock that the data thread needs for too long.
const NICENESS: i32 = 10;
/// Threads for computing and for files. A file server that hangs holds those that use it.
const BLOCKING_MAX: usize = 16;

/// The runtime, which starts with the first use of a repository and lasts as long as the process.
///
/// # Errors
/// If the node may start no more threads.
pub fn handle() -> Result<Handle, String> {
    static RUNTIME: Mutex<Option<Runtime>> = Mutex::new(None);
    let mut runtime = RUNTIME.lock();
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
    builder.thread_name("backups").on_thread_start(|| {
        // If this fails, backups still work.
        let _ = rustix::process::setpriority_process(Some(rustix::thread::gettid()), NICENESS);
    });
    let started = threads::runtime(&mut builder).map_err(|error| format!("{error:#}"))?;
    Ok(runtime.insert(started).handle().clone())
}
