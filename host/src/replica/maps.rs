//! Where replicas may differ (I7): a dirty map of each one that is absent, and the to-do map of this one.

use super::Replica;
use isthmus_engine::{BLOCK_BYTES, BlockRange, Change, ReplicaId, Seq};
use isthmus_mutation::Mutation;
use isthmus_volume::RegionMap;
use std::collections::BTreeMap;

/// The longest dirty map that a message or a journal record takes; a longer one becomes "compare everything".
const MAP_BYTES_MAX: usize = 1 << 20;

/// A dirty map of a replica that is out of the set: everything that changed after `from`.
#[derive(Clone, Debug)]
struct AbsentMap {
    /// The map is complete for records after this one; the replica held everything up to it.
    from: Seq,
    regions: RegionMap,
}

/// A replica's maps. All are of its size.
#[derive(Debug)]
pub(super) struct Maps {
    /// What the replica has room for: never less than any record that it holds or was given.
    blocks: u64,
    absent: BTreeMap<ReplicaId, AbsentMap>,
    /// What this replica has to compare or copy before it is whole.
    todo: Option<RegionMap>,
}

impl Maps {
    pub fn new(blocks: u64) -> Maps {
        Maps {
            blocks,
            absent: BTreeMap::new(),
            todo: None,
        }
    }

    /// The maps of a checkpoint, or why one can't be read.
    pub fn recovered(
        blocks: u64,
        absent: Vec<(ReplicaId, Seq, Vec<u8>)>,
        todo: Option<&[u8]>,
    ) -> Result<Maps, String> {
        let decode = |map: &[u8]| RegionMap::decode(map, blocks).map_err(|error| error.to_string());
        let mut maps = Maps::new(blocks);
        for (replica, from, map) in absent {
            let regions = match Mutation::ForgetMapsInRecovery.is_on() {
                true => RegionMap::new(blocks),
                false => decode(&map)?,
            };
            maps.absent.insert(replica, AbsentMap { from, regions });
        }
        maps.todo = todo.map(decode).transpose()?;
        Ok(maps)
    }

    pub fn blocks(&self) -> u64 {
        self.blocks
    }

    pub fn grow(&mut self, blocks: u64) {
        for map in self.absent.values_mut() {
            map.regions.grow(blocks);
        }
        if let Some(todo) = &mut self.todo {
            todo.grow(blocks);
        }
        self.blocks = blocks;
    }

    /// Each absent replica, the record after which its map is complete, and the map.
    pub fn absent(&self) -> impl Iterator<Item = (ReplicaId, Seq, &RegionMap)> {
        self.absent
            .iter()
            .map(|(replica, map)| (*replica, map.from, &map.regions))
    }

    pub fn retain_absent(&mut self, may_return: impl Fn(&ReplicaId) -> bool) {
        self.absent.retain(|replica, _| may_return(replica));
    }

    /// The content before the first record changes. A replica that left before that record may never have had it.
    pub fn note_new_base(&mut self) {
        if !Mutation::TrustEqualLogs.is_on() {
            self.absent.retain(|_, map| map.from > Seq::ZERO);
        }
    }

    /// These blocks change without the absent replicas.
    #[inline]
    pub fn mark_absent(&mut self, range: BlockRange) {
        for map in self.absent.values_mut() {
            map.regions.mark(range);
        }
    }

    /// A record is journalled.
    #[inline]
    pub fn note_record(&mut self, range: BlockRange) {
        if !Mutation::DoNotMarkWrites.is_on() {
            self.mark_absent(range);
        }
    }

    /// A record is replayed.
    pub fn note_replayed(&mut self, range: BlockRange) {
        if !Mutation::DoNotMarkReplayed.is_on() {
            self.mark_absent(range);
        }
    }

    /// What a joiner has to compare that shares the records up to `common`, encoded.
    fn for_joiner(&self, replica: Option<&ReplicaId>, common: Option<Seq>) -> Vec<u8> {
        let map = replica
            .and_then(|replica| self.absent.get(replica))
            .filter(|map| common.is_some_and(|common| map.from <= common));
        // Where that is everything, it is everything of the volume as this replica knows it: the joiner may not have heard that
        // the volume has grown, and would compare no more than what it was.
        map.map(|map| map.regions.encode())
            .filter(|bytes| bytes.len() <= MAP_BYTES_MAX)
            .unwrap_or_else(|| self.everything())
    }

    pub fn todo(&self) -> Option<&RegionMap> {
        self.todo.as_ref()
    }

    pub fn todo_bytes(&self) -> u64 {
        self.todo().map_or(0, RegionMap::dirty_bytes)
    }

    /// These blocks are as the primary has them.
    pub fn note_done(&mut self, range: BlockRange) {
        if let Some(todo) = &mut self.todo {
            todo.clear(range);
        }
    }

    /// The to-do map, encoded. If it is too long for the journal, everything is to be compared from now on.
    pub fn todo_for_journal(&mut self) -> Vec<u8> {
        let encoded = self.todo().map(RegionMap::encode);
        encoded
            .filter(|map| map.len() <= MAP_BYTES_MAX)
            .unwrap_or_else(|| {
                self.mark_all_todo();
                self.everything()
            })
    }

    pub fn mark_all_todo(&mut self) {
        let todo = self.todo.get_or_insert_with(|| RegionMap::new(self.blocks));
        todo.mark_all();
    }

    /// Nothing is known of others any more, and everything is to be compared.
    pub fn forget(&mut self) {
        *self = Maps::new(self.blocks);
        self.mark_all_todo();
    }

    /// A rebase is replayed, with the to-do map that it ended in; none means everything.
    pub fn replay_rebase(&mut self, journalled: Option<&[u8]>) -> Result<(), String> {
        self.absent.clear();
        let todo = journalled
            .map(|map| RegionMap::decode(map, self.blocks))
            .transpose()
            .map_err(|error| error.to_string())?;
        // What was copied since the last checkpoint is off the journalled map, and not in the extents: what was to be done at
        // that checkpoint, or by an earlier join, is still to be done.
        let kept = self.todo.take();
        let kept = kept.filter(|_| !Mutation::ForgetWhatWasNotKept.is_on());
        let all = kept.unwrap_or_else(|| RegionMap::new(self.blocks));
        let all = self.todo.insert(all);
        match todo {
            Some(todo) => all.union(&todo),
            None => all.mark_all(),
        }
        Ok(())
    }

    /// What a change means for the maps.
    fn take_over(&mut self, change: &Change) {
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
            // Maps of others tell of the history that is given up.
            Change::Fallback { .. } => *self = Maps::new(self.blocks),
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
    pub fn everything(&self) -> Vec<u8> {
        let mut all = RegionMap::new(self.blocks);
        all.mark_all();
        all.encode()
    }
}

impl<R> Replica<R> {
    /// The encoded dirty map for a joiner that shares the records up to `common`.
    pub(super) fn dirty_map_for(&self, joiner: Option<&ReplicaId>, common: Option<Seq>) -> Vec<u8> {
        // The joiner may hold the only copy of the data.
        match self.awaits_gap_check()
            && self.store.slots_used() == 0
            && self.engine.log().end() == Seq::ZERO
        {
            true => RegionMap::new(self.blocks()).encode(),
            false => self.maps.for_joiner(joiner, common),
        }
    }

    /// What a change means for the maps and the digest. The same at run time and in recovery.
    pub(super) fn take_over(&mut self, change: &Change) {
        if let Change::Rebase { dirty, .. } = change {
            // The primary's, from its next request for a grant on.
            self.digest = None;
            self.grow_to(dirty.as_deref().and_then(RegionMap::blocks_of).unwrap_or(0));
        }
        if let Change::Fallback { history, end } = change {
            self.digest = None;
            self.fall_back(history, *end);
        }
        if *change == Change::Whole {
            self.judge_images_with_the_replica();
        }
        self.maps.take_over(change);
    }

    /// A rule was found broken: whoever brings this replica back compares it whole.
    pub(super) fn trust_nothing(&mut self) {
        self.maps.mark_all_todo();
        self.want_checkpoint();
    }
}
