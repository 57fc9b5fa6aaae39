//! What all handlers share: the cluster, request ids, and the way to commit a command.

use crate::access::{ClusterAccess, DECIDED_WITHIN};
use crate::errors::HttpError;
use crate::input;
use axum::http::{HeaderMap, StatusCode};
use isthmus_advice::facts::volume_named;
use isthmus_api::ApiError;
use isthmus_catalog::{Answer, Catalog, Cause, Command, JobId, Level, Refusal, RequestId};
use isthmus_engine::{NodeId, VolumeId};
use isthmusd_data_path::clock::now_ms;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::Semaphore;

/// Streams of one listener. Each asks all nodes once a second.
pub const STREAMS_MAX: usize = 32;

/// Streams to peers on one listener. They have places of their own, so that they keep no web page from its events.
const PEER_STREAMS_MAX: usize = 64;

/// What the handlers share.
pub struct Api {
    /// The cluster.
    pub cluster: Arc<dyn ClusterAccess>,
    /// The file of its certificate authority.
    pub authority: PathBuf,
    /// Places for streams of events and for watches.
    pub streams: Arc<Semaphore>,
    /// Places for streams to peers.
    pub peer_streams: Arc<Semaphore>,
    /// For each node, its evacuation and the number of finished moves that polling clients were told.
    pub reported_moves: Mutex<BTreeMap<NodeId, (JobId, usize)>>,
    /// Names the requests of clients that give no id.
    client: u64,
    requests: AtomicU64,
}

impl Api {
    /// The state of one listener. `client` is a random number.
    pub fn new(cluster: Arc<dyn ClusterAccess>, authority: PathBuf, client: u64) -> Api {
        Api {
            cluster,
            authority,
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            peer_streams: Arc::new(Semaphore::new(PEER_STREAMS_MAX)),
            reported_moves: Mutex::default(),
            client,
            requests: AtomicU64::new(1),
        }
    }

    /// The id of a request: the client's, or a fresh one.
    pub fn request_id(&self, headers: &HeaderMap) -> Result<RequestId, HttpError> {
        let fresh = || RequestId {
            client: self.client,
            number: self.requests.fetch_add(1, Ordering::Relaxed),
        };
        Ok(input::request_id(headers)?.unwrap_or_else(fresh))
    }
}

/// Who asks, in the audit trail.
const OPERATOR: &str = "operator";

/// An operator's wish: whose, as it was authenticated, or else as the caller says it of itself.
pub fn operator(headers: &HeaderMap, why: String) -> Cause {
    let caller = input::caller(headers);
    let authenticated = headers.get(input::AUTHENTICATED_HEADER);
    Cause {
        who: match (authenticated, caller.as_str()) {
            (Some(who), _) => String::from_utf8_lossy(who.as_bytes()).into_owned(),
            (None, "") => OPERATOR.to_owned(),
            (None, caller) => format!("{OPERATOR} ({caller})"),
        },
        why,
        at_ms: now_ms(),
    }
}

/// Has a command applied.
pub async fn propose(
    api: &Api,
    id: RequestId,
    cause: Cause,
    command: Command,
) -> Result<Answer, HttpError> {
    match api.cluster.propose(id, cause, command).await? {
        Answer::Refused(refusal) => Err(refusal.into()),
        answer => Ok(answer),
    }
}

/// The recorded answer to an earlier try of the same request, unless that was refused.
pub fn earlier(catalog: &Catalog, id: RequestId) -> Option<&Answer> {
    catalog
        .answers
        .iter()
        .rev()
        .find(|(known, _)| *known == id)
        .map(|(_, answer)| answer)
        .filter(|answer| !matches!(answer, Answer::Refused(_)))
}

/// Makes the refusal of a repeated request final: an earlier attempt may still be on its way to kvdb. Returns the error to report.
pub async fn conclude(api: &Api, id: RequestId, refusal: HttpError) -> HttpError {
    let catalog = api.cluster.local();
    let depends_on_state = matches!(refusal.status, StatusCode::NOT_FOUND | StatusCode::CONFLICT);
    if !depends_on_state || catalog.level < Level::FOURTH {
        return refusal;
    }
    let answer = Answer::Refused(Refusal::Invalid(refusal.error.error.clone()));
    let cause = operator(&HeaderMap::new(), String::new());
    let outcome = match api
        .cluster
        .propose(id, cause, Command::conclude(&answer))
        .await
    {
        Ok(Answer::Refused(_)) => return refusal,
        Ok(_) => "has taken effect",
        Err(_) => "may still take effect",
    };
    HttpError::unavailable(ApiError::new(format!(
        "{}; but an earlier attempt of this request {outcome}: check the state before you repeat it",
        refusal.error.error
    )))
}

impl Api {
    /// The confirmed catalog, and the volume of this name in it.
    pub async fn confirmed_volume(
        &self,
        name: &str,
    ) -> Result<(Arc<Catalog>, VolumeId), HttpError> {
        let catalog = self.cluster.confirmed(DECIDED_WITHIN).await?;
        let (volume, _) = volume_named(&catalog, name)?;
        Ok((catalog, volume))
    }
}
