//! Waiting for work that the cluster does in the background, and showing how far it is.

use crate::failure::Failure;
use crate::output;
use isthmus_api::Progress;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// Most work is short: the pause begins at the first, and doubles up to the second.
const PAUSES: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(250));
/// Where no terminal shows the progress, lines report it. Their interval doubles in the same way.
const REPORT_PERIODS: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(10));

/// What one look has found.
pub enum Look<T> {
    /// It goes on; how far it is, if that is known.
    UnderWay(Option<Progress>),
    /// It goes on, and has its own words for that.
    At(Standing),
    /// It is over.
    Over(T),
}

/// The parts of a line of progress.
pub struct Standing {
    /// The start of the line, with the separator before the bytes. A new label counts as progress.
    pub label: String,
    /// The bytes, if they are known.
    pub progress: Option<Progress>,
    /// What holds the work up. It is shown instead of the rate.
    pub obstacle: Option<String>,
}

/// Looks until the work is over; none if it makes no progress for `patience`. A cluster that does not answer is waited for as long.
pub fn follow<T>(
    what: &str,
    patience: Duration,
    mut look: impl FnMut() -> Result<Look<T>, Failure>,
) -> Result<Option<T>, Failure> {
    let (mut meter, mut pause) = (Meter::new(), PAUSES.0);
    let end = loop {
        let asked_at = Instant::now();
        match look() {
            Ok(Look::Over(end)) => break Ok(Some(end)),
            Ok(Look::At(standing)) => meter.show(standing),
            Ok(Look::UnderWay(progress @ Some(_))) => meter.show(Standing {
                label: format!("{what}: "),
                progress,
                obstacle: None,
            }),
            Err(failure) if meter.moved_at.elapsed() >= patience => break Err(failure),
            Ok(Look::UnderWay(None)) | Err(_) => {}
        }
        if meter.moved_at.elapsed() >= patience + pause {
            break Ok(None);
        }
        // A large cluster takes longer to answer, and is asked less often.
        std::thread::sleep(pause.max(asked_at.elapsed().min(Duration::from_secs(1))));
        pause = (pause * 2).min(PAUSES.1);
    };
    output::show_progress("");
    end
}

/// From now on, Ctrl-C prints this text before it ends the process as usual.
pub fn say_when_interrupted(text: String) {
    static TEXT: OnceLock<String> = OnceLock::new();
    extern "C" fn say(signal: libc::c_int) {
        let text = TEXT.get().map_or("", String::as_str);
        // SAFETY: these calls are async-signal-safe, and the text is never changed or freed.
        unsafe {
            libc::write(libc::STDERR_FILENO, text.as_ptr().cast(), text.len());
            libc::signal(signal, libc::SIG_DFL);
            libc::raise(signal);
        }
    }
    if TEXT.set(format!("\n{text}\n")).is_ok() {
        let handler = say as extern "C" fn(libc::c_int) as libc::sighandler_t;
        // SAFETY: see the handler. A shell's background process ignores the signal, and goes on doing so.
        unsafe {
            if libc::signal(libc::SIGINT, handler) == libc::SIG_IGN {
                libc::signal(libc::SIGINT, libc::SIG_IGN);
            }
        }
    }
}

/// Measures the rate, and prints the lines.
pub struct Meter {
    /// Whether standard output carries data, so that lines go to standard error.
    is_beside_data: bool,
    label: String,
    done_bytes: u64,
    moved_at: Instant,
    /// The first sample of the current rate.
    first: Option<(Instant, u64)>,
    reported_at: Instant,
    report_period: Duration,
}

impl Meter {
    fn new() -> Meter {
        Meter {
            is_beside_data: false,
            label: String::new(),
            done_bytes: 0,
            moved_at: Instant::now(),
            first: None,
            reported_at: Instant::now(),
            report_period: REPORT_PERIODS.0,
        }
    }

    /// For a command whose standard output carries data.
    pub fn beside_data() -> Meter {
        Meter {
            is_beside_data: true,
            ..Meter::new()
        }
    }

    /// Shows how far the work is now.
    pub fn show(&mut self, standing: Standing) {
        let done_bytes = standing
            .progress
            .map_or(self.done_bytes, |it| it.done_bytes);
        if done_bytes != self.done_bytes || standing.label != self.label {
            self.moved_at = Instant::now();
        }
        // Work that stood still or started over gets a fresh rate.
        if standing.obstacle.is_some() || done_bytes < self.done_bytes {
            self.first = None;
        }
        (self.label, self.done_bytes) = (standing.label, done_bytes);
        let mut line = self.label.trim_end_matches([':', ',', ' ']).to_owned();
        if let Some(mut progress) = standing.progress {
            let (since, before) = *self.first.get_or_insert((Instant::now(), done_bytes));
            if progress.bytes_per_second == 0 {
                let ms = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
                progress = Progress::after(
                    done_bytes,
                    progress.total_bytes,
                    done_bytes.saturating_sub(before),
                    ms,
                );
            }
            line = format!("{}{progress}", self.label);
        }
        line.extend(standing.obstacle.map(|it| format!("; {it}")));
        output::show_progress(&line);
        let is_shown = match self.is_beside_data {
            true => std::io::IsTerminal::is_terminal(&std::io::stderr()),
            false => output::is_terminal(),
        };
        if !is_shown && self.reported_at.elapsed() >= self.report_period {
            self.reported_at = Instant::now();
            self.report_period = (self.report_period * 2).min(REPORT_PERIODS.1);
            match self.is_beside_data {
                true => output::complain(&line),
                false => output::tell(&(line + "\n")),
            }
        }
    }
}
