//! A client's connection as its owner sees it, and why it ends.

use crate::attendance::Attendance;
use crate::life::{End, Life};
use parking_lot::Mutex;
use std::fmt;
use std::io;
use std::sync::Arc;
use tokio::sync::watch;

/// One client's connection: a handle that any thread may keep, also after the connection is over.
#[derive(Clone)]
pub struct Connection {
    shared: Arc<Shared>,
}

struct Shared {
    number: u64,
    peer: String,
    machine: Mutex<String>,
    life: Life,
    closed: watch::Sender<Option<Close>>,
    server_stops: watch::Receiver<bool>,
    attendance: Attendance,
}

/// How a connection is closed by its owner.
#[derive(Clone)]
struct Close {
    reason: String,
    /// At once, and without a good-bye.
    is_reset: bool,
}

/// Why a transmission phase ended.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TransmissionEnd {
    #[error("the client disconnected")]
    Disconnected,
    #[error("the client left without disconnecting")]
    Left,
    #[error("{0}")]
    Nonsense(&'static str),
    #[error("{0}")]
    Closed(String),
    #[error("the socket stopped accepting replies")]
    Unwritable,
    /// Nothing more is taken from it, and nothing sent to it.
    #[error("the client is presumed dead: {0}")]
    Dead(String),
    #[error("socket: {0}")]
    Socket(#[from] io::Error),
}

impl Connection {
    /// A connection to a client on `machine`, whose end is known by `end`.
    pub(crate) fn new(
        peer: String,
        machine: String,
        end: End,
        server_stops: watch::Receiver<bool>,
        attendance: Attendance,
    ) -> Connection {
        Connection {
            shared: Arc::new(Shared {
                number: attendance.next_number(),
                peer,
                machine: Mutex::new(machine),
                life: Life::new(end),
                closed: watch::Sender::new(None),
                server_stops,
                attendance,
            }),
        }
    }

    /// An open handle for the same client, under a new number.
    pub(crate) fn renewed(&self, end: End) -> Connection {
        let Shared {
            peer,
            server_stops,
            attendance,
            ..
        } = &*self.shared;
        Connection::new(
            peer.clone(),
            self.machine(),
            end,
            server_stops.clone(),
            attendance.clone(),
        )
    }

    /// Whether it only keeps the place of a disconnected client, and sends no requests.
    #[must_use]
    pub fn is_stand_in(&self) -> bool {
        self.life().is_half_open()
    }

    /// Whether a stand-in keeps this export open for a client on this connection's machine.
    #[must_use]
    pub fn resumes(&self, export: &str) -> bool {
        self.shared.attendance.expects(export, &self.machine())
    }

    /// The connection's number: unique in its server.
    #[must_use]
    pub fn number(&self) -> u64 {
        self.shared.number
    }

    /// Who is at the other end, for people: a socket address, or `unix`.
    #[must_use]
    pub fn peer(&self) -> &str {
        &self.shared.peer
    }

    /// Ends the connection: no request is read any more, replies already given and those given within
    /// [`crate::Limits::drain`] are still sent, except for `Errno::Shutdown`: that the connection ends says the same, and a client that
    /// connects anew asks again for what was not answered, where an error would be final. `reason` goes to the log. Never blocks; once is enough.
    pub fn close(&self, reason: impl Into<String>) {
        self.end(Close {
            reason: reason.into(),
            is_reset: false,
        });
    }

    /// Ends the connection of a client that is dead, or can't be told from one: at once, without another reply.
    pub(crate) fn reset(&self, reason: &str) {
        tracing::info!(connection = ?self, reason, "NBD client dropped");
        self.end(Close {
            reason: reason.to_owned(),
            is_reset: true,
        });
    }

    fn end(&self, close: Close) {
        self.shared.closed.send_if_modified(|current| {
            let first = current.is_none();
            if first {
                *current = Some(close);
            }
            first
        });
    }

    /// On which machine the client runs, as far as can be told from here: equal for connections that come from the same one.
    #[must_use]
    pub fn machine(&self) -> String {
        self.shared.machine.lock().clone()
    }

    pub(crate) fn set_machine(&self, machine: String) {
        *self.shared.machine.lock() = machine;
    }

    /// Whether its client lives.
    pub(crate) fn life(&self) -> &Life {
        &self.shared.life
    }

    /// Whether the owner has closed this connection, or the server stops.
    #[must_use]
    pub fn is_closing(&self) -> bool {
        self.shared.closed.borrow().is_some() || self.is_server_stopping()
    }

    pub(crate) fn is_server_stopping(&self) -> bool {
        *self.shared.server_stops.borrow()
    }

    /// Waits until the owner closes this connection, the server stops, or the client is lost; gives how a transmission ends then.
    pub(crate) async fn closed(&self) -> TransmissionEnd {
        let mut own = self.shared.closed.subscribe();
        let mut server = self.shared.server_stops.clone();
        tokio::select! {
            close = own.wait_for(Option::is_some) => match close.ok().and_then(|close| close.clone()) {
                Some(close) if close.is_reset => TransmissionEnd::Dead(close.reason),
                close => TransmissionEnd::Closed(close.map(|close| close.reason).unwrap_or_default()),
            },
            // A server that was dropped without being stopped is as gone as a stopped one.
            _ = server.wait_for(|stops| *stops) => TransmissionEnd::Closed("the server stops".to_owned()),
            () = self.life().lost() => TransmissionEnd::Dead("its machine stopped responding".to_owned()),
        }
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "Connection({} from {})",
            self.shared.number, self.shared.peer
        )
    }
}
