//! Metrics of what happens rarely. `isthmusd` describes them, and has the recorder.

use std::time::Duration;

/// Events, by kind.
pub const EVENTS: &str = "isthmus_events_total";
/// How long commits took.
pub const KVDB_COMMIT_SECONDS: &str = "isthmus_kvdb_commit_seconds";
/// Commits that got no answer.
pub const KVDB_COMMITS_FAILED: &str = "isthmus_kvdb_commits_failed_total";

/// Something of this kind has happened.
pub fn note_event(kind: &'static str) {
    metrics::counter!(EVENTS, "kind" => kind).increment(1);
}

/// A command was given to kvdb, and answered or not.
pub fn note_commit(took: Duration, answered: bool) {
    if answered {
        metrics::histogram!(KVDB_COMMIT_SECONDS).record(took.as_secs_f64());
    } else {
        metrics::counter!(KVDB_COMMITS_FAILED).increment(1);
    }
}
