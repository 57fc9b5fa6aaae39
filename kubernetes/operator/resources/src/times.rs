//! Times, durations and timed names, written as stork writes them.

use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

/// The longest name of a custom resource.
const NAME_BYTES_MAX: usize = 253;

/// The current time in whole seconds, which is all that Kubernetes keeps.
#[must_use]
pub fn now() -> Timestamp {
    let now = Timestamp::now();
    Timestamp::from_second(now.as_second()).unwrap_or(now)
}

/// `2006-01-02-150405`, in the local time zone.
#[must_use]
pub fn stamp(time: Timestamp) -> String {
    let local = time.to_zoned(TimeZone::system());
    local.strftime("%Y-%m-%d-%H%M%S").to_string()
}

/// `HEAD-TAIL`, with the head cut so that the result is a valid name.
#[must_use]
pub fn name(head: &str, tail: &str) -> String {
    let room = NAME_BYTES_MAX.saturating_sub(tail.len() + 1);
    let head: String = head.chars().take(room).collect();
    format!("{}-{tail}", head.trim_end_matches(['.', '-']))
}

/// Whole seconds as Go writes them: `0s`, `5m0s`, `1h0m3s`.
#[must_use]
pub fn duration(duration: SignedDuration) -> String {
    let seconds = duration.as_secs().max(0);
    match (seconds / 3600, seconds / 60 % 60, seconds % 60) {
        (0, 0, seconds) => format!("{seconds}s"),
        (0, minutes, seconds) => format!("{minutes}m{seconds}s"),
        (hours, minutes, seconds) => format!("{hours}h{minutes}m{seconds}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_written_as_go_does() {
        let written =
            [0, 59, 300, 3603].map(|seconds| duration(SignedDuration::from_secs(seconds)));
        assert_eq!(written, ["0s", "59s", "5m0s", "1h0m3s"]);
    }

    #[test]
    fn a_long_name_is_cut_before_its_tail() {
        let head = format!("{}.b", "a".repeat(247));
        assert_eq!(name(&head, "tail"), format!("{}-tail", "a".repeat(247)));
    }
}
