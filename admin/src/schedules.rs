//! Handlers of schedules. [`plan`] checks what is asked for, and [`view`] words what the catalog has.

use crate::access::{ClusterAccess, DECIDED_WITHIN, SHOWN_WITHIN};
use crate::context::{Api, earlier, operator, propose};
use crate::errors::HttpError;
use crate::input::{self, Why};
use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use isthmus_advice::rejection::Unavailable;
use isthmus_advice::schedules::{plan, view};
use isthmus_api::schedules::{
    CreateSchedule, ObservedSchedule, ReplaceSchedule, ScheduleDeleted, ScheduleList,
    SwitchSchedule,
};
use isthmus_api::{ApiError, Observed};
use isthmus_catalog::{Catalog, Command, Level, Refusal, ScheduleCommand, Subjects};
use isthmusd_data_path::clock::now_ms;
use std::sync::Arc;
use tokio::task::spawn_blocking;

type Shown = Result<Json<ObservedSchedule>, HttpError>;

/// GET /v1/schedules
pub async fn list<A: ClusterAccess>(State(api): State<Arc<Api<A>>>) -> Json<ScheduleList> {
    let (catalog, observed) = observed(&api).await;
    let all = catalog.schedules.iter();
    let items = all.map(|(name, record)| view::schedule(&catalog, name, record, observed.at_ms));
    Json(ScheduleList {
        items: items.collect(),
        observed,
    })
}

/// GET /v1/schedules/{name}
pub async fn one<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
) -> Shown {
    shown(&api, &name).await
}

/// POST /v1/schedules
pub async fn create<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Result<(StatusCode, Json<ObservedSchedule>), HttpError> {
    let wanted = input::body(&headers, &bytes)?;
    Ok((
        StatusCode::CREATED,
        set(&api, &headers, wanted, false).await?,
    ))
}

/// POST /v1/schedules/{name}/replace
pub async fn replace<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Shown {
    let ReplaceSchedule { plan, reason } = input::body(&headers, &bytes)?;
    set(&api, &headers, CreateSchedule { name, plan, reason }, true).await
}

/// POST /v1/schedules/{name}/suspend
pub async fn suspend<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Shown {
    switch(&api, &name, &headers, &bytes, true).await
}

/// POST /v1/schedules/{name}/resume
pub async fn resume<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Shown {
    switch(&api, &name, &headers, &bytes, false).await
}

/// DELETE /v1/schedules/{name}
pub async fn delete<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
    why: Result<Query<Why>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Json<ScheduleDeleted>, HttpError> {
    let id = api.request_id(&headers)?;
    let cause = operator(&headers, input::reason_asked(why)?);
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    // An earlier try of this very request may have deleted it.
    if !catalog.schedules.contains_key(&name) && earlier(&catalog, id).is_none() {
        return Err(unknown(&name));
    }
    let command = ScheduleCommand::Delete { name: name.clone() };
    propose(&api, id, cause, Command::Schedule(command)).await?;
    Ok(Json(ScheduleDeleted { name }))
}

async fn set<A: ClusterAccess>(
    api: &Api<A>,
    headers: &HeaderMap,
    wanted: CreateSchedule,
    replaces: bool,
) -> Shown {
    let id = api.request_id(headers)?;
    let cause = operator(headers, input::reason(&wanted.reason)?);
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    if catalog.level == Level::FIRST {
        let error = ApiError::new("this cluster can't keep schedules yet")
            .because("it is still at level 1")
            .next("install this version on all nodes, then run domain-ctl upgrade finish");
        return Err(HttpError::conflict(error));
    }
    // The search for a day that never comes goes through thousands of years.
    let (known, at_ms) = (Arc::clone(&catalog), cause.at_ms);
    let checked = spawn_blocking(move || plan::checked(wanted.plan, &known, at_ms)).await;
    let plan = Box::new(checked.map_err(|_| Unavailable("this node is stopping".to_owned()))??);
    if let (Subjects::Named(names), None) = (&plan.subjects, earlier(&catalog, id))
        && let Some(name) = names.iter().find(|it| catalog.volumes.named(it).is_none())
    {
        return Err(HttpError::not_found(format!(
            "volume {name:.100} not found"
        )));
    }
    let command = Command::Schedule(ScheduleCommand::Create {
        name: wanted.name.clone(),
        plan,
        replaces,
    });
    propose(api, id, cause, command).await?;
    shown(api, &wanted.name).await
}

async fn switch<A: ClusterAccess>(
    api: &Api<A>,
    name: &str,
    headers: &HeaderMap,
    bytes: &[u8],
    is_suspended: bool,
) -> Shown {
    let id = api.request_id(headers)?;
    let wanted: SwitchSchedule = input::body(headers, bytes)?;
    let cause = operator(headers, input::reason(&wanted.reason)?);
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    if !catalog.schedules.contains_key(name) {
        return Err(unknown(name));
    }
    let command = ScheduleCommand::Suspend {
        name: name.to_owned(),
        is_suspended,
    };
    propose(api, id, cause, Command::Schedule(command)).await?;
    shown(api, name).await
}

async fn shown<A: ClusterAccess>(api: &Api<A>, name: &str) -> Shown {
    let (catalog, observed) = observed(api).await;
    let record = catalog.schedules.get(name).ok_or_else(|| unknown(name))?;
    let schedule = view::schedule(&catalog, name, record, observed.at_ms);
    Ok(Json(ObservedSchedule { schedule, observed }))
}

async fn observed<A: ClusterAccess>(api: &Api<A>) -> (Arc<Catalog>, Observed) {
    let confirmed = api.cluster.confirmed(SHOWN_WITHIN).await.ok();
    let observed = Observed {
        at_ms: now_ms(),
        confirmed: confirmed.is_some(),
    };
    (confirmed.unwrap_or_else(|| api.cluster.local()), observed)
}

fn unknown(name: &str) -> HttpError {
    HttpError::not_found(Refusal::UnknownSchedule(format!("{name:.100}")).to_string())
}
