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
pub struct Attendance(Arc<Mutex<Lists>>);

#[derive(Default)]
struct Lists {
    last_number: u64,
    connections: BTreeMap<u64, Option<Attendee>>,
    /// The export and the machine of each connection that has a stand-in.
    disconnected: BTreeMap<u64, (String, String)>,
}

impl Attendance {
    /// How many there are, with those that other servers hand on.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.lock().connections.len()
    }

    /// Those that came to this server, oldest connection first.
    #[must_use]
    pub fn attendees(&self) -> Vec<Attendee> {
        self.0
            .lock()
            .connections
            .values()
            .flatten()
            .cloned()
            .collect()
    }

    /// The number of a new connection.
    pub(crate) fn next_number(&self) -> u64 {
        let mut lists = self.0.lock();
        lists.last_number += 1;
        lists.last_number
    }

    /// Whether a stand-in waits for a client of this export on this machine.
    pub(crate) fn expects(&self, export: &str, machine: &str) -> bool {
        (self.0.lock().disconnected.values()).any(|it| it.0 == export && it.1 == machine)
    }

    /// Lists a connection until the entry is dropped.
    pub(crate) fn enter(&self, number: u64, attendee: Option<Attendee>) -> Entry<'_> {
        self.0.lock().connections.insert(number, attendee);
        Entry(self, number)
    }
}

pub(crate) struct Entry<'a>(&'a Attendance, u64);

impl Entry<'_> {
    /// Notes where the connection's stand-in is served.
    pub(crate) fn set_upstream(&self, upstream: Option<String>) {
        if let Some(Some(attendee)) = self.0.0.lock().connections.get_mut(&self.1) {
            attendee.upstream = upstream;
        }
    }

    /// Notes that the connection has a stand-in from now on.
    pub(crate) fn expect(&self, export: String, machine: String) {
        self.0
            .0
            .lock()
            .disconnected
            .insert(self.1, (export, machine));
    }
}

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        let mut lists = self.0.0.lock();
        lists.connections.remove(&self.1);
        lists.disconnected.remove(&self.1);
    }
}
