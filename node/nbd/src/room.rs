//! What the machine can spare for clients.

/// What the machine can spare for all clients together. It may change at any time. No call may block.
pub trait Room: Send + Sync + 'static {
    /// Why no client is taken beside so many, in words for its user; none if there is room.
    fn refusal(&self, clients: usize) -> Option<String>;

    /// Payload bytes that all connections share, beyond the 128 KiB that each has for itself.
    fn payload_bytes(&self) -> usize;
}

/// A machine of which no limit is known.
pub(crate) struct Unlimited;

impl Room for Unlimited {
    fn refusal(&self, _clients: usize) -> Option<String> {
        None
    }

    fn payload_bytes(&self) -> usize {
        usize::MAX
    }
}
