//! Volumes as NBD exports: the export's name is the volume's.

use super::entry;
use super::images::Images;
use super::inputs::{AttachError, Attached, Client, Inputs, Ticket};
use crate::export_name;
use crate::export_name::Manner;
use crate::export_name::entries;
use crate::export_name::info;
use crate::export_name::snapshot_of;
use crate::forwarding::ForwardedExports;
use isthmus_catalog::{Catalog, Level};
use isthmus_engine::{BLOCK_BYTES, Epoch, NodeId, VolumeId};
use isthmus_host::ClientRequest;
use isthmus_host::writers::{Access, Applicant};
use isthmus_kvdb::Kvdb;
use isthmus_nbd::throttle::Throttle;
use isthmus_nbd::{
    BoxFuture, Command, Connection, Errno, Export, ExportEntry, ExportInfo, Exports, Refusal,
    RefusalKind, Reply, Request, Tenure,
};
use isthmus_transport::forwarding::Intent;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long an idle primary may take to release the volume, as when kvdb is slow. The client is then forwarded to it.
const RELEASE_WITHIN: Duration = Duration::from_secs(8);
const RELEASE_PAUSE: Duration = Duration::from_millis(50);

/// The volumes of the cluster as this node offers them: its own by its host, the others by their primaries.
pub struct NodeExports {
    kvdb: Kvdb,
    node: NodeId,
    inputs: Inputs,
    forwarded: Arc<ForwardedExports>,
    images: Images,
}

impl NodeExports {
    /// The volumes as `node` offers them.
    pub fn new(
        kvdb: Kvdb,
        node: NodeId,
        inputs: Inputs,
        forwarded: Arc<ForwardedExports>,
        images: Images,
    ) -> NodeExports {
        NodeExports {
            kvdb,
            node,
            inputs,
            forwarded,
            images,
        }
    }

    /// kvdb's copy on this node stands still if the disk has failed.
    fn catalog(&self) -> Arc<Catalog> {
        std::cmp::max_by_key(self.forwarded.newest(), self.kvdb.catalog(), |it| {
            it.revision
        })
    }

    /// Opens the replica here, or forwards the client, in the order that [`entry`] gives.
    ///
    /// With `awaits_release`, returns none while the primary has yet to release the volume to the replica here.
    async fn open_volume(
        &self,
        name: &str,
        client: &Connection,
        intent: Option<Intent>,
        awaits_release: bool,
    ) -> Result<Option<Arc<dyn Export>>, Refusal> {
        let forward = |intent, has_replica| {
            (self.forwarded).open_volume(name, client.clone(), intent, has_replica)
        };
        let (catalog, me) = (self.catalog(), self.node);
        let found = export_name::find(&catalog, name)?;
        let (volume, info, manner) = (found.volume, info(found.record), found.manner);
        if !found.record.replicas.contains(&me) {
            return forward(intent, false).await;
        }
        let may_forward = entry::may_forward(&catalog, manner, export_name::wants_forwarding(name));
        let mut forwarding_error = None;
        if may_forward && entry::forwards_first(found.record, me, intent) {
            match forward(intent, true).await {
                Ok(None) => {}
                // The primary may be gone, and this replica may take over.
                Err(refusal) if refusal.kind != RefusalKind::InUse => {
                    forwarding_error = Some(refusal)
                }
                export => return export,
            }
        }
        let error = match self.open_here(volume, info, manner, intent, client).await? {
            Ok(export) => return Ok(Some(export)),
            Err(error) => error,
        };
        let catalog = self.catalog();
        let record = catalog.volumes.get(&volume);
        let way = || {
            self.way_to_primary(volume, &client.machine())
                .unwrap_or_default()
        };
        if !record.is_some_and(|it| entry::forwards_after(it, me, may_forward, &error)) {
            return Err(policy(format!("{error}{}", way())));
        }
        let joins = awaits_release
            && catalog.level >= Level::FOURTH
            && !matches!(error, AttachError::Unusable(_));
        let forwarded = match forwarding_error {
            Some(refusal) => Err(refusal),
            None => forward(intent.or(joins.then_some(Intent::Join)), joins).await,
        };
        forwarded.map_err(|refusal| {
            let message = match error {
                AttachError::Unusable(_) => {
                    format!("{error}; forwarding failed too: {}", refusal.message)
                }
                _ => refusal.message + &way(),
            };
            Refusal { message, ..refusal }
        })
    }

    /// The inner error is the replica's refusal, after which another node may serve the client.
    async fn open_here(
        &self,
        volume: VolumeId,
        info: ExportInfo,
        manner: Manner,
        intent: Option<Intent>,
        client: &Connection,
    ) -> Result<Result<Arc<dyn Export>, AttachError>, Refusal> {
        let applicant = Applicant {
            came_to: self.node,
            address: export_name::address_of(&client.machine()),
            manner,
        };
        let opening = Client::new(client.clone(), applicant, intent);
        let served = match self.inputs.attach(volume, opening, None).await {
            Some(Ok(served)) => served,
            Some(Err(error)) => return Ok(Err(error)),
            None => {
                return Err(Refusal {
                    kind: RefusalKind::Shutdown,
                    message: "this node is stopping".into(),
                });
            }
        };
        served.succeeds.await;
        served.rivals.check().await.map_err(|message| Refusal {
            kind: RefusalKind::InUse,
            message,
        })?;
        // It may have grown while the client waited, and kvdb's news come to the host by other ways, too.
        let info = ExportInfo {
            bytes: served.bytes,
            read_only: served.access == Access::Read,
            ..info
        };
        Ok(Ok(Arc::new(VolumeExport {
            info,
            attached: served.attached,
            fenced: None,
        })))
    }

    /// The volume's epoch and the target of its move.
    fn configuration(&self, name: &str) -> Option<(Epoch, Option<NodeId>)> {
        let catalog = self.catalog();
        let (_, record) = catalog.volumes.named(export_name::volume_of(name))?;
        Some((record.epoch, record.relocation.map(|it| it.to)))
    }

    /// What to add to a refusal, if another node is the volume's primary: where a client on `machine` reaches that one without TLS.
    fn way_to_primary(&self, volume: VolumeId, machine: &str) -> Option<String> {
        let catalog = self.catalog();
        let record = catalog.volumes.get(&volume)?;
        let primary = record.primary.filter(|it| it.node != self.node)?;
        let node = catalog.nodes.get(&primary.node)?;
        let (name, volume, address) = (&node.name, &record.name, node.nbd_address.as_ref()?);
        let is_loopback = |it: &str| it.parse().is_ok_and(|it: SocketAddr| it.ip().is_loopback());
        let is_local = machine.parse().is_ok_and(|it: IpAddr| it.is_loopback());
        // Nodes that reach each other on loopback share a machine.
        if !is_loopback(address) || (is_local && is_loopback(&node.peer_address)) {
            return Some(format!(" ({name} is at nbd://{address}/{volume})"));
        }
        is_local.then(|| format!(" (`domain-ctl describe volume {volume}` shows where to connect)"))
    }
}

impl Exports for NodeExports {
    fn list(&self) -> Vec<ExportEntry> {
        let catalog = self.catalog();
        entries(&catalog)
    }

    fn info<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<ExportInfo, Refusal>> {
        Box::pin(async move {
            if snapshot_of(name).is_some() {
                return self.images.find(name).await.map(|(_, image)| image.info);
            }
            export_name::find(&self.catalog(), name).map(|found| info(found.record))
        })
    }

    fn open<'a>(
        &'a self,
        name: &'a str,
        client: Connection,
    ) -> BoxFuture<'a, Result<Arc<dyn Export>, Refusal>> {
        Box::pin(async move {
            if snapshot_of(name).is_some() {
                let (catalog, image) = self.images.find(name).await?;
                if !image.holders.contains(&self.node) {
                    return self.forwarded.open(name, client).await;
                }
                return self.images.open(&catalog, image, self.node, client).await;
            }
            let catalog = self.catalog();
            let intent = export_name::find(&catalog, name)?.intent(&catalog, &client);
            let (begun, mut may_retry) = (Instant::now(), true);
            loop {
                let before = self.configuration(name);
                let awaits_release = begun.elapsed() < RELEASE_WITHIN;
                match self
                    .open_volume(name, &client, intent, awaits_release)
                    .await
                {
                    Ok(Some(export)) => return Ok(export),
                    Ok(None) => sleep(RELEASE_PAUSE).await,
                    Err(refusal) if refusal.kind == RefusalKind::InUse => return Err(refusal),
                    // QEMU waits a second after a refusal, so one that a change of the primary has overtaken is not passed on.
                    Err(_) if may_retry && self.configuration(name) != before => may_retry = false,
                    Err(refusal) => return Err(refusal),
                }
            }
        })
    }

    fn tenure(&self, name: &str) -> Option<Tenure> {
        self.forwarded.tenure_in(&self.catalog(), name)
    }
}

fn policy(message: String) -> Refusal {
    Refusal {
        kind: RefusalKind::Policy,
        message,
    }
}

/// A volume as one connection sees it.
pub struct VolumeExport {
    info: ExportInfo,
    attached: Attached,
    /// Of a client that another node forwards: its connection.
    fenced: Option<Connection>,
}

impl VolumeExport {
    /// A volume as it is served to the client of this connection that another node forwards.
    pub fn forwarded(info: ExportInfo, attached: Attached, client: Connection) -> VolumeExport {
        VolumeExport {
            info,
            attached,
            fenced: Some(client),
        }
    }
}

impl Export for VolumeExport {
    fn info(&self) -> ExportInfo {
        self.info.clone()
    }

    fn throttle(&self) -> Option<&Throttle> {
        Some(&self.attached.throttle)
    }

    fn submit(&self, request: Request, reply: Reply) {
        // The attachment, and with it the epoch under which the client came, is over: what was on its way is not taken any more.
        if self.fenced.as_ref().is_some_and(Connection::is_closing) {
            return reply.error(Errno::Shutdown, "the attachment has ended");
        }
        let Request {
            command,
            offset,
            length,
            fua,
        } = request;
        let (request, ticket) = match command {
            Command::Read => (ClientRequest::Read { offset, length }, Ticket::Plain(reply)),
            Command::Write { payload } => (
                ClientRequest::Write {
                    offset,
                    data: payload,
                },
                Ticket::Plain(reply),
            ),
            Command::Flush => (ClientRequest::Flush, Ticket::Plain(reply)),
            Command::Trim => (ClientRequest::Trim { offset, length }, Ticket::Plain(reply)),
            Command::WriteZeroes {
                no_hole: true,
                fast: true,
            } => {
                let why = "zeroing without deallocating is no faster than a write: leave out NO_HOLE or FAST_ZERO";
                return reply.error(Errno::NotSupported, why);
            }
            Command::WriteZeroes { no_hole: true, .. } => {
                (ClientRequest::Fill { offset, length }, Ticket::Plain(reply))
            }
            Command::WriteZeroes { .. } => {
                (ClientRequest::Zero { offset, length }, Ticket::Plain(reply))
            }
            Command::BlockStatus { one } => {
                let ticket = Ticket::Status {
                    reply,
                    skip: offset % BLOCK_BYTES,
                    one,
                };
                (ClientRequest::Status { offset, length }, ticket)
            }
            // A hint, and the page cache knows better.
            Command::Cache => return reply.done(),
        };
        // Where every acknowledged write is durable at every member of the set, it asks for nothing more.
        let request = match request {
            write @ (ClientRequest::Write { .. }
            | ClientRequest::Trim { .. }
            | ClientRequest::Fill { .. }
            | ClientRequest::Zero { .. })
                if fua =>
            {
                ClientRequest::Durably(Box::new(write))
            }
            request => request,
        };
        if length > u64::from(u32::MAX) {
            return ticket_error(ticket);
        }
        self.attached.submit(request, ticket);
    }
}

fn ticket_error(ticket: Ticket) {
    if let Ticket::Plain(reply) | Ticket::Status { reply, .. } = ticket {
        reply.error(Errno::Overflow, "a request must cover less than 4 GiB");
    }
}
