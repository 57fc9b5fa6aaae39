//! What the handlers for far copies share.

use crate::access::DECIDED_WITHIN;
use crate::context::{Api, propose};
use crate::errors::HttpError;
use crate::handler::Call;
use isthmus_advice::far::plan;
use isthmus_advice::jobs::check_level;
use isthmus_api::ApiError;
use isthmus_api::kubectl::Object;
use isthmus_catalog::{Catalog, Cause, Command, FarCommand, ProtectionCommand};
use isthmusd_data_path::random;
use isthmusd_workers::Node;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::sync::Arc;

/// The confirmed catalog, if its level has far copies.
pub async fn catalog(api: &Api) -> Result<Arc<Catalog>, HttpError> {
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    check_level(&catalog)?;
    Ok(catalog)
}

/// This node's side of peering, if it is an active data node.
pub fn peering<'a>(api: &'a Api, catalog: &Catalog) -> Result<&'a Arc<Node>, HttpError> {
    plan::check_node(catalog, api.cluster.this_node())?;
    (api.cluster.workers()).ok_or_else(|| {
        HttpError::unavailable(ApiError::new("this node can't handle requests about peers"))
    })
}

pub async fn commit(
    api: &Api,
    call: &Call,
    cause: Cause,
    command: FarCommand,
) -> Result<(), HttpError> {
    propose(api, call.id, cause, Command::Far(Box::new(command)))
        .await
        .map(drop)
}

/// Commits an operator's command about a protection.
pub async fn command(
    api: &Api,
    (call, reason): (&Call, &str),
    name: &str,
    command: ProtectionCommand,
) -> Result<(), HttpError> {
    commit(
        api,
        call,
        call.cause(reason)?,
        FarCommand::Protection(name.to_owned(), command),
    )
    .await
}

pub fn random() -> Result<u64, HttpError> {
    random::number().map_err(|it| {
        HttpError::unavailable(ApiError::new(format!(
            "this node can't get random numbers: {it}"
        )))
    })
}

pub fn parsed<T: DeserializeOwned>(body: Object) -> Result<T, HttpError> {
    serde_json::from_value(Value::Object(body)).map_err(|it| {
        HttpError::field(
            "the message",
            format!("{it}; the peer may run a newer version"),
        )
    })
}

pub fn object(message: &impl Serialize) -> Object {
    match serde_json::to_value(message) {
        Ok(Value::Object(object)) => object,
        other => unreachable!("each message is a struct, not {other:?}"),
    }
}

/// A 409 with this headline.
pub fn refusal(what: &str) -> impl Fn(String) -> HttpError {
    move |why| HttpError::conflict(ApiError::new(what).because(why))
}
