//! The nodes that this one knows of, and where each may be reached: as its user said, and as they say themselves (`introduction`).

use crate::handler::Handler;
use crate::peer::Peer;
use crate::session::Session;
use isthmus_engine::NodeId;
use parking_lot::RwLock;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// Nodes that are known at most: more than a cluster has, also if many were replaced since the start.
const PEERS_MAX: usize = 1024;

/// A node that is no member, and with which there is no session, is forgotten after so long: if it is there, it introduces itself once a second.
const STRANGER_SILENT_MAX: Duration = Duration::from_secs(5);

/// All nodes that are known.
pub(crate) struct Known {
    me: NodeId,
    pub(crate) handler: Arc<dyn Handler>,
    peers: RwLock<BTreeMap<NodeId, Arc<Peer>>>,
    /// Who belongs to the cluster; all, as long as nobody has said it.
    members: RwLock<Option<BTreeSet<NodeId>>>,
    /// Never among the peers.
    removed: RwLock<BTreeSet<NodeId>>,
    /// Each of them once: for who keeps a session with it.
    found: UnboundedSender<Arc<Peer>>,
}

impl Known {
    /// Nobody yet; and where all that are found are told.
    pub(crate) fn new(
        me: NodeId,
        handler: Arc<dyn Handler>,
    ) -> (Known, UnboundedReceiver<Arc<Peer>>) {
        let (found, told) = unbounded_channel();
        let known = Known {
            me,
            handler,
            peers: RwLock::default(),
            members: RwLock::default(),
            removed: RwLock::default(),
            found,
        };
        (known, told)
    }

    /// The node may be reached at this address, too. Returns whether it was not known before.
    pub(crate) fn learn(&self, node: NodeId, address: &str) -> bool {
        let mut peers = self.peers.write();
        let is_full = peers.len() >= PEERS_MAX;
        match peers.entry(node) {
            _ if node == self.me || self.removed.read().contains(&node) => false,
            Entry::Occupied(known) => {
                known.get().learn(address);
                false
            }
            Entry::Vacant(_) if is_full => false,
            Entry::Vacant(place) => {
                let peer = Peer::new(node, address.to_owned(), Arc::clone(&self.handler));
                let peer = place.insert(Arc::new(peer));
                // Fails once the transport has stopped: then nobody looks for it any more.
                let _ = self.found.send(Arc::clone(peer));
                true
            }
        }
    }

    /// Only these belong to the cluster.
    pub(crate) fn set_members(&self, members: BTreeSet<NodeId>) {
        *self.members.write() = Some(members);
    }

    /// These are no peers, and can't become any.
    pub(crate) fn set_removed(&self, removed: &BTreeSet<NodeId>) {
        self.removed.write().clone_from(removed);
        for peer in removed.iter().filter_map(|node| self.get(*node)) {
            peer.expel();
            self.peers.write().remove(&peer.node);
        }
    }

    pub(crate) fn removed(&self) -> BTreeSet<NodeId> {
        self.removed.read().clone()
    }

    /// Forgets who does not belong to the cluster and is not there: another machine may have its address by now. Nobody while no member is
    /// there: who was away for long knows the present ones from its configuration only.
    pub(crate) fn forget_strangers(&self) {
        let Some(members) = self.members.read().clone() else {
            return;
        };
        let (ours, strangers): (Vec<_>, Vec<_>) =
            (self.all().into_iter()).partition(|peer| members.contains(&peer.node));
        if ours.iter().all(|peer| peer.session().is_none()) {
            return;
        }
        for peer in strangers {
            // Not with the lock held: a callback may ask for a session.
            if peer.forget(STRANGER_SILENT_MAX) {
                tracing::info!(peer = %peer.node, "forgetting a peer that is neither a member nor connected");
                self.peers.write().remove(&peer.node);
            }
        }
    }

    pub(crate) fn get(&self, node: NodeId) -> Option<Arc<Peer>> {
        self.peers.read().get(&node).cloned()
    }

    /// Notes that a QUIC handshake has begun from this address.
    pub(crate) fn note_arrival(&self, from: SocketAddr) {
        let from = SocketAddr::new(from.ip().to_canonical(), from.port()).to_string();
        let peers = self.peers.read();
        for peer in peers.values().filter(|peer| peer.is_at(&from)) {
            peer.udp.lock().arrived = Some(Instant::now());
        }
    }

    /// The present session with a node.
    pub(crate) fn session(&self, node: NodeId) -> Option<Arc<Session>> {
        self.peers.read().get(&node)?.session()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Peer>> {
        self.peers.read().values().cloned().collect()
    }
}
