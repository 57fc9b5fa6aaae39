//! The data path of a data node: the host's loop, its way to kvdb and to peers, and the NBD exports.
//!
//! Modules in reading order: `inputs` (everything that reaches the host), `host_loop` (its loop), `outputs` (what it
//! wants done outside), `questions` and `proposals` (kvdb), `exports` and `images` (NBD), `entry` (serving or forwarding), `taking` (forwarded clients), `rivals` (second writers), `throttles` (I/O limits), `cache` (whether held writes survived a restart), `freezes` and `report` (what it says about itself).

mod attachments;
mod cache;
mod entry;
mod exports;
mod freezes;
mod host_loop;
mod images;
mod inputs;
mod outputs;
mod proposals;
mod questions;
mod report;
mod rivals;
mod taking;
mod throttles;

use crate::clock;
use crate::detour;
use crate::forwarding::{Clients, ForwardedExports};
use crate::pages::Span;
use crate::process::{Process, Starting};
use crate::replicas::taking::Taker;
use crate::serve::CLIENTS_MAX;
use crate::serve::{BoxFuture, DataPath, DataPathState, FiguresPage, Front};
use anyhow::Context;
use bytes::Bytes;
use cache::Cache;
use exports::NodeExports;
use host_loop::HostLoop;
use images::{Images, Readers};
use inputs::{Input, Inputs};
use isthmus_catalog::BootId;
use isthmus_config::Config;
use isthmus_disk::FileDisk;
use isthmus_engine::{NodeId, Settings, SnapshotId, VolumeId};
use isthmus_host::{
    DISK_HANGS_AFTER, HEADER_BYTES, HeaderPolicy, Host, Identity, ImageRequest, ImageStatus,
    Outcome, OwnMark, ScrubPace, ScrubStart,
};
use isthmus_journal::Shape;
use isthmus_kvdb::Detour;
use isthmus_nbd::{Address, Limits, Server};
use isthmus_transport::{Lane, SessionId, Tunnel};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// Extent headers may take one of so many parts of the node's memory.
const MEMORY_PARTS: u64 = 64;
/// A checkpoint with fewer headers writes them whole.
const LOGGED_HEADERS_MIN: usize = 64;

/// How long the volumes get to be released when the node stops.
const STOP_WITHIN: Duration = Duration::from_secs(3);

/// The data path of a node that holds replicas.
pub struct Replicas {
    inputs: Inputs,
    cache_id: BootId,
    /// Those that are forwarded.
    clients: Clients,
    readers: Readers,
    /// Takes clients that other nodes forward; none where there is no NBD server.
    taker: Option<Taker>,
    front: Option<Front>,
    server: Mutex<Option<Server>>,
    living: Mutex<Option<JoinHandle<Cache>>>,
}

/// The data directory, opened, before anything in it is read.
pub struct OpenDirectory {
    disk: FileDisk,
    /// Becomes readable as the disk completes what it does without threads.
    completions: Option<OwnedFd>,
    inputs: Inputs,
    receiver: UnboundedReceiver<Input>,
}

impl OpenDirectory {
    /// Opens the data directory. To be done before anybody else writes there: opening sweeps away what a crash left half-made.
    ///
    /// # Errors
    /// One line for the operator.
    pub fn open(config: &Config) -> anyhow::Result<OpenDirectory> {
        let (inputs, receiver) = inputs::channel();
        let waker = inputs.clone();
        let mut disk = FileDisk::open(&config.data_dir, Arc::new(move || waker.send(Input::Disk)))
            .with_context(|| format!("can't use {}", config.data_dir.display()))?;
        disk.keep_writes_back();
        disk.keep_many_in("volumes");
        let completions = disk.do_without_threads();
        if let Err(error) = &completions {
            tracing::info!(%error, "no io_uring here: durable writes use threads, which is slower and takes more CPU");
        }
        Ok(OpenDirectory {
            disk,
            completions: completions.ok(),
            inputs,
            receiver,
        })
    }
}

impl Replicas {
    /// Opens the replicas in the data directory (which recovers them), and starts to offer them over NBD. What moves bytes runs on `data`.
    ///
    /// # Errors
    /// One line for the operator.
    #[inline(never)]
    pub fn start<'a>(
        config: &'a Config,
        directory: OpenDirectory,
        process: Process<'a>,
    ) -> Starting<'a, Replicas> {
        Box::pin(Replicas::starting(config, directory, process))
    }

    async fn starting(
        config: &Config,
        directory: OpenDirectory,
        process: Process<'_>,
    ) -> anyhow::Result<Replicas> {
        let Process {
            life,
            boot,
            kvdb,
            outlet,
            room,
            memory_bytes,
            data,
            alarms,
        } = process;
        let OpenDirectory {
            disk,
            completions,
            inputs,
            receiver,
        } = directory;
        let identity = Identity {
            node: life.node,
            incarnation: life.incarnation,
        };
        let timeout = config.timing.replica_timeout_ms.map(Duration::from_millis);
        let settings = Settings {
            lease: config.timing.lease(),
            replica_timeout: timeout.unwrap_or(Settings::default().replica_timeout),
            tests_own_disk: true,
            stall_timeout: timeout.unwrap_or(Settings::default().stall_timeout),
        };
        let shape = Shape {
            segment_bytes: u64::from(config.journal.segment_mib) << 20,
            segments: config.journal.segments,
        };
        let scrub = ScrubPace {
            bytes_per_second: u64::from(config.scrub.mib_per_second) << 20,
            pause: Duration::from_secs(u64::from(config.scrub.every_hours) * 3600),
        };
        let mut host = tokio::task::spawn_blocking(move || {
            Host::open(disk, identity, settings, shape, clock::now())
        })
        .await?
        .with_context(|| format!("can't open the replicas in {}", config.data_dir.display()))?;
        let (data_dir, recovered) = (config.data_dir.clone(), host.journal_written());
        let cache = move || Cache::open(&data_dir, life, boot, recovered);
        let cache = tokio::task::spawn_blocking(cache).await??;
        let cache_id = cache.id();
        host.disk_mut().block_at_most(DISK_HANGS_AFTER);
        host.set_scrub(scrub);
        host.set_keeps_older_copies(true);
        host.set_writes_streams_once(true);
        host.set_paces_links(true);
        host.set_header_policy(HeaderPolicy {
            cached_max: (memory_bytes / MEMORY_PARTS) as usize / HEADER_BYTES,
            logs_from: Some(LOGGED_HEADERS_MIN),
        });
        let peers = config
            .members
            .iter()
            .map(|member| NodeId(member.id))
            .filter(|peer| *peer != life.node);
        let bypass = Arc::new(outlet.clone());
        let detour = Detour::new(kvdb.clone(), bypass, peers.collect());
        let host_loop = HostLoop::new(
            host,
            receiver,
            inputs.clone(),
            outlet.clone(),
            kvdb.clone(),
            detour.clone(),
            Handle::current(),
        );
        let alarms = alarms.clone();
        let living = data.spawn(async move {
            let mut cache = cache;
            host_loop.live(completions, alarms, &mut cache).await;
            cache
        });
        let forwarded = Arc::new(ForwardedExports::new(
            life.node,
            outlet.clone(),
            detour.clone(),
        ));
        let (clients, catalogs) = (forwarded.clients(), forwarded.catalogs());
        let images = Images {
            me: life.node,
            kvdb: kvdb.clone(),
            detour: detour.clone(),
            inputs: inputs.clone(),
            catalogs: catalogs.clone(),
            readers: Readers::default(),
        };
        let readers = images.readers.clone();
        let (host, forwarding) = (inputs.clone(), Arc::clone(&forwarded));
        detour::follow(kvdb, detour, life, move |catalog| {
            host.send(Input::Catalog(Arc::clone(&catalog)));
            forwarding.hear(catalog);
        });
        let server = match config.listen.nbd {
            None => None,
            Some(address) => {
                let exports = NodeExports::new(
                    kvdb.clone(),
                    life.node,
                    inputs.clone(),
                    forwarded,
                    images.clone(),
                );
                let exports = Arc::new(exports);
                let limits = Limits {
                    connections: CLIENTS_MAX,
                    ..Limits::default()
                };
                let server = data
                    .spawn(async move {
                        Server::start_within(&[Address::Tcp(address)], exports, limits, room).await
                    })
                    .await?;
                Some(server.with_context(|| format!("can't listen for NBD clients on {address}: is another program using the port?"))?)
            }
        };
        let taker = server.as_ref().map(|server| {
            let (kvdb, inputs) = (kvdb.clone(), inputs.clone());
            Taker::new(kvdb, inputs, server.adopter(), outlet.clone(), images)
        });
        Ok(Replicas {
            inputs,
            cache_id,
            clients,
            readers,
            taker,
            front: server.as_ref().map(|server| Front {
                entrance: server.entrance(),
                catalogs,
            }),
            server: Mutex::new(server),
            living: Mutex::new(Some(living)),
        })
    }
}

impl DataPath for Replicas {
    fn session_up(&self, peer: NodeId, session: SessionId) {
        self.inputs.send(Input::SessionUp { peer, session });
    }

    fn session_down(&self, peer: NodeId, session: SessionId) {
        self.inputs.send(Input::SessionDown { peer, session });
    }

    fn frame(&self, peer: NodeId, session: SessionId, lane: Lane, frame: Bytes) {
        self.inputs.send(Input::Frame {
            peer,
            session,
            lane,
            frame,
        });
    }

    fn tunnel(&self, peer: NodeId, tunnel: Tunnel) {
        if let Some(taker) = &self.taker {
            taker.take(peer, tunnel);
        }
    }

    fn client(&self, number: u64) -> BoxFuture<'_, Bytes> {
        Box::pin(self.clients.tell(number))
    }

    fn cache_id(&self) -> Option<BootId> {
        Some(self.cache_id)
    }

    fn front(&self) -> Option<Front> {
        self.front.clone()
    }

    fn slow_peers(&self, slow: BTreeSet<NodeId>) {
        self.inputs.send(Input::SlowPeers(slow));
    }

    fn state(&self, span: Span) -> BoxFuture<'_, DataPathState> {
        let (answer, answered) = oneshot::channel();
        self.inputs.send(Input::Report(span, answer));
        Box::pin(async move {
            let state = answered.await.unwrap_or_default();
            let snapshots_read = self.readers.snapshots();
            DataPathState {
                snapshots_read,
                ..state
            }
        })
    }

    fn figures(&self, after: Option<VolumeId>, count: usize) -> BoxFuture<'_, FiguresPage> {
        let (answer, answered) = oneshot::channel();
        self.inputs.send(Input::Figures {
            after,
            count,
            answer,
        });
        Box::pin(async move { answered.await.unwrap_or_default() })
    }

    fn scrub(&self, volume: VolumeId) -> BoxFuture<'_, ScrubStart> {
        let (answer, answered) = oneshot::channel();
        self.inputs.send(Input::Scrub(volume, answer));
        Box::pin(async move { answered.await.unwrap_or(ScrubStart::Unable) })
    }

    fn mark(&self, volume: VolumeId) -> BoxFuture<'_, Option<OwnMark>> {
        let (answer, answered) = oneshot::channel();
        self.inputs.send(Input::Mark(volume, answer));
        Box::pin(async move { answered.await.unwrap_or_default() })
    }

    fn images(&self, volumes: Vec<VolumeId>) -> BoxFuture<'_, Vec<(VolumeId, ImageStatus)>> {
        let (answer, answered) = oneshot::channel();
        self.inputs.send(Input::Images(volumes, answer));
        Box::pin(async move { answered.await.unwrap_or_default() })
    }

    fn ask_image(
        &self,
        volume: VolumeId,
        snapshot: SnapshotId,
        request: ImageRequest,
    ) -> BoxFuture<'_, Outcome> {
        Box::pin(images::ask(&self.inputs, volume, snapshot, request))
    }

    fn submit_for_job(
        &self,
        volume: VolumeId,
        worker: (isthmus_catalog::JobId, u64),
        request: isthmus_host::ClientRequest,
    ) -> BoxFuture<'_, Outcome> {
        let (answer, answered) = oneshot::channel();
        let ticket = inputs::Ticket::Own(answer);
        self.inputs.send(Input::Job {
            volume,
            worker,
            request,
            ticket,
        });
        let stopping = isthmus_host::ClientError::NotServed("this node is stopping".to_owned());
        Box::pin(async move { answered.await.unwrap_or(Outcome::Failed(stopping)) })
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let server = self.server.lock().take();
            if let Some(server) = server {
                server.stop().await;
            }
            let (stopped, end) = oneshot::channel();
            self.inputs.send(Input::Stop {
                within: STOP_WITHIN,
                stopped,
            });
            // An error means that the loop has ended already.
            let _ = end.await;
            let living = self.living.lock().take();
            let Some(living) = living else { return };
            let closed = match living.await {
                Ok(cache) => tokio::task::spawn_blocking(|| cache.close()).await,
                Err(error) => Err(error),
            };
            if let Err(error) = closed {
                tracing::error!(%error, "the host loop failed");
            }
        })
    }
}
