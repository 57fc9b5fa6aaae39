//! Handlers of the change to a new version.

use crate::api::access::{ClusterAccess, DECIDED_WITHIN, reports};
use crate::api::changes::{operator, propose};
use crate::api::errors::HttpError;
use crate::api::facts::Facts;
use crate::api::routes::Api;
use crate::api::{input, reads};
use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use isthmus_api::{ApiError, FinishUpgrade, Upgrade, UpgradeNode};
use isthmus_catalog::{Level, Obstacle};
use isthmus_control::level::{by_itself_in, rise, versions};
use std::sync::Arc;

/// GET /v1/upgrade
pub async fn status<A: ClusterAccess>(State(api): State<Arc<Api<A>>>) -> Json<Upgrade> {
    Json(shown(&reads::facts(api.cluster.as_ref()).await))
}

/// POST /v1/upgrade/finish
pub async fn finish<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Result<Json<Upgrade>, HttpError> {
    let id = api.request_id(&headers)?;
    let wanted: FinishUpgrade = input::body(&headers, &bytes)?;
    let cause = operator(&headers, input::reason(&wanted.reason)?);
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    let reports = reports(&catalog, &api.cluster.observe().await);
    if catalog.level < Level::NEWEST {
        // To the newest one or not at all: whoever asks wants to know what is missing.
        let checked = catalog.check_rise(Level::NEWEST, &versions(&catalog, &reports));
        checked.map_err(|refusal| HttpError {
            status: StatusCode::CONFLICT,
            error: ApiError::new(refusal.to_string()),
        })?;
        propose(&api, id, cause, rise(&catalog, &reports)).await?;
    }
    Ok(Json(shown(&reads::facts(api.cluster.as_ref()).await)))
}

fn shown(facts: &Facts) -> Upgrade {
    let catalog = &facts.catalog;
    let reports = reports(catalog, &facts.observations);
    let versions = versions(catalog, &reports);
    let plan = catalog.plan_level(&versions);
    let nodes = catalog.nodes.iter().map(|(id, record)| {
        let observation = facts.observations.get(id);
        let runtime = observation.and_then(|observation| observation.runtime.as_ref());
        UpgradeNode {
            name: record.name.clone(),
            version: runtime.map(|runtime| runtime.version.clone()),
            level: versions.get(id).map(|report| report.terms.newest.0),
            reason: match plan.waits_for.get(id) {
                None => String::new(),
                Some(Obstacle::Silent) => "it does not answer".to_owned(),
                Some(Obstacle::Older(_)) => "its version is older".to_owned(),
            },
        }
    });
    let next = if catalog.level >= Level::NEWEST {
        ""
    } else if plan.waits_for.is_empty() {
        "domain-ctl upgrade finish, once you are sure that you won't go back to the previous \
         version"
    } else {
        "install this version on the listed nodes, one at a time, and start those that do not \
         answer"
    };
    Upgrade {
        level: catalog.level.0,
        newest: Level::NEWEST.0,
        ready_for: plan.to.0,
        by_itself_in_seconds: by_itself_in(catalog, &reports).map(|left| left.as_secs()),
        nodes: nodes.collect(),
        next: next.to_owned(),
        observed: facts.observed(),
    }
}
