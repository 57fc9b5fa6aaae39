//! kvdb's news, and the way around its leader ([`isthmus_kvdb::Detour`]) over this node's sessions.

use crate::peers::{Outlet, SERVICE_CATALOG, SERVICE_CONFIRM};
use crate::process::Life;
use bytes::Bytes;
use isthmus_catalog::Catalog;
use isthmus_engine::NodeId;
use isthmus_kvdb::peers::PeerAnswer;
use isthmus_kvdb::{Bypass, Detour, Kvdb};
use std::sync::Arc;
use std::time::Duration;

impl Bypass for Outlet {
    fn reaches(&self, peer: NodeId) -> bool {
        self.transport()
            .is_some_and(|transport| transport.connected(peer).is_some())
    }

    fn newer_catalog(&self, peer: NodeId, revision: u64, within: Duration) -> PeerAnswer<'_> {
        let request = Bytes::copy_from_slice(&revision.to_le_bytes());
        Box::pin(self.call(peer, SERVICE_CATALOG, request, within))
    }

    fn confirmed_catalog(&self, peer: NodeId, within: Duration) -> PeerAnswer<'_> {
        Box::pin(self.call(peer, SERVICE_CONFIRM, Bytes::new(), within))
    }
}

/// Tells every change of the catalog as long as the node lives, by kvdb here or, while its leader can't be reached, by a peer: the newest is not
/// always the last. From when kvdb has noted this start of the node on: before, the catalog may speak of what an earlier process of this node was.
pub fn follow(
    kvdb: &Kvdb,
    detour: Detour,
    life: Life,
    tell: impl Fn(Arc<Catalog>) + Send + Sync + 'static,
) {
    let tell = Arc::new(tell);
    let (mut catalogs, told) = (kvdb.watch(), Arc::clone(&tell));
    tokio::spawn(async move {
        loop {
            let catalog = catalogs.newest();
            if life.is_known(&catalog) {
                told(catalog);
            }
            if catalogs.changed().await.is_err() {
                return;
            }
        }
    });
    tokio::spawn(detour.follow(
        move |catalog| life.is_known(catalog),
        move |catalog| tell(catalog),
    ));
}

/// A peer asks for a catalog newer than the revision it has; nothing when there is none here.
pub fn newer_catalog(kvdb: &Kvdb, request: &[u8]) -> Bytes {
    <[u8; 8]>::try_from(request).map_or_else(
        |_| Bytes::new(),
        |revision| kvdb.newer_catalog(u64::from_le_bytes(revision)),
    )
}
