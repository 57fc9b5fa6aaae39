//! Commands about who may reach the cluster.

use crate::record::{Credential, Fingerprint, RotationStep};

/// About credentials and the certificate authority.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccessCommand {
    /// Accepts a token or certificate from now on.
    Admit {
        /// Which one.
        fingerprint: Fingerprint,
        /// What it allows.
        credential: Box<Credential>,
    },
    /// Revokes credentials.
    Revoke {
        /// Whose.
        holder: String,
        /// Which one; all of the holder's if none is named.
        only: Option<Fingerprint>,
    },
    /// Records a refusal. The request's cause says whom and why.
    NoteDenial {
        /// What was refused.
        what: String,
    },
    /// Begins to change the certificate authority.
    BeginRotation {
        /// The new one's certificates, as PEM.
        authority: String,
    },
    /// Takes a rotation one step on, or cancels it.
    AdvanceRotation {
        /// Which rotation.
        number: u32,
        /// The step that begins.
        to: RotationStep,
    },
    /// Sets the agreed time. It may go back: clocks that ran ahead must not expire everything for good.
    AgreeOnTime {
        /// In ms since 1970.
        at_ms: u64,
    },
}
