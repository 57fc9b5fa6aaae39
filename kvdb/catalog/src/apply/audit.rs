//! The audit trail: who did what, when and why, each record chained to all before it by a digest, so that a gap or a change shows.

use super::{Outcome, cut};
use crate::answer::{Answer, Refusal};
use crate::command::Cause;
use crate::record::{AuditDigest, AuditRecord, Catalog};
use isthmus_engine::{NodeId, VolumeId};

impl Catalog {
    /// Changes nothing but the trail.
    pub(super) fn note_overwritten(
        &self,
        volume: VolumeId,
        node: NodeId,
        writes: u64,
        acknowledged_writes: u64,
        bytes: Option<u64>,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(volume)?;
        self.check_holds(volume, node)?;
        let bytes = bytes.map_or_else(String::new, |bytes| format!(" ({bytes} bytes)"));
        let alone = match acknowledged_writes {
            0 => String::new(),
            some => format!("; it had acknowledged {some} of them alone"),
        };
        let what = format!(
            "overwrote {writes} writes to volume {} that only {} had when it came back{bytes}{alone}",
            volume.name,
            self.node_name(node)
        );
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn record_audit(&mut self, cause: &Cause, what: &str) {
        let mut record = AuditRecord {
            revision: self.revision,
            at_ms: cause.at_ms,
            who: cut(&cause.who),
            why: cut(&cause.why),
            what: cut(what),
            digest: AuditDigest::default(),
        };
        let before = self.audit.back().map(|last| last.digest);
        record.digest = record.digest_after(before.unwrap_or_default());
        self.audit.push_back(record);
        while self.audit.len() > Catalog::AUDIT_MAX {
            self.audit.pop_front();
        }
    }

    /// The first record that is not what its digest says, or that does not follow the one before it; none where the trail is whole.
    #[must_use]
    pub fn audit_gap(&self) -> Option<&AuditRecord> {
        let mut before: Option<AuditDigest> = None;
        for record in &self.audit {
            if before.is_some_and(|before| record.digest_after(before) != record.digest) {
                return Some(record);
            }
            before = Some(record.digest);
        }
        None
    }
}

impl AuditRecord {
    /// The digest of this record behind one whose digest was `before`: BLAKE3 of `before`, then revision and time as little-endian
    /// numbers, then the three texts, each after its length (u64, little-endian).
    #[must_use]
    pub fn digest_after(&self, before: AuditDigest) -> AuditDigest {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&before.0);
        hasher.update(&self.revision.to_le_bytes());
        hasher.update(&self.at_ms.to_le_bytes());
        for text in [&self.who, &self.why, &self.what] {
            hasher.update(&(text.len() as u64).to_le_bytes());
            hasher.update(text.as_bytes());
        }
        AuditDigest(*hasher.finalize().as_bytes())
    }
}
