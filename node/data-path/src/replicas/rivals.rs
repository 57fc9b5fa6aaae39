//! Refuses an unshared writer while a living client writes the volume through another node (decision 31).
//!
//! The check takes up to seconds, and the present writer may reconnect meanwhile. Its new connection then joins the newcomer's rivals.

use super::inputs::Client;
use crate::export_name::{Manner, is_held_exclusively};
use isthmus_catalog::{Catalog, Level};
use isthmus_engine::{NodeId, VolumeId};
use isthmus_nbd::{Connection, RECONNECT_WITHIN, succeed};
use isthmus_transport::forwarding::Intent;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

/// How long a newcomer waits to hear whether a client lives. If I/O is frozen and its probes are used up, only that client's node
/// can tell, once it has waited for the replies ([`isthmus_nbd::Limits::drain`], 5 s).
const TOLD_WITHIN: Duration = Duration::from_secs(8);

/// The clients that are in a newcomer's way if they live.
pub struct Rivals {
    newcomer: Client,
    volume: String,
    /// Whether the clients of the previous primary may still be on their way here.
    is_after_move: bool,
}

/// The rivals that a client has yet to check; none once it is admitted. Clones are the same.
#[derive(Clone)]
pub struct Admission(Arc<Mutex<Option<Vec<Rival>>>>);

struct Rival {
    /// The name of the node that it connected to.
    node: String,
    connection: Connection,
    /// Whether it connected after the newcomer, which has therefore not waited for a sign of its machine.
    is_later: bool,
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
        let is_held = record.is_some_and(is_held_exclusively);
        let is_moving = catalog.level >= Level::FOURTH && catalog.relocation(volume).is_some();
        let is_alone = |it: &Client| it.applicant.manner == Manner::Alone;
        let resumes = |it: &Client| it.intent.is_some_and(Intent::resumes);
        let is_checked = is_alone(newcomer) && !is_held;
        let mut others =
            Vec::from_iter(others.filter(|it| is_checked && !it.connection.is_closing()));
        // An unshared writer may open more connections.
        let is_writer = (others.iter()).any(|it| {
            is_alone(it) && it.admission.is_granted() && it.connection.machine() == machine
        });
        // In version 0.3, the primary's own clients have no rivals, and are none.
        let counts = |node| catalog.level >= Level::FOURTH || (node != me && entry != me);
        others.retain(|it| it.applicant.came_to != entry && counts(it.applicant.came_to));
        let rival = |it: &Client, is_later| Rival {
            node: catalog.node_name(it.applicant.came_to),
            connection: it.connection.clone(),
            is_later,
        };
        for other in others {
            let has_passed = match is_alone(other) {
                true => {
                    (is_writer || (resumes(newcomer) && !resumes(other)))
                        && other.admission.add(rival(newcomer, true))
                }
                // After a move, a shared writer may just have reconnected first.
                false => is_writer || (resumes(newcomer) && is_moving),
            };
            if !has_passed {
                newcomer.admission.add(rival(other, false));
            }
        }
        let is_new = is_checked && !is_writer && !resumes(newcomer);
        Rivals {
            newcomer: newcomer.clone(),
            volume: record.map_or_else(|| volume.to_string(), |it| it.name.clone()),
            is_after_move: is_new && is_moving,
        }
    }

    /// # Errors
    /// If one of them lives: the newcomer's refusal.
    pub async fn check(self) -> Result<(), String> {
        if self.is_after_move {
            tokio::time::sleep(RECONNECT_WITHIN).await;
        }
        while let Some(rival) = self.newcomer.admission.next_or_grant() {
            if rival.is_later {
                succeed(
                    self.newcomer.connection.clone(),
                    vec![rival.connection.clone()],
                )
                .await;
            }
            if rival.connection.lives(TOLD_WITHIN).await {
                let (name, node) = (self.volume, rival.node);
                return Err(format!(
                    "volume {name} is in use by a client connected to {node}. Two uncoordinated clients would corrupt it, so disconnect that one first. If both are designed to share a disk, open it as {name}?shared"
                ));
            }
        }
        Ok(())
    }
}

impl Admission {
    pub fn pending() -> Admission {
        Admission(Arc::new(Mutex::new(Some(Vec::new()))))
    }

    fn is_granted(&self) -> bool {
        self.0.lock().is_none()
    }

    /// Returns false if the client is admitted already.
    fn add(&self, rival: Rival) -> bool {
        let mut state = self.0.lock();
        state.as_mut().map(|rivals| rivals.push(rival)).is_some()
    }

    fn next_or_grant(&self) -> Option<Rival> {
        let mut state = self.0.lock();
        state.take_if(|rivals| rivals.is_empty());
        state.as_mut()?.pop()
    }
}
