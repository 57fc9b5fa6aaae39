//! Why an operation on a repository failed. No message contains a secret.

use isthmus_transfer::VolumeError;
use std::ops::Range;

/// Why an operation failed. The text says what happened and what to do next.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum Error {
    /// The URL, the credentials or the request is malformed.
    #[error("{0}")]
    Invalid(String),
    #[error("the password does not unlock this repository. Check the password file")]
    WrongPassword,
    #[error(
        "there is no repository at {0}. If it is on a file server, check that the share is mounted on this node"
    )]
    NoRepository(String),
    #[error(
        "the location holds repository {found:.10}, not {expected:.10}. Check that the right share is mounted; if the repository was replaced, register it again"
    )]
    OtherRepository { expected: String, found: String },
    /// The repository or its store lacks something that we need.
    #[error("{0}")]
    Unsupported(String),
    #[error(
        "the store ignores conditional writes (If-None-Match), so two clusters could overwrite each other's backups. You can restore from it. To back up to it anyway, give the repository --unconditional-writes"
    )]
    NoConditionalWrites,
    #[error("bucket {0} does not exist. Create it, or check the URL and the endpoint")]
    NoBucket(String),
    #[error(
        "the store refused access ({0}). Check the credentials, and their permissions to list, read, write and delete"
    )]
    Refused(String),
    #[error("the store's credentials have expired. Enter new ones")]
    ExpiredKeys,
    #[error(
        "the store's certificate is not trusted ({0}). If a private authority signed it, provide that authority's certificate"
    )]
    UntrustedCertificate(String),
    #[error("the store throttles requests ({0}). Try again later, or set a rate limit")]
    Throttled(String),
    #[error(
        "the store refuses requests because this node's clock differs too much from its own. Synchronize the clocks"
    )]
    ClockSkew,
    #[error("the store is full ({0}). Add space, or delete backups and prune the repository")]
    Full(String),
    #[error(
        "{0} is read-only. Mount it for writing, and add it to ReadWritePaths in the systemd unit of isthmusd"
    )]
    ReadOnly(String),
    #[error("the store can't be reached ({0}). Check the store, its address and the network")]
    Unreachable(String),
    #[error(
        "the repository's cache on this node failed ({0}). Check the space and permissions of the cache folder"
    )]
    Cache(String),
    /// `since` is a time in RFC 3339.
    #[error(
        "the repository is locked by {by} since {since}. Wait for that to end; an abandoned lock expires after 30 minutes"
    )]
    Locked { by: String, since: String },
    #[error(
        "the lock on the repository expired or was removed, so another client may have pruned it. Nothing is damaged; try again"
    )]
    LockLost,
    /// `ours` and `theirs` are the writers' descriptions.
    #[error(
        "BackupCollision: backup set {set} is written by {theirs}, not by {ours}. Stop one of the two schedules, or take the set over"
    )]
    Collision {
        set: String,
        ours: String,
        theirs: String,
    },
    /// `ranges` are bytes of the volume. If there are very many, the last one covers the rest.
    #[error("the backup of volume {volume} is damaged at bytes {}: {why}. Restore another backup, or accept the damage to get zeroes there", ranges_in_words(.ranges, 8))]
    Damaged {
        volume: String,
        ranges: Vec<Range<u64>>,
        why: String,
    },
    #[error(
        "{what} in the repository is unreadable: {why}. Run `restic check` for advice on repairs"
    )]
    Unreadable { what: String, why: String },
    #[error("the repository has no backup {0}. List its backups")]
    UnknownBackup(String),
    #[error(transparent)]
    Volume(#[from] VolumeError),
}

impl Error {
    /// Whether trying again may succeed without a change to the repository's settings.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::NoRepository(_)
            | Self::Throttled(_)
            | Self::ClockSkew
            | Self::Full(_)
            | Self::Unreachable(_)
            | Self::Cache(_)
            | Self::Locked { .. }
            | Self::LockLost => true,
            Self::Volume(error) => !matches!(error, VolumeError::Failed(_)),
            Self::Invalid(_)
            | Self::WrongPassword
            | Self::OtherRepository { .. }
            | Self::Unsupported(_)
            | Self::NoConditionalWrites
            | Self::NoBucket(_)
            | Self::Refused(_)
            | Self::ExpiredKeys
            | Self::UntrustedCertificate(_)
            | Self::ReadOnly(_)
            | Self::Collision { .. }
            | Self::Damaged { .. }
            | Self::Unreadable { .. }
            | Self::UnknownBackup(_) => false,
        }
    }

    /// Whether a store that answers a write like this may still be readable.
    pub(crate) fn forbids_writing(&self) -> bool {
        matches!(
            self,
            Self::ReadOnly(_) | Self::Refused(_) | Self::Full(_) | Self::Unsupported(_)
        )
    }

    pub(crate) fn unreadable(what: impl ToString, why: impl ToString) -> Self {
        Self::Unreadable {
            what: what.to_string(),
            why: why.to_string().chars().take(200).collect(),
        }
    }

    pub(crate) fn cache(error: std::io::Error) -> Self {
        Self::Cache(error.to_string())
    }
}

/// The first `count` byte ranges, as in `0..4096, 8192..12288 and 3 more`.
#[must_use]
pub fn ranges_in_words(ranges: &[Range<u64>], count: usize) -> String {
    let shown = Vec::from_iter(ranges.iter().take(count).map(|it| format!("{it:?}"))).join(", ");
    match ranges.len().saturating_sub(count) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}
