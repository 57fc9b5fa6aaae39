//! Volumes as NBD exports: the export's name is the volume's.

use super::images::Images;
use super::inputs::{AttachError, Attached, Client, Inputs, Served, Ticket};
use crate::export_name;
use crate::export_name::Manner;
use crate::export_name::entries;
use crate::export_name::info;
use crate::export_name::snapshot_of;
use crate::forwarding::ForwardedExports;
use isthmus_catalog::Catalog;
use isthmus_engine::{BLOCK_BYTES, NodeId, VolumeId};
use isthmus_host::ClientRequest;
use isthmus_host::writers::{Access, Applicant};
use isthmus_kvdb::Kvdb;
use isthmus_nbd::throttle::Throttle;
use isthmus_nbd::{
    BoxFuture, Command, Connection, Errno, Export, ExportEntry, ExportInfo, Exports, Refusal,
    RefusalKind, Reply, Request,
};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// The volumes of the cluster as this node offers them: its own by its host, the others by their primaries.
pub struct NodeExports {
    kvdb: Kvdb,
    node: NodeId,
    inputs: Inputs,
    forwarded: Arc<ForwardedExports>,
    images: Images,
}

/// A volume that was asked for by name.
struct Found {
    volume: VolumeId,
    info: ExportInfo,
    /// Whether this node holds a replica.
    is_held: bool,
    manner: Manner,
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

    fn find(&self, name: &str) -> Result<Found, Refusal> {
        let catalog = self.catalog();
        let found = export_name::find(&catalog, name)?;
        Ok(Found {
            volume: found.volume,
            info: info(found.record),
            is_held: found.record.replicas.contains(&self.node),
            manner: found.manner,
        })
    }

    /// Whether to forward a client that the replica here has refused. The client of a published volume can connect nowhere else, so it
    /// is forwarded during a resync too.
    fn forwards_after(&self, volume: VolumeId, error: &AttachError) -> bool {
        let catalog = self.catalog();
        catalog.volumes.get(&volume).is_some_and(|record| {
            let mut members = record.in_sync.iter();
            match error {
                AttachError::Unusable(_) => members.any(|it| it.node != self.node),
                _ => {
                    record.published.is_some_and(|it| it.node == self.node)
                        && members.all(|it| it.node != self.node)
                }
            }
        })
    }

    /// Whether another node is the volume's primary, or will have to be.
    fn is_served_elsewhere(&self, volume: VolumeId) -> bool {
        let catalog = self.catalog();
        catalog.volumes.get(&volume).is_some_and(|record| {
            let goal = record.relocation.map(|it| it.to);
            match goal.or(record.primary.map(|it| it.node)) {
                Some(node) => node != self.node,
                None => record.in_sync.iter().all(|it| it.node != self.node),
            }
        })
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
            self.find(name).map(|found| found.info)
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
            let Found {
                volume,
                info,
                is_held,
                manner,
            } = self.find(name)?;
            if !is_held {
                let forwarded = self.forwarded.open(name, client.clone()).await;
                // A client can reconnect before this node has heard of its new replica.
                if !self.find(name).is_ok_and(|now| now.is_held) {
                    return forwarded;
                }
            }
            // If that fails, the primary may be gone, and this replica may take over.
            if export_name::wants_forwarding(name)
                && self.is_served_elsewhere(volume)
                && let Ok(export) = self.forwarded.open(name, client.clone()).await
            {
                return Ok(export);
            }
            let machine = client.machine();
            let opening = Client {
                connection: client.clone(),
                applicant: Applicant {
                    came_to: self.node,
                    address: export_name::address_of(&machine),
                    manner,
                },
            };
            match self.inputs.attach(volume, opening, None).await {
                Some(Ok(Served {
                    access,
                    bytes,
                    attached,
                    succeeds,
                    ..
                })) => {
                    succeeds.await;
                    // It may have grown while the client waited, and kvdb's news come to the host by other ways, too.
                    let info = ExportInfo {
                        bytes,
                        read_only: access == Access::Read,
                        ..info
                    };
                    let export: Arc<dyn Export> = Arc::new(VolumeExport {
                        info,
                        attached,
                        fenced: None,
                    });
                    Ok(export)
                }
                Some(Err(error)) if self.forwards_after(volume, &error) => {
                    let forwarded = self.forwarded.open(name, client).await;
                    forwarded.map_err(|refusal| Refusal {
                        message: format!("{error}; forwarding failed too: {}", refusal.message),
                        ..refusal
                    })
                }
                Some(Err(error)) => Err(Refusal {
                    kind: RefusalKind::Policy,
                    message: format!(
                        "{error}{}",
                        self.way_to_primary(volume, &machine).unwrap_or_default()
                    ),
                }),
                None => Err(Refusal {
                    kind: RefusalKind::Shutdown,
                    message: "this node is stopping".into(),
                }),
            }
        })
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
