//! Creating a `ClusterDomainUpdate`: the admin API's activation or deactivation, with its refusals. It never accepts the loss of data.

use super::kind::UPDATES;
use super::manifest::{Manifest, NOT_KEPT};
use super::objects::{self, Object};
use super::reads;
use super::status::{self, Failure};
use crate::access::DECIDED_WITHIN;
use crate::context::{self, Api};
use crate::handler::Call;
use crate::{changes, input};
use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::{Extensions, HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use isthmus_advice::{domain_changes, domains};
use isthmus_api::{DomainChange, DomainChanged, UpdateAction};
use isthmus_catalog::{Answer, Catalog, Command, DomainCommand, Request};
use isthmus_engine::DomainId;
use isthmusd_data_path::clock::now_ms;
use isthmusd_data_path::random;
use serde::Deserialize;
use serde_json::Value;
use std::sync::Arc;

/// In a dry run, says what would happen.
const PLAN: &str = "isthmus.dev/plan";

/// The parameters of a change.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Parameters {
    dry_run: Option<String>,
}

/// POST clusterdomainupdates
pub async fn create(
    State(api): State<Arc<Api>>,
    parameters: Result<Query<Parameters>, QueryRejection>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Result<Response, Failure> {
    let object: Value = input::body(&headers, &bytes)?;
    from_object(&api, &parameters?.0, &headers, &object).await
}

/// Creates the update that an object describes.
pub(super) async fn from_object(
    api: &Api,
    parameters: &Parameters,
    headers: &HeaderMap,
    object: &Value,
) -> Result<Response, Failure> {
    let is_dry = match parameters.dry_run.as_deref() {
        None => false,
        Some("All") => true,
        Some(_) => return Err(Failure::bad_request("dryRun must be All".to_owned())),
    };
    let random = random::number().map_err(|error| {
        let message = format!("this node can't get random numbers: {error}");
        Failure::new(StatusCode::INTERNAL_SERVER_ERROR, message)
    })?;
    let manifest = Manifest::read(object, random)?;
    let (name, spec) = (&manifest.name, &manifest.spec);
    input::reason(&manifest.reason)?;
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    check_free(&catalog, name)?;
    let domain = domains::find(&catalog, &spec.clusterdomain).map_err(|_| {
        let known: Vec<&str> = catalog.domains.values().map(|it| &*it.name).collect();
        let (asked, known) = (&spec.clusterdomain, known.join(", "));
        let problem = format!("Not found: \"{asked:.200}\": this cluster has {known}");
        Failure::invalid(name, "spec.clusterdomain", &problem)
    })?;
    let action = match spec.active {
        true => UpdateAction::Activate,
        false => UpdateAction::Deactivate,
    };
    if domain_changes::already(&catalog, domain, &spec.clusterdomain, action).is_some() {
        return redundant(&catalog, domain, &manifest);
    }
    if is_dry {
        let plan = rehearse(api, headers, &catalog, domain, &manifest).await?;
        let mut object = objects::unrecorded(&catalog, name, spec, now_ms());
        if !plan.is_empty() {
            object.body["metadata"]["annotations"][PLAN] = plan.join("\n").into();
        }
        return Ok(created(object, &manifest));
    }
    let outcome = carry_out(api, headers, &manifest, false).await;
    // Another request may have come between, with the same name or the same wish.
    match outcome {
        Ok((StatusCode::ACCEPTED, changed)) => {
            let name = changed.update.as_ref().unwrap_or(name);
            let (catalog, _) = reads::catalog(api.cluster.as_ref()).await?;
            let object = objects::update_named(&catalog, name)
                .unwrap_or_else(|| objects::unrecorded(&catalog, name, spec, now_ms()));
            Ok(created(object, &manifest))
        }
        Ok(_) => {
            let catalog = api.cluster.local();
            check_free(&catalog, name)?;
            redundant(&catalog, domain, &manifest)
        }
        Err(failure) if failure.code.is_client_error() => {
            check_free(&reads::catalog(api.cluster.as_ref()).await?.0, name)?;
            Err(failure)
        }
        Err(failure) => Err(failure),
    }
}

async fn carry_out(
    api: &Api,
    headers: &HeaderMap,
    manifest: &Manifest,
    dry_run: bool,
) -> Result<(StatusCode, DomainChanged), Failure> {
    let change = DomainChange {
        reason: manifest.reason.clone(),
        accept_data_loss: false,
        dry_run,
        name: Some(manifest.name.clone()),
    };
    let domain = manifest.spec.clusterdomain.clone();
    let call = Call {
        id: api.request_id(headers)?,
        headers: headers.clone(),
        extensions: Extensions::new(),
    };
    Ok(match manifest.spec.active {
        true => changes::begin_activation(api, domain, &call, change).await?,
        false => changes::begin_deactivation(api, domain, &call, change).await?,
    })
}

/// What would happen, or why it would be refused.
async fn rehearse(
    api: &Api,
    headers: &HeaderMap,
    catalog: &Catalog,
    domain: DomainId,
    manifest: &Manifest,
) -> Result<Vec<String>, Failure> {
    if manifest.spec.active {
        // The catalog alone decides on an activation, so a copy of it can.
        let request = Request {
            id: api.request_id(headers)?,
            cause: context::operator(headers, String::new()),
            command: Command::Domain(DomainCommand::Activate { domain, name: None }),
        };
        return match catalog.clone().apply(&request) {
            Answer::Refused(refusal) => Err(refusal.into()),
            _ => Ok(Vec::new()),
        };
    }
    if catalog.is_failed_over_by_policy(domain) {
        return Ok(vec![
            "it stays inactive until an operator activates it".to_owned(),
        ]);
    }
    let (_, changed) = carry_out(api, headers, manifest, true).await?;
    match changed.refusal.is_empty() {
        true => Ok(changed.plan),
        false => Err(Failure::new(StatusCode::CONFLICT, changed.refusal)),
    }
}

/// The domain is there already, or on its way, so the catalog records no update. A client that leaves the name to the node gets the
/// update that does the job. Any other would later look for its name in vain, so it is told now.
fn redundant(
    catalog: &Catalog,
    domain: DomainId,
    manifest: &Manifest,
) -> Result<Response, Failure> {
    let last = catalog.updates.iter().rev().find(|it| it.domain == domain);
    let last = last.and_then(|update| objects::update_named(catalog, &update.name));
    let last = last.filter(|it| {
        it.body["spec"]["active"] == manifest.spec.active && it.body["status"]["status"] != "Failed"
    });
    let is_running = last.as_ref().map(|it| &it.body["status"]["status"]);
    let state = match (
        manifest.spec.active,
        is_running.is_some_and(|it| it == "Pending"),
    ) {
        (true, false) => "active",
        (true, true) => "being activated",
        (false, false) => "inactive",
        (false, true) => "being deactivated",
    };
    let by = last
        .as_ref()
        .map(|it| format!(", by clusterdomainupdate {}", it.name));
    let message = format!(
        "cluster domain {} is {state} already{}: nothing was changed, and no new update was recorded",
        manifest.spec.clusterdomain,
        by.unwrap_or_default()
    );
    match last.filter(|_| manifest.is_generated) {
        Some(object) => Ok(status::warned(
            Json(object.body).into_response(),
            Some(&message),
        )),
        None => Err(Failure::new(StatusCode::CONFLICT, message)),
    }
}

fn check_free(catalog: &Catalog, name: &str) -> Result<(), Failure> {
    match catalog.updates.iter().any(|update| update.name == name) {
        true => Err(Failure::already_exists(&UPDATES, name)),
        false => Ok(()),
    }
}

fn created(object: Object, manifest: &Manifest) -> Response {
    let response = (StatusCode::CREATED, Json(object.body)).into_response();
    status::warned(response, manifest.has_more.then_some(NOT_KEPT))
}
