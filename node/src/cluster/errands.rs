//! Asks nodes about their clients or for a client's certificate, and answers them.

use crate::own_state::OwnState;
use bytes::Bytes;
use isthmus_api::{CreateCredential, NbdClient, SignCertificate};
use isthmus_engine::NodeId;
use isthmus_transport::Authority;
use isthmusd_admin::visitors::errand::{Errand, Outcome};
use isthmusd_data_path::peers::SERVICE_VISITORS;
use isthmusd_data_path::{is_shared, snapshot_of, volume_of};
use rustls::pki_types::SubjectPublicKeyInfoDer;
use rustls::pki_types::pem::PemObject;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::timeout;

const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// Asks these nodes at once. Those that do not answer are left out.
pub async fn ask(
    own: &Arc<OwnState>,
    nodes: Vec<NodeId>,
    errand: Errand,
) -> BTreeMap<NodeId, Outcome> {
    let mut asked = JoinSet::new();
    for node in nodes {
        let (own, errand) = (Arc::clone(own), errand.clone());
        asked.spawn(async move {
            if node == own.store.node {
                return Some((node, run(own, errand).await?));
            }
            let request = serde_json::to_vec(&errand).ok()?.into();
            let answer = (own.outlet).call(node, SERVICE_VISITORS, request, ANSWER_WITHIN);
            Some((node, serde_json::from_slice(&answer.await.ok()?).ok()?))
        });
    }
    asked.join_all().await.into_iter().flatten().collect()
}

/// Answers a peer; none where the question makes no sense.
pub async fn answer(own: Arc<OwnState>, request: &[u8]) -> Option<Bytes> {
    let outcome = run(own, serde_json::from_slice(request).ok()?).await?;
    serde_json::to_vec(&outcome).ok().map(Bytes::from)
}

async fn run(own: Arc<OwnState>, errand: Errand) -> Option<Outcome> {
    let outcome = spawn_blocking(move || match errand {
        Errand::Clients(volume) => Outcome::Clients(clients(&own, volume.as_deref())),
        Errand::Sign(holder, wanted) => sign(&own, &holder, &wanted)
            .map_or_else(|error| Outcome::Unable(error.to_string()), Outcome::Signed),
    });
    timeout(ANSWER_WITHIN, outcome).await.ok()?.ok()
}

fn clients(own: &OwnState, volume: Option<&str>) -> Vec<NbdClient> {
    let Some(front) = own.data_path.front() else {
        return Vec::new();
    };
    let all = front.entrance.attendance().attendees().into_iter();
    all.filter(|it| volume.is_none_or(|name| name == volume_of(&it.export)))
        .map(|it| NbdClient {
            volume: volume_of(&it.export).to_owned(),
            snapshot: snapshot_of(&it.export).map(str::to_owned),
            shared: is_shared(&it.export),
            via: it.upstream.is_some().then(|| own.name.clone()),
            node: it.upstream.unwrap_or_else(|| own.name.clone()),
            address: it.peer,
            holder: it.holder,
            since_ms: (it.since.duration_since(UNIX_EPOCH)).map_or(0, |it| it.as_millis() as u64),
        })
        .collect()
}

fn sign(own: &OwnState, holder: &str, wanted: &SignCertificate) -> io::Result<String> {
    let key = SubjectPublicKeyInfoDer::from_pem_slice(wanted.public_key.as_bytes());
    let key = key.map_err(io::Error::other)?;
    let seconds = (wanted.lifetime_seconds).min(CreateCredential::LIFETIME_SECONDS_MAX);
    let certificate = Authority::beside(&own.tls.authority, own.store.cluster)?
        .with_agreed_time(own.kvdb.catalog().access.agreed_ms / 1000)
        .certify_client(holder, &key, Duration::from_secs(seconds))?;
    tracing::info!(
        holder = format!("{holder:.63}"),
        "signed a client certificate"
    );
    Ok(certificate)
}
