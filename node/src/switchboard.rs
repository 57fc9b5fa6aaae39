//! Who gets what peers send.

use crate::admission::{self, Refused};
use crate::certificates::signing;
use crate::cluster::{errands, placing};
use crate::diagnostics::Collector;
use crate::links;
use crate::own_state::OwnState;
use crate::sampling;
use crate::scrub;
use bytes::Bytes;
use isthmus_engine::NodeId;
use isthmus_kvdb::Kvdb;
use isthmus_transport::{Answer, Handler, Lane, SessionId, Tunnel};
use isthmusd_data_path::alarm::Alarm;
use isthmusd_data_path::detour;
use isthmusd_data_path::pages::Span;
use isthmusd_data_path::peers::{
    SERVICE_CATALOG, SERVICE_CERTIFICATES, SERVICE_CLIENT, SERVICE_CONFIRM, SERVICE_DIAGNOSTICS,
    SERVICE_FOUNDING, SERVICE_KVDB, SERVICE_PLACING, SERVICE_PROBE, SERVICE_RUNTIME, SERVICE_SCRUB,
    SERVICE_VISITORS,
};
use isthmusd_data_path::peers::{SERVICE_EVENTS, SERVICE_LATENCIES};
use isthmusd_data_path::serve::DataPath;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::runtime::Handle;

/// Hands what peers send to whom it is for.
pub struct Switchboard {
    /// kvdb of this node.
    pub kvdb: Kvdb,
    /// The data path of this node.
    pub data_path: Arc<dyn DataPath>,
    /// What this node says about itself.
    pub own: Arc<OwnState>,
    /// Its part of a support bundle.
    pub diagnostics: Arc<Collector>,
    /// Set when a peer refuses this node's id or name.
    pub refused: Refused,
    /// The node's runtime: the transport's own thread does nothing but move bytes.
    pub runtime: Handle,
}

impl Handler for Switchboard {
    fn session_up(&self, peer: NodeId, session: SessionId) {
        tracing::info!(%peer, session = session.0, "session with a peer is up");
        self.own.generation.is_ours(peer);
        self.own.founding.is_ours(peer);
        self.data_path.session_up(peer, session);
    }

    fn session_down(&self, peer: NodeId, session: SessionId) {
        tracing::info!(%peer, session = session.0, "session with a peer is over");
        self.data_path.session_down(peer, session);
        let kvdb = self.kvdb.clone();
        self.runtime
            .spawn(async move { kvdb.session_over(peer).await });
    }

    fn other_generation(&self, peer: NodeId, lineage: Vec<u64>) {
        self.own.generation.met(peer, lineage);
    }

    fn runs_twice(&self, told_by: NodeId) {
        self.own.alarms.raise(Alarm::RunsTwice(told_by));
    }

    fn other_cluster(&self, peer: NodeId) {
        self.own.founding.met_elsewhere(peer);
    }

    fn refused_removed(&self, node: NodeId, from: SocketAddr) {
        self.runtime
            .spawn(Arc::clone(&self.own.removals).record(node, from));
    }

    fn was_removed(&self, _told_by: NodeId) {
        self.own.removals.note_told();
    }

    fn check_claim(&self, claim: &[u8]) -> Result<(), String> {
        admission::check(&self.kvdb.catalog(), claim)
    }

    fn claim_refused(&self, _told_by: NodeId, reason: String) {
        self.refused.set(reason);
    }

    fn frame(&self, peer: NodeId, session: SessionId, lane: Lane, frame: Bytes) {
        self.data_path.frame(peer, session, lane, frame);
    }

    fn tunnel(&self, peer: NodeId, tunnel: Tunnel) {
        self.data_path.tunnel(peer, tunnel);
    }

    fn call(&self, peer: NodeId, service: u8, request: Bytes) -> Answer {
        if service == SERVICE_PROBE {
            return Box::pin(std::future::ready(links::answer(&request)));
        }
        if service == SERVICE_CLIENT {
            let data_path = Arc::clone(&self.data_path);
            let number = request.first_chunk().copied().map(u64::from_le_bytes);
            return Box::pin(async move { data_path.client(number.unwrap_or_default()).await });
        }
        let (kvdb, own) = (self.kvdb.clone(), Arc::clone(&self.own));
        let diagnostics = Arc::clone(&self.diagnostics);
        let answer = self.runtime.spawn(async move {
            match service {
                SERVICE_KVDB => kvdb.serve(peer, request).await,
                SERVICE_RUNTIME => serde_json::to_vec(&own.runtime(Span::decode(&request)).await)
                    .map_or_else(|_| Bytes::new(), Bytes::from),
                SERVICE_LATENCIES => sampling::answer(&own, &request),
                SERVICE_EVENTS => sampling::answer_events(&own),
                SERVICE_CATALOG => detour::newer_catalog(&kvdb, &request),
                SERVICE_CONFIRM => kvdb.confirmed_catalog().await,
                SERVICE_FOUNDING => Arc::clone(&own.founding).answer(peer, request).await,
                SERVICE_VISITORS => errands::answer(own, &request).await.unwrap_or_default(),
                SERVICE_DIAGNOSTICS => diagnostics.answer().await,
                SERVICE_CERTIFICATES => signing::answer(&own.keeper, peer, &request).await,
                SERVICE_SCRUB => scrub::answer(&own, &request).await.unwrap_or_default(),
                SERVICE_PLACING => placing::answer(own, &request).await.unwrap_or_default(),
                other => match crate::workers::service(other) {
                    Some(service) => {
                        isthmusd_workers::services::answer(
                            Arc::clone(&own.workers),
                            peer,
                            service,
                            request,
                        )
                        .await
                    }
                    None => Bytes::new(),
                },
            }
        });
        Box::pin(async move { answer.await.unwrap_or_default() })
    }
}
