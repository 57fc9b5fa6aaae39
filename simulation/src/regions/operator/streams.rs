//! The operator exports a snapshot to a file, and imports that at the other cluster.

use super::{COMMIT_WITHIN, Operator, VOLUMES, until};
use crate::regions::seams::Adapter;
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use isthmus_advice::streams;
use isthmus_api::ExportSnapshot;
use isthmus_catalog::{Answer, Command, JobCommand, SnapshotCommand};
use isthmus_engine::NodeId;
use isthmus_runtime::sleep;
use isthmus_transfer::stream::Header;
use isthmusd_workers::Node;
use isthmusd_workers::seams::Kvdb;
use isthmusd_workers::transfers::export::{self, ExportOrder};
use isthmusd_workers::transfers::import;
use std::sync::Arc;
use std::time::Duration;

/// Ends the name of an imported volume.
pub const COPY_SUFFIX: &str = "-copy";
const SNAPSHOT_PREFIX: &str = "export-";
const PIECE_BYTES: usize = 16 << 10;

impl Operator {
    /// The changes are those since the last exported snapshot, whether or not its import has succeeded.
    pub(super) async fn export(&self, only_changes: bool, is_truncated: bool) -> Option<()> {
        let (end, catalog) = (self.end, self.world.catalog(self.end).await);
        let (volume, _) = catalog.volumes.named(VOLUMES[0])?;
        let mut names = catalog.snapshots.of(volume).map(|it| it.1.name.clone());
        let wanted = ExportSnapshot {
            from: names.rfind(|it| only_changes && it.starts_with(SNAPSHOT_PREFIX)),
            ..ExportSnapshot::default()
        };
        let name = format!("{SNAPSHOT_PREFIX}{:x}", self.random().await);
        let take = SnapshotCommand::Take {
            name: name.clone(),
            volumes: [volume].into(),
        };
        self.commit(Command::Snapshot(take)).await?;
        let (id, _) = self.world.catalog(end).await.snapshots.named(&name)?;
        until(&self.world, COMMIT_WITHIN, move |it| {
            it.catalog(end)
                .snapshots
                .get(&id)
                .is_some_and(|it| it.is_ready())
        })
        .await;
        let (ours, theirs) = (self.clone(), self.other());
        let exported = self.at_node(move |node, at| ours.download(node, at, name, wanted));
        let (header, mut file) = exported.await??;
        if is_truncated {
            file.truncate((self.random().await % file.len().max(1) as u64) as usize);
        }
        self.other()
            .at_node(move |node, at| theirs.upload(node, at, header, file))
            .await?
    }

    async fn download(
        self,
        own: Arc<Node>,
        at: Adapter,
        name: String,
        wanted: ExportSnapshot,
    ) -> Option<(Header, Vec<u8>)> {
        let (catalog, node) = (
            at.confirm(COMMIT_WITHIN).await.ok()?,
            NodeId(at.place.1 as u32 + 1),
        );
        let (what, header) = self
            .unless_refused(streams::export(&catalog, &name, &wanted))
            .await?;
        let Answer::Job(job) = self
            .commit(Command::Job(JobCommand::Export { what, node }))
            .await?
        else {
            return None;
        };
        let order = ExportOrder {
            job: Some(job),
            ranges: None,
            what,
            header: header.clone(),
            compresses: true,
            connection: Box::new(()),
        };
        let file = export::begin(own, order).map_ok(Vec::from).try_concat();
        Some((header, file.await.ok()?))
    }

    async fn upload(
        self,
        own: Arc<Node>,
        at: Adapter,
        header: Header,
        file: Vec<u8>,
    ) -> Option<()> {
        let (catalog, node) = (
            at.confirm(COMMIT_WITHIN).await.ok()?,
            NodeId(at.place.1 as u32 + 1),
        );
        let name = format!("{}{COPY_SUFFIX}", header.volume.name);
        let planned = streams::import(&catalog, node, &name, &header, (true, true));
        let plan = Box::new(self.unless_refused(planned).await?.0);
        let Answer::Volume(volume) = self
            .commit(Command::Job(JobCommand::Receive { plan }))
            .await?
        else {
            return None;
        };
        let (job, _) = at
            .confirm(COMMIT_WITHIN)
            .await
            .ok()?
            .jobs
            .restore_of(volume)?;
        let rate = self.world.with(|it| it.plan.setup.bytes_per_second).await;
        let pieces = Vec::from_iter(file.chunks(PIECE_BYTES).map(Bytes::copy_from_slice));
        let body = stream::iter(pieces).then(move |piece| async move {
            sleep(Duration::from_secs_f64(piece.len() as f64 / rate as f64)).await;
            Ok(piece)
        });
        import::run(own, job, body.boxed()).await.ok()
    }
}
