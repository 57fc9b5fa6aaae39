//! What the tasks of a transport have in common.

use crate::config::{Bulk, Config};
use crate::handler::{Handler, SessionId};
use crate::known::Known;
use crate::listening::Ports;
use crate::peer::Peer;
use crate::refusals::Refusals;
use crate::session::{Connections, Session};
use crate::wire::Class;
use isthmus_engine::NodeId;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::sync::mpsc::UnboundedReceiver;

/// Tunnels that are dialed at once: after a failover all of a node's clients come at the same time, and a peer takes so many handshakes only.
const TUNNELS_DIALED_MAX: usize = 16;

/// What the tasks of a transport have in common.
pub(crate) struct Shared {
    /// Told when the QUIC endpoint has ended by itself.
    pub(crate) deaf: tokio::sync::Notify,
    pub(crate) me: NodeId,
    pub(crate) cluster: u64,
    pub(crate) lineage: Vec<u64>,
    founding: AtomicU16,
    pub(crate) ports: Ports,
    pub(crate) bulk: Bulk,
    /// A TCP peer that leaves bytes unacknowledged for so long is gone.
    pub(crate) idle_timeout: Duration,
    /// Where others reach this node.
    pub(crate) address: Option<String>,
    /// See [`Config::claim`].
    pub(crate) claim: Option<Vec<u8>>,
    pub(crate) known: Known,
    /// Random; names this process to its peers.
    pub(crate) process: u64,
    /// By class.
    pub(crate) queue_bytes_max: [usize; 3],
    pub(crate) refusals: Arc<Refusals>,
    pub(crate) runtime: Handle,
    /// Turns of those who dial a tunnel.
    pub(crate) tunnels_dialed: Semaphore,
    sessions: AtomicU64,
    /// Rises over all peers: one that is forgotten and found again remembers the tries before.
    attempts: AtomicU64,
    jitter: AtomicU64,
}

/// How many times longer a pause between handshakes may get.
const RETRY_FACTOR_MAX: usize = 12;

impl Shared {
    /// The pause before another handshake. With many peers it grows with those that lack a session: otherwise nodes that start
    /// together overload each other, until every handshake times out.
    pub(crate) fn retry_pause(&self, pause: Duration) -> Duration {
        let peers = self.known.all();
        let factor = match peers.len() > crate::config::FEW_PEERS {
            true => peers
                .iter()
                .filter(|it| it.session().is_none())
                .count()
                .clamp(1, RETRY_FACTOR_MAX),
            false => 1,
        };
        self.shortened(pause * factor as u32)
    }

    /// The next session, over these connections. It is not installed yet.
    pub(crate) fn next_session(
        &self,
        peer: &Peer,
        process: Option<u64>,
        connections: Connections,
    ) -> Arc<Session> {
        let id = SessionId(self.sessions.fetch_add(1, Ordering::Relaxed) + 1);
        Session::new(
            id,
            &peer.gate,
            &self.refusals,
            self.queue_bytes_max,
            process,
            connections,
        )
    }

    /// Returns once this node may have contact with the peer (`admission`).
    pub(crate) async fn admitted_by(&self, peer: &Peer) {
        if self.claim.is_some() {
            // Fails only without a sender, and the peer holds one.
            let _ = peer.has_admitted.subscribe().wait_for(|it| *it).await;
        }
    }

    /// The number of a try to reach a peer.
    pub(crate) fn next_attempt(&self) -> u64 {
        self.attempts.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// What tells this cluster from others with the same number; 0 where it is not known.
    pub(crate) fn founding(&self) -> u16 {
        self.founding.load(Ordering::Relaxed)
    }

    pub(crate) fn set_founding(&self, founding: u16) {
        self.founding.store(founding, Ordering::Relaxed);
    }

    /// Whether a node that says this of its cluster belongs to another one.
    pub(crate) fn is_elsewhere(&self, founding: u16) -> bool {
        let ours = self.founding();
        ours != 0 && founding != 0 && ours != founding
    }

    /// The pause, shortened by up to half: nodes that lost each other at once should not all come back at once.
    pub(crate) fn shortened(&self, pause: Duration) -> Duration {
        let step = self
            .jitter
            .fetch_add(0x9e37_79b9_7f4a_7c15, Ordering::Relaxed);
        let part = (step ^ (step >> 31)) % 1024;
        pause.mul_f64(1.0 - part as f64 / 2048.0)
    }
}

/// Opens the ports. Each peer that becomes known comes out of the receiver once.
pub(crate) fn share(
    config: &Config,
    handler: &Arc<dyn Handler>,
) -> io::Result<(Shared, UnboundedReceiver<Arc<Peer>>)> {
    let (known, found) = Known::new(config.me, Arc::clone(handler));
    let mut named = BTreeSet::from([config.me]);
    for (node, address) in &config.peers {
        known.learn(*node, address);
        if !named.insert(*node) {
            let why = format!(
                "{node} can't be a peer of {}: it is this node, or named twice",
                config.me
            );
            return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
        }
    }
    let mut random = [0; 8];
    rustls::crypto::ring::default_provider()
        .secure_random
        .fill(&mut random)
        .map_err(|_| io::Error::other("can't get random numbers from the system"))?;
    let process = u64::from_le_bytes(random);
    let ports = Ports::open(config)?;
    let shared = Shared {
        me: config.me,
        cluster: config.cluster,
        lineage: config.lineage.clone(),
        founding: AtomicU16::new(config.founding),
        ports,
        bulk: config.bulk,
        idle_timeout: config.idle_timeout,
        address: config.address.clone(),
        claim: config.claim.clone(),
        known,
        process,
        queue_bytes_max: Class::ALL.map(|class| match class {
            Class::Control | Class::Resync => config.queue_bytes_max,
            Class::Write => config.write_queue_bytes_max,
        }),
        refusals: Arc::new(Refusals::new()),
        runtime: Handle::current(),
        tunnels_dialed: Semaphore::new(TUNNELS_DIALED_MAX),
        sessions: AtomicU64::new(0),
        attempts: AtomicU64::new(0),
        deaf: tokio::sync::Notify::new(),
        jitter: AtomicU64::new(process),
    };
    Ok((shared, found))
}
