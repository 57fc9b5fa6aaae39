//! The worker of an import: decodes the client's difference stream, and writes it to the job's volume.

use super::export::ByteStream;
use super::reading::ImageReader;
use super::stream_job::{self, STALL_MAX};
use super::writing::{VolumeWriter, commit_step};
use crate::node::Node;
use crate::transfer_reports::Transfer;
use futures_util::StreamExt;
use isthmus_advice::streams;
use isthmus_api::fallback::STREAM_BROKE_OFF;
use isthmus_catalog::{Catalog, Intake, IntakeStep, JobId, JobStage, Level};
use isthmus_engine::VolumeId;
use isthmus_mutation::Mutation;
use isthmus_runtime::{Stopped, Task, timeout};
use isthmus_transfer::stream::receive::{Receiver, is_unchanged};
use isthmus_transfer::stream::{Decoder, Header, Item, Point};
use std::error::Error;
use std::sync::Arc;

type Failure = Box<dyn Error + Send + Sync>;

struct Import {
    own: Arc<Node>,
    worker: (JobId, u64),
    intake: Intake,
    transfer: Transfer,
    stream: ByteStream,
    decoder: Decoder,
}

/// Writes the stream and finishes the job, or fails it. The work is a task of its own, so it is recorded even if the request is dropped.
///
/// # Errors
/// Why the stream was not written, for people.
pub async fn run(own: Arc<Node>, job: JobId, stream: ByteStream) -> Result<(), String> {
    let catalog = own.kvdb.catalog();
    let record = catalog.jobs.get(job).filter(|it| it.end.is_none());
    let waiting = record.and_then(|it| Some((it.fence, it.intake()?.clone())));
    let (fence, intake) = (waiting.filter(|(_, it)| it.failure.is_none() && !it.is_finished))
        .ok_or("it is no longer waiting for a stream")?;
    if own.transfers.list().iter().any(|it| it.job == job.0) {
        return Err("another request is already sending the stream".to_owned());
    }
    let (worker, transfer) = ((job, fence), own.transfers.begin(job, fence));
    let mut import = Import {
        own: Arc::clone(&own),
        worker,
        intake,
        transfer,
        stream,
        decoder: Decoder::default(),
    };
    let task = Task::detached(async move {
        let written = tokio::select! {
            biased;
            why = stream_job::lost(&own, worker) => Err(why),
            written = import.write() => written.map_err(|error| error.to_string()),
        };
        let finished = match written {
            Ok(finish) => {
                (commit_step(&own, worker, finish).await).map_err(|error| error.to_string())
            }
            Err(why) => Err(why),
        };
        if let Err(why) = &finished {
            stream_job::end(&own, worker, Some(why.clone())).await;
        }
        finished
    });
    task.await.map_err(|error| error.to_string())?
}

impl Import {
    /// Returns the step that finishes the job.
    async fn write(&mut self) -> Result<IntakeStep, Failure> {
        let header = match self.next_item().await? {
            Some(Item::Header(header, _)) => header,
            _ => return Err("the stream has no header".into()),
        };
        let (volume, is_new) = self.check_header(&header)?;
        let catalog = self.until_writing().await?;
        if let Some(base) = &header.base {
            self.check_base(&catalog, volume, base).await?;
        }
        let writer = VolumeWriter::new(Arc::clone(&self.own), self.worker.0, self.worker.1, volume)
            .without_resumption();
        let mut receiver = match catalog
            .volumes
            .get(&volume)
            .filter(|_| !is_new && header.base.is_none())
        {
            Some(record) => Receiver::over_content(writer, record.bytes),
            None => Receiver::onto_base(writer),
        };
        let mut data_bytes = 0;
        while let Some(item) = self.next_item().await? {
            if let Item::Frame(frame) = item {
                receiver.apply(frame.record()?).await?;
                data_bytes += frame.data_bytes();
                self.transfer.update(|it| {
                    (it.done_bytes, it.total_bytes) = header.progress(frame.end(), data_bytes);
                    it.activity = frame.end();
                });
            }
        }
        receiver.finish().await?.done().await?;
        let note = String::new();
        Ok(match catalog.level >= Level::FOURTH {
            true => IntakeStep::FinishFrom {
                note,
                originals: [].into(),
                original_ms: header.snapshot.taken_ms,
            },
            false => IntakeStep::Finish { note },
        })
    }

    /// None once the stream has ended behind its trailer.
    async fn next_item(&mut self) -> Result<Option<Item>, Failure> {
        loop {
            if let Some(item) = self.decoder.next_item()? {
                return Ok(Some(item));
            }
            match timeout(STALL_MAX, self.stream.next()).await {
                Ok(Some(Ok(piece))) => self.decoder.push(&piece),
                Ok(Some(Err(error))) => return Err(format!("{STREAM_BROKE_OFF}: {error}").into()),
                Ok(None) => return Ok(self.decoder.finish().map(|()| None)?),
                Err(_) => {
                    return Err(
                        format!("the stream has stalled for {} s", STALL_MAX.as_secs()).into(),
                    );
                }
            }
        }
    }

    /// Returns the job's volume, and whether it is new.
    fn check_header(&self, header: &Header) -> Result<(VolumeId, bool), Failure> {
        let provenance = Some(streams::provenance(&header.snapshot));
        let fits = header.offset == 0 && header.base.is_none() == self.intake.keeps_before;
        let part = (self.intake.volumes.first_key_value()).filter(|(_, it)| {
            fits && it.bytes == header.volume.bytes && it.provenance == provenance
        });
        let (volume, part) =
            part.ok_or("the stream is not the one that the import was started with")?;
        Ok((*volume, part.is_new))
    }

    /// Waits for the snapshot of the volume's earlier content.
    async fn until_writing(&mut self) -> Result<Arc<Catalog>, Failure> {
        let (kvdb, job) = (&self.own.kvdb, self.worker.0);
        let waiting = timeout(STALL_MAX, async {
            let mut catalog = kvdb.catalog();
            loop {
                if (catalog.jobs.get(job)).is_some_and(|it| it.stage == JobStage::Writing) {
                    return Ok(catalog);
                }
                catalog = kvdb.changed(&catalog).await.ok_or(Stopped)?;
            }
        });
        let why = || {
            format!(
                "no replica has served the volume within {} s",
                STALL_MAX.as_secs()
            )
        };
        waiting.await.map_err(|_| why())?
    }

    /// Refuses a volume that differs from the stream's base. Clients are out by now, so the answer stays true.
    async fn check_base(
        &mut self,
        catalog: &Catalog,
        volume: VolumeId,
        base: &Point,
    ) -> Result<(), Failure> {
        let base = streams::copy_of(catalog, volume, base)
            .ok_or("the volume has no copy of the stream's base")?;
        let record = catalog
            .volumes
            .get(&volume)
            .ok_or("the volume was deleted")?;
        let before = record.restore.ok_or("the import has ended")?.before;
        let [image, older] = [before, base].map(|it| {
            ImageReader::new(
                Arc::clone(&self.own),
                volume,
                it,
                streams::image_bytes(catalog, it, volume),
            )
        });
        let progress = || self.transfer.update(|it| it.activity += 1);
        if is_unchanged(&image, (base.0, &older), progress).await?
            || Mutation::ImportOntoChangedBase.is_on()
        {
            return Ok(());
        }
        let (name, base) = (&record.name, catalog.snapshot_name(base));
        Err(format!("volume {name} was written since snapshot {base}, the stream's base; to discard those writes, run domain-ctl restore volume {name} --snapshot {base}").into())
    }
}
