//! [`Transport`]: start, send, call, stop.

use crate::accept;
use crate::calls;
use crate::contact::UdpContact;
use crate::dial::{self, dial_forever};
use crate::handler::{CallError, Handler, PeerStats, SendError, SessionId};
use crate::identity::Identity;
use crate::introduction;
use crate::obstacle::Obstacle;
use crate::peer::Peer;
use crate::probe::{self, TcpOutcome, TcpProbe};
use crate::sending;
use crate::session::CODE_DONE;
use crate::shared::{Shared, share};
use crate::tunnel::Tunnel;
use crate::validity::Validity;
use crate::wire::{Class, Lane};
use bytes::Bytes;
use isthmus_engine::NodeId;
use parking_lot::Mutex;
use quinn::VarInt;
use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Handle};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{interval, timeout};

pub use crate::config::{Bulk, Config};

/// At a stop, how long to wait for the peers to have heard of it.
const FAREWELL: Duration = Duration::from_millis(300);

/// How often is looked for peers that are to be forgotten.
const FORGETTING: Duration = Duration::from_secs(1);

/// Sessions with the other nodes, until dropped.
pub struct Transport {
    shared: Arc<Shared>,
    stop: Mutex<Option<Stop>>,
}

/// How to end it, and to know that it has ended.
struct Stop {
    stop: oneshot::Sender<()>,
    stopped: mpsc::Receiver<()>,
    /// The thread that was made for it, if there was one.
    thread: Option<JoinHandle<()>>,
}

impl Transport {
    /// Listens, and starts to look for the peers, on a thread of its own.
    ///
    /// # Errors
    /// Those of [`Transport::start_on`], or that no thread could be started.
    pub fn start(config: Config, handler: Arc<dyn Handler>) -> io::Result<Transport> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (end, ended) = oneshot::channel::<()>();
        let handle = runtime.handle().clone();
        let thread = std::thread::Builder::new()
            .name("transport".to_owned())
            .spawn(move || {
                // The sender lives in the transport's task: it ends with it.
                let _ = runtime.block_on(ended);
            })?;
        let transport = Transport::start_with(config, handler, &handle, end)?;
        if let Some(stop) = &mut *transport.stop.lock() {
            stop.thread = Some(thread);
        }
        Ok(transport)
    }

    /// Listens, and starts to look for the peers, as tasks of `runtime`, on whose threads the handler is called.
    ///
    /// # Errors
    /// With a sentence that names the file or address: a certificate that can't be loaded or is another node's, an
    /// address that can't be listened on; `InvalidInput` for a peer that is this node or is named twice.
    pub fn start_on(
        config: Config,
        handler: Arc<dyn Handler>,
        runtime: &Handle,
    ) -> io::Result<Transport> {
        Transport::start_with(config, handler, runtime, ())
    }

    /// As [`Transport::start_on`]; `until_end` is dropped when all is over.
    fn start_with(
        config: Config,
        handler: Arc<dyn Handler>,
        runtime: &Handle,
        until_end: impl Send + 'static,
    ) -> io::Result<Transport> {
        let (shared, found) = {
            let _inside = runtime.enter();
            share(&config, &handler)?
        };
        let shared = Arc::new(shared);
        let (stop, stopping) = oneshot::channel();
        let (end, stopped) = mpsc::sync_channel(1);
        let served = Arc::clone(&shared);
        runtime.spawn(async move {
            serve(served, found, stopping).await;
            // Fails when nobody waits.
            let _ = end.try_send(());
            drop(until_end);
        });
        let stop = Stop {
            stop,
            stopped,
            thread: None,
        };
        Ok(Transport {
            shared,
            stop: Mutex::new(Some(stop)),
        })
    }

    /// Returns, to one caller, when the socket has failed for good: no session comes up any more.
    pub async fn failed(&self) {
        self.shared.deaf.notified().await;
    }

    /// The address that is listened on, with the port that the kernel chose when none was named.
    ///
    /// # Errors
    /// What the kernel said.
    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.shared.ports.endpoint.local_addr()
    }

    /// Queues a frame, given in parts that are put one behind the other, on a lane of a session. Never blocks; from any thread.
    ///
    /// # Errors
    /// See [`SendError`]; nothing of the frame was taken then.
    pub fn send(
        &self,
        peer: NodeId,
        session: SessionId,
        lane: Lane,
        parts: impl AsRef<[Bytes]> + IntoIterator<Item = Bytes>,
    ) -> Result<(), SendError> {
        match self.shared.known.session(peer) {
            Some(present) if present.id == session => {
                sending::send(&present, &self.shared.runtime, lane, parts)
            }
            _ => Err(SendError::SessionOver),
        }
    }

    /// Ends a session for both sides, such as when a frame of it was not taken: a lane with a hole is no lane. The peers find together again by
    /// themselves. One that is over already stays so.
    pub fn end_session(&self, peer: NodeId, session: SessionId, why: &str) {
        if let Some(present) = self.shared.known.session(peer)
            && present.id == session
        {
            present.close(why);
        }
    }

    /// Asks a peer and waits for its answer. Must be awaited on a tokio runtime (any one that has time enabled). Calls
    /// beyond 64 at once to one peer wait for their turn, within `limit`.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn call(
        &self,
        peer: NodeId,
        service: u8,
        request: Bytes,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        let session = self.shared.known.session(peer);
        let session = session.ok_or(CallError::NotConnected)?;
        match timeout(limit, calls::call(&session, service, request)).await {
            Ok(answer) => answer,
            Err(_) => Err(CallError::TimedOut),
        }
    }

    /// Opens a tunnel to a peer with which there is a session: a stream of bytes, at whose other end [`Handler::tunnel`] is called. Must be
    /// awaited, and used, on a tokio runtime with I/O and time.
    ///
    /// # Errors
    /// When there is no session, or the peer can't be reached over TCP: 1.5 s are taken for each address that is known of it.
    pub async fn tunnel(&self, peer: NodeId) -> io::Result<Tunnel> {
        let known = self.shared.known.get(peer);
        let known = known.ok_or_else(|| {
            io::Error::new(io::ErrorKind::NotConnected, format!("{peer} is not a peer"))
        })?;
        dial::tunnel(&self.shared, &known).await
    }

    /// Bytes on lanes of resyncs that wait for a peer.
    #[must_use]
    pub fn copies_queued_bytes(&self, peer: NodeId) -> usize {
        let session = self.shared.known.session(peer);
        session.map_or(0, |session| session.copies_queued_bytes())
    }

    /// The present session with a peer.
    #[must_use]
    pub fn connected(&self, peer: NodeId) -> Option<SessionId> {
        self.stats(peer)?.session
    }

    /// The round trip to a peer as QUIC estimates it, while there is a session.
    #[must_use]
    pub fn round_trip(&self, peer: NodeId) -> Option<Duration> {
        self.stats(peer)?.round_trip
    }

    /// The address with which a peer's session is.
    #[must_use]
    pub fn remote_address(&self, peer: NodeId) -> Option<SocketAddr> {
        let session = self.shared.known.session(peer)?;
        Some(session.streams(Class::Control).remote_address())
    }

    /// What is known of the way to a peer; nothing for a node that is none.
    #[must_use]
    pub fn stats(&self, peer: NodeId) -> Option<PeerStats> {
        self.shared.known.get(peer).map(|peer| peer.stats())
    }

    /// What was in the way of a session with a peer within the last seconds, and at which address.
    #[must_use]
    pub fn obstacle(&self, peer: NodeId) -> Option<(Obstacle, SocketAddr)> {
        self.shared.known.get(peer)?.obstacle.now()
    }

    /// Tests the TCP path to a peer, with or without a session. Must be awaited on a tokio runtime with I/O and time.
    pub async fn probe_tcp(&self, peer: NodeId, probe: TcpProbe) -> TcpOutcome {
        match self.shared.known.get(peer) {
            Some(peer) => probe::run(&self.shared, &peer, probe).await,
            None => TcpOutcome::Inconclusive,
        }
    }

    /// When UDP packets last came from a peer outside a session.
    #[must_use]
    pub fn udp_contact(&self, peer: NodeId) -> UdpContact {
        let peer = self.shared.known.get(peer);
        peer.map(|peer| *peer.udp.lock()).unwrap_or_default()
    }

    /// Whether the session with a peer uses TCP. Without a session, whether this node is configured to.
    #[must_use]
    pub fn uses_tcp(&self, peer: NodeId) -> bool {
        match self.shared.known.session(peer) {
            Some(session) => session.quic(Class::Write).is_none(),
            None => self.shared.bulk == Bulk::Tls,
        }
    }

    /// The address at which a peer is tried first.
    #[must_use]
    pub fn address_of(&self, peer: NodeId) -> Option<String> {
        self.shared.known.get(peer)?.addresses().into_iter().next()
    }

    /// When the certificate is valid that this node shows.
    #[must_use]
    pub fn validity(&self) -> Validity {
        self.shared.ports.handshakes().validity
    }

    /// Shows and trusts this from now on. Sessions and tunnels that are open stay.
    ///
    /// # Errors
    /// TLS can't be set up with it; the identity before it then stays.
    pub fn adopt(&self, identity: &Identity) -> io::Result<()> {
        self.shared.ports.adopt(identity)
    }

    /// Judges expiry as if it were so many seconds after 1970, whatever the clock says, until the next call. With 0, by the clock again.
    pub fn set_agreed_time(&self, seconds: u64) {
        self.shared
            .ports
            .agreed_seconds
            .store(seconds, Ordering::Relaxed);
    }

    /// Ends the sessions and tunnels of these nodes, and refuses their certificates. Must not be called from a callback.
    pub fn set_removed(&self, removed: &BTreeSet<NodeId>) {
        self.shared.known.set_removed(removed);
    }

    /// The address with which this node introduces itself.
    #[must_use]
    pub fn address(&self) -> Option<&str> {
        self.shared.address.as_deref()
    }

    /// The node is a peer from now on, if it was none, and may be reached at this `host:port`, too.
    pub fn know(&self, node: NodeId, address: &str) {
        self.shared.known.learn(node, address);
    }

    /// From now on it is known to which cluster this node belongs, of those with the same number. Sessions that are there stay.
    pub fn set_founding(&self, founding: u16) {
        self.shared.set_founding(founding);
    }

    /// The nodes with which there is a session now.
    #[must_use]
    pub fn sessions(&self) -> Vec<NodeId> {
        let peers = self.shared.known.all().into_iter();
        let there = peers.filter(|peer| peer.session().is_some());
        there.map(|peer| peer.node).collect()
    }

    /// Nodes that were proven to run twice within the last minute, each with the address from which the process came that got no session here.
    #[must_use]
    pub fn twins(&self) -> Vec<(NodeId, SocketAddr)> {
        let mut twins = Vec::new();
        for peer in self.shared.known.all() {
            let addresses = peer.twins.addresses(Instant::now()).into_iter();
            twins.extend(addresses.map(|address| (peer.node, address)));
        }
        twins.sort_unstable();
        twins
    }

    /// Only these belong to the cluster from now on. Any other node is a peer as long as there is a session with it or it introduces itself, and is
    /// forgotten some seconds later.
    pub fn set_members(&self, members: BTreeSet<NodeId>) {
        self.shared.known.set_members(members);
    }

    /// How many connections, streams and greetings were refused since the start.
    #[must_use]
    pub fn refusals(&self) -> u64 {
        self.shared.refusals.count()
    }

    /// Ends all sessions at once, tells the peers, and waits (under half a second) until no callback can come any more.
    /// A second call does nothing. Must not be called from a callback, nor on a thread of the transport's runtime.
    pub fn stop(&self) {
        let Some(stop) = self.stop.lock().take() else {
            return;
        };
        // Fails when the transport's task has ended already.
        let _ = stop.stop.send(());
        // An error means the same, or that its runtime is gone.
        let _ = stop.stopped.recv();
        if let Some(thread) = stop.thread {
            // A panic of that thread has been reported on its own.
            let _ = thread.join();
        }
    }
}

impl Drop for Transport {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Accepts and dials until told to stop; then ends all sessions.
async fn serve(
    shared: Arc<Shared>,
    mut found: UnboundedReceiver<Arc<Peer>>,
    mut stopping: oneshot::Receiver<()>,
) {
    let mut tasks = JoinSet::new();
    let listening = Arc::clone(&shared);
    tasks.spawn(async move {
        accept::quic(Arc::clone(&listening)).await;
        listening.deaf.notify_one();
    });
    tasks.spawn(accept::tls(Arc::clone(&shared)));
    let mut forgetting = interval(FORGETTING);
    loop {
        let peer = tokio::select! {
            // An error means that the transport was dropped, which is a stop, too.
            _ = &mut stopping => break,
            Some(peer) = found.recv() => peer,
            // Their tasks have ended by themselves.
            Some(_) = tasks.join_next() => continue,
            _ = forgetting.tick() => {
                shared.known.forget_strangers();
                continue;
            }
        };
        let asking = crate::admission::request(Arc::clone(&shared), Arc::clone(&peer));
        tasks.spawn(asking);
        if shared.me < peer.node {
            tasks.spawn(dial_forever(Arc::clone(&shared), Arc::clone(&peer)));
        }
        tasks.spawn(introduction::repeat(Arc::clone(&shared), peer));
    }
    tasks.shutdown().await;
    for peer in shared.known.all() {
        if let Some(session) = peer.session() {
            session.close("the node stops");
            peer.retire(&session);
        }
    }
    let endpoint = &shared.ports.endpoint;
    endpoint.close(VarInt::from(CODE_DONE), b"the node stops");
    // When it runs out, the peers notice by their idle time-out.
    let _ = timeout(FAREWELL, endpoint.wait_idle()).await;
}

#[cfg(test)]
mod tests;
