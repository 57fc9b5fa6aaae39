//! Which clients have an export open, for those who operate the server.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

/// A connection that came to this server and has an export open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attendee {
    /// The name that it asked for.
    pub export: String,
    /// Its address, or `unix`.
    pub peer: String,
    /// Who it has proven to be; none without TLS.
    pub holder: Option<String>,
    /// The server to which it is passed on.
    pub upstream: Option<String>,
    /// When it opened the export.
    pub since: SystemTime,
}

/// The connections with an open export, by their numbers; none for one that another server hands on. Clones are the same.
#[derive(Clone, Default)]
pub struct Attendance(Arc<Mutex<BTreeMap<u64, Option<Attendee>>>>);

impl Attendance {
    /// How many there are, with those that other servers hand on.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.lock().len()
    }

    /// Those that came to this server, oldest connection first.
    #[must_use]
    pub fn attendees(&self) -> Vec<Attendee> {
        self.0.lock().values().flatten().cloned().collect()
    }

    /// Lists a connection until the entry is dropped.
    pub(crate) fn enter(&self, number: u64, attendee: Option<Attendee>) -> Entry<'_> {
        self.0.lock().insert(number, attendee);
        Entry(self, number)
    }
}

pub(crate) struct Entry<'a>(&'a Attendance, u64);

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        self.0.0.lock().remove(&self.1);
    }
}
