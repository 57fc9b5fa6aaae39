//! Threads. A node starts all that it needs at its start and keeps them, so that it goes on where it can't have another one.

use anyhow::Context;
use parking_lot::RwLock;
use std::num::NonZero;
use std::sync::Arc;
use std::thread;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

/// Threads that a runtime has ready for what blocks: a disk that hangs holds two.
const BLOCKING: usize = 4;
/// Those of two disks, kvdb and the data thread, with some to spare.
const BESIDE_RUNTIMES: usize = 36;
/// kvdb and the API have no use for more.
const WORKERS_MAX: usize = 8;
const KEPT: Duration = Duration::from_secs(100 * 365 * 24 * 3600);
/// Small, so that a want of memory is not taken for one of threads.
const PROBE_STACK_BYTES: usize = 64 << 10;

/// Threads of the runtime of kvdb and the API.
pub fn workers() -> usize {
    thread::available_parallelism()
        .map_or(1, NonZero::get)
        .min(WORKERS_MAX)
}

/// How many a node needs.
pub fn needed() -> usize {
    workers() + 2 * BLOCKING + BESIDE_RUNTIMES
}

/// How many of `wanted` more threads can be had. Only trying tells: the limits count other processes, too.
pub fn available(wanted: usize) -> usize {
    let gate = RwLock::new(());
    thread::scope(|scope| {
        let closed = gate.write();
        let start = |_| {
            let probe = thread::Builder::new().stack_size(PROBE_STACK_BYTES);
            probe.spawn_scoped(scope, || drop(gate.read())).ok()
        };
        let started: Vec<_> = (0..wanted).map_while(start).collect();
        drop(closed);
        started.into_iter().flat_map(|probe| probe.join()).count()
    })
}

/// Builds a runtime that keeps its threads for what blocks. If it has none and can start none, tokio panics; with one, work waits its turn.
///
/// # Errors
/// When the system gives no event queue.
pub fn runtime(builder: &mut Builder) -> anyhow::Result<Runtime> {
    let runtime = builder.enable_all().thread_keep_alive(KEPT).build();
    let runtime = runtime.context("can't start a runtime")?;
    let gate = Arc::new(RwLock::new(()));
    let _closed = gate.write();
    for _ in 0..BLOCKING {
        let gate = Arc::clone(&gate);
        runtime.spawn_blocking(move || drop(gate.read()));
    }
    Ok(runtime)
}
