//! A volume as a block device of a node's machine.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A machine's right to use a volume as a block device, wherever its primary is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attachment {
    /// What its client names when it opens the volume.
    pub id: AttachmentId,
    /// Whether it admits other shared ones beside it.
    pub shared: bool,
    /// Whether its device only reads.
    pub read_only: bool,
}

/// Names one attachment. Once that has ended, the name is never good again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AttachmentId {
    /// The first revision of the catalog that holds it: a later one without it proves that it has ended.
    pub revision: u64,
    /// When it began, in ms of wall-clock time since 1970. Another cluster or generation has the same revisions.
    pub since_ms: u64,
}

impl AttachmentId {
    /// The id that is displayed as this text.
    #[must_use]
    pub fn parse(text: &str) -> Option<AttachmentId> {
        let (revision, since_ms) = text.split_once('-')?;
        Some(AttachmentId {
            revision: revision.parse().ok()?,
            since_ms: since_ms.parse().ok()?,
        })
    }
}

impl fmt::Display for AttachmentId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}-{}", self.revision, self.since_ms)
    }
}

/// What one catalog knows of an attachment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttachmentState {
    /// The catalog is older than the attachment.
    Unheard,
    /// It lasts.
    Valid(Attachment),
    /// It has ended for good.
    Ended,
}
