//! The figures about far copies, from the catalog.

use crate::own_state::OwnState;
use isthmus_advice::facts::Facts;
use isthmus_advice::far::view;
use isthmus_api::{Protection, ProtectionRole};
use isthmus_catalog::Catalog;
use std::sync::Arc;

/// The protections as the API shows them, without asking other nodes.
pub fn protections(own: &OwnState, catalog: &Arc<Catalog>, now_ms: u64) -> Vec<Protection> {
    let mut protections = view::protections(&Facts {
        catalog: Arc::clone(catalog),
        whole_catalog: Arc::clone(catalog),
        confirmed: true,
        observations: [].into(),
        kvdb: own.kvdb_view(),
        this_node: own.store.node,
        now_ms,
    });
    let progress = own.job_progress.lock();
    for shown in &mut protections {
        let record = catalog.far.protections.get(&shown.name);
        let known = record.and_then(|it| progress.get(&it.transfer?.job));
        if let Some((transfer, it)) = shown.transfer.as_mut().zip(known) {
            transfer.behind_bytes = Some(it.total_bytes.saturating_sub(it.done_bytes));
        }
    }
    protections
}

/// The labels of a role: its name, and the direction of its transfers.
pub fn labels(role: ProtectionRole) -> (&'static str, &'static str) {
    match role {
        ProtectionRole::Source => ("source", "sent"),
        ProtectionRole::Relocating => ("relocating", "sent"),
        ProtectionRole::HandedOver => ("handed-over", "sent"),
        ProtectionRole::Receiver => ("receiver", "received"),
        ProtectionRole::FailingOver => ("failing-over", "received"),
        ProtectionRole::Superseded => ("superseded", "sent"),
    }
}
