//! Ctrl-C and its kin end a drill's work, but not the removal of what it made.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// What is said of work that was not done for that reason.
pub const TEXT: &str = "the drill was interrupted";
const PAUSE: Duration = Duration::from_millis(50);

static HAS_COME: AtomicBool = AtomicBool::new(false);

/// From now on these signals are only noted. So is a second one: `timeout` and shells send each twice.
pub fn catch() {
    extern "C" fn note(_: libc::c_int) {
        HAS_COME.store(true, Ordering::Relaxed);
    }
    let handler = note as extern "C" fn(libc::c_int) as libc::sighandler_t;
    for signal in [libc::SIGINT, libc::SIGTERM, libc::SIGHUP] {
        // SAFETY: the handler only stores to an atomic.
        unsafe {
            // Under `nohup` it is to go on.
            if libc::signal(signal, handler) == libc::SIG_IGN && signal == libc::SIGHUP {
                libc::signal(signal, libc::SIG_IGN);
            }
        }
    }
}

/// Fails once a signal has come.
pub fn heed() -> Result<(), String> {
    match HAS_COME.load(Ordering::Relaxed) {
        true => Err(TEXT.to_owned()),
        false => Ok(()),
    }
}

/// Tries until it works, the time is over, or a signal has come.
pub fn persist<T>(
    limit: Duration,
    mut attempt: impl FnMut() -> Result<T, String>,
) -> Result<T, String> {
    let begun = Instant::now();
    loop {
        heed()?;
        match attempt() {
            Err(_) if begun.elapsed() < limit => std::thread::sleep(PAUSE),
            outcome => return outcome,
        }
    }
}
