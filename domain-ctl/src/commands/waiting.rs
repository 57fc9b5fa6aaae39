//! Waiting for work that the cluster does in the background, and showing how far it is.

use crate::failure::Failure;
use crate::output;
use isthmus_api::Progress;
use std::time::{Duration, Instant};

/// Most work is short: the pause begins at the first, and doubles up to the second.
const PAUSES: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(250));
/// Where no terminal shows the progress, a line says it this often.
const REPORT_PERIOD: Duration = Duration::from_secs(2);

/// What one look has found.
pub enum Look<T> {
    /// It goes on; how far it is, if that is known.
    UnderWay(Option<Progress>),
    /// It is over.
    Over(T),
}

/// Looks until the work is over; none if it makes no progress for `patience`. A cluster that does not answer is waited for as long.
pub fn follow<T>(
    what: &str,
    patience: Duration,
    mut look: impl FnMut() -> Result<Look<T>, Failure>,
) -> Result<Option<T>, Failure> {
    let (mut moved_at, mut reported_at) = (Instant::now(), Instant::now());
    let (mut pause, mut done_bytes) = (PAUSES.0, 0);
    let mut first = None;
    let end = loop {
        match look() {
            Ok(Look::Over(end)) => break Ok(Some(end)),
            Ok(Look::UnderWay(Some(progress))) => {
                if std::mem::replace(&mut done_bytes, progress.done_bytes) != progress.done_bytes {
                    moved_at = Instant::now();
                }
                let (since, before) = *first.get_or_insert((Instant::now(), done_bytes));
                let line = format!("{what}: {}", with_rate(progress, before, since.elapsed()));
                output::show_progress(&line);
                if !output::is_terminal() && reported_at.elapsed() >= REPORT_PERIOD {
                    reported_at = Instant::now();
                    output::tell(&(line + "\n"));
                }
            }
            Err(failure) if moved_at.elapsed() >= patience => break Err(failure),
            Ok(Look::UnderWay(None)) | Err(_) => {}
        }
        if moved_at.elapsed() >= patience + pause {
            break Ok(None);
        }
        std::thread::sleep(pause);
        pause = (pause * 2).min(PAUSES.1);
    };
    output::show_progress("");
    end
}

/// Where the cluster names no rate: that since `before` bytes were done, this long ago.
fn with_rate(progress: Progress, before: u64, ago: Duration) -> Progress {
    if progress.bytes_per_second > 0 {
        return progress;
    }
    let done = u128::from(progress.done_bytes.saturating_sub(before));
    let rate = (done * 1000).checked_div(ago.as_millis()).unwrap_or(0);
    let bytes_per_second = u64::try_from(rate).unwrap_or(u64::MAX);
    Progress {
        bytes_per_second,
        seconds_left: progress.left_bytes().checked_div(bytes_per_second),
        ..progress
    }
}
