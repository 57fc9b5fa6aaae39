//! What ends a process at once, whichever of its parts finds it (I13).

use isthmus_catalog::Finding;
use isthmus_engine::NodeId;
use tokio::sync::watch;

/// Why this process must not go on.
#[derive(Clone, Copy, Debug)]
pub enum Alarm {
    /// Its store went back.
    WentBack(Finding),
    /// This peer is in touch with another process of this node.
    RunsTwice(NodeId),
}

/// Where the parts of a node raise it. Clones are the same.
#[derive(Clone, Debug, Default)]
pub struct Alarms(watch::Sender<Option<Alarm>>);

impl Alarms {
    /// Ends this process soon.
    pub fn raise(&self, alarm: Alarm) {
        self.0
            .send_modify(|raised| *raised = raised.or(Some(alarm)));
    }

    /// Returns once one is.
    pub async fn is_raised(&self) {
        // Fails only without a sender, and this is one.
        let _ = self.0.subscribe().wait_for(Option::is_some).await;
    }

    /// The first one that was raised.
    pub fn raised(&self) -> Option<Alarm> {
        *self.0.borrow()
    }
}
