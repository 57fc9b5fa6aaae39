//! Asks the replicas about each point, and commits the flaws that have come or gone (I20).

use super::turn;
use crate::commit::Patience;
use crate::images::{self, ImageAnswer, ImageQuestion};
use crate::node::Node;
use crate::transfers::reading::ImageReader;
use futures_util::future::join_all;
use isthmus_advice::snapshots::held::Holdings;
use isthmus_catalog::{
    Catalog, Cause, Command, FarCommand, Flaw, Level, PointRecord, ProtectionCommand,
    ProtectionRecord,
};
use isthmus_engine::{BLOCK_BYTES, NodeId, SnapshotId, VolumeId};
use isthmus_runtime::{Instant, now_ms, sleep, timeout};
use isthmus_transfer::{Image, VolumeError};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Between two rounds. Each image adds to it, so that the cost stays the same with many.
const PERIOD: Duration = Duration::from_secs(1);
const PERIOD_PER_IMAGE: Duration = Duration::from_millis(1);
/// A hand-over may wait for an unchecked point, so that starts a round, but not sooner than this after the last.
const PAUSE_MIN: Duration = Duration::from_millis(100);
/// A restart takes less, and must not make points unusable.
const UNCONFIRMED_AFTER: Duration = Duration::from_secs(10);
/// Each read of a bad block is logged, so the result is kept for this long.
const PROBES_KEPT: Duration = Duration::from_secs(600);

/// A block that is read in a point. The epoch changes when a replica returns, which may have a good copy.
type Probe = (SnapshotId, VolumeId, u64, isthmus_engine::Epoch);

struct Inspector<'a> {
    own: &'a Arc<Node>,
    /// Since when no replica has confirmed each of these images.
    unconfirmed: BTreeMap<(SnapshotId, VolumeId), Instant>,
    /// Whether each block was bad, and when.
    probes: BTreeMap<Probe, (bool, Instant)>,
}

/// Runs until it is dropped.
pub async fn run(own: &Arc<Node>) {
    let mut inspector = Inspector {
        own,
        unconfirmed: BTreeMap::new(),
        probes: BTreeMap::new(),
    };
    loop {
        let catalog = own.kvdb.catalog();
        if catalog.level < Level::FOURTH || !turn::is_own(own) {
            inspector.unconfirmed.clear();
            sleep(PERIOD).await;
            continue;
        }
        let images = inspector.inspect_all(&catalog).await;
        sleep(PAUSE_MIN).await;
        let _ = timeout(PERIOD + PERIOD_PER_IMAGE * images, until_unchecked(own)).await;
    }
}

/// The images that the in-sync replicas of these volumes report.
pub async fn holdings(own: &Node, catalog: &Catalog, volumes: BTreeSet<VolumeId>) -> Holdings {
    let mut questions = BTreeMap::<NodeId, Vec<VolumeId>>::new();
    for &id in &volumes {
        members(catalog, id).for_each(|node| questions.entry(node).or_default().push(id));
    }
    let images_max = volumes
        .iter()
        .map(|it| catalog.snapshots.image_count(*it))
        .max()
        .unwrap_or(0);
    let asked = questions.into_iter().map(|(node, volumes)| async move {
        let mut held = Vec::new();
        for some in volumes.chunks((ImageQuestion::IMAGES_MAX / (images_max + 1)).max(1)) {
            match images::ask(own, node, ImageQuestion::Held(some.to_vec())).await? {
                ImageAnswer::Held(more) => held.extend(more),
                _ => return None,
            }
        }
        Some((node, held))
    });
    join_all(Vec::from_iter(asked))
        .await
        .into_iter()
        .flatten()
        .collect()
}

/// The offsets of the bad blocks that were met in any image of the volume. Its other images may share them.
pub fn suspects(record: &ProtectionRecord, holdings: &Holdings, volume: VolumeId) -> BTreeSet<u64> {
    let known = record
        .details
        .flaws
        .values()
        .filter_map(|flaw| match *flaw {
            Flaw::Damaged(id, offset) if id == volume => Some(offset),
            _ => None,
        });
    known
        .chain(holdings.bad_blocks(volume).map(|it| it.1))
        .collect()
}

/// Whether the image has a bad block at this offset.
///
/// # Errors
/// No replica can tell now.
pub async fn is_bad(image: &ImageReader, offset: u64) -> Result<bool, VolumeError> {
    if offset >= image.bytes() {
        return Ok(false);
    }
    match image.read(offset, BLOCK_BYTES).await {
        Err(VolumeError::Failed(_)) => Ok(true),
        result => result.map(|_| false),
    }
}

impl Inspector<'_> {
    /// Returns the number of images.
    async fn inspect_all(&mut self, catalog: &Catalog) -> u32 {
        let volumes = BTreeSet::from_iter(
            catalog
                .far
                .protections
                .values()
                .flat_map(|it| it.members.keys().copied()),
        );
        let (holdings, mut images) = (holdings(self.own, catalog, volumes).await, 0);
        self.unconfirmed
            .retain(|it, _| catalog.snapshots.contains_key(&it.0));
        self.probes.retain(|_, it| it.1.elapsed() < PROBES_KEPT);
        for (name, record) in &catalog.far.protections {
            let suspects = BTreeMap::from_iter(
                record
                    .members
                    .keys()
                    .map(|id| (*id, suspects(record, &holdings, *id))),
            );
            let mut flaws = BTreeMap::new();
            for point in Vec::from_iter(catalog.points(record)) {
                let (known, mut worst) = (record.flaw(point), None);
                // Deleting the volume that a point has lost does not make the point complete.
                if matches!(known, Some(Flaw::Missing(id)) if !record.members.contains_key(&id)) {
                    continue;
                }
                for volume in catalog.volumes_of_point(record, point) {
                    let found = self.inspect(
                        catalog,
                        (&holdings, &suspects[&volume]),
                        (point, volume),
                        known,
                    );
                    worst = worst.max(found.await);
                    images += 1;
                }
                if worst != known {
                    flaws.insert(point.snapshot, worst);
                }
            }
            if !flaws.is_empty() {
                let rewinds = record.details.rewinds;
                let command = FarCommand::Protection(
                    name.clone(),
                    ProtectionCommand::Inspected { rewinds, flaws },
                );
                let cause = Cause {
                    who: self.own.name.clone(),
                    why: "the replicas' reports".to_owned(),
                    at_ms: now_ms(),
                };
                // The next round repeats it.
                let _ = self
                    .own
                    .commit(cause, Command::Far(Box::new(command)), Patience::Brief)
                    .await;
            }
        }
        images
    }

    /// The flaw of one volume's part of a point. Without evidence, the `known` one stays.
    async fn inspect(
        &mut self,
        catalog: &Catalog,
        (holdings, suspects): (&Holdings, &BTreeSet<u64>),
        (PointRecord { snapshot, .. }, volume): (PointRecord, VolumeId),
        known: Option<Flaw>,
    ) -> Option<Flaw> {
        if catalog.is_stranded_copy(volume) {
            return Some(Flaw::Missing(volume));
        }
        let nodes = Vec::from_iter(members(catalog, volume));
        let is_held = nodes
            .iter()
            .any(|it| holdings.whole(*it, volume, snapshot).is_some());
        if is_held
            && let Ok(flaw) = self
                .find_damage(catalog, (holdings, suspects), (snapshot, volume))
                .await
        {
            self.unconfirmed.remove(&(snapshot, volume));
            return flaw;
        }
        let since = *self
            .unconfirmed
            .entry((snapshot, volume))
            .or_insert_with(Instant::now);
        let is_late = since.elapsed() >= UNCONFIRMED_AFTER;
        let all_lack =
            !nodes.is_empty() && nodes.iter().all(|it| holdings.lacks(*it, volume, snapshot));
        // A replica that is not open yet lists no image at all, and one that is behind lacks the newest.
        let are_open = nodes
            .iter()
            .all(|it| holdings.of(*it, volume).next().is_some());
        match (
            all_lack
                && ((known == Some(Flaw::Unchecked) && since.elapsed() >= PERIOD)
                    || (is_late && are_open)),
            is_late,
        ) {
            (true, _) => Some(Flaw::Missing(volume)),
            (false, true) => known.max(Some(Flaw::Unconfirmed(volume))),
            (false, false) => known,
        }
    }

    async fn find_damage(
        &mut self,
        catalog: &Catalog,
        (holdings, suspects): (&Holdings, &BTreeSet<u64>),
        (snapshot, volume): (SnapshotId, VolumeId),
    ) -> Result<Option<Flaw>, VolumeError> {
        for &offset in suspects {
            let probe = (snapshot, volume, offset, catalog.volumes[&volume].epoch);
            // A block that was good has gone bad if a replica names it.
            let is_named = holdings
                .bad_blocks(volume)
                .any(|it| it == (snapshot, offset));
            if self.probes.get(&probe).is_none_or(|it| is_named && !it.0) {
                let image = ImageReader::of(self.own, volume, snapshot).without_absent_replicas();
                let found = is_bad(&image, offset).await?;
                self.probes.insert(probe, (found, Instant::now()));
            }
            if self.probes[&probe].0 {
                return Ok(Some(Flaw::Damaged(volume, offset)));
            }
        }
        Ok(None)
    }
}

/// The nodes of the volume's in-sync replicas; none while its set does not count.
fn members(catalog: &Catalog, id: VolumeId) -> impl Iterator<Item = NodeId> {
    let volume = catalog
        .volumes
        .get(&id)
        .filter(|_| !catalog.is_unproven(id));
    volume
        .into_iter()
        .flat_map(|it| &it.in_sync)
        .map(|it| it.node)
}

async fn until_unchecked(own: &Node) {
    let has_one =
        |it: &ProtectionRecord| it.details.flaws.values().any(|it| *it == Flaw::Unchecked);
    let mut catalog = own.kvdb.catalog();
    while !catalog.far.protections.values().any(has_one)
        && let Some(newer) = own.kvdb.changed(&catalog).await
    {
        catalog = newer;
    }
}
