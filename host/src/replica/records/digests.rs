//! Comparing what was committed: with the primary (I10), and with kvdb's mark (I13).
//!
//! Each request for a grant tells how far is committed, and with it goes the primary's digest of that; so a member compares at a position
//! that both know, several times a lease, and once more when a volume is released or has a new primary. Two digests that differ mean that
//! some rule was broken: which of the two replicas is right can't be told, so the member stops, and the primary goes on without it as
//! without any that is silent.

use crate::digest::Digest;
use crate::replica::{Context, Replica};
use isthmus_catalog::Committed;
use isthmus_engine::{Damage, Epoch, Message, NodeId, Position, Seq};

/// The digest that came with a message, and the epoch under which it was sent; `rest` is what followed the message in its frame.
pub(super) fn told_digest(message: &Message, rest: &[u8]) -> Option<(Epoch, Digest)> {
    match message {
        Message::GrantRequest { epoch, .. } => Some((*epoch, Digest::behind(rest)?)),
        _ => None,
    }
}

impl<R> Replica<R> {
    /// The last record that is on its way into the extents, or there.
    fn applied(&self) -> Seq {
        let first_in_doubt = self.window.first_in_doubt();
        first_in_doubt.map_or(self.engine.log().committed(), |first| Seq(first.0 - 1))
    }

    /// Whether its log can be believed. One that has stopped, or has lost its journal, says so already.
    pub(crate) fn knows_what_it_holds(&self) -> bool {
        !self.health.is_lost() && !self.engine.is_damaged()
    }

    /// What it knows as committed, for a mark.
    pub(crate) fn committed(&self) -> Committed {
        let log = self.engine.log();
        let seq = log.committed();
        let epoch = log.history().epoch_of(seq).unwrap_or_default();
        let digest = self.digest.filter(|digest| digest.through == seq);
        Committed {
            last: Position { epoch, seq },
            digest: digest.map(|digest| (digest.since, digest.value)),
        }
    }

    /// Whether it holds the records that a mark names, as far as its history and its digest can tell.
    pub(crate) fn holds(&self, marked: Committed) -> bool {
        let (log, through) = (self.engine.log(), marked.last.seq);
        let theirs = (marked.digest).map(|(since, value)| Digest {
            since,
            through,
            value,
        });
        let mut digests = self.digest.iter().zip(&theirs);
        self.engine.is_whole()
            && log.end() >= through
            && (log.history().epoch_of(through)).is_none_or(|epoch| epoch == marked.last.epoch)
            && !digests.any(|(ours, theirs)| ours.contradicts(theirs))
    }

    /// What goes with a message of this primary.
    pub(super) fn digest_for(&mut self, message: &Message) -> Option<Digest> {
        let Message::GrantRequest { epoch, .. } = message else {
            return None;
        };
        let applied = self.applied();
        // None where an older version wrote the last checkpoint, or where this replica was copied a moment ago.
        let digest = (self.digest).get_or_insert_with(|| Digest::since(*epoch, applied));
        Some(*digest)
    }

    /// The primary has told how far is committed, this replica has followed, and this is the primary's digest.
    pub(super) fn compare(
        &mut self,
        context: &mut Context<'_, R>,
        from: NodeId,
        epoch: Epoch,
        theirs: Digest,
    ) {
        if !self.engine.is_aligned_with(from, epoch) {
            return;
        }
        match self.digest {
            Some(ours) if ours.contradicts(&theirs) => {
                let reason = Damage::DigestsDiffer {
                    primary: from,
                    through: ours.through,
                    ours: ours.value,
                    theirs: theirs.value,
                };
                self.with_engine(context, |engine, _, effects| engine.stop(reason, effects));
            }
            Some(ours) if ours.since == theirs.since => {}
            // Copied over, or from before there were digests: from here on both have the same.
            _ if self.applied() == theirs.through => self.digest = Some(theirs),
            _ => {}
        }
    }
}
