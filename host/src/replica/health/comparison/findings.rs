//! What a replica knows from comparing, and keeps in its checkpoints.

use isthmus_engine::{NodeId, ReplicaId};
use isthmus_volume::RegionMap;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Whether a replica's content can speak against another's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Origin {
    /// It was never a resync's target, or was found equal to the others since.
    #[default]
    Proven,
    /// It was a resync's target, and the first pass since is not over.
    Copied { source: ReplicaId },
    /// That pass has left differences.
    Disputed,
}

/// An operator's answer.
#[derive(Debug)]
pub(super) struct Ruling {
    pub right: ReplicaId,
    /// What was known to differ when it came, and still does.
    pub regions: RegionMap,
}

/// What a replica knows from comparing.
#[derive(Debug)]
pub(in crate::replica) struct Findings {
    /// Everything before this block was compared in this pass.
    pub(super) at: u64,
    pub(super) origin: Origin,
    /// Where it differs from other members, and nothing proves who is right.
    pub(super) differing: RegionMap,
    /// From which.
    pub(super) others: BTreeSet<NodeId>,
    pub(super) ruling: Option<Ruling>,
    /// The generation and revision of the last ruling that it heard of: each counts once.
    pub(super) ruling_heard: (usize, u64),
}

/// [`Findings`] in a checkpoint.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(in crate::replica) struct StoredFindings {
    at: u64,
    origin: Origin,
    differing: Option<Vec<u8>>,
    others: BTreeSet<NodeId>,
    ruling: Option<(ReplicaId, Vec<u8>)>,
    ruling_heard: (usize, u64),
}

impl Findings {
    /// Of a replica of so many blocks. A map that can't be read is found again by the next pass.
    pub(in crate::replica) fn recovered(stored: StoredFindings, blocks: u64) -> Findings {
        let decode = |bytes: Vec<u8>| {
            let then = RegionMap::blocks_of(&bytes).filter(|then| *then <= blocks)?;
            let mut map = RegionMap::decode(&bytes, then).ok()?;
            map.grow(blocks);
            Some(map)
        };
        let differing = stored.differing.and_then(decode);
        Findings {
            at: stored.at,
            origin: stored.origin,
            differing: differing.unwrap_or_else(|| RegionMap::new(blocks)),
            others: stored.others,
            ruling: (stored.ruling)
                .and_then(|(right, map)| decode(map).map(|regions| Ruling { right, regions })),
            ruling_heard: stored.ruling_heard,
        }
    }

    /// For a checkpoint. On a full disk it goes without the maps.
    pub(in crate::replica) fn stored(&self, is_full: bool) -> StoredFindings {
        let encode = |map: &RegionMap| (!is_full && !map.is_empty()).then(|| map.encode());
        StoredFindings {
            at: self.at,
            origin: self.origin,
            differing: encode(&self.differing),
            others: self.others.clone(),
            ruling: (self.ruling.as_ref())
                .and_then(|ruling| Some((ruling.right, encode(&ruling.regions)?))),
            ruling_heard: self.ruling_heard,
        }
    }

    pub(in crate::replica) fn grow(&mut self, blocks: u64) {
        self.differing.grow(blocks);
        if let Some(ruling) = &mut self.ruling {
            ruling.regions.grow(blocks);
        }
    }

    /// Drops what only mattered while something differed.
    pub(super) fn tidy(&mut self) {
        self.ruling.take_if(|ruling| ruling.regions.is_empty());
        if self.differing.is_empty() {
            self.others.clear();
            if self.origin == Origin::Disputed {
                self.origin = Origin::Proven;
            }
        }
    }
}
