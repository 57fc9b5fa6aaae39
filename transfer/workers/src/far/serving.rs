//! Answers a peer. It can read only the points of protections that it shares, and choose which of them are kept for it.

use crate::commit::{KVDB_WITHIN, Patience};
use crate::node::Node;
use crate::seams::{Observer, Response};
use crate::transfers::export::{self, ExportOrder};
use crate::transfers::reading::ImageReader;
use futures_util::future::OptionFuture;
use futures_util::{StreamExt, TryStreamExt, stream};
use http::StatusCode;
use isthmus_advice::far::wire::{
    AnswerPart, ImageRequest, Manifest, PointRequest, StateReply, StateRequest, UNAVAILABLE_PREFIX,
};
use isthmus_advice::far::{plan, transfer, view};
use isthmus_advice::rejection::{Rejection, RejectionKind, Unavailable};
use isthmus_api::ApiError;
use isthmus_api::endpoint::Endpoint;
use isthmus_api::endpoints::{
    peering_answer, peering_data, peering_digests, peering_point, peering_state,
};
use isthmus_catalog::{
    Announcement, Catalog, Cause, Command, FarCommand, Fingerprint, PeerCommand, PeerDetails,
    PeerRecord, ProtectionCommand,
};
use isthmus_runtime::{now_ms, timeout};
use isthmus_transfer::VolumeError;
use isthmus_transfer::digests::{Digests, digests};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::Duration;

/// How long a request for the state waits for a change, and how long while a transfer has progress to tell.
const WAITS: (Duration, Duration) = (Duration::from_secs(3), Duration::from_secs(1));
/// As in the admin API.
const RESPONSE_WITHIN: Duration = Duration::from_secs(9);

/// The peer that calls, as a majority knows it.
pub struct Asker {
    own: Arc<Node>,
    catalog: Arc<Catalog>,
    name: String,
    record: PeerRecord,
}

impl Asker {
    /// The peer that has presented this token, by a confirmed catalog.
    pub fn of(
        own: &Arc<Node>,
        catalog: Arc<Catalog>,
        token: Option<Fingerprint>,
    ) -> Result<Asker, Rejection> {
        plan::check_node(&catalog, own.id)?;
        let mut peers = catalog.far.peers.iter();
        let (name, record) =
            (peers.find(|(_, it)| Some(it.pairing.admits) == token)).ok_or_else(removed)?;
        let (name, record) = (name.clone(), record.clone());
        Ok(Asker {
            own: Arc::clone(own),
            catalog,
            name,
            record,
        })
    }

    /// This cluster's state. If the peer knows it already, the answer waits a little for a change.
    ///
    /// A callback has no observer. Its answer has neither the transfers' progress nor calls.
    pub async fn state(
        self,
        request: StateRequest,
        observer: Option<&dyn Observer>,
    ) -> Result<StateReply, Rejection> {
        // Its kvdb may be unable to record that points are lost, so the peer has to ask another node (I20).
        if let Some(why) = self.own.machine.disk_problem() {
            let error = ApiError::new(format!("{} can't vouch for its points", self.own.name));
            return Err(Rejection::unavailable(error.because(why)));
        }
        let cluster_id = self.record.pairing.cluster_id;
        let command = FarCommand::Peer(
            self.name.clone(),
            PeerCommand::Introduced(cluster_id, request.contact),
        );
        self.commit(command).await?;
        let mailbox =
            (request.takes_calls && observer.is_some()).then(|| self.own.mailbox(cluster_id));

        let state = |catalog: &Catalog| {
            catalog
                .far
                .peer_with_id(cluster_id)
                .map(|it| (catalog.announcement(it.1), catalog.details_for(it.1)))
        };
        let (first, mut catalog) = (state(&self.catalog), self.catalog);
        let is_receiving = |catalog: &Catalog| {
            catalog
                .far
                .shared_with(cluster_id)
                .any(|it| it.1.transfer.is_some())
        };
        if first.as_ref().map(tag) == request.known {
            let within = if is_receiving(&catalog) {
                WAITS.1
            } else {
                WAITS.0
            };
            catalog = self.own.kvdb.catalog();
            let changed = async {
                while state(&catalog) == first
                    && let Some(newer) = self.own.kvdb.changed(&catalog).await
                {
                    catalog = newer;
                }
            };
            // Without a change, the peer gets the same state again.
            tokio::select! {
                biased;
                _ = timeout(within, changed) => {}
                Some(()) = OptionFuture::from(mailbox.as_ref().map(|it| it.wait())) => {}
            }
        }
        let newest = state(&catalog).ok_or_else(removed)?;
        let (tag, (mut announcement, details)) = (tag(&newest), newest);
        announcement.bytes_per_second_max = isthmus_control::far::own_limit(&self.record, now_ms());
        if let Some(observer) = observer
            && is_receiving(&catalog)
            && Some(tag) == request.known
        {
            let observations = observer.observe().await;
            for (name, state) in &mut announcement.protections {
                state.progress = view::progress(
                    &catalog,
                    &observations,
                    &catalog.far.protections[name],
                    now_ms(),
                );
            }
        }
        Ok(StateReply {
            announcement,
            details,
            tag,
            calls: mailbox.map(|it| it.collect()).unwrap_or_default(),
        })
    }

    /// The volumes of a point, which is kept for the peer from now on.
    pub async fn point(self, request: PointRequest) -> Result<Manifest, Rejection> {
        let PointRequest {
            protection,
            point,
            base,
        } = request;
        self.check_shared(&protection)?;
        let manifest = transfer::manifest(&self.catalog, &protection, point, now_ms())?;
        self.commit(FarCommand::Protection(
            protection,
            ProtectionCommand::Read { point, base },
        ))
        .await?;
        Ok(manifest)
    }

    /// A page of the hashes of an image.
    pub async fn digests(self, request: ImageRequest) -> Result<Digests, Rejection> {
        self.check_shared(&request.protection)?;
        // The asker's copy may be larger, and then asks beyond the end.
        let whole = ImageRequest {
            offset: 0,
            ..request.clone()
        };
        let (image, _) = transfer::source(&self.catalog, &whole)?;
        let keep = ProtectionCommand::Verify(request.image.point);
        self.commit(FarCommand::Protection(request.protection, keep))
            .await?;
        let image = ImageReader::of(&self.own, image.volume, image.snapshot);
        let page = digests(&image, request.offset).await;
        page.map_err(|error| match error {
            VolumeError::Unavailable(why) => {
                Rejection::unavailable(ApiError::new(format!("{UNAVAILABLE_PREFIX}{why}")))
            }
            VolumeError::NoBase(why) | VolumeError::Failed(why) => {
                Rejection::conflict(ApiError::new(why))
            }
        })
    }

    /// The stream of an image, for [`crate::transfers::export::begin`].
    pub fn data(self, request: ImageRequest) -> Result<ExportOrder, Rejection> {
        self.check_shared(&request.protection)?;
        let (what, header) = transfer::source(&self.catalog, &request)?;
        if request.base.is_some() && what.base.is_none() {
            return Err(Rejection {
                kind: RejectionKind::NoBase,
                error: ApiError::new("the base point was deleted"),
            });
        }
        Ok(ExportOrder {
            job: None,
            ranges: request.ranges,
            what,
            header,
            compresses: true,
            connection: Box::new(()),
        })
    }

    /// Takes a part of the peer's answer to a call of this node.
    pub async fn deliver(self, part: AnswerPart) -> Result<(), Rejection> {
        let mailbox = self.own.mailbox(self.record.pairing.cluster_id);
        (mailbox.deliver(part).await)
            .ok_or_else(|| Rejection::not_found("this node does not wait for that answer"))
    }

    fn check_shared(&self, protection: &str) -> Result<(), Rejection> {
        plan::check_shared(&self.catalog, protection, self.record.pairing.cluster_id)
    }

    /// Most requests change nothing, and cost no commit.
    async fn commit(&self, command: FarCommand) -> Result<(), Rejection> {
        let cause = Cause {
            who: format!("peer {}", self.name),
            why: String::new(),
            at_ms: now_ms(),
        };
        let command = Command::Far(Box::new(command));
        if self.catalog.would_change(command.clone(), cause.clone())? {
            self.own.commit(cause, command, Patience::Brief).await?;
        }
        Ok(())
    }
}

/// Answers a request that has not come through the admin API.
pub async fn respond(
    own: &Arc<Node>,
    token: Fingerprint,
    (path, message): (&str, &[u8]),
    observer: Option<&dyn Observer>,
) -> Response {
    let served = async {
        let catalog = own.kvdb.confirm(KVDB_WITHIN).await.map_err(Unavailable)?;
        let asker = Asker::of(own, catalog, Some(token))?;
        Ok(match path {
            peering_state::PATH => json(200, &asker.state(parsed(message)?, observer).await?),
            peering_point::PATH => json(200, &asker.point(parsed(message)?).await?),
            peering_digests::PATH => json(200, &asker.digests(parsed(message)?).await?),
            peering_answer::PATH => json(200, &asker.deliver(parsed(message)?).await?),
            peering_data::PATH => {
                let stream = export::begin(Arc::clone(own), asker.data(parsed(message)?)?);
                Response {
                    status: StatusCode::OK,
                    body: stream.map_err(|it| it.to_string()).boxed(),
                }
            }
            _ => return Err(Rejection::field("the route", "this version lacks it")),
        })
    };
    let late = |_| {
        Err(Rejection::unavailable(ApiError::new(
            "the request timed out",
        )))
    };
    let served = timeout(RESPONSE_WITHIN, served).await.unwrap_or_else(late);
    served.unwrap_or_else(|it| json(it.kind.status(), &it.error))
}

fn parsed<T: DeserializeOwned>(message: &[u8]) -> Result<T, Rejection> {
    serde_json::from_slice(message).map_err(|it| Rejection::field("the message", it.to_string()))
}

fn json(status: u16, message: &impl Serialize) -> Response {
    let body = serde_json::to_vec(message).unwrap_or_default();
    Response {
        status: StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
        body: stream::iter([Ok(body.into())]).boxed(),
    }
}

fn tag(state: &(Announcement, Option<PeerDetails>)) -> u32 {
    crc32fast::hash(&serde_json::to_vec(state).unwrap_or_default())
}

fn removed() -> Rejection {
    Rejection::conflict(ApiError::new(
        "the caller is no longer a peer of this cluster",
    ))
}
