//! The audit trail's lines.

use serde::{Deserialize, Serialize};

/// One line of the audit trail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditRecord {
    /// The catalog's revision after it.
    pub revision: u64,
    /// Wall-clock time in ms since 1970, as the asking node had it.
    pub at_ms: u64,
    /// Who asked.
    pub who: String,
    /// Why.
    pub why: String,
    /// What was done, for people.
    pub what: String,
    /// Chains it to the records before it.
    pub digest: AuditDigest,
}

/// Chains an audit record to all before it: BLAKE3 of the digest before (zeroes for the first) and the record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditDigest(pub [u8; 32]);
