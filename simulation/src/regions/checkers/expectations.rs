//! After a relocation, a failover or a restore, applications start on the volume. So its first read must show exactly what was promised:
//! all acknowledged writes, the chosen point, or the backup.
//!
//! A loss that the operator accepts afterwards cancels the promise. One that was accepted before does not.

use super::{Commit, Rule, Sight};
use crate::regions::content::{Content, ZEROES};
use crate::regions::world::{ENDS, World};
use isthmus_catalog::{Membership, Role};
use isthmus_engine::VolumeId;
use std::collections::BTreeMap;
use std::ops::Range;

/// A cluster's index, and a volume there.
type Key = (usize, VolumeId);

#[derive(Default)]
pub struct Expectations {
    /// Lacks the volumes whose content is unknown.
    volumes: BTreeMap<Key, Expectation>,
    /// Rises whenever a volume is changed from outside, which outdates the reads and writes under way.
    versions: BTreeMap<Key, u64>,
}

struct Expectation {
    /// The writes that each block may hold: several if some were not acknowledged.
    blocks: Vec<Vec<u64>>,
    /// The promise that the next read checks.
    promise: Option<(Rule, Sight)>,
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

    fn set(&mut self, key: Key, expectation: Option<Expectation>) {
        *self.versions.entry(key).or_default() += 1;
        self.volumes.remove(&key);
        self.volumes.extend(expectation.map(|it| (key, it)));
    }
}

impl Expectation {
    fn of(content: &[u64], promise: Option<(Rule, Sight)>) -> Expectation {
        let blocks = content.iter().map(|it| vec![*it]).collect();
        Expectation { blocks, promise }
    }
}

impl World {
    /// An application has read the volume that [`Expectations::wants_read`] named.
    pub fn check_first_read(&mut self, key: Key, version: u64, found: Content) {
        let expectations = &mut self.checkers.expectations;
        // A disk that was rolled back loses writes at a time that the catalog does not show.
        if expectations.versions[&key] != version
            || self.ends[key.0].cluster.scenario().has_rollbacks()
        {
            return;
        }
        let before = expectations
            .volumes
            .insert(key, Expectation::of(&found, None));
        let Some(Expectation {
            blocks,
            promise: Some((rule, sight)),
        }) = before
        else {
            return;
        };
        self.saw(sight);
        let allowed = |block: usize| blocks.get(block).map_or(&[ZEROES][..], Vec::as_slice);
        let held = |block: usize| found.get(block).copied().unwrap_or(ZEROES);
        if let Some(block) =
            (0..found.len().max(blocks.len())).find(|it| !allowed(*it).contains(&held(*it)))
        {
            let (end, volume, held, allowed) = (ENDS[key.0], key.1, held(block), allowed(block));
            self.violate(
                rule,
                format!("{end}: block {block} of {volume} has write {held} instead of {allowed:?}"),
            );
        }
    }

    pub(super) fn follow_expectations(&mut self, commit: Commit<'_>) {
        for (id, old) in &commit.before.volumes {
            let goes_on = commit.after.volumes.get(id).is_some_and(|new| {
                new.restore.is_none()
                    && new.loss == old.loss
                    && !new.in_sync.is_disjoint(&old.in_sync)
            });
            if !goes_on || commit.is_forced() {
                self.checkers.expectations.set((commit.end, *id), None);
            }
        }
        let Some([before, after]) = commit.protections() else {
            return;
        };
        let is_handed_over = (after.heard.as_ref()).is_some_and(|it| {
            matches!(it.standing.role, Role::HandedOver { .. })
                && it.standing.direction == after.standing.direction
        });
        if (before.standing.role, after.standing.role) == (Role::Receiver, Role::Source)
            && is_handed_over
        {
            after
                .volumes(Membership::Current)
                .for_each(|it| self.expect_relocated(commit, it));
        }
    }

    fn expect_relocated(&mut self, Commit { end, after, .. }: Commit<'_>, volume: VolumeId) {
        let (copy, theirs) = (&after.volumes[&volume], self.catalog(1 - end).clone());
        let Some((id, original)) = theirs
            .volumes
            .named(&copy.name)
            .filter(|it| it.1.is_standby)
        else {
            return;
        };
        let expectations = &mut self.checkers.expectations;
        let expectation = expectations
            .volumes
            .get(&(1 - end, id))
            .map(|it| Expectation {
                blocks: it.blocks.clone(),
                promise: Some((Rule::RelocationContent, Sight::Relocation)),
            });
        expectations.set((end, volume), expectation);
        let policies = [copy, original].map(|it| it.policy.on_peer_loss);
        if policies[0] != policies[1] {
            let (name, [found, wanted]) = (&copy.name, policies);
            self.violate(
                Rule::RelocationPolicy,
                format!(
                    "{}: {name} has the policy {found:?} instead of {wanted:?}",
                    ENDS[end]
                ),
            );
        }
    }
}
