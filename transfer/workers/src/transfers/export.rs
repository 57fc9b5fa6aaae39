//! The worker of an export: reads an image, and hands its difference stream to the client's connection.

use super::reading::ImageReader;
use super::stream_job::{self, STALL_MAX};
use crate::node::Node;
use crate::transfer_reports::Transfer;
use bytes::Bytes;
use futures_util::future::OptionFuture;
use futures_util::{StreamExt, stream};
use isthmus_advice::far::wire::UNAVAILABLE_PREFIX;
use isthmus_runtime::{Instant, blocking, detach, sleep, timeout};
use isthmus_transfer::digests::Chosen;
use isthmus_transfer::stream::{Encoder, Header, Record, send};
use isthmus_transfer::{Image, VolumeError};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// The client gets a frame at least this often, so that it can tell a slow node from a dead one.
const SIGN_OF_LIFE: Duration = Duration::from_secs(2);
/// The data is counted for this long at most. Without the count, progress is shown by offset.
const COUNT_WITHIN: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// A peer is told after this time that its point can't be read. It asks again, and may learn that the point is lost.
const PEER_STALL_MAX: Duration = Duration::from_secs(4);
/// Records that are encoded together, of 1 MiB at most.
const BATCH_MAX: usize = 8;
/// An export's worker never changes.
const FENCE: u64 = 1;

struct Export {
    header: Header,
    /// None while a thread uses it.
    encoder: Option<Encoder>,
    client: mpsc::Sender<Bytes>,
    transfer: Option<Transfer>,
    position: u64,
    data_bytes: u64,
}

/// The body of a request or response.
pub type ByteStream = futures_util::stream::BoxStream<'static, std::io::Result<Bytes>>;

/// An export whose job was just begun, or a stream for a peer.
pub struct ExportOrder {
    /// The job. A stream for a peer has none, because its protection keeps the snapshots.
    pub job: Option<isthmus_catalog::JobId>,
    /// If set, only these offsets and lengths are sent.
    pub ranges: Option<Vec<[u64; 2]>>,
    /// What it reads.
    pub what: isthmus_catalog::ExportJob,
    /// The stream's header.
    pub header: isthmus_transfer::stream::Header,
    /// Whether data is compressed.
    pub compresses: bool,
    /// Keeps the client's connection open, until it is dropped.
    pub connection: Box<dyn Send>,
}

/// Starts the worker, and returns its stream.
pub fn begin(own: Arc<Node>, order: ExportOrder) -> ByteStream {
    let (client, mut pieces) = mpsc::channel(1);
    let ExportOrder {
        job,
        ranges,
        what,
        header,
        compresses,
        connection,
    } = order;
    let image = ImageReader::new(
        Arc::clone(&own),
        what.volume,
        what.snapshot,
        header.volume.bytes,
    );
    let image = Chosen { image, ranges };
    let mut export = Export {
        encoder: Some(Encoder::new(&header, compresses)),
        position: header.offset,
        header,
        client,
        transfer: job.map(|it| own.transfers.begin(it, FENCE)),
        data_bytes: 0,
    };
    detach(async move {
        let _connection = connection;
        let base = what.base.map(|it| it.0);
        let lost = OptionFuture::from(job.map(|it| stream_job::lost(&own, (it, FENCE))));
        let sent = match export.send_header(&image, base).await {
            Err(why) => Err(why),
            Ok(()) => tokio::select! {
                biased;
                sent = export.send_frames(&image, base) => sent,
                Some(why) = lost => Err(why),
            },
        };
        // First, so that the holds are gone when the client has its trailer.
        if let Some(job) = job {
            stream_job::end(&own, (job, FENCE), sent.clone().err()).await;
        }
        export.send_end(sent).await;
    });
    stream::poll_fn(move |context| pieces.poll_recv(context))
        .map(Ok)
        .boxed()
}

impl Export {
    async fn send_header(
        &mut self,
        image: &Chosen<ImageReader>,
        base: Option<u64>,
    ) -> Result<(), String> {
        if self.header.offset == 0 {
            let counted = timeout(COUNT_WITHIN, send::data_bytes(image, base)).await;
            self.header.data_bytes = counted.ok().and_then(Result::ok);
        }
        (self.client.send(self.header.encode()).await).map_err(|_| gone())
    }

    async fn send_frames(
        &mut self,
        image: &Chosen<ImageReader>,
        base: Option<u64>,
    ) -> Result<(), String> {
        let mut read_at = Instant::now();
        let mut batches = send::records(image, base, self.position).ready_chunks(BATCH_MAX);
        loop {
            let batch = match timeout(SIGN_OF_LIFE, batches.next()).await {
                Ok(None) => return Ok(()),
                Ok(Some(batch)) => batch,
                Err(_) => Vec::new(),
            };
            let mut error = None;
            let mut records = Vec::from_iter(
                batch
                    .into_iter()
                    .map_while(|it| it.map_err(|it| error = Some(it)).ok()),
            );
            let has_read = !records.is_empty();
            if !has_read {
                records.push(Record::Mark(self.position));
            }
            self.send(records).await?;
            if has_read {
                read_at = Instant::now();
                self.report();
            }
            match error {
                None => {}
                // A peer asks again. Only if the base alone is unreadable should it do without the base.
                Some(VolumeError::Unavailable(why))
                    if self.transfer.is_none()
                        && read_at.elapsed() >= PEER_STALL_MAX
                        && (base.is_none()
                            || image.changes(None, self.position).await.is_err()) =>
                {
                    return Err(format!("{UNAVAILABLE_PREFIX}{why}"));
                }
                Some(VolumeError::Unavailable(why)) if read_at.elapsed() < STALL_MAX => {
                    if let Some(transfer) = &self.transfer {
                        transfer.update(|it| it.obstacle = Some(why));
                    }
                    batches = send::records(image, base, self.position).ready_chunks(BATCH_MAX);
                    sleep(RETRY_PAUSE).await;
                }
                Some(error) => return Err(error.to_string()),
            }
        }
    }

    async fn send(&mut self, records: Vec<Record>) -> Result<(), String> {
        let place = timeout(STALL_MAX, self.client.reserve()).await;
        let place = place
            .map_err(|_| format!("the client has read nothing for {} s", STALL_MAX.as_secs()))?
            .map_err(|_| gone())?;
        let data = records
            .iter()
            .filter(|it| matches!(it, Record::Data { .. }));
        self.data_bytes += data.map(|it| it.range().1).sum::<u64>();
        let mut encoder = self
            .encoder
            .take()
            .expect("only a cancellation loses the encoder");
        let encoding = blocking(move || {
            let mut frames = Vec::new();
            records
                .iter()
                .for_each(|it| encoder.record(it, &mut frames));
            (encoder, frames)
        });
        let (encoder, frames) = encoding.await.map_err(|error| error.to_string())?;
        (self.position, self.encoder) = (encoder.position(), Some(encoder));
        place.send(frames.into());
        Ok(())
    }

    async fn send_end(self, sent: Result<(), String>) {
        let offset = self.position;
        let (mut encoder, mut frame) = (
            Encoder::new(
                &Header {
                    offset,
                    ..self.header
                },
                false,
            ),
            Vec::new(),
        );
        match sent {
            Ok(()) => encoder.trailer(&mut frame),
            Err(why) => encoder.abort(&why, &mut frame),
        }
        // A client that is gone or stalls sees a truncated stream instead.
        let _ = timeout(STALL_MAX, self.client.send(frame.into())).await;
    }

    fn report(&self) {
        let Some(transfer) = &self.transfer else {
            return;
        };
        transfer.update(|it| {
            (it.done_bytes, it.total_bytes) = self.header.progress(self.position, self.data_bytes);
            (it.activity, it.obstacle) = (it.activity + 1, None);
        });
    }
}

fn gone() -> String {
    "the client has disconnected".to_owned()
}
