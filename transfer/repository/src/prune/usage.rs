//! Finds the blobs that snapshots need, and chooses the packs to rewrite.

use crate::error::Error;
use crate::id::Id;
use crate::index::{Index, PackState, Place};
use crate::meter::Meter;
use crate::pack::Kind;
use crate::receipts::Absent;
use crate::repository::Repository;
use crate::roster::{self, Expected};
use crate::snapshot;
use crate::strays::StrayList;
use crate::task::blocking;
use crate::tree::reader::{self, Walk};
use serde::de::IgnoredAny;
use std::collections::{BTreeSet, HashSet};
use std::mem::take;
use std::sync::Arc;

/// Packs are rewritten until at most this share of the repository is unused, as in restic.
const UNUSED_PERCENT_MAX: u64 = 5;
/// A pack is rewritten in memory.
pub(super) const REPACKED_BYTES_MAX: u64 = 64 << 20;
/// The lists of their blobs are held in memory.
const DAMAGED_PACKS_MAX: usize = 1024;
/// A blob's entry in its pack's header, and the rest of that header.
pub(super) const ENTRY_BYTES: u64 = 41;
const HEADER_BYTES: u64 = 36;

/// The backups whose trees a walk reads.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Roots {
    Present,
    /// `restic prune` may have taken any part of these.
    Missing,
    /// Version 0.3 may have deleted these, and pruned a part of them. So a blob that the index lacks postpones nothing.
    Orphans,
}

pub(super) struct Usage {
    /// A bit for each place.
    places: Vec<u64>,
    /// For each pack.
    pub used_bytes: Vec<u64>,
    /// Pairs of packs: the first has the chosen copy of a blob, and the second a spare one.
    pub spares: BTreeSet<(u32, u32)>,
    /// The backups that are missing, and whose data counts as used.
    pub spared_backups: u64,
    /// Whether a missing backup's tree or roster is missing or unreadable, so that any blob may be used.
    pub is_uncertain: bool,
    /// The strays with unused data that count as fully used.
    pub held: HashSet<Id>,
    /// The paths of the lists of strays that hold nothing.
    pub needless_lists: Vec<String>,
    pub expected: Expected,
}

impl Usage {
    pub async fn survey(
        repository: &Repository,
        index: &Arc<Index>,
        now_ms: i64,
        meter: &Meter,
    ) -> Result<Self, Error> {
        let mut usage = Self {
            places: vec![0; index.place_count().div_ceil(64)],
            used_bytes: vec![0; index.packs.len()],
            spares: BTreeSet::new(),
            spared_backups: 0,
            is_uncertain: false,
            held: HashSet::new(),
            needless_lists: Vec::new(),
            expected: Expected::default(),
        };
        let (mut walk, present) = (
            Walk::default(),
            repository.store.list_ids(snapshot::FOLDER).await?,
        );
        let mut roots = BTreeSet::new();
        for &id in &present {
            // Nobody may remove a snapshot under our lock, and `restic tag` would have written another.
            let file = repository.read_snapshot::<IgnoredAny>(id).await?;
            roots.insert(file.ok_or(Error::LockLost)?.tree);
            meter.tick();
        }
        walk.add(&Vec::from_iter(roots.iter().copied()))?;
        usage = usage
            .walk(repository, index, &mut walk, Roots::Present, meter)
            .await?;
        let backups = repository.read_backups("").await?.0;
        usage.expected = repository
            .expected_backups(index, &backups, Vec::from_iter(roots.clone()))
            .await?;
        drop(backups);
        if !index.reader.bad_packs().is_empty() {
            index.report_damage(repository, meter).await?;
        }
        let expected = &mut usage.expected;
        let absent = repository
            .absent_backups(index, &present, take(&mut walk), expected, now_ms, meter)
            .await?;
        let (orphans, mut others): (Vec<_>, Vec<_>) =
            absent.into_iter().partition(|it| it.is_orphan);
        others.retain(|it| roots.insert(it.tree));
        for (group, kind) in [(orphans, Roots::Orphans), (others, Roots::Missing)] {
            for Absent { tree, .. } in group {
                usage.spared_backups +=
                    u64::from(index.places(tree, Kind::Tree)?.iter().any(Place::exists));
                walk.add(&[tree])?;
            }
            usage = usage
                .walk(repository, index, &mut take(&mut walk), kind, meter)
                .await?;
        }
        usage.hold(index, repository.list_strays(index).await?, now_ms);
        Ok(usage)
    }

    fn hold(&mut self, index: &Index, lists: Vec<StrayList>, now_ms: i64) {
        let packs = index.packs.iter().zip(&self.used_bytes);
        let has_unused = |(pack, used): (&PackState, &u64)| {
            (pack.is_sound && pack.bytes > Some(used + HEADER_BYTES)).then_some(pack.id)
        };
        let headless = index.headless.iter().map(|it| it.id);
        let at_risk = HashSet::<Id>::from_iter(packs.filter_map(has_unused).chain(headless));
        for mut list in lists {
            list.packs.retain(|it| at_risk.contains(it));
            match list.packs.is_empty() || list.has_expired(now_ms) {
                true => self.needless_lists.push(list.path()),
                false => self.held.extend(list.packs),
            }
        }
        for (pack, used) in index.packs.iter().zip(&mut self.used_bytes) {
            if self.held.contains(&pack.id) {
                *used = pack.bytes.unwrap_or(0);
            }
        }
    }

    pub fn has(&self, place: &Place) -> bool {
        self.places[place.number / 64] >> (place.number % 64) & 1 == 1
    }

    /// The numbers of the packs to rewrite.
    pub fn sparse_packs(&self, index: &Index) -> BTreeSet<u32> {
        let sizes = index
            .packs
            .iter()
            .zip(&self.used_bytes)
            .zip(0..)
            .filter_map(|((pack, &used), number)| {
                let bytes = pack
                    .bytes
                    .filter(|it| pack.is_sound && used > 0 && *it <= REPACKED_BYTES_MAX)?;
                Some((
                    used * 1000 / bytes.max(1),
                    bytes.saturating_sub(used + HEADER_BYTES),
                    number,
                ))
            });
        let mut sizes = Vec::from_iter(sizes);
        sizes.sort_unstable();
        let allowed = self.used_bytes.iter().sum::<u64>() / 100 * UNUSED_PERCENT_MAX;
        let mut excess = sizes
            .iter()
            .map(|it| it.1)
            .sum::<u64>()
            .saturating_sub(allowed);
        // A damaged pack can go once its used blobs are saved.
        let damaged =
            index
                .packs
                .iter()
                .zip(&self.used_bytes)
                .zip(0..)
                .filter(|((pack, used), _)| {
                    !pack.is_sound
                        && **used > 0
                        && pack.bytes.is_some_and(|it| it <= REPACKED_BYTES_MAX)
                });
        let mut chosen = BTreeSet::from_iter(damaged.map(|it| it.1).take(DAMAGED_PACKS_MAX));
        for (_, unused, number) in sizes {
            if excess > 0 && unused > 0 {
                chosen.insert(number);
                excess = excess.saturating_sub(unused);
            }
        }
        chosen
    }

    async fn walk(
        mut self,
        repository: &Repository,
        index: &Arc<Index>,
        walk: &mut Walk,
        kind: Roots,
        meter: &Meter,
    ) -> Result<Self, Error> {
        while let Some(id) = walk.pop() {
            let tree = match reader::read(repository, index, id, meter).await {
                Err(Error::Unreadable { .. }) if kind != Roots::Present => {
                    self.is_uncertain |=
                        kind == Roots::Missing || !index.places(id, Kind::Tree)?.is_empty();
                    continue;
                }
                tree => tree?,
            };
            if kind != Roots::Present
                && let Some(roster) = roster::id_in(&tree)?
                && !repository.can_read_roster(index, roster).await?
            {
                self.is_uncertain |=
                    kind == Roots::Missing || !index.places(roster, Kind::Data)?.is_empty();
            }
            let index = index.clone();
            walk.add(&tree.subtrees)?;
            let marked = blocking(move || {
                self.add(&index.places(id, Kind::Tree)?);
                let mut previous = None;
                for item in tree.content.iter_from(0) {
                    let (_, id) = item?;
                    if previous.replace(id) != Some(id)
                        && !self.add(&index.places(id, Kind::Data)?)
                        && kind == Roots::Present
                    {
                        return Err(Error::unreadable(
                            format!("blob {id:.8}"),
                            "a snapshot needs it, but no pack has it",
                        ));
                    }
                }
                Ok(self)
            });
            self = marked.await?;
        }
        Ok(self)
    }

    /// Keeps a blob's best copy, or all of them if none is sound. Returns whether it has any.
    fn add(&mut self, places: &[Place]) -> bool {
        let Some(best) = places.first() else {
            return false;
        };
        for place in places {
            if best.pack.is_sound && place.number != best.number {
                self.spares.insert((best.pack_number, place.pack_number));
            } else if !self.has(place) {
                self.places[place.number / 64] |= 1 << (place.number % 64);
                self.used_bytes[place.pack_number as usize] +=
                    u64::from(place.blob.length) + ENTRY_BYTES;
            }
        }
        true
    }
}
