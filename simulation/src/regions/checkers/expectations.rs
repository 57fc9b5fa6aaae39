//! After a relocation, a failover, a restore or an import, applications start on the volume. So its first reads must show exactly what was
//! promised: all acknowledged writes, the chosen point, the backup, or the earlier content if the job was undone.
//!
//! A loss that the operator accepts afterwards cancels the promise. One that was accepted before does not.

use super::{Commit, Rule, Sight};
use crate::regions::content::{Content, ZEROES};
use crate::regions::world::{ENDS, World};
use isthmus_engine::VolumeId;
use std::collections::BTreeMap;
use std::ops::Range;

/// A promise is checked by so many reads, because a stale worker's writes may arrive after the first.
const READS: u8 = 4;

/// A cluster's index, and a volume there.
pub type Key = (usize, VolumeId);

#[derive(Default)]
pub struct Expectations {
    /// Lacks the volumes whose content is unknown.
    volumes: BTreeMap<Key, Expectation>,
    /// Rises whenever a volume is changed from outside, which outdates the reads and writes under way.
    versions: BTreeMap<Key, u64>,
}

#[derive(Clone)]
pub struct Expectation {
    /// The writes that each block may hold: several if some were not acknowledged.
    blocks: Vec<Vec<u64>>,
    /// The promise that the next reads check.
    promise: Option<(Rule, Sight)>,
    reads: u8,
}

impl Expectations {
    /// The volume's version, if it is to be read.
    pub fn wants_read(&mut self, key: Key) -> Option<u64> {
        let wanted = self.volumes.get(&key).is_none_or(|it| it.promise.is_some());
        wanted.then(|| *self.versions.entry(key).or_default())
    }

    /// A write is sent. Returns the volume's version.
    pub fn may_hold(&mut self, key: Key, blocks: Range<usize>, write: u64) -> u64 {
        if let Some(it) = self.volumes.get_mut(&key) {
            it.blocks
                .resize(it.blocks.len().max(blocks.end), vec![ZEROES]);
            it.blocks[blocks].iter_mut().for_each(|it| it.push(write));
        }
        *self.versions.entry(key).or_default()
    }

    /// It is acknowledged.
    pub fn holds(&mut self, key: Key, version: u64, blocks: Range<usize>, write: u64) {
        if let Some(it) = self
            .volumes
            .get_mut(&key)
            .filter(|_| self.versions[&key] == version)
        {
            it.blocks[blocks].fill(vec![write]);
        }
    }

    pub fn forget_all(&mut self, end: usize) {
        for key in Vec::from_iter(self.versions.keys().copied().filter(|it| it.0 == end)) {
            self.set(key, None);
        }
    }

    /// The volume must now have this content.
    pub(super) fn promise(&mut self, key: Key, content: Option<&Content>, promise: (Rule, Sight)) {
        self.set(key, content.map(|it| Expectation::of(it, Some(promise))));
    }

    /// The volume `to` must now hold the writes that `from` has taken.
    pub(super) fn carry_over(&mut self, from: Key, to: Key, promise: (Rule, Sight)) {
        let known = self.volumes.get(&from).cloned();
        self.set(
            to,
            known.map(|it| Expectation {
                promise: Some(promise),
                reads: 0,
                ..it
            }),
        );
    }

    fn set(&mut self, key: Key, expectation: Option<Expectation>) {
        *self.versions.entry(key).or_default() += 1;
        self.volumes.remove(&key);
        self.volumes.extend(expectation.map(|it| (key, it)));
    }
}

impl Expectation {
    fn of(content: &[u64], promise: Option<(Rule, Sight)>) -> Expectation {
        let blocks = content.iter().map(|it| vec![*it]).collect();
        Expectation {
            blocks,
            promise,
            reads: 0,
        }
    }

    /// Describes the first block that holds none of its allowed writes.
    pub fn difference(&self, found: &[u64]) -> Option<String> {
        (0..found.len().max(self.blocks.len())).find_map(|block| {
            let allowed = self.blocks.get(block).map_or(&[ZEROES][..], Vec::as_slice);
            let held = found.get(block).copied().unwrap_or(ZEROES);
            (!allowed.contains(&held))
                .then(|| format!("block {block} has write {held} instead of {allowed:?}"))
        })
    }
}

impl World {
    /// An application has read the volume that [`Expectations::wants_read`] named.
    pub fn check_read(&mut self, key: Key, version: u64, found: &[u64]) {
        let expectations = &mut self.checkers.expectations;
        if expectations.versions[&key] != version {
            return;
        }
        // A disk that was rolled back loses writes at a time that the catalog does not show.
        if self.ends[key.0].cluster.scenario().has_rollbacks() {
            return expectations.set(key, None);
        }
        let expected = expectations
            .volumes
            .entry(key)
            .or_insert_with(|| Expectation::of(found, None));
        let Some((rule, sight)) = expected.promise else {
            return;
        };
        expected.reads += 1;
        expected.promise.take_if(|_| expected.reads == READS);
        if let Some(difference) = expected.difference(found) {
            expectations.set(key, None);
            self.violate(rule, format!("{}: {}: {difference}", ENDS[key.0], key.1));
        }
        self.saw(sight);
    }

    pub(super) fn follow_expectations(&mut self, commit: Commit<'_>) {
        let Commit { end, before, after } = commit;
        for (&id, old) in &before.volumes {
            let (key, expectations) = ((end, id), &mut self.checkers.expectations);
            let new = after.volumes.get(&id).filter(|new| {
                new.loss == old.loss
                    && !new.in_sync.is_disjoint(&old.in_sync)
                    && !new.is_half_restored()
                    && !commit.is_forced()
            });
            let Some(new) = new else {
                expectations.set(key, None);
                continue;
            };
            // The next restore may begin in the commit that ends the last one.
            if old
                .restore
                .is_none_or(|old| new.restore.is_some_and(|it| it.before == old.before))
            {
                continue;
            }
            let has_succeeded = before
                .jobs
                .restore_of(id)
                .and_then(|it| commit.has_succeeded(it.0));
            if has_succeeded == Some(false) {
                expectations.carry_over(key, key, (Rule::UndoContent, Sight::Undo));
                continue;
            }
            let replaced = expectations.volumes.remove(&key);
            expectations.set(key, None);
            if let Some(replaced) = replaced.filter(|_| old.is_standby && has_succeeded.is_some()) {
                self.check_own_writes(after, key, replaced);
            }
        }
    }
}
