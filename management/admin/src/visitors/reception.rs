//! What the listeners for visitors share.

use super::denials::Denials;
use isthmus_transport::visitors::VisitorTls;

/// What the listeners for visitors share.
#[derive(Clone, Debug)]
pub struct Visitors {
    /// What the node shows them.
    pub tls: VisitorTls,
    /// Where it reports those that it refuses.
    pub denials: Denials,
}
