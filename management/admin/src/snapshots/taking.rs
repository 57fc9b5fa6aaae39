//! Taking a snapshot: one command, then the catalog is watched until the primaries have cut.

use crate::access::DECIDED_WITHIN;
use crate::context::{Api, earlier, propose};
use crate::errors::HttpError;
use crate::handler::{Call, Handler, Reply};
use crate::{input, room};
use axum::http::StatusCode;
use isthmus_advice::facts::volume_named;
use isthmus_advice::snapshots::names;
use isthmus_api::{ApiError, SnapshotCreated, endpoints};
use isthmus_catalog::{Catalog, Command, SnapshotCommand, SnapshotState};
use isthmus_engine::VolumeId;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a request stays for the outcome. After that, the client asks for it.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

impl Handler for endpoints::create_snapshot {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let Self { body: wanted } = self;
        let (begun, cluster) = (Instant::now(), api.cluster.as_ref());
        let cause = call.cause(&wanted.reason)?;
        let name = &wanted.name;
        input::name(name)?;
        if wanted.volumes.is_empty() {
            return Err(HttpError::field("volumes", "name at least one volume"));
        }

        // Both take a round trip. The volumes are mostly known here already.
        let local = cluster.local();
        let known = resolve(&local, &wanted.volumes).unwrap_or_default();
        let (catalog, mut room) = tokio::join!(
            cluster.confirmed(DECIDED_WITHIN),
            room::for_snapshot(cluster, &local, &known, untaken(name))
        );
        let catalog = catalog?;
        if earlier(&catalog, call.id).is_none() {
            let volumes = resolve(&catalog, &wanted.volumes)?;
            if volumes != known {
                room = room::for_snapshot(cluster, &catalog, &volumes, untaken(name)).await;
            }
            room?;
            let name = name.clone();
            let command = Command::Snapshot(SnapshotCommand::Take { name, volumes });
            propose(&api, call.id, cause, command).await?;
        }

        // Until this node has applied the command, the name may still be that of one that failed.
        let is_applied = |catalog: &Catalog| earlier(catalog, call.id).is_some();
        let is_settled = |catalog: &Catalog| {
            let state = catalog.snapshots.named(name).map(|(_, it)| &it.state);
            is_applied(catalog) && !matches!(state, Some(SnapshotState::Cutting { .. }))
        };
        let within = ANSWER_WITHIN.saturating_sub(begun.elapsed());
        let mut catalog = cluster.awaited(within, &is_settled).await;
        if !is_applied(&catalog) {
            catalog = cluster.confirmed(DECIDED_WITHIN).await?;
        }
        outcome(&catalog, name)
    }
}

fn resolve(catalog: &Catalog, names: &[String]) -> Result<BTreeSet<VolumeId>, HttpError> {
    let ids = names.iter().map(|name| Ok(volume_named(catalog, name)?.0));
    ids.collect()
}

fn untaken(name: &str) -> String {
    format!("snapshot {name} was not taken")
}

fn outcome(catalog: &Catalog, name: &str) -> Result<(StatusCode, SnapshotCreated), HttpError> {
    let error = ApiError::new(untaken(name));
    let Some((id, record)) = catalog.snapshots.named(name) else {
        return Err(HttpError::conflict(
            error.because("it was deleted meanwhile"),
        ));
    };
    let (status, state) = match &record.state {
        SnapshotState::Ready => (StatusCode::CREATED, isthmus_api::SnapshotState::Ready),
        SnapshotState::Cutting { .. } => (StatusCode::ACCEPTED, isthmus_api::SnapshotState::Taking),
        SnapshotState::Failed { why } => {
            return Err(HttpError::conflict(error.because(why)));
        }
    };
    let created = SnapshotCreated {
        name: name.to_owned(),
        id: id.0,
        state,
        volumes: names::members(catalog, record),
        created_ms: record.created_ms,
    };
    Ok((status, created))
}
