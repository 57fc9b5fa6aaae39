//! What the data path gets from the process that it runs in.

use crate::alarm::Alarms;
use crate::peers::Outlet;
use isthmus_catalog::{BootId, Catalog};
use isthmus_engine::{Incarnation, NodeId};
use isthmus_kvdb::Kvdb;
use isthmus_nbd::Room;
use std::pin::Pin;
use std::sync::Arc;
use tokio::runtime::Handle;

/// A data path that starts. In a box, so that its tasks are compiled and optimized here, and not in the crate that awaits it.
pub type Starting<'a, T> = Pin<Box<dyn Future<Output = anyhow::Result<T>> + 'a>>;

/// The rest of the node.
pub struct Process<'a> {
    /// Which start of which store it is.
    pub life: Life,
    /// The kernel's boot id.
    pub boot: BootId,
    /// Its member of kvdb.
    pub kvdb: &'a Kvdb,
    /// Its way to the peers.
    pub outlet: &'a Outlet,
    /// What ends it.
    pub alarms: &'a Alarms,
    /// What its limits leave for NBD clients.
    pub room: Arc<dyn Room>,
    /// The memory of its machine, or its limit if that is less.
    pub memory_bytes: u64,
    /// The thread that moves bytes.
    pub data: &'a Handle,
}

/// One start of a node's store.
#[derive(Clone, Copy, Debug)]
pub struct Life {
    /// The node.
    pub node: NodeId,
    /// Of its store.
    pub incarnation: Incarnation,
    /// As in [`isthmus_catalog::NodeRecord::starts`].
    pub starts: u64,
}

impl Life {
    /// Whether kvdb has noted it.
    pub fn is_known(self, catalog: &Catalog) -> bool {
        let known = catalog.nodes.get(&self.node);
        known.is_some_and(|node| {
            node.incarnation == Some(self.incarnation) && node.starts == self.starts
        })
    }
}
