//! Getting and listing. What no majority confirms comes with a warning, and is never taken as proof that something is absent.

use super::kind::{DOMAINS, Kind, UPDATES};
use super::objects::{self, Object, UNCONFIRMED};
use super::status::{self, Failure};
use super::view::View;
use super::watch;
use crate::access::{ClusterAccess, SHOWN_WITHIN};
use crate::context::Api;
use crate::gather;
use crate::guard::caller::Caller;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use isthmus_advice::rejection::Unavailable;
use isthmus_catalog::{Catalog, Refusal};
use std::sync::Arc;

/// GET clusterdomainsstatuses
pub async fn list_domains(
    State(api): State<Arc<Api>>,
    Extension(caller): Extension<Caller>,
    view: View,
) -> Result<Response, Failure> {
    let (object, confirmed) = domains(api.cluster.as_ref()).await?;
    let response = match view.watch {
        Some(asked) => watch::domains(&api, caller, view, asked, object)?,
        None => Json(view.list(&DOMAINS, object.version, vec![object])).into_response(),
    };
    Ok(qualified(response, confirmed))
}

/// GET clusterdomainsstatuses/{name}
pub async fn get_domains(
    State(api): State<Arc<Api>>,
    Path(name): Path<String>,
    view: View,
) -> Result<Response, Failure> {
    let (object, confirmed) = domains(api.cluster.as_ref()).await?;
    if object.name != name {
        return Err(Failure::not_found(&DOMAINS, &name));
    }
    Ok(one(&DOMAINS, &view, object, confirmed))
}

/// GET clusterdomainupdates
pub async fn list_updates(
    State(api): State<Arc<Api>>,
    Extension(caller): Extension<Caller>,
    view: View,
) -> Result<Response, Failure> {
    let (catalog, confirmed) = catalog(api.cluster.as_ref()).await?;
    let response = match view.watch {
        Some(asked) => watch::updates(&api, caller, view, asked, catalog, confirmed)?,
        None => {
            let all = objects::updates(&catalog);
            Json(view.list(&UPDATES, catalog.revision, all)).into_response()
        }
    };
    Ok(qualified(response, confirmed))
}

/// GET clusterdomainupdates/{name}
pub async fn get_update(
    State(api): State<Arc<Api>>,
    Path(name): Path<String>,
    view: View,
) -> Result<Response, Failure> {
    let (catalog, confirmed) = catalog(api.cluster.as_ref()).await?;
    let response = one(
        &UPDATES,
        &view,
        update(&catalog, confirmed, &name)?,
        confirmed,
    );
    Ok(status::warned(response, undone(&catalog, &name).as_deref()))
}

/// `kubectl apply` and `wait` are content with an old update. Nobody must conclude from that how the domain stands now.
fn undone(catalog: &Catalog, name: &str) -> Option<String> {
    let own = catalog.updates.iter().find(|it| it.name == name)?;
    let last = catalog.updates.iter().rfind(|it| it.domain == own.domain)?;
    (last.action != own.action).then(|| {
        format!(
            "clusterdomainupdate {name} was reversed by {}; to repeat it, create one with another name",
            last.name
        )
    })
}

/// The update of this name.
pub(super) fn update(catalog: &Catalog, confirmed: bool, name: &str) -> Result<Object, Failure> {
    match objects::update_named(catalog, name) {
        Some(object) => Ok(object),
        None if confirmed => Err(Failure::not_found(&UPDATES, name)),
        None => Err(Unavailable(format!(
            "this node knows of no clusterdomainupdate {name:.200}, but its view may be stale"
        ))
        .into()),
    }
}

/// The catalog, and whether a majority has confirmed it.
pub(super) async fn catalog(cluster: &dyn ClusterAccess) -> Result<(Arc<Catalog>, bool), Failure> {
    let (catalog, confirmed) = match cluster.confirmed(SHOWN_WITHIN).await {
        Ok(catalog) => (catalog, true),
        Err(_) => (cluster.local(), false),
    };
    check_formed(&catalog)?;
    Ok((catalog, confirmed))
}

async fn domains(cluster: &dyn ClusterAccess) -> Result<(Object, bool), Failure> {
    let facts = gather::facts(cluster).await;
    check_formed(&facts.catalog)?;
    Ok((objects::domains(&facts), facts.confirmed))
}

fn check_formed(catalog: &Catalog) -> Result<(), Failure> {
    match catalog.cluster_id {
        0 => Err(Refusal::NotFormed.into()),
        _ => Ok(()),
    }
}

fn one(kind: &Kind, view: &View, object: Object, confirmed: bool) -> Response {
    qualified(Json(view.one(kind, object)).into_response(), confirmed)
}

fn qualified(response: Response, confirmed: bool) -> Response {
    status::warned(response, (!confirmed).then_some(UNCONFIRMED))
}
