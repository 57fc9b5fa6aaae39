//! Applies the one-writer rules (I16, [`isthmus_host::writers`]) to NBD connections.

use super::host_loop::HostLoop;
use super::inputs::{AttachError, Ticket};
use super::proposals::Topic;
use isthmus_catalog::{Command, Concerned, VolumeCommand};
use isthmus_engine::{Time, VolumeId};
use isthmus_host::writers::Denial;
use isthmus_host::{ClientError, ClientRequest};

impl HostLoop {
    /// Hands a request to the host, unless its connection has lost its right since it was queued.
    #[inline]
    pub(super) fn submit(
        &mut self,
        now: Time,
        (volume, connection): (VolumeId, u64),
        request: ClientRequest,
        ticket: Ticket,
    ) {
        let submission = self.writers.on_request((volume, connection), &request);
        (self.host).submit(now, volume, submission, ticket, request, &mut self.outputs);
    }

    /// The error for a refused client. If an abandoned attachment is in its way, asks kvdb to end that.
    pub(super) fn deny(&mut self, volume: VolumeId, denial: Denial) -> AttachError {
        let Some(attachment) = denial.yields else {
            return AttachError::Denied(ClientError::NotServed(denial.reason));
        };
        let command = Command::Volume(VolumeCommand::Detach { volume, attachment });
        self.proposals.push(Topic::Attachment(volume), command);
        AttachError::Yielding(denial.reason)
    }

    /// Closes the connections that the new catalog no longer allows.
    pub(super) fn evict_writers(&mut self, now: Time, concerned: &Concerned) {
        for eviction in self.writers.on_catalog(now, &self.catalog, concerned) {
            self.close(eviction.volume, eviction.connection, &eviction.reason);
        }
    }

    pub(super) fn close(&self, volume: VolumeId, connection: u64, reason: &str) {
        if let Some(client) = self.clients.get(&volume).and_then(|it| it.get(&connection)) {
            client.connection.close(reason);
        }
    }
}
