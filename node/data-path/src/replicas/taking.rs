//! The primary's side: clients that other nodes forward become clients of this node's NBD server.

use crate::export_name::{Manner, address_of, info};
use crate::forwarding::ForwardedEnd;
use crate::peers::Outlet;
use crate::replicas::exports::VolumeExport;
use crate::replicas::images::Images;
use crate::replicas::inputs::{AttachError, Client, Inputs, Served};
use isthmus_catalog::AttachmentId;
use isthmus_engine::{Epoch, NodeId, VolumeId};
use isthmus_host::ClientError;
use isthmus_host::writers::{Access, Applicant};
use isthmus_kvdb::Kvdb;
use isthmus_nbd::{Adopted, Adopter, Agreement, Connection, Export, ExportInfo};
use isthmus_transport::Tunnel;
use isthmus_transport::forwarding::{Intent, Message, RefusedKind};
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

/// How long the peer may take for each thing that it has to say before its client's requests.
const SAID_WITHIN: Duration = Duration::from_secs(10);

/// Takes clients that other nodes forward.
pub struct Taker {
    way: Way,
    adopter: Adopter,
}

/// The way to whom a client has to do with.
#[derive(Clone)]
struct Way {
    kvdb: Kvdb,
    inputs: Inputs,
    outlet: Outlet,
    images: Images,
}

/// What is refused, and how.
type Refused = (RefusedKind, String);

impl Taker {
    /// Takes them for the host behind `inputs` and the server of `adopter`, and asks after them by `outlet`.
    pub fn new(
        kvdb: Kvdb,
        inputs: Inputs,
        adopter: Adopter,
        outlet: Outlet,
        images: Images,
    ) -> Taker {
        let way = Way {
            kvdb,
            inputs,
            outlet,
            images,
        };
        Taker { way, adopter }
    }

    /// A tunnel came, whose first bytes say what for. Does not block.
    pub fn take(&self, peer: NodeId, tunnel: Tunnel) {
        let (way, no_room) = (self.way.clone(), self.adopter.refusal());
        self.adopter
            .adopt(format!("{peer}, which forwards it"), |client| async move {
                match adopted(way, peer, client, tunnel, no_room).await {
                    Ok(adopted) => adopted,
                    Err(error) => {
                        tracing::debug!(%peer, %error, "a forwarded client failed to attach");
                        None
                    }
                }
            });
    }
}

/// Opens what the peer asks for on behalf of its client, and hears what the two have agreed on; none when it was refused.
async fn adopted(
    way: Way,
    peer: NodeId,
    client: Connection,
    mut tunnel: Tunnel,
    no_room: Option<String>,
) -> io::Result<Option<Adopted<Tunnel>>> {
    let mut message = said(&mut tunnel).await?;
    // One of whom nothing is told, by an older node, is let in beside all others, as it was.
    let (mut manner, mut address) = (Manner::Shared, Ipv4Addr::LOCALHOST.into());
    if tunnel.tells_of_clients()
        && let Message::Client {
            number,
            shares,
            machine,
        } = message
    {
        let end = ForwardedEnd::new(way.outlet.clone(), peer, number);
        address = address_of(&machine);
        // Many machines call themselves 127.0.0.1.
        client.is_forwarded(format!("{machine} at {peer}"), Arc::new(end));
        if !shares {
            manner = Manner::Alone;
        }
        message = said(&mut tunnel).await?;
    }
    if let Message::Holds { revision, since_ms } = message {
        manner = Manner::Attachment(AttachmentId { revision, since_ms });
        message = said(&mut tunnel).await?;
    }
    let mut intent = None;
    if let Message::Intent(told) = message {
        intent = Some(told);
        if told == Intent::Inspect {
            manner = Manner::Inspect;
        }
        message = said(&mut tunnel).await?;
    }
    let (volume, epoch, snapshot) = match message {
        Message::Attach { volume, epoch } => (volume, epoch, None),
        Message::Image { volume, snapshot } => (volume, Epoch::ZERO, Some(snapshot)),
        _ => return Err(out_of_turn()),
    };
    let applicant = Applicant {
        came_to: peer,
        address,
        manner,
    };
    let attaching = async {
        match (no_room, snapshot) {
            (Some(reason), _) => Err((RefusedKind::Told, reason)),
            (None, None) => {
                attach(way, volume, epoch, Client::new(client, applicant, intent)).await
            }
            (None, Some(snapshot)) => {
                let opened = way.images.open_for(peer, volume, snapshot, client).await;
                opened
                    .map(|export| (export, epoch))
                    .map_err(|refusal| (RefusedKind::Told, refusal.message))
            }
        }
    };
    let attached = tokio::select! {
        attached = attaching => attached,
        // Nothing is to be said now: this is the end, or as bad.
        _ = tunnel.read_u8() => return Ok(None),
    };
    let (export, served) = match attached {
        Ok(attached) => attached,
        Err((kind, reason)) => {
            tracing::info!(%peer, %volume, reason, "a forwarded client was refused");
            Message::Refused { kind, reason }.write(&mut tunnel).await?;
            tunnel.shutdown().await?;
            return Ok(None);
        }
    };
    let answer = Message::Attached {
        epoch: served,
        bytes: export.info().bytes,
        block_bytes: export.info().block_bytes_min,
    };
    answer.write(&mut tunnel).await?;
    let Message::Begin {
        structured,
        allocation,
    } = said(&mut tunnel).await?
    else {
        return Err(out_of_turn());
    };
    Ok(Some(Adopted {
        stream: tunnel,
        export,
        agreement: Agreement {
            structured,
            allocation,
        },
    }))
}

async fn said(tunnel: &mut Tunnel) -> io::Result<Message> {
    match timeout(SAID_WITHIN, Message::read(tunnel)).await {
        Ok(said) => said,
        Err(_) => Err(io::ErrorKind::TimedOut.into()),
    }
}

fn out_of_turn() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "unexpected message")
}

/// Attaches the client, and gives the epoch under which it is served.
async fn attach(
    way: Way,
    volume: VolumeId,
    forwarded_in: Epoch,
    opening: Client,
) -> Result<(Arc<dyn Export>, Epoch), Refused> {
    let client = opening.connection.clone();
    // Version 0.3 does not know that kind.
    let in_use = match opening.intent {
        Some(Intent::StandIn) => RefusedKind::InUse,
        _ => RefusedKind::Told,
    };
    let served = match way.inputs.attach(volume, opening, Some(forwarded_in)).await {
        Some(Ok(served)) => served,
        Some(Err(error)) => {
            let kind = match &error {
                AttachError::OtherEpoch { .. } | AttachError::Unusable(ClientError::NoReplica) => {
                    RefusedKind::OtherEpoch
                }
                AttachError::Idle => RefusedKind::Idle,
                // The forwarding node tries again, at the move's target.
                AttachError::Client(_) if way.kvdb.catalog().relocation(volume).is_some() => {
                    RefusedKind::OtherEpoch
                }
                AttachError::Client(_)
                | AttachError::Unusable(_)
                | AttachError::Denied(_)
                | AttachError::Yielding(_) => RefusedKind::Told,
            };
            return Err((kind, error.to_string()));
        }
        None => return Err((RefusedKind::Stopping, "the node is stopping".to_owned())),
    };
    let Served {
        bytes,
        epoch,
        access,
        attached,
        succeeds,
        rivals,
    } = served;
    succeeds.await;
    let catalog = way.kvdb.catalog();
    let record = catalog.volumes.get(&volume);
    rivals.check().await.map_err(|reason| (in_use, reason))?;
    let known = record.map(info);
    let info = ExportInfo {
        bytes,
        read_only: access == Access::Read,
        ..known.unwrap_or_else(|| unknown(bytes))
    };
    let export = VolumeExport::forwarded(info, attached, client);
    Ok((Arc::new(export), epoch))
}

/// A volume that kvdb does not know here: it has just been deleted, or the host heard of it by another way.
fn unknown(bytes: u64) -> ExportInfo {
    ExportInfo {
        bytes,
        block_bytes_min: 4096,
        block_bytes_preferred: 4096,
        read_only: false,
        description: String::new(),
    }
}
