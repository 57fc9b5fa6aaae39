//! One session: three connections that live and end together, and what the tasks on them share.

use crate::budget::Budget;
use crate::gate::Gate;
use crate::handler::SessionId;
use crate::lanes::Lanes;
use crate::refusals::Refusals;
use crate::retransmits::Retransmits;
use crate::tls::TlsSocket;
use crate::wire::{Class, Lane, Violation};
use parking_lot::Mutex;
use quinn::{Connection, VarInt};
use std::collections::BTreeSet;
use std::mem;
use std::sync::Arc;
use tokio::sync::{Semaphore, watch};

/// Lanes of one kind that a peer may have open: one for each volume that the two nodes share, and more than a cluster may have.
const LANES_MAX: u32 = 16_384;

/// Calls under way at once, in each direction.
pub(crate) const CALLS_MAX: u32 = 64;

/// Close codes, for whoever looks at packets: all is well, or the other side broke the protocol.
pub(crate) const CODE_DONE: u32 = 0;
pub(crate) const CODE_VIOLATION: u32 = 1;
/// The nodes belong to two clusters that have one number. (2 is a call's that is too long.)
pub(crate) const CODE_OTHER_CLUSTER: u32 = 3;
/// The node at the other end was removed from the cluster.
pub(crate) const CODE_REMOVED: u32 = 4;

/// A connection of a session.
pub(crate) enum Link {
    /// Each lane is a stream.
    Quic(Connection),
    /// All lanes share it. Never the one for control.
    Tls(Box<TlsSocket>),
}

/// The three connections of a session, by the index of their class.
pub(crate) type Connections = [Link; 3];

/// A session with one peer.
pub(crate) struct Session {
    pub(crate) id: SessionId,
    pub(crate) gate: Arc<Gate>,
    /// The process at the other end; an older version that was dialed does not say it.
    pub(crate) process: Option<u64>,
    /// Those of its connections that are QUIC's, by class; that for control always is.
    quic: [Option<Connection>; 3],
    /// The others, until they are served.
    tls: Mutex<Vec<(Class, Box<TlsSocket>)>>,
    pub(crate) lanes: Lanes,
    /// Lanes on which the peer sends.
    lanes_received: Mutex<BTreeSet<Lane>>,
    pub(crate) budget: Budget,
    pub(crate) calls_out: Semaphore,
    /// What the connections over TCP sent again, by class.
    pub(crate) retransmits: [Retransmits; 3],
    refusals: Arc<Refusals>,
    over: watch::Sender<bool>,
}

impl Session {
    pub(crate) fn new(
        id: SessionId,
        gate: &Arc<Gate>,
        refusals: &Arc<Refusals>,
        queue_bytes_max: [usize; 3],
        process: Option<u64>,
        connections: Connections,
    ) -> Arc<Session> {
        let mut quic = [const { None }; 3];
        let mut tls = Vec::new();
        for (class, link) in Class::ALL.into_iter().zip(connections) {
            match link {
                Link::Quic(connection) => {
                    allow_streams(&connection, class);
                    quic[class.index()] = Some(connection);
                }
                Link::Tls(socket) => tls.push((class, socket)),
            }
        }
        let mixed = quic.each_ref().map(Option::is_none);
        Arc::new(Session {
            id,
            gate: Arc::clone(gate),
            process,
            quic,
            tls: Mutex::new(tls),
            lanes: Lanes::new(queue_bytes_max, mixed),
            lanes_received: Mutex::new(BTreeSet::new()),
            budget: Budget::new(),
            calls_out: Semaphore::new(CALLS_MAX as usize),
            retransmits: Default::default(),
            refusals: Arc::clone(refusals),
            over: watch::Sender::new(false),
        })
    }

    /// The connection of this class, if it is QUIC's.
    pub(crate) fn quic(&self, class: Class) -> Option<&Connection> {
        self.quic[class.index()].as_ref()
    }

    /// Gives the connections over TLS away, to who serves them.
    pub(crate) fn take_tls(&self) -> Vec<(Class, Box<TlsSocket>)> {
        mem::take(&mut *self.tls.lock())
    }

    /// The connection whose streams carry the lanes of this class.
    ///
    /// # Panics
    /// When that is a TLS connection; it never is for control.
    pub(crate) fn streams(&self, class: Class) -> &Connection {
        self.quic(class)
            .expect("what is sent and taken on streams belongs to a QUIC connection")
    }

    pub(crate) fn queued_bytes(&self) -> usize {
        self.lanes.queued_bytes()
    }

    pub(crate) fn copies_queued_bytes(&self) -> usize {
        self.lanes.queued_bytes_of(Class::Resync)
    }

    pub(crate) fn packets_lost(&self) -> u64 {
        self.quic
            .iter()
            .flatten()
            .map(|connection| connection.stats().path.lost_packets)
            .sum()
    }

    /// Asks the connections over TCP to look again, and gives what they saw the time before: they are in the hands of their own tasks.
    pub(crate) fn segments_retransmitted(&self) -> u64 {
        let seen = self.retransmits.iter();
        seen.map(|seen| seen.ask()).sum()
    }

    /// Notes that the peer sends on this lane: on the right connection, and on one stream only.
    pub(crate) fn receive_on(&self, class: Class, lane: Lane) -> Result<(), Violation> {
        if lane.class() != class {
            return Err(Violation::WrongConnection);
        }
        if !self.lanes_received.lock().insert(lane) {
            return Err(Violation::LaneTwice);
        }
        Ok(())
    }

    /// Ends the session: the connections are closed and nothing more is taken for sending.
    pub(crate) fn close(&self, why: &str) {
        self.close_with(CODE_DONE, why);
    }

    /// Done when the session is over.
    pub(crate) fn over(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut over = self.over.subscribe();
        async move {
            // An error means that the session was dropped, which is its end, too.
            let _ = over.wait_for(|over| *over).await;
        }
    }

    fn close_with(&self, code: u32, why: &str) {
        self.over.send_replace(true);
        self.lanes.end();
        for connection in self.quic.iter().flatten() {
            connection.close(VarInt::from(code), why.as_bytes());
        }
    }

    /// Ends the session because the peer broke the protocol.
    pub(crate) fn fail(&self, violation: Violation) {
        self.refusals.refuse(&self.gate.node, &violation);
        self.close_with(CODE_VIOLATION, &violation.to_string());
    }
}

/// Lets the peer open what a session needs.
fn allow_streams(connection: &Connection, class: Class) {
    let (streams, calls) = match class {
        Class::Control => (1, CALLS_MAX),
        Class::Write | Class::Resync => (LANES_MAX, 0),
    };
    connection.set_max_concurrent_uni_streams(VarInt::from(streams));
    // One more for the greeting, which may not be gone yet.
    connection.set_max_concurrent_bi_streams(VarInt::from(calls + 1));
}
