//! Where listeners report the visitors that they refuse.

use super::judgement::Denied;
use tokio::sync::mpsc;

/// Refusals that wait for kvdb.
const WAITING_MAX: usize = 256;

/// Where refusals are reported.
#[derive(Clone, Debug)]
pub struct Denials(mpsc::Sender<Attempt>);

/// What was tried, and why it was refused.
pub type Attempt = (String, Denied);

impl Denials {
    /// The other end is for the audit trail.
    pub fn channel() -> (Denials, mpsc::Receiver<Attempt>) {
        let (sender, receiver) = mpsc::channel(WAITING_MAX);
        (Denials(sender), receiver)
    }

    /// Reports that `what` (`GET /v1/status`, `NBD access to vm1`) was refused. Never waits.
    pub fn note(&self, what: String, denied: Denied) {
        let Denied { holder, from, why } = &denied;
        tracing::warn!(what, holder, %from, why, "access refused");
        // The log has what finds no room.
        let _ = self.0.try_send((what, denied));
    }
}
