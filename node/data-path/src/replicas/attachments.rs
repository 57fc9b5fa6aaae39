//! The primary's rules for the devices of `isthmusd attach`.
//!
//! An attachment has one connection at a time, and none once it has ended. What a closed connection has submitted is ahead in the host's
//! one queue, and it submits nothing more. So no request of an earlier connection follows one of a later (I14).

use super::host_loop::HostLoop;
use super::inputs::Client;
use crate::export_name::Manner;
use isthmus_catalog::AttachmentState;
use isthmus_engine::VolumeId;

impl HostLoop {
    /// Why a new client is refused, if attachments are the reason.
    pub(super) fn why_not_attached(&self, volume: VolumeId, client: &Client) -> Option<String> {
        if client.manner != Manner::Alone {
            return self.why_attachment_is_void(volume, client);
        }
        let record = self.catalog.volumes.get(&volume)?;
        let (node, attachment) = record.attachments.first_key_value()?;
        let is_elsewhere = |other: &Client| {
            other.manner == Manner::Attachment(attachment.id)
                && other.connection.machine() != client.connection.machine()
        };
        (!attachment.shared && self.clients_of(volume).any(is_elsewhere)).then(|| {
            let (name, node) = (&record.name, self.catalog.node_name(*node));
            format!(
                "volume {name} is attached at {node}. Two uncoordinated clients would corrupt it, so run `isthmusd detach {name}` there first. If both are designed to share a disk, open it as {name}?shared"
            )
        })
    }

    /// Why the attachment that a client names gives it no right.
    pub(super) fn why_attachment_is_void(
        &self,
        volume: VolumeId,
        client: &Client,
    ) -> Option<String> {
        let Manner::Attachment(id) = client.manner else {
            return None;
        };
        match self
            .catalog
            .attachment(self.catalog.volumes.get(&volume), id)
        {
            AttachmentState::Unheard => {
                Some("this node has not heard of the attachment yet".to_owned())
            }
            AttachmentState::Valid(_) => None,
            AttachmentState::Ended => Some("the attachment has ended".to_owned()),
        }
    }

    /// A client is admitted. If it is an attachment, it will resend what its earlier connections left unanswered.
    pub(super) fn close_earlier_connections(&self, volume: VolumeId, client: &Client) {
        if matches!(client.manner, Manner::Attachment(_)) {
            for earlier in self
                .clients_of(volume)
                .filter(|it| it.manner == client.manner)
            {
                earlier.connection.close("its attachment has reconnected");
            }
        }
    }
}
