//! Handlers of the change to a new version.

use crate::access::{ClusterAccess, DECIDED_WITHIN};
use crate::context::{Api, operator, propose};
use crate::errors::HttpError;
use crate::{gather, input};
use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use isthmus_advice::observation::reports;
use isthmus_advice::versions::shown;
use isthmus_api::{ApiError, FinishUpgrade, Upgrade};
use isthmus_catalog::Level;
use isthmus_control::level::{rise, versions};
use std::sync::Arc;

/// GET /v1/upgrade
pub async fn status<A: ClusterAccess>(State(api): State<Arc<Api<A>>>) -> Json<Upgrade> {
    Json(shown(&gather::facts(api.cluster.as_ref()).await))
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
    Ok(Json(shown(&gather::facts(api.cluster.as_ref()).await)))
}
