//! Checkpoints: the extents made durable together with the engine's state and the maps, so that the journal can recycle.
//!
//! What the log holds beyond the committed position has to survive in the journal, so it is journalled again first ("carried
//! forward"); the checkpoint is begun once that is durable, and replay starts there.

use super::health::{Gaps, StoredFindings};
use super::images::Table;
use super::store_work::StoreWork;
use super::{Context, Replica};
use crate::digest::Digest;
use crate::wire::{Malformed, decode_state, encode_state};
use isthmus_catalog::Origin;
use isthmus_engine::{Durable, ReplicaId, Seq, Time};
use isthmus_journal::Lsn;
use isthmus_mutation::Mutation;
use isthmus_volume::{HeaderPolicy, RegionMap};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Applied bytes after which a checkpoint is worth its syncs. Three times as many let the journal's writes wait for 80 ms behind one sync.
const WORTH_BYTES: u64 = 32 << 20;
/// What a record counts for besides its bytes.
const RECORD_BYTES: u64 = 512;
/// How long a failed checkpoint is left alone.
const PATIENCE: Duration = Duration::from_secs(1);

/// A replica's checkpoints.
#[derive(Debug, Default)]
pub(super) struct Checkpoint {
    running: Option<Running>,
    wanted: bool,
    applied_bytes: u64,
    not_before: Time,
    /// The last one found no space.
    was_full: bool,
}

#[derive(Debug)]
struct Running {
    from: Lsn,
    /// Everything carried forward is durable from here on.
    carried: Lsn,
    state: Option<Vec<u8>>,
    /// Whether it was begun for a replica that lacks records: then the set is without it, and everything is to be compared.
    settles_lack: bool,
    /// The layers of the images that it knows as dropped.
    dropped: Vec<u32>,
}

impl Checkpoint {
    pub(super) fn note(&mut self, bytes: usize) {
        self.applied_bytes += bytes as u64 + RECORD_BYTES;
    }

    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// One runs, and the next is due already.
    pub(super) fn is_behind(&self) -> bool {
        self.is_running() && self.applied_bytes >= WORTH_BYTES
    }

    /// None runs, and none was asked for.
    pub(super) fn is_idle(&self) -> bool {
        !self.wanted && self.running.is_none()
    }

    pub(super) fn want(&mut self) {
        self.wanted = true;
    }

    pub(super) fn failed(&mut self, now: Time) {
        self.running = None;
        self.wanted = true;
        self.not_before = now + PATIENCE;
    }

    /// It found no space: the next one must do with what the last durable one has.
    pub(super) fn note_full(&mut self) {
        self.was_full = true;
    }

    /// A map as the state has it. Where there is no space for a long one, all is marked, which is short: after a restart more is compared than
    /// need be, but trimmed space comes back, and the journal recycles.
    fn encode_map(&self, map: &RegionMap) -> Vec<u8> {
        if !self.was_full || map.is_empty() {
            return map.encode();
        }
        let mut all = RegionMap::new(map.blocks());
        all.mark_all();
        all.encode()
    }
}

/// The state blob of a checkpoint.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct State {
    pub version: u32,
    pub durable: Durable,
    /// Records before this one are not replayed.
    pub replay_from: u64,
    /// Absent replicas: from where each map is complete, and the map, encoded.
    pub absent: Vec<(ReplicaId, Seq, Vec<u8>)>,
    pub todo: Option<Vec<u8>>,
}

/// What stands behind the state, each part encoded by itself, in the order in which versions have added them: older versions pass over what
/// they don't know, and what they left out is as in a new replica.
#[derive(Debug, Default)]
pub(super) struct Behind {
    /// Where the scrub is.
    pub scrub_at: u64,
    /// Which of the volume's replicas that were here it is.
    pub life: u16,
    /// Of all committed records (I10).
    pub digest: Option<Digest>,
    /// What comparing with other members has found.
    pub findings: StoredFindings,
    /// Its images.
    pub images: Table,
    /// The block up to which a clone has copied its origin.
    pub flattened: u64,
    /// The result of the gap check.
    pub gaps: Option<Gaps>,
}

impl Behind {
    fn encode_to(&self, state: &mut Vec<u8>) {
        state.extend(encode_state(&self.scrub_at));
        state.extend(encode_state(&self.life));
        state.extend(encode_state(&self.digest));
        state.extend(encode_state(&self.findings));
        if self.images != Table::default() || self.gaps.is_some() {
            state.extend(encode_state(&self.images));
        }
        if self.flattened > 0 || self.gaps.is_some() {
            state.extend(encode_state(&self.flattened));
            state.extend(encode_state(&self.gaps));
        }
    }

    pub(super) fn decode(rest: &[u8]) -> Behind {
        let mut behind = Behind::default();
        let mut parts = || {
            let (scrub_at, rest) = decode_state(rest)?;
            behind.scrub_at = scrub_at;
            let (life, rest) = decode_state(rest)?;
            behind.life = life;
            let (digest, rest) = decode_state(rest)?;
            behind.digest = digest;
            let (findings, rest) = decode_state(rest)?;
            behind.findings = findings;
            let (images, rest) = decode_state(rest)?;
            behind.images = images;
            let (flattened, rest) = decode_state(rest)?;
            behind.flattened = flattened;
            (behind.gaps, _) = decode_state(rest)?;
            Ok::<_, Malformed>(())
        };
        // Where it ends, an older version wrote it.
        let _ = parts();
        behind
    }
}

/// The version of [`State`].
pub(super) const STATE_VERSION: u32 = 1;

/// The state of a new replica. That of the first life is empty, unless it is a clone's.
pub(super) fn first_state(life: u16, origin: Option<Origin>) -> Vec<u8> {
    if life == 0 && origin.is_none() {
        return Vec::new();
    }
    let state = State {
        version: STATE_VERSION,
        durable: Durable::default(),
        replay_from: 0,
        absent: Vec::new(),
        todo: None,
    };
    let mut bytes = encode_state(&state);
    let behind = Behind {
        life,
        digest: Some(Digest::default()),
        images: Table::new(origin),
        ..Behind::default()
    };
    behind.encode_to(&mut bytes);
    bytes
}

impl<R> Replica<R> {
    /// Sets how its store keeps headers.
    pub fn set_header_policy(&mut self, policy: HeaderPolicy) {
        self.store.set_header_policy(policy);
    }

    /// Wants a checkpoint, such as when the node is idle.
    pub fn want_checkpoint(&mut self) {
        self.checkpoint.want();
    }

    /// The journal runs full, and needs a checkpoint. One that is under way does for that.
    pub fn let_journal_recycle(&mut self) {
        if !self.checkpoint.is_running() {
            self.checkpoint.want();
        }
    }

    fn is_checkpoint_due(&self) -> bool {
        self.checkpoint.wanted
            || self.checkpoint.applied_bytes >= WORTH_BYTES
            || self.store.wants_checkpoint()
            || self.resync.is_copied(&self.maps)
    }

    /// Whether a checkpoint waits to be begun, or for what is carried forward to be durable.
    pub(super) fn wants_rounds_for_checkpoint(&self) -> bool {
        match &self.checkpoint.running {
            Some(running) => running.state.is_some(),
            None => self.is_checkpoint_due(),
        }
    }

    /// Begins a checkpoint, if one is due and none is running.
    pub fn checkpoint_if_due(&mut self, context: &mut Context<'_, R>) {
        if !self.is_checkpoint_due()
            || self.checkpoint.running.is_some()
            || context.now < self.checkpoint.not_before
            || !self.may_checkpoint()
        {
            return;
        }
        if !self.may_carry(context) {
            // Less is in doubt only once it is durable. Some may only be held, and who asks for more may wait behind records without room.
            context.journal.sync();
            return;
        }
        let from = context.journal.next();
        let mut carried = context.journal.durable();
        for parts in self.journalled_in_doubt().collect::<Vec<_>>() {
            // The reserve is for this, too: it is what makes room.
            match context.journal.append_reserved(self.stream(), &parts) {
                Ok(lsn) => carried = lsn,
                Err(_) => {
                    self.checkpoint.failed(context.now);
                    return;
                }
            }
        }
        self.end_successors();
        let state = State {
            version: STATE_VERSION,
            durable: self.engine.durable(),
            replay_from: from.0,
            absent: self
                .maps
                .absent()
                .map(|(replica, from, regions)| {
                    (replica, from, self.checkpoint.encode_map(regions))
                })
                .collect(),
            todo: self
                .maps
                .todo()
                .map(|todo| self.checkpoint.encode_map(todo)),
        };
        let mut state = encode_state(&state);
        let behind = Behind {
            scrub_at: self.scrub.position(),
            life: self.life,
            digest: self.digest,
            findings: self.comparison.stored(self.checkpoint.was_full),
            images: self.images.table().clone(),
            flattened: self.checkpoint_flattening(),
            gaps: self.gaps_to_store(),
        };
        behind.encode_to(&mut state);
        self.checkpoint = Checkpoint {
            running: Some(Running {
                from,
                carried,
                state: Some(state),
                settles_lack: self.shortfall.is_unread(),
                dropped: self.checkpoint_images(),
            }),
            ..Checkpoint::default()
        };
        self.resync.note_checkpoint_begun(&self.maps);
        if Mutation::ReleaseJournalEarly.is_on() {
            context.journal.release(self.stream(), from);
        }
        let durable = context.journal.durable();
        if from.0 - 1 > durable.0 {
            // What is before it may only be held, and nobody else may ask for it to be durable soon.
            context.journal.sync();
        }
        self.checkpoint_if_carried(context, durable);
    }

    pub(super) fn checkpoint_if_carried(&mut self, context: &Context<'_, R>, durable: Lsn) {
        // Changes made before this cut must be durable before it is, or a crash could know the later and not the earlier.
        let Some(running) = &mut self.checkpoint.running else {
            return;
        };
        let is_carried = running.carried <= durable && running.from.0 - 1 <= durable.0;
        if !is_carried && !Mutation::CheckpointBeforeCarried.is_on() {
            return;
        }
        if let Some(state) = running.state.take() {
            if !self.may_checkpoint() {
                self.checkpoint.failed(context.now);
                return;
            }
            let op = self.works.begin(StoreWork::Checkpoint);
            self.store.checkpoint(op, state);
        }
    }

    pub(super) fn checkpointed(&mut self, context: &mut Context<'_, R>) {
        let Some(running) = self.checkpoint.running.take() else {
            return;
        };
        context.journal.release(self.stream(), running.from);
        self.health.forgotten_durably();
        self.images_are_checkpointed(&running.dropped);
        // What is in doubt since before a restart may count on what was reserved for it then.
        if self.slots_needed(&[]) <= self.store.slots_ready() {
            self.store.give_kept_space_back();
            self.works.wake();
        }
        if running.settles_lack {
            self.shortfall.settle();
        }
        if self.resync.ends_with_checkpoint(&self.maps) {
            let left_bytes = self.maps.todo_bytes();
            assert!(
                left_bytes == 0,
                "a replica becomes whole with {left_bytes} bytes left to copy"
            );
            self.stop_copying();
            self.with_engine(context, |engine, _, effects| engine.on_copied(effects));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_an_older_version_left_out_of_a_state_is_as_in_a_new_replica() {
        let behind = Behind {
            scrub_at: 700,
            life: 3,
            findings: StoredFindings::default(),
            images: Table::default(),
            flattened: 0,
            gaps: None,
            digest: Some(Digest::default()),
        };
        let mut state = Vec::new();
        behind.encode_to(&mut state);
        let seen = |bytes: &[u8]| {
            let behind = Behind::decode(bytes);
            (behind.scrub_at, behind.life, behind.digest)
        };
        state.truncate(state.len() - encode_state(&behind.findings).len());
        let digest_bytes = encode_state(&behind.digest).len();
        let life_bytes = encode_state(&behind.life).len();
        let without_digest = &state[..state.len() - digest_bytes];
        let without_life = &without_digest[..without_digest.len() - life_bytes];
        assert_eq!(seen(&state), (700, 3, Some(Digest::default())));
        assert_eq!(seen(without_digest), (700, 3, None));
        assert_eq!(seen(without_life), (700, 0, None));
        assert_eq!(seen(&[]), (0, 0, None));
    }
}
