//! The workers' seams, on a simulated node.

use super::bucket::Bucket;
use super::process::Keys;
use super::world::{Handle, Place};
use crate::cluster::port::HostRequest;
use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use isthmus_advice::observation::Observations;
use isthmus_catalog::{Answer, Catalog, JobId, Request, RequestId};
use isthmus_control::Detail;
use isthmus_engine::{Epoch, NodeId, SnapshotId, VolumeId};
use isthmus_host::{ClientError, ClientRequest, ImageRequest, ImageStatus, Outcome, OwnMark};
use isthmus_kvdb::KvdbError;
use isthmus_repository::Connector;
use isthmus_runtime::{detach, sleep, timeout};
use isthmusd_workers::seams::{
    Counts, Kvdb, Machine, Observer, Pool, ProposeError, Seams, Service, Sessions, Volumes,
};
use isthmusd_workers::secrets::SecretKey;
use isthmusd_workers::services;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::Notify;

/// The time of a message between two nodes.
const DELAY: Duration = Duration::from_millis(1);
/// A repeated write arrives this often, each time after a pause of up to [`REPEAT_MS_MAX`].
const REPEATS: usize = 6;
const REPEAT_MS_MAX: u64 = 1_000;

/// Implements every seam for one process.
#[derive(Clone)]
pub struct Adapter {
    pub place: Place,
    /// See [`super::process::Process::token`].
    pub token: u64,
    pub world: Handle,
    pub view: Arc<View>,
    pub keys: Keys,
    pub cache_folder: PathBuf,
    pub bucket: Bucket,
}

/// A process's local view of its cluster.
pub struct View {
    pub sessions: Mutex<BTreeSet<NodeId>>,
    catalog: Mutex<Arc<Catalog>>,
    changed: Notify,
    heard: Mutex<Observations>,
    requests: AtomicU64,
}

impl View {
    pub fn new(catalog: &Arc<Catalog>) -> View {
        View {
            sessions: Mutex::default(),
            catalog: Mutex::new(Arc::clone(catalog)),
            changed: Notify::new(),
            heard: Mutex::default(),
            requests: AtomicU64::new(1),
        }
    }

    pub fn publish(&self, catalog: &Arc<Catalog>) {
        let mut known = self.catalog.lock();
        if !Arc::ptr_eq(&known, catalog) {
            *known = Arc::clone(catalog);
            self.changed.notify_waiters();
        }
    }
}

impl Adapter {
    pub fn seams(&self) -> Seams {
        Seams {
            kvdb: Box::new(self.clone()),
            volumes: Box::new(self.clone()),
            sessions: Box::new(self.clone()),
            link: Box::new(self.clone()),
            machine: Box::new(self.clone()),
        }
    }
}

impl Handle {
    /// Asks a node's host. The request is queued by this call.
    pub fn ask_host(
        &self,
        (end, node): Place,
        volume: VolumeId,
        request: HostRequest,
    ) -> BoxFuture<'static, Outcome> {
        let asked = self.with(move |world| world.ends[end].cluster.ask_host(node, volume, request));
        Box::pin(async { (asked.await.await).unwrap_or(Outcome::Failed(ClientError::NoReplica)) })
    }
}

#[async_trait]
impl Kvdb for Adapter {
    fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.view.catalog.lock())
    }

    async fn changed(&self, seen: &Arc<Catalog>) -> Option<Arc<Catalog>> {
        while Arc::ptr_eq(&self.catalog(), seen) {
            self.view.changed.notified().await;
        }
        Some(self.catalog())
    }

    async fn confirm(&self, within: Duration) -> Result<Arc<Catalog>, String> {
        let (end, node) = self.place;
        let asked =
            (self.world).with(move |world| world.ends[end].cluster.confirm_at(node, within));
        asked
            .await
            .await
            .map_err(|_| "no majority answers".to_owned())
    }

    fn next_request(&self) -> RequestId {
        RequestId {
            client: self.token,
            number: self.view.requests.fetch_add(1, Relaxed),
        }
    }

    async fn propose(&self, request: Request, within: Duration) -> Result<Answer, ProposeError> {
        let (end, node) = self.place;
        let asked = (self.world)
            .with(move |world| world.ends[end].cluster.commit_at(node, request, within));
        match asked.await.await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(error @ KvdbError::TooLarge(_))) => {
                Err(ProposeError::TooLarge(error.to_string()))
            }
            Ok(Err(error)) => Err(ProposeError::Unavailable(error.to_string())),
            Err(_) => Err(ProposeError::Unavailable("kvdb does not run".to_owned())),
        }
    }
}

#[async_trait]
impl Volumes for Adapter {
    async fn images(&self, volumes: Vec<VolumeId>) -> Vec<(VolumeId, ImageStatus)> {
        let (end, node) = self.place;
        let images = self.world.with(move |world| {
            let of = |volume| {
                (world.ends[end].cluster.images_at(node, volume).into_iter())
                    .map(move |it| (volume, it))
            };
            volumes.into_iter().flat_map(of).collect()
        });
        images.await
    }

    async fn ask_image(
        &self,
        volume: VolumeId,
        snapshot: SnapshotId,
        request: ImageRequest,
    ) -> Outcome {
        (self
            .world
            .ask_host(self.place, volume, HostRequest::Image(snapshot, request)))
        .await
    }

    fn submit_for_job(
        &self,
        volume: VolumeId,
        worker: (JobId, u64),
        request: ClientRequest,
    ) -> BoxFuture<'_, Outcome> {
        let (place, repeated) = (self.place, request.clone());
        drop(self.world.with(move |world| {
            if let Some(operator) = world.awaited_writes.remove(&(place.0, worker.0)) {
                _ = operator.send(());
            }
            if world.now < world.repeats_writes_until[place.0] {
                world.spawn(|world| repeat_write(world, (place.0, volume), worker, repeated));
            }
        }));
        (self.world).ask_host(place, volume, HostRequest::SubmitForJob(worker, request))
    }

    async fn mark(&self, volume: VolumeId) -> Option<OwnMark> {
        let (end, node) = self.place;
        self.world
            .with(move |world| {
                let mut mark = world.ends[end].cluster.mark_at(node, volume)?;
                if world.now < world.outdates_marks_until[end] {
                    mark.epoch = Epoch::ZERO;
                }
                Some(mark)
            })
            .await
    }

    /// The applications are far too slow for a backup to yield to them.
    async fn counts(&self) -> BTreeMap<VolumeId, Counts> {
        BTreeMap::new()
    }
}

#[async_trait]
impl Sessions for Adapter {
    fn is_connected(&self, node: NodeId) -> bool {
        self.view.sessions.lock().contains(&node)
    }

    async fn call(
        &self,
        to: NodeId,
        service: Service,
        request: Bytes,
        within: Duration,
    ) -> Result<Bytes, String> {
        let ((end, from), target) = (self.place, to.0 as usize - 1);
        // A message waits out a cut, for as long as the session lasts.
        let cross = || async {
            loop {
                sleep(DELAY).await;
                if !self.is_connected(to) {
                    return Err("not connected".to_owned());
                }
                if self
                    .world
                    .with(move |it| it.ends[end].cluster.can_ask(from, target))
                    .await
                {
                    return Ok(());
                }
                sleep(DELAY * 50).await;
            }
        };
        let called = async {
            cross().await?;
            let me = NodeId(from as u32 + 1);
            let serve = move |node, _| services::answer(node, me, service, request);
            let answer = self
                .world
                .with(move |it| it.run_at((end, target), serve))
                .await;
            let answer = answer.await.map_err(|_| "the session has ended")?;
            cross().await.map(|()| answer)
        };
        (timeout(within, called).await).unwrap_or_else(|it| Err(it.to_string()))
    }
}

#[async_trait]
impl Observer for Adapter {
    async fn observe(&self) -> Observations {
        let (end, node) = self.place;
        let mut observed = (self
            .world
            .with(move |it| it.ends[end].cluster.observe(node, Detail::Nodes)))
        .await;
        let mut heard = self.view.heard.lock();
        for (node, observation) in observed.iter_mut().filter(|it| !it.1.answers) {
            observation.runtime = heard.remove(node).and_then(|it| it.runtime);
        }
        heard.clone_from(&observed);
        observed
    }

    fn heard(&self) -> Observations {
        self.view.heard.lock().clone()
    }
}

#[async_trait]
impl Machine for Adapter {
    fn spawn(&self, _: Pool, task: BoxFuture<'static, ()>) -> Result<(), String> {
        detach(task);
        Ok(())
    }

    fn key_ids(&self) -> Vec<u64> {
        self.keys.lock().keys().copied().collect()
    }

    fn key(&self, id: u64) -> Option<SecretKey> {
        self.keys.lock().get(&id).copied()
    }

    async fn store_key(&self, key: SecretKey) -> Result<(), String> {
        self.keys.lock().insert(key.id(), key);
        Ok(())
    }

    fn cache_folder(&self) -> PathBuf {
        self.cache_folder.clone()
    }

    fn connector(&self) -> Option<Connector> {
        Some(self.bucket.connector())
    }
}

/// Sends a worker's write to the volume's primary again, whether or not the worker still has its job.
async fn repeat_write(
    world: Handle,
    (end, volume): (usize, VolumeId),
    worker: (JobId, u64),
    request: ClientRequest,
) {
    for _ in 0..REPEATS {
        sleep(Duration::from_millis(
            world.with(|it| it.random.below(REPEAT_MS_MAX)).await,
        ))
        .await;
        let primary = world
            .catalog(end)
            .await
            .volumes
            .get(&volume)
            .and_then(|it| it.primary);
        if let Some(primary) = primary {
            let place = (end, primary.node.0 as usize - 1);
            drop(world.ask_host(
                place,
                volume,
                HostRequest::SubmitForJob(worker, request.clone()),
            ));
        }
    }
}
