//! Asks a node about the snapshots that its replicas hold, and answers. This is apart from what a node says about itself, so that fences
//! and status take no longer with many snapshots.

use crate::node::Node;
use crate::seams::Service;
use bytes::Bytes;
use isthmus_advice::snapshots::held::HeldImage;
use isthmus_api::ChangedRange;
use isthmus_engine::{BLOCK_BYTES, NodeId, SnapshotId, VolumeId};
use isthmus_host::{Changed, ImageRequest, Outcome};
use isthmus_runtime::{Instant, timeout};
use serde::{Deserialize, Serialize};
use std::time::Duration;

const HELD_WITHIN: Duration = Duration::from_secs(1);
const CHANGES_WITHIN: Duration = Duration::from_secs(3);
/// A page of changes ends after this time, or with so many ranges: about 500 KB.
const PAGE_TIME: Duration = Duration::from_millis(500);
const PAGE_RANGES: usize = 10_000;
/// The size of a restore is counted for this long at most.
const COUNT_TIME: Duration = Duration::from_secs(2);

/// What a node is asked about snapshots.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ImageQuestion {
    /// Which images its replicas of these volumes hold.
    Held(Vec<VolumeId>),
    /// One page of what differs between two of them.
    Changes {
        /// Of which volume.
        volume: VolumeId,
        /// The newer one.
        to: SnapshotId,
        /// The older one; none for all data.
        from: Option<SnapshotId>,
        /// Where the page begins, in bytes.
        offset: u64,
    },
    /// How much data a restore to this snapshot would write. Version 0.2 does not answer it.
    RestoreBytes {
        /// Of which volume.
        volume: VolumeId,
        /// The snapshot.
        to: SnapshotId,
    },
}

impl ImageQuestion {
    /// Images that one question should be about at most: less than 1 MB of answer.
    pub const IMAGES_MAX: usize = 8192;
}

/// What it answers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ImageAnswer {
    /// The images.
    Held(Vec<HeldImage>),
    /// The page.
    Changes {
        /// What differs.
        ranges: Vec<ChangedRange>,
        /// Where the next page begins; none behind the last.
        next: Option<u64>,
    },
    /// The bytes; only those that were counted in time, if the difference is very large.
    RestoreBytes(u64),
    /// Why it can't say.
    Unable(String),
}

/// Asks a node, which may be this one.
pub async fn ask(own: &Node, node: NodeId, question: ImageQuestion) -> Option<ImageAnswer> {
    if node == own.id {
        return run(own, question).await;
    }
    let request = serde_json::to_vec(&question).ok()?.into();
    let answer = own
        .sessions
        .call(node, Service::Images, request, within(&question));
    serde_json::from_slice(&answer.await.ok()?).ok()
}

/// Answers a peer; none where the question makes no sense, or the answer is not known in time.
pub async fn answer(own: &Node, request: &[u8]) -> Option<Bytes> {
    let answer = run(own, serde_json::from_slice(request).ok()?).await?;
    serde_json::to_vec(&answer).ok().map(Bytes::from)
}

fn within(question: &ImageQuestion) -> Duration {
    match question {
        ImageQuestion::Held(_) => HELD_WITHIN,
        ImageQuestion::Changes { .. } | ImageQuestion::RestoreBytes { .. } => CHANGES_WITHIN,
    }
}

async fn run(own: &Node, question: ImageQuestion) -> Option<ImageAnswer> {
    let limit = within(&question);
    let answering = async {
        match question {
            ImageQuestion::Held(volumes) if volumes.len() > ImageQuestion::IMAGES_MAX => None,
            // Idle replicas list their images from memory, also when the disk is gone (I20).
            ImageQuestion::Held(_) if own.machine.disk_problem().is_some() => None,
            ImageQuestion::Held(volumes) => Some(held(own, volumes).await),
            ImageQuestion::Changes {
                volume,
                to,
                from,
                offset,
            } => Some(changes(own, volume, (from, to), offset).await),
            ImageQuestion::RestoreBytes { volume, to } => {
                let counted = restore_bytes(own, (volume, to)).await;
                Some(counted.map_or_else(ImageAnswer::Unable, ImageAnswer::RestoreBytes))
            }
        }
    };
    timeout(limit, answering).await.ok()?
}

async fn held(own: &Node, volumes: Vec<VolumeId>) -> ImageAnswer {
    let images = own.volumes.images(volumes).await.into_iter();
    let images = images.map(|(volume, image)| HeldImage {
        volume,
        snapshot: image.snapshot,
        is_whole: image.is_whole,
        sizes: image.sizes.map(|it| (it.used_bytes, it.exclusive_bytes)),
        bad_offset: image.bad_block.map(|it| it * BLOCK_BYTES),
    });
    ImageAnswer::Held(images.collect())
}

async fn changes(
    own: &Node,
    volume: VolumeId,
    (since, to): (Option<SnapshotId>, SnapshotId),
    mut offset: u64,
) -> ImageAnswer {
    let (begun, mut ranges) = (Instant::now(), Vec::new());
    loop {
        let request = ImageRequest::Changes { since, offset };
        let (changes, next) = match page(own, (volume, to), request).await {
            Ok(page) => page,
            Err(why) => return ImageAnswer::Unable(why),
        };
        for change in changes {
            if ranges.len() == PAGE_RANGES {
                let next = Some(change.offset);
                return ImageAnswer::Changes { ranges, next };
            }
            let range = ChangedRange {
                offset: change.offset,
                length: change.length,
                zero: change.is_zero,
            };
            range.append_to(&mut ranges);
        }
        match next {
            Some(next) if begun.elapsed() < PAGE_TIME => offset = next,
            next => return ImageAnswer::Changes { ranges, next },
        }
    }
}

/// The snapshot's data in the ranges that have changed since.
async fn restore_bytes(own: &Node, image: (VolumeId, SnapshotId)) -> Result<u64, String> {
    let (begun, mut bytes, mut next) = (Instant::now(), 0, Some(0));
    while let Some(offset) = next.filter(|_| begun.elapsed() < COUNT_TIME) {
        let changed;
        (changed, next) = page(own, image, ImageRequest::LaterChanges { offset }).await?;
        let Some(&Changed { offset, .. }) = changed.first() else {
            continue;
        };
        let all_data = ImageRequest::Changes {
            since: None,
            offset,
        };
        let (data, more) = page(own, image, all_data).await?;
        bytes += overlap(&changed, &data);
        next = next.into_iter().chain(more).min();
    }
    Ok(bytes)
}

async fn page(
    own: &Node,
    (volume, snapshot): (VolumeId, SnapshotId),
    request: ImageRequest,
) -> Result<(Vec<Changed>, Option<u64>), String> {
    match own.volumes.ask_image(volume, snapshot, request).await {
        Outcome::Changes { changes, next } => Ok((changes, next)),
        Outcome::Failed(error) => Err(error.to_string()),
        _ => Err("unexpected response from the host".to_owned()),
    }
}

/// The bytes that two ascending lists of ranges have in common.
fn overlap(mut one: &[Changed], mut other: &[Changed]) -> u64 {
    let (end, mut bytes) = (|it: &Changed| it.offset + it.length, 0);
    while let ([first, rest @ ..], [second, others @ ..]) = (one, other) {
        bytes += (end(first).min(end(second))).saturating_sub(first.offset.max(second.offset));
        match end(first) <= end(second) {
            true => one = rest,
            false => other = others,
        }
    }
    bytes
}
