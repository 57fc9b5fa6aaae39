//! Snapshots as read-only NBD exports. Each replica serves its own image: a snapshot never changes, so no primary has to vouch for it.
//!
//! Its readers are not the volume's clients: they make nobody primary, and hold up no move, restore or deletion by hand. Only
//! schedules wait for them.

use super::inputs::{Input, Inputs, Ticket};
use crate::image_name::{self, Image};
use isthmus_catalog::Catalog;
use isthmus_engine::{BLOCK_BYTES, NodeId, SnapshotId, VolumeId};
use isthmus_host::{ClientError, ImageRequest, Outcome};
use isthmus_kvdb::{Detour, Kvdb};
use isthmus_nbd::{
    Command, Connection, Errno, Export, ExportInfo, Refusal, RefusalKind, Reply, Request,
};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{oneshot, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};

/// How long a snapshot is waited for that a peer knows and this node does not.
const CONFIRM_WITHIN: Duration = Duration::from_secs(1);
/// A secondary has a new image only once it hears that the cut is committed.
const ARRIVES_WITHIN: Duration = Duration::from_secs(3);
const LOOK_PERIOD: Duration = Duration::from_millis(5);
const DELETED: &str = "the snapshot or its volume was deleted";

/// Opens the images of this node's replicas.
#[derive(Clone)]
pub struct Images {
    pub me: NodeId,
    pub kvdb: Kvdb,
    pub detour: Detour,
    pub inputs: Inputs,
    pub catalogs: watch::Receiver<Arc<Catalog>>,
    pub readers: Readers,
}

/// How many connections have each snapshot open.
#[derive(Clone, Default)]
pub struct Readers(Arc<Mutex<BTreeMap<SnapshotId, usize>>>);

/// One of them, until it is dropped.
struct Reader(Readers, SnapshotId);

impl Readers {
    pub fn snapshots(&self) -> Vec<SnapshotId> {
        self.0.lock().keys().copied().collect()
    }

    fn add(&self, snapshot: SnapshotId) -> Reader {
        *self.0.lock().entry(snapshot).or_default() += 1;
        Reader(self.clone(), snapshot)
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        let Reader(Readers(counts), snapshot) = self;
        let mut counts = counts.lock();
        if let Some(count @ 2..) = counts.remove(snapshot) {
            counts.insert(*snapshot, count - 1);
        }
    }
}

impl Images {
    /// See [`image_name::resolve`].
    pub async fn find(&self, name: &str) -> Result<(Arc<Catalog>, Image), Refusal> {
        image_name::resolve(&self.detour, self.kvdb.catalog(), name).await
    }

    /// Opens an image for a client that `peer` forwards.
    pub async fn open_for(
        &self,
        peer: NodeId,
        volume: VolumeId,
        snapshot: SnapshotId,
        client: Connection,
    ) -> Result<Arc<dyn Export>, Refusal> {
        let confirmed = self.detour.confirm_boxed(CONFIRM_WITHIN).await;
        let catalog = confirmed.unwrap_or_else(|| self.kvdb.catalog());
        let image = image_name::of(&catalog, volume, snapshot);
        let image = image.ok_or_else(|| policy(DELETED.to_owned()))?;
        self.open(&catalog, image, peer, client).await
    }

    /// Opens an image for a client that came to that node.
    pub async fn open(
        &self,
        catalog: &Catalog,
        image: Image,
        came_to: NodeId,
        client: Connection,
    ) -> Result<Arc<dyn Export>, Refusal> {
        let (volume, snapshot, nodes) = (image.volume, image.snapshot, [self.me, came_to]);
        let objection = move |catalog: &Catalog| {
            let mut gates = nodes.iter().map(|node| catalog.check_gate(*node));
            let is_gone = || image_name::of(catalog, volume, snapshot).is_none();
            (gates.find_map(Result::err)).or_else(|| is_gone().then(|| DELETED.to_owned()))
        };
        if let Some(why) = objection(catalog) {
            return Err(policy(why));
        }
        let reader = self.readers.add(snapshot);
        self.until_held(catalog, &image).await?;
        let (mut catalogs, revision) = (self.catalogs.clone(), catalog.revision);
        let connection = client.clone();
        let watching = tokio::spawn(async move {
            loop {
                let news = Arc::clone(&catalogs.borrow_and_update());
                if let Some(why) = objection(&news).filter(|_| news.revision > revision) {
                    return connection.close(why);
                }
                if catalogs.changed().await.is_err() {
                    return;
                }
            }
        });
        Ok(Arc::new(ImageExport {
            image,
            client,
            inputs: self.inputs.clone(),
            watching: watching.abort_handle(),
            _reader: reader,
        }))
    }

    /// Returns once the replica here has the image. One that is out of sync is not waited for.
    async fn until_held(&self, catalog: &Catalog, image: &Image) -> Result<(), Refusal> {
        let record = catalog.volumes.get(&image.volume);
        let is_member = record.is_some_and(|it| it.in_sync.iter().any(|it| it.node == self.me));
        let begun = Instant::now();
        loop {
            let probe = ImageRequest::Status {
                offset: 0,
                length: BLOCK_BYTES,
            };
            let outcome = ask(&self.inputs, image.volume, image.snapshot, probe).await;
            let Outcome::Failed(why) = outcome else {
                return Ok(());
            };
            if !is_member || begun.elapsed() >= ARRIVES_WITHIN {
                return Err(policy(self.elsewhere(catalog, image, &why)));
            }
            sleep(LOOK_PERIOD).await;
        }
    }

    fn elsewhere(&self, catalog: &Catalog, image: &Image, why: &ClientError) -> String {
        let others = image.holders.iter().filter(|node| **node != self.me);
        let others = Vec::from_iter(others.map(|node| catalog.node_name(*node)));
        format!(
            "{} can't be read at {}: {why}; its other replicas are on {}, and `domain-ctl describe snapshot` shows which have it",
            image.name,
            catalog.node_name(self.me),
            others.join(", ")
        )
    }
}

/// Asks the host about an image, for the node itself.
pub async fn ask(
    inputs: &Inputs,
    volume: VolumeId,
    snapshot: SnapshotId,
    request: ImageRequest,
) -> Outcome {
    let (answer, answered) = oneshot::channel();
    inputs.send(Input::Image {
        volume,
        snapshot,
        request,
        ticket: Ticket::Own(answer),
    });
    let stopping = |_| Outcome::Failed(ClientError::NotServed("this node is stopping".to_owned()));
    answered.await.unwrap_or_else(stopping)
}

fn policy(message: String) -> Refusal {
    Refusal {
        kind: RefusalKind::Policy,
        message,
    }
}

/// An image as one connection sees it.
struct ImageExport {
    image: Image,
    client: Connection,
    inputs: Inputs,
    /// Closes the connection once the catalog forbids it.
    watching: AbortHandle,
    _reader: Reader,
}

impl Export for ImageExport {
    fn info(&self) -> ExportInfo {
        self.image.info.clone()
    }

    fn submit(&self, request: Request, reply: Reply) {
        if self.client.is_closing() {
            return reply.error(Errno::Shutdown, "the snapshot is no longer served here");
        }
        let Request { offset, length, .. } = request;
        let (request, ticket) = match request.command {
            Command::Read => (ImageRequest::Read { offset, length }, Ticket::Plain(reply)),
            Command::BlockStatus { one } => {
                let skip = offset % BLOCK_BYTES;
                let ticket = Ticket::Status { reply, skip, one };
                (ImageRequest::Status { offset, length }, ticket)
            }
            Command::Flush | Command::Cache => return reply.done(),
            Command::Write { .. } | Command::Trim | Command::WriteZeroes { .. } => {
                return reply.error(Errno::Permission, "a snapshot is read-only");
            }
        };
        self.inputs.send(Input::Image {
            volume: self.image.volume,
            snapshot: self.image.snapshot,
            request,
            ticket,
        });
    }
}

impl Drop for ImageExport {
    fn drop(&mut self) {
        self.watching.abort();
    }
}
