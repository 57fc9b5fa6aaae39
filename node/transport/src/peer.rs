//! One peer: its addresses, its present session, and how one session follows another.

use crate::contact::UdpContact;
use crate::gate::Gate;
use crate::handler::{Handler, PeerStats};
use crate::obstacle::LastObstacle;
use crate::session::{Link, Session};
use crate::tls::TlsSocket;
use crate::tunnel::Tunnel;
use crate::twin_list::Twins;
use crate::wire::{Class, Hello, Violation};
use isthmus_engine::NodeId;
use parking_lot::{Mutex, RwLock};
use quinn::SendStream;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Addresses that are kept of one peer: those of its past are of no use for long.
const ADDRESSES_MAX: usize = 3;

/// A greeted connection that waits for the others of its session.
pub(crate) struct Greeted {
    pub(crate) link: Link,
    /// For the welcome, where that has a stream of its own.
    pub(crate) stream: Option<SendStream>,
}

/// The one session in the making that this peer's dialing has got to.
struct Gathering {
    process: u64,
    attempt: u64,
    slots: [Option<Greeted>; 3],
}

/// What is kept of one known peer, whether there is a session or not.
pub(crate) struct Peer {
    pub(crate) node: NodeId,
    /// Each `host:port`, resolved anew at each try; the one that was of use last is the first.
    addresses: Mutex<Vec<String>>,
    pub(crate) gate: Arc<Gate>,
    /// The session that the gate lets through, for those who send. Apart, so that a callback may send.
    session: RwLock<Option<Arc<Session>>>,
    /// Whether there will be no session any more. Written with the gate held.
    forgotten: AtomicBool,
    /// When an address of it was learned, or a session with it ended.
    heard: Mutex<Instant>,
    gathering: Mutex<Option<Gathering>>,
    /// The process and attempt of the newest session that this peer dialed.
    established: Mutex<Option<(u64, u64)>>,
    /// Whether the peer has accepted this node's claim (`admission`).
    pub(crate) has_admitted: tokio::sync::watch::Sender<bool>,
    pub(crate) twins: Twins,
    pub(crate) obstacle: LastObstacle,
    pub(crate) udp: Mutex<UdpContact>,
}

impl Peer {
    pub(crate) fn new(node: NodeId, address: String, handler: Arc<dyn Handler>) -> Peer {
        Peer {
            node,
            addresses: Mutex::new(vec![address]),
            gate: Arc::new(Gate::new(node, handler)),
            session: RwLock::new(None),
            forgotten: AtomicBool::new(false),
            heard: Mutex::new(Instant::now()),
            gathering: Mutex::new(None),
            established: Mutex::new(None),
            has_admitted: tokio::sync::watch::Sender::new(false),
            twins: Twins::default(),
            obstacle: LastObstacle::default(),
            udp: Mutex::default(),
        }
    }

    /// Where it may be reached, in the order in which that is tried.
    pub(crate) fn addresses(&self) -> Vec<String> {
        let mut addresses = self.addresses.lock().clone();
        // A peer that has moved may have dialed this node, which then never found out that the old address is dead.
        if let Some(session) = self.session() {
            let remote = session.streams(Class::Control).remote_address();
            let remote = SocketAddr::new(remote.ip().to_canonical(), remote.port());
            addresses.sort_by_key(|it| it.parse() != Ok(remote));
        }
        addresses
    }

    /// Whether this is one of its addresses.
    pub(crate) fn is_at(&self, address: &str) -> bool {
        self.addresses.lock().iter().any(|known| known == address)
    }

    /// It may be reached there, too.
    pub(crate) fn learn(&self, address: &str) {
        *self.heard.lock() = Instant::now();
        let mut addresses = self.addresses.lock();
        if !addresses.iter().any(|known| known == address) {
            addresses.truncate(ADDRESSES_MAX - 1);
            addresses.push(address.to_owned());
        }
    }

    /// It was reached there.
    pub(crate) fn prefer(&self, address: &str) {
        let mut addresses = self.addresses.lock();
        if let Some(place) = addresses.iter().position(|known| known == address) {
            addresses[..=place].rotate_right(1);
        }
    }

    /// The present session.
    pub(crate) fn session(&self) -> Option<Arc<Session>> {
        self.session.read().clone()
    }

    /// A tunnel over this connection to the peer; none when there is no session with it.
    pub(crate) fn tunnel(&self, socket: TlsSocket) -> Option<Tunnel> {
        let session = self.session()?;
        Some(Tunnel::new(socket, || session.over()))
    }

    /// Forgets the peer if it was silent for so long. Returns whether that is so: then there is no session, and will be none.
    pub(crate) fn forget(&self, silent_for: Duration) -> bool {
        let gate = self.gate.hold();
        let is_gone = gate.is_none() && self.heard.lock().elapsed() > silent_for;
        self.forgotten.fetch_or(is_gone, Ordering::Relaxed);
        is_gone
    }

    /// Forgets the peer now, and ends its session and tunnels.
    pub(crate) fn expel(&self) {
        let _gate = self.gate.hold();
        self.forgotten.store(true, Ordering::Relaxed);
        if let Some(session) = self.session() {
            session.close("the node was removed from the cluster");
        }
    }

    /// Whether nobody needs to look for it any more.
    pub(crate) fn is_forgotten(&self) -> bool {
        self.forgotten.load(Ordering::Relaxed)
    }

    /// Makes `session` the present one and says so, after the one before it was said to be down. Returns whether it did: not for a peer that was
    /// forgotten meanwhile.
    pub(crate) fn install(&self, session: &Arc<Session>) -> bool {
        let mut gate = self.gate.hold();
        if self.is_forgotten() {
            session.close("the peer is not a member");
            return false;
        }
        let before = self.session.write().replace(Arc::clone(session));
        if let Some(before) = before {
            assert!(
                before.id < session.id,
                "session {:?} follows {:?}",
                session.id,
                before.id
            );
            before.close("a newer session took over");
            self.gate.handler.session_down(self.node, before.id);
        }
        *gate = Some(session.id);
        self.obstacle.clear();
        self.gate.counters.sessions.fetch_add(1, Ordering::Relaxed);
        self.gate.handler.session_up(self.node, session.id);
        true
    }

    /// Says that the session is down, unless that was said already.
    pub(crate) fn retire(&self, session: &Session) {
        let mut gate = self.gate.hold();
        if *gate == Some(session.id) {
            *gate = None;
            *self.session.write() = None;
            *self.heard.lock() = Instant::now();
            self.gate.handler.session_down(self.node, session.id);
        }
    }

    /// The peer was reached, and is of another generation.
    pub(crate) fn met(&self, lineage: Vec<u64>) {
        self.gate.handler.other_generation(self.node, lineage);
    }

    /// The peer was reached, and is of another cluster with the same number.
    pub(crate) fn met_elsewhere(&self) {
        self.gate.handler.other_cluster(self.node);
    }

    /// Puts a greeted connection to the others of its session; gives all three when it was the last.
    /// Only the newest try is kept: at most one unfinished session for each peer.
    pub(crate) fn gather(
        &self,
        hello: Hello,
        greeted: Greeted,
    ) -> Result<Option<[Greeted; 3]>, Violation> {
        let mut established = self.established.lock();
        if established
            .is_some_and(|(process, attempt)| process == hello.process && hello.attempt <= attempt)
        {
            return Err(Violation::OutOfPlace);
        }
        let mut gathering = self.gathering.lock();
        let known = match &*gathering {
            Some(known) if known.process == hello.process => {
                if hello.attempt < known.attempt {
                    return Err(Violation::OutOfPlace);
                }
                known.attempt == hello.attempt
            }
            _ => false,
        };
        if !known {
            *gathering = None;
        }
        let present = gathering.get_or_insert_with(|| Gathering {
            process: hello.process,
            attempt: hello.attempt,
            slots: [None, None, None],
        });
        let slot = &mut present.slots[hello.class.index()];
        if slot.is_some() {
            *gathering = None;
            return Err(Violation::OutOfPlace);
        }
        *slot = Some(greeted);
        match present.slots.each_mut().map(Option::take) {
            [Some(control), Some(write), Some(resync)] => {
                *gathering = None;
                *established = Some((hello.process, hello.attempt));
                Ok(Some([control, write, resync]))
            }
            unfinished => {
                present.slots = unfinished;
                Ok(None)
            }
        }
    }

    pub(crate) fn stats(&self) -> PeerStats {
        let session = self.session();
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        PeerStats {
            session: session.as_ref().map(|session| session.id),
            sessions: count(&self.gate.counters.sessions),
            round_trip: session
                .as_ref()
                .map(|session| session.streams(Class::Control).rtt()),
            queued_bytes: session.as_ref().map_or(0, |session| session.queued_bytes()),
            frames_sent: count(&self.gate.counters.frames_sent),
            bytes_sent: count(&self.gate.counters.bytes_sent),
            frames_received: count(&self.gate.counters.frames_received),
            bytes_received: count(&self.gate.counters.bytes_received),
            packets_lost: session.as_ref().map_or(0, |session| session.packets_lost()),
            segments_retransmitted: session
                .as_ref()
                .map_or(0, |session| session.segments_retransmitted()),
        }
    }
}
