//! Tells a refused client the address of the node that has its volume. The catalog holds only plain addresses, so that node is asked.

use isthmus_advice::telemetry::NodeTelemetry;
use isthmus_catalog::Catalog;
use isthmus_engine::NodeId;
use isthmusd_data_path::pages::Span;
use isthmusd_data_path::peers::{Outlet, SERVICE_RUNTIME};
use std::time::Duration;

/// The refusal waits for the answer. A node that does not give it is no place to send anybody to.
const ANSWER_WITHIN: Duration = Duration::from_millis(300);

#[derive(Clone)]
pub struct Signpost {
    me: NodeId,
    outlet: Outlet,
}

impl Signpost {
    pub fn new(me: NodeId, outlet: Outlet) -> Signpost {
        Signpost { me, outlet }
    }

    /// What to add to a refusal, if another node has the volume and serves TLS.
    pub async fn hint(&self, catalog: &Catalog, volume: &str) -> Option<String> {
        let (id, record) = catalog.volumes.named(volume)?;
        let published = catalog.published(id).map(|it| it.node);
        let moves_to = catalog.relocation(id).map(|it| it.to);
        let node = published.or(moves_to).or(record.primary.map(|it| it.node));
        let node = node.filter(|node| *node != self.me)?;
        let question = Span::NONE.encode();
        let answer = (self.outlet).call(node, SERVICE_RUNTIME, question, ANSWER_WITHIN);
        let said: NodeTelemetry = serde_json::from_slice(&answer.await.ok()?).ok()?;
        let (name, address) = (catalog.node_name(node), said.nbds_address?);
        Some(format!(" ({name} is at nbds://{address}/{volume})"))
    }
}
