//! The SnapshotMetadata service: the ranges of a snapshot that hold data, and those that changed since an older snapshot.

use super::id::{MemberId, no_such_snapshot};
use crate::identity::Driver;
use crate::log;
use crate::service::Service;
use crate::sizes::signed;
use isthmus_api::{ChangedBlocks, ChangedBlocksQuery, endpoints};
use isthmus_csi_interface::v1::snapshot_metadata_server::SnapshotMetadata;
use isthmus_csi_interface::v1::*;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

/// The unit in which the cluster tracks changes.
const BLOCK_BYTES: u64 = 4096;
/// Ranges in one message, which stays far below gRPC's usual limit.
const RANGES_MAX: usize = 4096;

type Messages<T> = ReceiverStream<Result<T, Status>>;

#[tonic::async_trait]
impl SnapshotMetadata for Service<Driver> {
    type GetMetadataAllocatedStream = Messages<GetMetadataAllocatedResponse>;
    type GetMetadataDeltaStream = Messages<GetMetadataDeltaResponse>;

    async fn get_metadata_allocated(
        &self,
        request: Request<GetMetadataAllocatedRequest>,
    ) -> Result<Response<Self::GetMetadataAllocatedStream>, Status> {
        let (driver, request) = (Arc::clone(&self.0), request.into_inner());
        log::answer(
            "GetMetadataAllocated",
            &request.snapshot_id.clone(),
            move || {
                let to = snapshot(&driver, "snapshot_id", &request.snapshot_id)?;
                let listing = Listing::new(driver, to, None, request.max_results)?;
                listing.stream(
                    request.starting_offset,
                    |volume_capacity_bytes, block_metadata| GetMetadataAllocatedResponse {
                        block_metadata_type: BlockMetadataType::VariableLength.into(),
                        volume_capacity_bytes,
                        block_metadata,
                    },
                )
            },
        )
        .await
    }

    async fn get_metadata_delta(
        &self,
        request: Request<GetMetadataDeltaRequest>,
    ) -> Result<Response<Self::GetMetadataDeltaStream>, Status> {
        let (driver, request) = (Arc::clone(&self.0), request.into_inner());
        log::answer(
            "GetMetadataDelta",
            &request.target_snapshot_id.clone(),
            move || {
                let from = snapshot(&driver, "base_snapshot_id", &request.base_snapshot_id);
                let to = snapshot(&driver, "target_snapshot_id", &request.target_snapshot_id)?;
                let listing = Listing::new(driver, to, Some(from?), request.max_results)?;
                listing.stream(
                    request.starting_offset,
                    |volume_capacity_bytes, block_metadata| GetMetadataDeltaResponse {
                        block_metadata_type: BlockMetadataType::VariableLength.into(),
                        volume_capacity_bytes,
                        block_metadata,
                    },
                )
            },
        )
        .await
    }
}

/// The snapshot, with its volume's present name.
fn snapshot(driver: &Driver, field: &str, text: &str) -> Result<MemberId, Status> {
    let id = MemberId::read(field, text)?;
    match id.of.repository {
        Some(_) => Err(Status::invalid_argument(format!(
            "{field} is a backup, whose blocks can't be listed; use a snapshot class without repository"
        ))),
        None => {
            let found = super::find(driver, &id.of)?;
            let member = found.as_ref().and_then(|it| it.member(&id.volume));
            let volume = member.ok_or_else(|| no_such_snapshot(text))?.name.clone();
            Ok(MemberId { volume, ..id })
        }
    }
}

#[derive(Clone)]
struct Listing {
    driver: Arc<Driver>,
    to: MemberId,
    /// The older snapshot's name.
    from: Option<String>,
    ranges_max: usize,
}

impl Listing {
    fn new(
        driver: Arc<Driver>,
        to: MemberId,
        from: Option<MemberId>,
        max_results: i32,
    ) -> Result<Listing, Status> {
        if from.as_ref().is_some_and(|it| it.volume != to.volume) {
            return Err(Status::invalid_argument(
                "the two snapshots are of different volumes",
            ));
        }
        let ranges_max = match usize::try_from(max_results) {
            Ok(0) => RANGES_MAX,
            Ok(count) => count.min(RANGES_MAX),
            Err(_) => return Err(Status::invalid_argument("max_results is negative")),
        };
        Ok(Listing {
            driver,
            to,
            from: from.map(|it| it.of.name),
            ranges_max,
        })
    }

    fn page(&self, offset: u64) -> Result<ChangedBlocks, Status> {
        let query = ChangedBlocksQuery {
            to: self.to.of.name.clone(),
            from: self.from.clone(),
            offset: Some(offset),
        };
        Ok(self
            .driver
            .cluster
            .call(&endpoints::get_changed_blocks(&self.to.volume, &query))?)
    }

    /// Reads the first page now, and the others as the client takes the messages.
    fn stream<T: Send + 'static>(
        self,
        offset: i64,
        message: fn(i64, Vec<BlockMetadata>) -> T,
    ) -> Result<Messages<T>, Status> {
        let offset = u64::try_from(offset)
            .map_err(|_| Status::out_of_range("starting_offset is negative"))?;
        let first = self.page(offset - offset % BLOCK_BYTES)?;
        if offset > first.bytes {
            return Err(Status::out_of_range(format!(
                "starting_offset is beyond the snapshot's {} bytes",
                first.bytes
            )));
        }
        let (sender, receiver) = mpsc::channel(2);
        tokio::spawn(async move {
            if let Err(error) = self.send(first, &sender, message).await {
                // The client may be gone.
                let _ = sender.send(Err(error)).await;
            }
        });
        Ok(ReceiverStream::new(receiver))
    }

    async fn send<T>(
        &self,
        mut page: ChangedBlocks,
        sender: &mpsc::Sender<Result<T, Status>>,
        message: fn(i64, Vec<BlockMetadata>) -> T,
    ) -> Result<(), Status> {
        let (ids, bytes, mut is_empty) = ((page.from_id, page.to_id), signed(page.bytes), true);
        let send = |ranges| async move {
            sender
                .send(Ok(message(bytes, ranges)))
                .await
                .map_err(|_| Status::cancelled("the client is gone"))
        };
        loop {
            // A zeroed range is a change, but holds no data.
            let ranges = page
                .ranges
                .iter()
                .filter(|it| self.from.is_some() || !it.zero);
            let ranges = Vec::from_iter(ranges.map(|it| BlockMetadata {
                byte_offset: signed(it.offset),
                size_bytes: signed(it.length),
            }));
            is_empty &= ranges.is_empty();
            for part in ranges.chunks(self.ranges_max) {
                send(part.to_vec()).await?;
            }
            let Some(offset) = page.next_offset.filter(|_| !sender.is_closed()) else {
                break;
            };
            let listing = self.clone();
            page = spawn_blocking(move || listing.page(offset))
                .await
                .map_err(|error| Status::internal(error.to_string()))??;
            if (page.from_id, page.to_id) != ids {
                return Err(Status::aborted(
                    "a snapshot was deleted and taken again meanwhile; start over",
                ));
            }
        }
        // The client learns the volume's size in any case.
        match is_empty {
            true => send(Vec::new()).await,
            false => Ok(()),
        }
    }
}
