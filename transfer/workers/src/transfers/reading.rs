//! Reads a snapshot for a job: from this node's replica if it has the image, else from another one.

use super::calls::{self, Failure, Question};
use crate::images::{self, ImageAnswer, ImageQuestion};
use crate::node::Node;
use bytes::Bytes;
use futures_util::future::try_join_all;
use isthmus_advice::streams::image_bytes;
use isthmus_catalog::{Catalog, IntakeVolume};
use isthmus_engine::{DomainId, NodeId, SnapshotId, VolumeId};
use isthmus_mutation::Mutation;
use isthmus_runtime::{Instant, spawn, timeout};
use isthmus_transfer::{Change, Changes, Image, VolumeError};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How long one replica may take for one piece.
const PIECE_WITHIN: Duration = Duration::from_secs(10);
/// A replica that has failed is tried last for this long, or for ten times the time that the failure took.
const AVOID_MIN: Duration = Duration::from_secs(2);

/// See `Node::reads`.
const PERMIT_BYTES: u64 = 256 << 10;

/// One volume's image. It is named by ids, so the volume may be deleted.
pub struct ImageReader {
    own: Arc<Node>,
    volume: VolumeId,
    snapshot: SnapshotId,
    bytes: u64,
    avoided_until: Mutex<BTreeMap<NodeId, Instant>>,
    waits_for_absent: bool,
    /// If set, only the in-sync replicas at this site are asked.
    site: Option<DomainId>,
}

impl ImageReader {
    /// A reader of an image of `bytes` bytes. The caller holds the snapshot.
    pub fn new(own: Arc<Node>, volume: VolumeId, snapshot: SnapshotId, bytes: u64) -> ImageReader {
        let avoided_until = Mutex::default();
        ImageReader {
            own,
            volume,
            snapshot,
            bytes,
            avoided_until,
            waits_for_absent: true,
            site: None,
        }
    }

    /// The same for an image whose size this node's catalog has.
    pub fn of(own: &Arc<Node>, volume: VolumeId, snapshot: SnapshotId) -> ImageReader {
        let bytes = image_bytes(&own.kvdb.catalog(), snapshot, volume);
        ImageReader::new(Arc::clone(own), volume, snapshot, bytes)
    }

    /// A volume's content before its running intake. The worker writes only the differences from that.
    ///
    /// # Errors
    /// The volume was deleted, or may be older than that content since an accepted loss.
    pub fn before_intake(
        own: &Arc<Node>,
        catalog: &Catalog,
        id: VolumeId,
        part: &IntakeVolume,
    ) -> Result<ImageReader, VolumeError> {
        let found = catalog
            .volumes
            .get(&id)
            .and_then(|it| Some((it, it.restore?.before)));
        let (volume, before) = found
            .ok_or_else(|| VolumeError::Failed("a volume was deleted meanwhile".to_owned()))?;
        let is_in_doubt = catalog.may_differ_from_before(id);
        if is_in_doubt && !part.is_new && !Mutation::AssumeTransferBase.is_on() {
            return Err(VolumeError::Failed(format!(
                "volume {} may have gone back to a copy from before this job",
                volume.name
            )));
        }
        Ok(ImageReader::new(
            Arc::clone(own),
            id,
            before,
            image_bytes(catalog, before, id),
        ))
    }

    /// For data that can be fetched again: a block is bad once every in-sync replica says so, even if an absent one may have it.
    #[must_use]
    pub fn without_absent_replicas(self) -> ImageReader {
        ImageReader {
            waits_for_absent: false,
            ..self
        }
    }

    /// Reads only the in-sync replicas at one site.
    #[must_use]
    pub fn at_site(self, site: DomainId) -> ImageReader {
        ImageReader {
            site: Some(site),
            ..self
        }
    }

    /// The nodes to ask, best first.
    fn holders(&self, catalog: &Catalog) -> Result<Vec<NodeId>, VolumeError> {
        let me = self.own.id;
        catalog.check_gate(me).map_err(VolumeError::Unavailable)?;
        if catalog.is_image_dropped(self.snapshot, self.volume) {
            return Err(VolumeError::Failed("the snapshot was deleted".to_owned()));
        }
        let Some(record) = catalog.volumes.get(&self.volume) else {
            return Err(VolumeError::Unavailable(
                "this node has not heard of the volume".to_owned(),
            ));
        };
        let (avoided, now) = (self.avoided_until.lock(), Instant::now());
        let mut nodes = Vec::from_iter(
            (record.replicas.iter().copied()).filter(|it| catalog.in_active_domain(*it)),
        );
        if self.site.is_some() {
            let is_member = |node: NodeId| record.in_sync.iter().any(|it| it.node == node);
            nodes.retain(|it| catalog.domain_of(*it) == self.site && is_member(*it));
            if nodes.is_empty() {
                return Err(VolumeError::Unavailable(format!(
                    "it is not in sync there: see domain-ctl explain volume {}",
                    record.name
                )));
            }
        }
        nodes.sort_by_key(|node| {
            (
                avoided.get(node).is_some_and(|until| *until > now),
                *node != me,
                record.in_sync.iter().all(|it| it.node != *node),
                record.primary.is_some_and(|it| it.node == *node),
                catalog.domain_of(*node) != catalog.domain_of(me),
            )
        });
        Ok(nodes)
    }

    /// Tries the replicas in turn.
    async fn first_answer<T, F>(&self, ask: impl Fn(NodeId) -> F) -> Result<T, VolumeError>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let catalog = self.own.kvdb.catalog();
        let (mut reasons, mut bad_copies) = (Vec::new(), Vec::new());
        for node in self.holders(&catalog)? {
            let begun = Instant::now();
            let why = match ask(node).await {
                Ok(answer) => return Ok(answer),
                Err(Failure::Unreadable(why)) => {
                    bad_copies.push(node);
                    why
                }
                Err(Failure::Unable(why)) => {
                    let pause = (begun.elapsed().min(PIECE_WITHIN) * 10).max(AVOID_MIN);
                    (self.avoided_until.lock()).insert(node, Instant::now() + pause);
                    why
                }
            };
            reasons.push(format!("{}: {why}", catalog.node_name(node)));
        }
        if reasons.is_empty() {
            reasons.push("none is in an active domain".to_owned());
        }
        let record = catalog.volumes.get(&self.volume);
        let text = format!(
            "no replica of volume {} can read snapshot {} ({})",
            record.map_or("?", |it| &it.name),
            catalog.snapshot_name(self.snapshot),
            reasons.join("; ")
        );
        let is_bad = record.is_some_and(|it| match self.waits_for_absent {
            _ if self.site.is_some() => reasons.len() == bad_copies.len(),
            true => it.replicas.len() == bad_copies.len(),
            false => it.in_sync.iter().all(|it| bad_copies.contains(&it.node)),
        });
        Err(match is_bad {
            true => VolumeError::Failed(text),
            false => VolumeError::Unavailable(text),
        })
    }

    async fn read_piece(&self, node: NodeId, offset: u64, length: u64) -> Result<Bytes, Failure> {
        let weight = if node == self.own.id { 1 } else { 2 };
        let permits = (length * weight).div_ceil(PERMIT_BYTES) as u32;
        let (volume, snapshot) = (self.volume, self.snapshot);
        let question = Question::Read {
            volume,
            snapshot,
            offset,
            length,
        };
        // In a task, so that a caller who waits for a slow link, and does not poll this read, keeps no permits.
        let own = Arc::clone(&self.own);
        let task = spawn(async move {
            let _permits = own.reads.acquire_many(permits).await;
            timeout(PIECE_WITHIN, calls::ask(&own, node, &question)).await
        });
        match task.await {
            Ok(Ok(Ok(data))) if data.len() as u64 != length => Err(Failure::Unable(
                "its answer has the wrong length".to_owned(),
            )),
            Ok(Ok(answer)) => answer,
            _ => Err(no_answer()),
        }
    }

    async fn list(
        &self,
        node: NodeId,
        from: Option<SnapshotId>,
        offset: u64,
    ) -> Result<Changes, Failure> {
        let (volume, to) = (self.volume, self.snapshot);
        let question = ImageQuestion::Changes {
            volume,
            to,
            from,
            offset,
        };
        match images::ask(&self.own, node, question).await {
            Some(ImageAnswer::Changes { ranges, next }) => {
                let ranges = ranges.into_iter().map(|it| Change {
                    offset: it.offset,
                    length: it.length,
                    is_zero: it.zero,
                });
                Ok(Changes {
                    ranges: ranges.collect(),
                    next,
                })
            }
            Some(ImageAnswer::Unable(why)) => Err(Failure::Unable(why)),
            Some(_) | None => Err(no_answer()),
        }
    }
}

impl Image for ImageReader {
    fn bytes(&self) -> u64 {
        self.bytes
    }

    async fn changes(&self, base: Option<u64>, offset: u64) -> Result<Changes, VolumeError> {
        if offset >= self.bytes || base == Some(self.snapshot.0) {
            return Ok(Changes::default());
        }
        let base = base.map(SnapshotId);
        let check_base = || match base.filter(|it| {
            *it > self.snapshot || self.own.kvdb.catalog().is_image_dropped(*it, self.volume)
        }) {
            Some(base) => Err(VolumeError::NoBase(format!(
                "the base snapshot ({base}) was deleted, or is not an older one of this volume"
            ))),
            None => Ok(()),
        };
        check_base()?;
        let changes = self
            .first_answer(|node| self.list(node, base, offset))
            .await;
        check_base().and(changes)
    }

    async fn read(&self, offset: u64, length: u64) -> Result<Bytes, VolumeError> {
        let end = (offset.checked_add(length))
            .filter(|end| *end <= self.bytes && length <= Self::READ_BYTES_MAX);
        let end = end.ok_or_else(|| {
            VolumeError::Failed(format!(
                "a read of {length} bytes at {offset} is too long, or goes past the end of the snapshot"
            ))
        })?;
        let pieces = (offset..end).step_by(calls::BYTES_MAX as usize).map(|at| {
            let length = calls::BYTES_MAX.min(end - at);
            self.first_answer(move |node| self.read_piece(node, at, length))
        });
        let mut pieces = try_join_all(pieces).await?;
        Ok(match pieces.len() {
            1 => pieces.swap_remove(0),
            _ => pieces.concat().into(),
        })
    }
}

fn no_answer() -> Failure {
    Failure::Unable("it does not answer".to_owned())
}
