//! The volumes that other nodes serve, as exports of this one.

mod images;

use super::clients::{Clients, Place};
use super::places::{Places, has_lost_primary, places};
use crate::peers::Outlet;
use isthmus_catalog::{AttachmentId, Catalog, VolumeRecord};
use isthmus_engine::{NodeId, VolumeId};
use isthmus_host::writers::{Access, Applicant, access};
use isthmus_kvdb::Detour;
use isthmus_nbd::{
    Agreement, BoxFuture, Connection, Elsewhere, Errno, Export, ExportEntry, ExportInfo, Exports,
    Refusal, RefusalKind, Reply, Request, Tenure,
};
use isthmus_transport::Tunnel;
use isthmus_transport::forwarding::{Intent, Message, RefusedKind};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::export_name::entries;
use crate::export_name::info;
use crate::export_name::{self, Found, Manner, snapshot_of};

/// How often a client is forwarded anew because the two nodes did not know of the same epoch, or the other one went away meanwhile.
const TRIES_MAX: usize = 40;
/// No new try begins after so long: one can take seconds if a machine is lost.
const TRYING_MAX: Duration = Duration::from_secs(3);
/// How long news of the catalog are waited for before the next of these tries.
const NEWS_WITHIN: Duration = Duration::from_millis(50);
/// How long a place may take to answer: longer than a promotion may take there.
const ANSWER_WITHIN: Duration = Duration::from_secs(20);

/// The volumes of the cluster, each served by its primary.
pub struct ForwardedExports {
    me: NodeId,
    outlet: Outlet,
    detour: Detour,
    /// The newest catalog that is known here.
    catalogs: watch::Sender<Arc<Catalog>>,
    /// The revision on which was acted.
    acted_on: AtomicU64,
    clients: Clients,
}

/// A client that wants to be forwarded.
struct Comer {
    place: Place,
    /// Where it runs.
    machine: String,
    manner: Manner,
    intent: Option<Intent>,
    /// Whether the replica on this node can serve it, should the volume come here.
    has_replica: bool,
}

/// Why a client was not forwarded to a place.
enum NotThere {
    /// It was refused, in words.
    Told(String),
    /// The two nodes have to hear of the same epoch first.
    OtherEpoch(String),
    /// The place is not reached, or is stopping.
    Unreached(String),
    /// The replica on this node should serve it: see [`ForwardedExports::open_volume`].
    Idle(String),
    /// Another client has the volume.
    InUse(String),
}

impl ForwardedExports {
    /// The volumes as `me` forwards them.
    pub fn new(me: NodeId, outlet: Outlet, detour: Detour) -> ForwardedExports {
        ForwardedExports {
            me,
            outlet,
            detour,
            catalogs: watch::Sender::new(Arc::default()),
            acted_on: AtomicU64::new(0),
            clients: Clients::default(),
        }
    }

    /// The clients that are forwarded.
    pub fn clients(&self) -> Clients {
        self.clients.clone()
    }

    /// The newest catalog that is known here, from now on.
    pub fn catalogs(&self) -> watch::Receiver<Arc<Catalog>> {
        self.catalogs.subscribe()
    }

    /// Takes news of the catalog, and sends all clients away while this node may forward none.
    pub fn hear(&self, newer: Arc<Catalog>) {
        let is_newer = self.catalogs.send_if_modified(|kept| {
            let is_newer = newer.revision > kept.revision;
            if is_newer {
                *kept = Arc::clone(&newer);
            }
            is_newer
        });
        if !is_newer {
            return;
        }
        if let Err(reason) = newer.check_gate(self.me) {
            self.clients.send_away(&reason);
        }
        self.acted_on.fetch_max(newer.revision, Ordering::AcqRel);
    }

    /// The catalog's revision on which this node has acted.
    pub fn acted_on_revision(&self) -> u64 {
        self.acted_on.load(Ordering::Acquire)
    }

    /// The newest catalog that is known here.
    pub fn newest(&self) -> Arc<Catalog> {
        self.catalogs.borrow().clone()
    }

    /// Forwards a client to where its volume is served, or may be; or says why it can't be.
    async fn forward(
        &self,
        catalog: &Catalog,
        (volume, record): (VolumeId, &VolumeRecord),
        comer: &Comer,
    ) -> Result<(NodeId, ExportInfo, Tunnel), NotThere> {
        let Places { first, others } = places(catalog, volume, self.me);
        let epoch = record.epoch;
        let (asked, mut info) = (Message::Attach { volume, epoch }, info(record));
        let applicant = Applicant {
            came_to: self.me,
            address: export_name::address_of(&comer.machine),
            manner: comer.manner,
        };
        // The primary enforces this. Here it only sets the flag that the client sees.
        info.read_only = access(catalog, Some(record), &applicant) == Ok(Access::Read);
        let mut not_there = None;
        if first == Some(self.me) && comer.has_replica {
            return Err(NotThere::Idle("this node is its primary".to_owned()));
        }
        // A node whose replica is unusable forwards before kvdb has noted that it gave the volume up.
        if first == Some(self.me) {
            return Err(NotThere::OtherEpoch(
                "this node is still releasing the volume".to_owned(),
            ));
        }
        for place in first.into_iter().chain(others).filter(|it| *it != self.me) {
            match self.ask(place, &asked, &info, comer).await {
                Ok((info, tunnel)) => return Ok((place, info, tunnel)),
                Err(NotThere::Unreached(why)) => {
                    let reason = format!("{} is unreachable: {why}", catalog.node_name(place));
                    not_there.get_or_insert(NotThere::Unreached(reason));
                }
                // Who serves it knows best; and nobody else is asked to take over before it is heard.
                Err(refused) if Some(place) == first => return Err(refused),
                Err(refused) => not_there = Some(refused),
            }
        }
        let nobody = || NotThere::Told("no replica may serve it".to_owned());
        Err(not_there.unwrap_or_else(nobody))
    }

    /// Returns when the primary of `record` has left the in-sync set. Its machine may be gone, and never answer.
    async fn primary_is_dropped(&self, volume: VolumeId, record: &VolumeRecord) {
        let is_dropped = |catalog: &Arc<Catalog>| has_lost_primary(catalog, volume, record);
        // The sender is a field of `self`, so it lasts.
        let _ = self.catalogs.subscribe().wait_for(is_dropped).await;
    }

    async fn ask(
        &self,
        place: NodeId,
        asked: &Message,
        info: &ExportInfo,
        comer: &Comer,
    ) -> Result<(ExportInfo, Tunnel), NotThere> {
        let unreached = |error: std::io::Error| NotThere::Unreached(error.to_string());
        let Some(transport) = self.outlet.transport() else {
            return Err(NotThere::Unreached("this node is starting".to_owned()));
        };
        let mut tunnel = transport.tunnel(place).await.map_err(unreached)?;
        if tunnel.tells_of_clients() {
            let who = Message::Client {
                number: comer.place.number,
                shares: comer.manner != Manner::Alone,
                machine: comer.machine.clone(),
            };
            who.write(&mut tunnel).await.map_err(unreached)?;
        }
        if let Manner::Attachment(AttachmentId { revision, since_ms }) = comer.manner {
            let holds = Message::Holds { revision, since_ms };
            holds.write(&mut tunnel).await.map_err(unreached)?;
        }
        if let Some(intent) = comer.intent {
            Message::Intent(intent)
                .write(&mut tunnel)
                .await
                .map_err(unreached)?;
        }
        asked.write(&mut tunnel).await.map_err(unreached)?;
        let answer = timeout(ANSWER_WITHIN, Message::read(&mut tunnel)).await;
        let answer = answer.map_err(|_| NotThere::Told("timed out".to_owned()))?;
        match answer.map_err(unreached)? {
            Message::Attached {
                epoch,
                bytes,
                block_bytes,
            } => {
                tracing::debug!(?asked, %epoch, %place, "forwarding a client");
                let info = ExportInfo {
                    bytes,
                    block_bytes_min: block_bytes,
                    ..info.clone()
                };
                is_sound(&info)
                    .then_some((info, tunnel))
                    .ok_or_else(|| NotThere::Told("invalid response".to_owned()))
            }
            Message::Refused { kind, reason } => Err(match kind {
                RefusedKind::Told => NotThere::Told(reason),
                RefusedKind::OtherEpoch => NotThere::OtherEpoch(reason),
                RefusedKind::InUse => NotThere::InUse(reason),
                RefusedKind::Idle => NotThere::Idle(reason),
                RefusedKind::Stopping => NotThere::Unreached(reason),
            }),
            Message::Client { .. }
            | Message::Holds { .. }
            | Message::Intent(_)
            | Message::Attach { .. }
            | Message::Image { .. }
            | Message::Begin { .. } => Err(NotThere::Told("invalid response".to_owned())),
        }
    }
}

/// Whether a volume may be like this: it is a peer's word.
fn is_sound(info: &ExportInfo) -> bool {
    matches!(info.block_bytes_min, 512 | 4096)
        && info.bytes.is_multiple_of(u64::from(info.block_bytes_min))
}

/// The volume of that name, if this node may forward clients of it.
fn find<'a>(catalog: &'a Catalog, me: NodeId, name: &str) -> Result<Found<'a>, Refusal> {
    let policy = |message| Refusal {
        kind: RefusalKind::Policy,
        message,
    };
    let found = export_name::find(catalog, name)?;
    catalog.check_gate(me).map_err(policy)?;
    let published = catalog.published(found.volume);
    let may_pass = matches!(found.manner, Manner::Attachment(_) | Manner::Inspect);
    if let Some(published) = published.filter(|now| now.node != me && !may_pass) {
        let (name, node) = (&found.record.name, catalog.node_name(published.node));
        return Err(policy(format!(
            "volume {name} is published to {node}, and can only be opened there; `domain-ctl unpublish volume {name} --node {node}` releases it"
        )));
    }
    Ok(found)
}

impl Exports for ForwardedExports {
    fn list(&self) -> Vec<ExportEntry> {
        entries(&self.newest())
    }

    fn info<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<ExportInfo, Refusal>> {
        Box::pin(async move {
            if snapshot_of(name).is_some() {
                return self.find_image(name).await.map(|image| image.info);
            }
            let catalog = self.newest();
            export_name::find(&catalog, name).map(|found| info(found.record))
        })
    }

    fn open<'a>(
        &'a self,
        name: &'a str,
        client: Connection,
    ) -> BoxFuture<'a, Result<Arc<dyn Export>, Refusal>> {
        Box::pin(async move {
            if snapshot_of(name).is_some() {
                return self.open_image(name, client).await;
            }
            let catalog = self.newest();
            let intent = export_name::find(&catalog, name)?.intent(&catalog, &client);
            let export = self.open_volume(name, client, intent, false).await?;
            Ok(export.expect("a client is handed back only to a replica"))
        })
    }

    fn tenure(&self, name: &str) -> Option<Tenure> {
        self.tenure_in(&self.newest(), name)
    }
}

/// What a client is told where nobody who could serve the volume is reached.
fn unreached(catalog: &Catalog, record: &VolumeRecord, why: &str) -> String {
    let primary = record.primary.map(|primary| primary.node);
    let site = primary
        .and_then(|primary| catalog.nodes.get(&primary))
        .and_then(|node| catalog.domains.get(&node.domain));
    let next = site.map_or_else(String::new, |site| {
        format!(
            "; if {} is lost, `domain-ctl deactivate clusterdomain {}` lets the other site take over",
            site.name, site.name
        )
    });
    format!("volume {} can't be forwarded: {why}{next}", record.name)
}

impl ForwardedExports {
    /// Forwards a client to the volume's primary.
    ///
    /// With `has_replica`, returns none as soon as the replica here should serve the client: the volume is coming to this node,
    /// or it is idle and the intent is [`Intent::Join`].
    pub async fn open_volume(
        &self,
        name: &str,
        client: Connection,
        intent: Option<Intent>,
        has_replica: bool,
    ) -> Result<Option<Arc<dyn Export>>, Refusal> {
        let mut news = self.catalogs.subscribe();
        let (mut tries, begun) = (0, Instant::now());
        let mut comer = self.comer(client)?;
        loop {
            let catalog = news.borrow_and_update().clone();
            let Found {
                volume,
                record,
                manner,
            } = find(&catalog, self.me, name)?;
            (comer.manner, comer.intent, comer.has_replica) = (manner, intent, has_replica);
            tries += 1;
            let forwarded = tokio::select! {
                forwarded = self.forward(&catalog, (volume, record), &comer) => forwarded,
                () = self.primary_is_dropped(volume, record) => {
                    Err(NotThere::OtherEpoch("the volume's primary has just been lost".to_owned()))
                }
            };
            let is_over = tries >= TRIES_MAX || begun.elapsed() >= TRYING_MAX;
            let (reason, last) = match forwarded {
                Ok((place, info, tunnel)) => {
                    // The domain may have been deactivated before the client had its place, from which it is told.
                    find(&self.newest(), self.me, name)?;
                    let export: Arc<dyn Export> = Arc::new(ForwardedExport {
                        info,
                        primary: catalog.node_name(place),
                        tunnel: Mutex::new(Some(tunnel)),
                        _place: comer.place,
                    });
                    return Ok(Some(export));
                }
                Err(NotThere::InUse(message)) => {
                    return Err(Refusal {
                        kind: RefusalKind::InUse,
                        message,
                    });
                }
                Err(NotThere::Idle(_)) if has_replica => return Ok(None),
                Err(NotThere::Told(reason) | NotThere::Idle(reason)) => (reason, true),
                Err(NotThere::OtherEpoch(why)) => (why, is_over),
                Err(NotThere::Unreached(why)) => (unreached(&catalog, record, &why), is_over),
            };
            if last {
                return Err(Refusal {
                    kind: RefusalKind::Policy,
                    message: reason,
                });
            }
            // An error means that kvdb has stopped: the tries run out.
            let _ = timeout(NEWS_WITHIN, news.changed()).await;
        }
    }

    /// See [`Exports::tenure`]. A node that reaches no other one can't know who gets the volume meanwhile.
    pub fn tenure_in(&self, catalog: &Catalog, name: &str) -> Option<Tenure> {
        let tenure = export_name::tenure(catalog, self.me, name)?;
        let transport = self.outlet.transport()?;
        (catalog
            .nodes
            .keys()
            .any(|it| transport.connected(*it).is_some()))
        .then_some(tenure)
    }

    fn comer(&self, client: Connection) -> Result<Comer, Refusal> {
        let machine = client.machine();
        let place = self.clients.add(client).map_err(|error| Refusal {
            kind: RefusalKind::Policy,
            message: format!("this node can't forward clients: {error}"),
        })?;
        Ok(Comer {
            place,
            machine,
            manner: Manner::Alone,
            intent: None,
            has_replica: false,
        })
    }
}

/// A volume as one forwarded client sees it.
struct ForwardedExport {
    info: ExportInfo,
    /// The name of the node that serves it.
    primary: String,
    /// Until the client and this node have agreed.
    tunnel: Mutex<Option<Tunnel>>,
    _place: Place,
}

impl Export for ForwardedExport {
    fn info(&self) -> ExportInfo {
        self.info.clone()
    }

    fn submit(&self, _request: Request, reply: Reply) {
        reply.error(Errno::Io, "lost the connection to the primary");
    }

    fn upstream(&self) -> Option<String> {
        Some(self.primary.clone())
    }

    fn elsewhere(&self, agreement: Agreement) -> Option<Elsewhere> {
        let tunnel = self.tunnel.lock().take()?;
        let begin = Message::Begin {
            structured: agreement.structured,
            allocation: agreement.allocation,
        };
        Some(Elsewhere {
            stream: Box::new(tunnel),
            first: begin.encode().into(),
        })
    }
}
