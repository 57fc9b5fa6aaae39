//! Where replicas may differ (I7): a dirty map of each one that is absent, and the to-do map of this one.

use super::Mirror;
use isthmus_engine::{BLOCK_BYTES, BlockRange, Change, ReplicaId, Seq};
use isthmus_mutation::Mutation;
use isthmus_volume::RegionMap;

/// The longest dirty map that a message or a journal record takes; a longer one becomes "compare everything".
pub(super) const MAP_BYTES_MAX: usize = 1 << 20;

/// A dirty map of a replica that is out of the set: everything that changed after `from`.
#[derive(Clone, Debug)]
pub(super) struct AbsentMap {
    /// The map is complete for records after this one; the replica held everything up to it.
    pub from: Seq,
    pub regions: RegionMap,
}

impl<R> Mirror<R> {
    /// What a change means for the maps. The same at run time and in recovery.
    pub(super) fn take_over(&mut self, change: &Change) {
        match change {
            Change::Adopt {
                configuration,
                absent,
                committed,
                doubtful,
            } => {
                for replica in absent {
                    let blocks = self.blocks;
                    let map = self.absent.entry(*replica).or_insert_with(|| AbsentMap {
                        from: *committed,
                        regions: RegionMap::new(blocks),
                    });
                    doubtful.iter().for_each(|range| map.regions.mark(*range));
                }
                self.absent
                    .retain(|replica, _| !configuration.in_sync.contains(replica));
            }
            Change::Rewind { .. } => {}
            Change::Rebase {
                primary,
                common,
                committed,
                doubtful,
                dirty,
                ..
            } => {
                // The primary's, from its next request for a grant on.
                self.digest = None;
                self.todo = Some(self.what_may_differ(
                    *primary,
                    *common,
                    *committed,
                    doubtful,
                    dirty.as_deref(),
                ));
                // Maps of others tell of this replica's own history, which is no more.
                self.absent.clear();
            }
            Change::Whole => self.todo = None,
        }
    }

    /// What to compare with the primary (I7): what it wrote without this replica, what this replica wrote without it, and what an
    /// earlier join left undone.
    fn what_may_differ(
        &mut self,
        primary: ReplicaId,
        common: Option<Seq>,
        committed: Seq,
        doubtful: &[BlockRange],
        dirty: Option<&[u8]>,
    ) -> RegionMap {
        self.grow_to(dirty.and_then(RegionMap::blocks_of).unwrap_or(0));
        let mut todo = self
            .todo
            .take()
            .unwrap_or_else(|| RegionMap::new(self.blocks));
        doubtful.iter().for_each(|range| todo.mark(*range));
        let theirs = dirty.and_then(|bytes| {
            let blocks = RegionMap::blocks_of(bytes)?;
            let mut theirs = RegionMap::decode(bytes, blocks).ok()?;
            let is_everything = theirs.dirty_bytes() == blocks * BLOCK_BYTES;
            theirs.grow(self.blocks);
            Some(theirs).filter(|_| !is_everything)
        });
        let (Some(common), Some(theirs)) = (common, theirs) else {
            todo.mark_all();
            return todo;
        };
        todo.union(&theirs);
        if committed > common {
            // Records that were committed here without the primary: it was absent then, so there is a map of it.
            match self.absent.get(&primary) {
                _ if Mutation::ForgetWhatWasCommittedAlone.is_on() => {}
                Some(map) if map.from <= common => todo.union(&map.regions),
                _ => todo.mark_all(),
            }
        }
        todo
    }

    /// The map of all that this replica has room for.
    pub(super) fn everything(&self) -> Vec<u8> {
        let mut all = RegionMap::new(self.blocks);
        all.mark_all();
        all.encode()
    }

    /// A rule was found broken: whoever brings this replica back compares it whole.
    pub(super) fn trust_nothing(&mut self) {
        let blocks = self.blocks;
        let todo = (self.todo).get_or_insert_with(|| RegionMap::new(blocks));
        todo.mark_all();
        self.want_checkpoint();
    }
}
