//! A source that deletes a protection can ask the receiver to delete its copies too (decision 91).
//!
//! Each end deletes only data that came from the other, and keeps it as deleted volumes for a day (I22).

use crate::answer::{Answer, Refusal};
use crate::apply::Outcome;
use crate::record::{Catalog, Membership, PeerDetails, ProtectionRecord, Role};
use isthmus_engine::VolumeId;

/// The time for which a discarded copy can be undeleted.
const KEPT_MS: u64 = 86_400_000;

impl Catalog {
    pub(super) fn delete_with_copies(
        &mut self,
        name: &str,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let record = self.serving_protection(name)?;
        let (id, cluster_id) = (record.id, record.peer);
        let peer = self.far.peer_with_id(cluster_id);
        // After a failover, a former copy may be all that is left of a volume that the lost source had.
        let is_followed = peer.is_some_and(|it| it.1.unreachable.is_none())
            && (record.heard.as_ref()).is_some_and(|it| it.standing.role == Role::Receiver);
        let former = Vec::from_iter(self.former_copies(record).filter(|_| is_followed));
        let peer = peer.map(|it| it.0.to_owned());
        self.delete_protection(name, false)?;
        if let Some(peer) = peer {
            self.paired_mut(&peer, cluster_id)?.discarded.insert(id);
        }
        let mut what =
            format!("deleted protection {name}, and asked its peer to delete the copies");
        if !former.is_empty() {
            what.push_str(&format!("; former copies deleted here: {}", former.len()));
        }
        self.discard(&mut what, former, at_ms);
        Ok(Outcome::Audited(Answer::Done, what))
    }

    /// Deletes the protections that the peer has discarded, with their copies. Returns the texts for the audit trail.
    pub(super) fn discard_copies(
        &mut self,
        cluster_id: u64,
        details: &PeerDetails,
        at_ms: u64,
    ) -> Result<Vec<String>, Refusal> {
        let discarded = (self.far.shared_with(cluster_id))
            .filter(|(_, it)| self.may_discard(it, details, at_ms))
            .map(|(name, it)| {
                let copies = it
                    .volumes(Membership::Current)
                    .chain(self.former_copies(it));
                (name.clone(), Vec::from_iter(copies))
            });
        let mut news = Vec::new();
        for (name, copies) in Vec::from_iter(discarded) {
            let mut what = format!(
                "deleted protection {name} and {} copies, as its source has asked; they can be undeleted for {}",
                copies.len(),
                self.time_in_words(KEPT_MS / 1000)
            );
            self.delete_protection(&name, true)?;
            self.discard(&mut what, copies, at_ms);
            news.push(what);
        }
        Ok(news)
    }

    fn discard(&mut self, what: &mut String, copies: Vec<VolumeId>, at_ms: u64) {
        for id in copies {
            self.purge_excess(what, Catalog::DELETED_MAX - 1);
            self.mark_deleted(id, at_ms, KEPT_MS);
        }
    }

    fn may_discard(&self, record: &ProtectionRecord, details: &PeerDetails, at_ms: u64) -> bool {
        let retention_ms =
            (self.far.peer_with_id(record.peer)).map_or(0, |it| it.1.retention_ms_min);
        let is_retained = |ms: u64| retention_ms > 0 && ms.saturating_add(retention_ms) > at_ms;
        details.discarded.contains(&record.id)
            && record.details.peer_installation == Some(details.installation)
            && record.standing.role == Role::Receiver
            && !(record.has_own_writes || record.is_doubted || record.details.options.is_suspended)
            && !self
                .points(record)
                .filter_map(|it| it.received_ms)
                .any(is_retained)
    }

    /// The former members whose content came from the peer. Any other may be the only copy of its data.
    fn former_copies(&self, record: &ProtectionRecord) -> impl Iterator<Item = VolumeId> {
        record.volumes(Membership::Former).filter(move |id| {
            !record.details.unsent.contains(id)
                && (self.points(record)).any(|it| it.received_ms.is_some() && self.covers(it, *id))
        })
    }
}
