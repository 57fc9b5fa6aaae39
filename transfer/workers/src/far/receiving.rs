//! The worker of a transfer: makes each volume equal to its part of the peer's point.
//!
//! A volume that equals its newest point gets the changes since then. Any other, or one with a bad block, is compared by content. If only
//! another node reaches the peer, the job moves there. A lost link is retried for as long as it takes, from the last frame; the job shows
//! as blocked meanwhile.

use super::client::{self, PeerClient, PeerError};
use super::pace::Pace;
use super::room::Room;
use super::{inspection, relay};
use crate::commit::Patience;
use crate::node::Node;
use crate::seams::{Observer, Pool};
use crate::transfers::reading::ImageReader;
use crate::transfers::stream_job;
use crate::transfers::writing::{VolumeWriter, commit_step};
use futures_util::{StreamExt, TryStreamExt, stream};
use isthmus_advice::far::transfer::image_name;
use isthmus_advice::far::wire::{ImageName, ImageRequest, PointRequest, UNAVAILABLE_PREFIX};
use isthmus_advice::snapshots::held::Holdings;
use isthmus_advice::streams::provenance;
use isthmus_api::endpoint::Endpoint;
use isthmus_api::endpoints;
use isthmus_catalog::{
    Catalog, Command, FarCommand, IntakeSource, IntakeStep, IntakeVolume, JobCommand, JobId,
    JobStage, PointId, ProtectionCommand, Provenance, Role,
};
use isthmus_engine::{SnapshotId, VolumeId};
use isthmus_mutation::Mutation;
use isthmus_runtime::{Task, sleep, spawn};
use isthmus_transfer::digests::{differing, digests};
use isthmus_transfer::stream::receive::is_unchanged;
use isthmus_transfer::stream::{Decoder, Header, Item, Record, StreamError};
use isthmus_transfer::{Image, Target, VolumeError};
use serde::de::IgnoredAny;
use std::sync::Arc;
use std::time::Duration;

/// Volumes whose data is received at once, each on a connection of its own.
const CONNECTIONS_MAX: usize = 8;
/// The same with those that only wait for their last flush and commit.
const VOLUMES_AT_ONCE: usize = 24;
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// How often an image that can't be read is tried, before the worker does without it.
const READ_TRIES: u32 = 3;

struct Worker {
    own: Arc<Node>,
    job: (JobId, u64),
    protection: String,
    /// The peer's cluster id.
    peer: u64,
    point: PointId,
    pace: Pace,
    room: Room,
    connections: tokio::sync::Semaphore,
    /// Held while one of its volumes looks for a route.
    route_search: tokio::sync::Mutex<()>,
}

/// One volume's transfer. All below `position` is with the writer.
struct Part<'a> {
    worker: &'a Worker,
    id: VolumeId,
    planned: IntakeVolume,
    writer: VolumeWriter,
    position: u64,
    data_bytes: u64,
    /// The data in all its frames, if the peer has counted it.
    counted: Option<u64>,
}

#[derive(Clone, Copy)]
enum Method {
    /// The volume holds this image, or is empty.
    Stream(Option<ImageName>),
    Compare,
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Peer(#[from] PeerError),
    #[error(transparent)]
    Stream(StreamError),
    #[error(transparent)]
    Volume(#[from] VolumeError),
}

impl From<StreamError> for Error {
    fn from(error: StreamError) -> Error {
        match error {
            StreamError::Aborted(why) if why.starts_with(UNAVAILABLE_PREFIX) => {
                Error::Peer(PeerError::Unreadable(why))
            }
            error => Error::Stream(error),
        }
    }
}

/// Starts the worker of the job with this fencing number.
pub fn start(own: &Arc<Node>, cluster: &Arc<dyn Observer>, job: (JobId, u64)) -> Task<()> {
    let work = || run(Arc::clone(own), Room::new(Arc::clone(cluster)), job);
    // Without threads of a lower priority, it still has to be done.
    (own.spawn(Pool::Jobs, work())).unwrap_or_else(|_| spawn(work()))
}

/// Works until the job is finished or has failed.
async fn run(own: Arc<Node>, room: Room, job: (JobId, u64)) {
    let Some(worker) = Worker::new(own, room, job) else {
        return;
    };
    if relay::of(&worker.own, worker.peer).is_some() {
        worker.move_to_a_route().await;
    }
    loop {
        match worker.receive_all().await {
            Ok(()) => return,
            Err(Error::Volume(VolumeError::Unavailable(why))) => worker.pace.note_obstacle(why),
            // If this is not committed, the next round fails in the same way.
            Err(error) => stream_job::end(&worker.own, job, Some(error.to_string())).await,
        }
        sleep(RETRY_PAUSE).await;
    }
}

impl Worker {
    fn new(own: Arc<Node>, room: Room, job: (JobId, u64)) -> Option<Worker> {
        let catalog = own.kvdb.catalog();
        let IntakeSource::Peer { protection, point } =
            catalog.jobs.get(job.0)?.intake()?.source.clone()
        else {
            return None;
        };
        let peer = catalog.protection(&protection).ok()?.peer;
        let pace = Pace::new(&own, job, peer);
        Some(Worker {
            own,
            job,
            protection,
            peer,
            point,
            pace,
            room,
            connections: tokio::sync::Semaphore::new(CONNECTIONS_MAX),
            route_search: tokio::sync::Mutex::default(),
        })
    }

    /// Goes on from the offsets in the catalog.
    async fn receive_all(&self) -> Result<(), Error> {
        let (catalog, (job, fence)) = (self.own.kvdb.catalog(), self.job);
        let Some(intake) = catalog
            .fenced_job(job, fence)
            .ok()
            .and_then(|it| it.intake())
        else {
            return Ok(());
        };
        self.room.reset().await;
        let holdings = inspection::holdings(
            &self.own,
            &catalog,
            intake.volumes.keys().copied().collect(),
        )
        .await;
        let left = intake.volumes.iter().filter(|(_, it)| !it.is_done);
        let each = Vec::from_iter(
            left.map(|(id, planned)| self.receive((&catalog, &holdings), *id, planned.clone())),
        );
        stream::iter(each)
            .buffer_unordered(VOLUMES_AT_ONCE)
            .try_collect::<()>()
            .await?;
        self.commit(ProtectionCommand::Counted {
            job,
            fence,
            bytes: self.pace.link_bytes(),
        })
        .await?;
        Ok(commit_step(
            &self.own,
            self.job,
            IntakeStep::Finish {
                note: String::new(),
            },
        )
        .await?)
    }

    async fn receive(
        &self,
        (catalog, holdings): (&Catalog, &Holdings),
        id: VolumeId,
        planned: IntakeVolume,
    ) -> Result<(), Error> {
        let connection = self.connections.acquire().await;
        let before =
            ImageReader::before_intake(&self.own, catalog, id, &planned)?.without_absent_replicas();
        let mut method = match planned.is_new {
            true => Method::Stream(None),
            false => self.choose_method((catalog, holdings), id, &before).await?,
        };
        let writer = VolumeWriter::new(Arc::clone(&self.own), self.job.0, self.job.1, id);
        let mut part = Part {
            worker: self,
            id,
            position: planned.offset,
            planned,
            writer,
            data_bytes: 0,
            counted: None,
        };
        // `unreadable_since`: the peer's newest point when it first could not read this one.
        let (mut aborts, mut unreadable_since) = (0, None);
        loop {
            let (start, newest) = (part.position, self.newest_offered());
            let result = match method {
                Method::Stream(base) => part.fetch(base, None).await,
                Method::Compare => part.compare(&before).await,
            };
            if part.position > start {
                (aborts, unreadable_since) = (0, None);
            }
            let why = match (result, method) {
                (Ok(()), _) => {
                    part.writer.drain().await?;
                    drop(connection);
                    return Ok(part.writer.done().await?);
                }
                (Err(Error::Peer(PeerError::Unreadable(why))), _) => {
                    // The source's replicas work, since they have cut another point. So this one is lost.
                    let has_cut = newest > *unreadable_since.get_or_insert(self.newest_offered());
                    if has_cut || self.is_overtaken_by_relocation() {
                        return Err(failed(&format!(
                            "the source has a newer point, and can't read this one ({why})"
                        )));
                    }
                    why
                }
                // The peer can't read the base, or the point.
                (
                    Err(Error::Peer(PeerError::NoBase) | Error::Stream(StreamError::Aborted(_))),
                    Method::Stream(Some(_)),
                ) if part.position == start => {
                    method = Method::Compare;
                    continue;
                }
                (Err(error @ Error::Stream(_)), _) if aborts + 1 < READ_TRIES => {
                    aborts += 1;
                    error.to_string()
                }
                (Err(Error::Peer(PeerError::Unreachable(why))), _) => {
                    self.move_to_a_route().await;
                    format!("the peer can't be reached: {why}")
                }
                (Err(error), _) => return Err(error),
            };
            self.pace.note_obstacle(why);
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Content that is in no point is kept before it is overwritten.
    async fn choose_method(
        &self,
        (catalog, holdings): (&Catalog, &Holdings),
        id: VolumeId,
        before: &ImageReader,
    ) -> Result<Method, Error> {
        let record = catalog
            .protection(&self.protection)
            .map_err(|it| failed(&it.to_string()))?;
        if !record.members.contains_key(&id) {
            let imported = catalog.snapshots.of(id).rfind(|(_, it)| {
                it.is_ready() && !it.is_deleted && it.provenances.contains_key(&id)
            });
            return match imported {
                Some((seed, _)) if self.equals(before, id, seed).await? => Ok(Method::Compare),
                _ => Err(failed(&format!(
                    "the receiver's volume {} was written since it was imported, so it can't be used as the initial copy: the source lacks those writes, so export or back it up first; then delete it there, or restore it to the import",
                    catalog.volumes[&id].name
                ))),
            };
        }
        let base = catalog
            .present_points(record)
            .rfind(|it| catalog.covers(*it, id));
        if let Some(base) = base
            && self.equals(before, id, base.snapshot).await?
        {
            for offset in inspection::suspects(record, holdings, id) {
                if inspection::is_bad(before, offset).await? {
                    return Ok(Method::Compare);
                }
            }
            return Ok(Method::Stream(Some(image_name(catalog, base, id))));
        }
        if Mutation::OverwriteDivergedWrites.is_on() {
            return Ok(Method::Compare);
        }
        self.commit(ProtectionCommand::KeepBefore {
            job: self.job.0,
            fence: self.job.1,
        })
        .await?;
        Ok(Method::Compare)
    }

    /// False also if only the older snapshot can't be read.
    async fn equals(
        &self,
        image: &ImageReader,
        id: VolumeId,
        older: SnapshotId,
    ) -> Result<bool, VolumeError> {
        let reader = ImageReader::of(&self.own, id, older);
        for _ in 0..READ_TRIES {
            match is_unchanged(image, (older.0, &reader), || self.pace.note_activity()).await {
                Ok(is_equal) => return Ok(is_equal),
                Err(_) => sleep(RETRY_PAUSE * 4).await,
            }
        }
        image.changes(None, 0).await.map(|_| false)
    }

    fn newest_offered(&self) -> Option<PointId> {
        self.own
            .kvdb
            .catalog()
            .protection(&self.protection)
            .ok()?
            .heard
            .as_ref()?
            .newest
    }

    /// Whether the source relocates with a later point than this one. It then cuts no more points, so waiting for one would never end.
    fn is_overtaken_by_relocation(&self) -> bool {
        let catalog = self.own.kvdb.catalog();
        let record = catalog.protection(&self.protection).ok();
        record.and_then(|it| it.heard.as_ref()).is_some_and(|it| {
            matches!(it.standing.role, Role::Relocating { .. }) && it.newest > Some(self.point)
        })
    }

    /// Gives the job to another node, if that reaches the peer and this one does not. The supervisor then ends this worker.
    async fn move_to_a_route(&self) -> Option<()> {
        let _only_one = self.route_search.try_lock().ok()?;
        let (catalog, (job, fence)) = (self.own.kvdb.catalog(), self.job);
        let (record, (_, peer)) = (
            catalog.protection(&self.protection).ok()?,
            catalog.far.peer_with_id(self.peer)?,
        );
        let base = catalog.present_points(record).next_back().map(|it| it.id);
        let request = PointRequest {
            protection: self.protection.clone(),
            point: self.point,
            base,
        };
        // Any answer shows a route.
        let _ = relay::call::<IgnoredAny>(
            &self.own,
            &peer.pairing,
            endpoints::peering_point::PATH,
            &request,
        )
        .await;
        let (worker, stage) = (Some(relay::of(&self.own, self.peer)?), JobStage::Writing);
        let command = Command::Job(JobCommand::Advance {
            job,
            fence,
            stage,
            worker,
            is_blocked: false,
        });
        self.own
            .commit(self.own.cause_of(job), command, Patience::Brief)
            .await
            .ok()
    }

    async fn client(&self) -> Result<PeerClient, PeerError> {
        let catalog = self.own.kvdb.catalog();
        let (_, peer) = catalog
            .far
            .peer_with_id(self.peer)
            .ok_or_else(|| PeerError::Gone("its peer was removed".to_owned()))?;
        PeerClient::of(&self.own, &peer.pairing).await
    }

    async fn commit(&self, command: ProtectionCommand) -> Result<(), Error> {
        let command = Command::Far(Box::new(FarCommand::Protection(
            self.protection.clone(),
            command,
        )));
        let cause = self.own.cause_of(self.job.0);
        let committed = self.own.commit(cause, command, Patience::Brief).await;
        Ok(committed.map_err(VolumeError::from)?)
    }
}

impl Part<'_> {
    /// Writes the chunks whose hashes differ from those of the volume's content before the transfer.
    async fn compare(&mut self, before: &ImageReader) -> Result<(), Error> {
        let (worker, bytes) = (self.worker, self.planned.bytes);
        while self.position < bytes {
            let (request, client) = (self.request(None, None), worker.client().await?);
            let (ours, theirs) = tokio::join!(
                digests(before, self.position),
                client.call(endpoints::peering_digests::PATH, &request)
            );
            let changes = differing(&ours?, &theirs?, self.position, bytes)?;
            let mut ranges = Vec::new();
            for change in changes.ranges {
                match change.is_zero {
                    true => self.writer.zero(change.offset, change.length).await?,
                    false => ranges.push([change.offset, change.length]),
                }
            }
            if !ranges.is_empty() {
                self.fetch(None, Some(ranges)).await?;
            }
            self.advance(changes.next.unwrap_or(bytes)).await?;
            worker.pace.note_activity();
        }
        // A copy that has grown is larger than its original.
        Ok(self
            .writer
            .zero(bytes, before.bytes().saturating_sub(bytes))
            .await?)
    }

    /// Writes one stream, from the position on.
    async fn fetch(
        &mut self,
        base: Option<ImageName>,
        ranges: Option<Vec<[u64; 2]>>,
    ) -> Result<(), Error> {
        let (worker, request) = (self.worker, self.request(base, ranges));
        let mut response = worker
            .client()
            .await?
            .send(endpoints::peering_data::PATH, &request)
            .await?;
        let mut decoder = Decoder::default();
        while let Some(piece) = client::piece(&mut response).await? {
            worker.pace.take(&worker.own, piece.len()).await;
            decoder.push(&piece);
            let (start, mut is_inside_frame) = (self.position, true);
            while let Some(item) = decoder.next_item()? {
                is_inside_frame = false;
                match item {
                    Item::Header(header, _) => self.check_header(&header, &request).await?,
                    Item::Frame(frame) => {
                        match frame.record()? {
                            Record::Data { offset, data } => {
                                self.writer.write(offset, data).await?
                            }
                            Record::Zero { .. } if Mutation::TransferSkipsZeroes.is_on() => {}
                            Record::Zero { offset, length } => {
                                self.writer.zero(offset, length).await?
                            }
                            Record::Mark(_) => {}
                        }
                        self.data_bytes += frame.data_bytes();
                        self.advance(frame.end()).await?;
                    }
                    Item::Trailer(_) => {}
                }
            }
            if is_inside_frame || self.position > start {
                worker.pace.note_activity();
            }
        }
        Ok(decoder.finish()?)
    }

    async fn check_header(&mut self, header: &Header, request: &ImageRequest) -> Result<(), Error> {
        let is_ours = Some(provenance(&header.snapshot)) == self.planned.provenance
            && header.volume.bytes == self.planned.bytes;
        if !is_ours
            || header.offset != request.offset
            || header.base.is_some() != request.base.is_some()
        {
            return Err(failed(
                "the peer sent a different stream than was requested",
            ));
        }
        if let Some((name, theirs)) = request.base.zip(header.base.as_ref())
            && !self.has_image(name, &provenance(theirs))
        {
            return Err(PeerError::NoBase.into());
        }
        if let (None, None, Some(bytes)) = (self.counted, &request.ranges, header.data_bytes) {
            let (worker, catalog) = (self.worker, self.worker.own.kvdb.catalog());
            worker
                .room
                .claim(&catalog, self.id, bytes)
                .await
                .map_err(|it| failed(&it))?;
        }
        self.counted = self
            .counted
            .or(header.data_bytes)
            .filter(|_| request.ranges.is_none());
        Ok(())
    }

    /// Whether this end's image of that name is the peer's. A source that was rolled back may have cut the point again.
    fn has_image(&self, name: ImageName, theirs: &Provenance) -> bool {
        let catalog = self.worker.own.kvdb.catalog();
        let record = catalog.protection(&self.worker.protection).ok();
        let point = record.and_then(|it| catalog.point(it, name.point));
        point.is_some_and(|it| {
            catalog
                .provenance(it.snapshot, self.id)
                .is_same_image(theirs)
        })
    }

    async fn advance(&mut self, position: u64) -> Result<(), Error> {
        self.position = position;
        let progress = self.counted.map_or((position, self.planned.bytes), |it| {
            (self.data_bytes.min(it), it)
        });
        self.worker.pace.note_progress(self.id, progress);
        Ok(self.writer.reached(position).await?)
    }

    fn request(&self, base: Option<ImageName>, ranges: Option<Vec<[u64; 2]>>) -> ImageRequest {
        let volume = self
            .planned
            .provenance
            .as_ref()
            .map_or(0, |it| it.volume_id);
        ImageRequest {
            protection: self.worker.protection.clone(),
            image: ImageName {
                point: self.worker.point,
                volume,
            },
            offset: self.position,
            base,
            ranges,
        }
    }
}

fn failed(why: &str) -> Error {
    VolumeError::Failed(why.to_owned()).into()
}
