//! Refuses an unshared writer while a living client writes the volume through another node (decision 31).

use super::inputs::Client;
use crate::export_name::Manner;
use isthmus_catalog::{Catalog, Level};
use isthmus_engine::{NodeId, VolumeId};
use isthmus_nbd::Connection;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How long a newcomer waits to hear whether a client lives. While I/O is frozen, replies don't tell; that client's node does, once it
/// has waited for them ([`isthmus_nbd::Limits::drain`], 5 s).
const TOLD_WITHIN: Duration = Duration::from_secs(8);

/// The clients that are in a newcomer's way if they live.
pub struct Rivals {
    is_admitted: Arc<AtomicBool>,
    volume: String,
    /// Each with the name of the node that it connected to.
    clients: Vec<(String, Connection)>,
}

impl Rivals {
    /// Those among the other writers at the primary `me`.
    pub fn of<'a>(
        catalog: &Catalog,
        me: NodeId,
        volume: VolumeId,
        newcomer: &Client,
        others: impl Iterator<Item = &'a Client>,
    ) -> Rivals {
        let (entry, machine) = (newcomer.applicant.came_to, newcomer.connection.machine());
        let record = catalog.volumes.get(&volume);
        // Only an exclusive holder's machine gets this far.
        let is_held = record.is_some_and(|it| {
            it.published.is_some() || it.attachments.values().any(|it| !it.shared)
        });
        let is_checked = newcomer.applicant.manner == Manner::Alone && !is_held;
        let mut others =
            Vec::from_iter(others.filter(|it| is_checked && !it.connection.is_closing()));
        // An unshared writer may open more connections.
        if (others.iter()).any(|it| {
            it.applicant.manner == Manner::Alone
                && it.is_admitted.load(Ordering::Acquire)
                && it.connection.machine() == machine
        }) {
            others.clear();
        }
        // In version 0.3, the primary's own clients have no rivals, and are none.
        let counts = |node| catalog.level >= Level::FOURTH || (node != me && entry != me);
        others.retain(|it| it.applicant.came_to != entry && counts(it.applicant.came_to));
        let named = |it: &Client| {
            (
                catalog.node_name(it.applicant.came_to),
                it.connection.clone(),
            )
        };
        Rivals {
            is_admitted: Arc::clone(&newcomer.is_admitted),
            volume: record.map_or_else(|| volume.to_string(), |it| it.name.clone()),
            clients: others.into_iter().map(named).collect(),
        }
    }

    /// # Errors
    /// If one of them lives: the newcomer's refusal.
    pub async fn check(self) -> Result<(), String> {
        let name = self.volume;
        for (node, client) in self.clients {
            if client.lives(TOLD_WITHIN).await {
                return Err(format!(
                    "volume {name} is in use by a client connected to {node}. Two uncoordinated clients would corrupt it, so disconnect that one first. If both are designed to share a disk, open it as {name}?shared"
                ));
            }
        }
        self.is_admitted.store(true, Ordering::Release);
        Ok(())
    }
}
