//! Requests for objects of any kind.

use crate::kinds::Kind;
use crate::object::Object;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use isthmus_resources::{Cluster, Error};
use kube::api::{
    DeleteParams, GetParams, ListParams, PostParams, Preconditions, PropagationPolicy,
};
use kube::core::Request;
use serde_json::Value;
use std::sync::Arc;

/// Reads in flight at once.
pub(crate) const READERS: usize = 12;
/// How often a change is tried while others change the same object.
pub(crate) const CONFLICTS_MAX: usize = 8;
const PAGE_OBJECTS: u32 = 500;
/// A million objects of one kind: more than Kubernetes supports.
const PAGES_MAX: usize = 2000;
/// Up to here each namespace is asked for; beyond, one list across the cluster is cheaper.
const NAMESPACES_LISTED_SINGLY_MAX: usize = 8;

/// Runs some jobs at once, and gives their results in order. The first error ends all.
pub(crate) async fn together<T>(
    at_once: usize,
    jobs: Vec<BoxFuture<'_, Result<T, Error>>>,
) -> Result<Vec<T>, Error>
where
    T: Send,
{
    let results = stream::iter(jobs).buffered(at_once);
    results.try_collect().boxed().await
}

/// All objects of a kind in these namespaces, or all of a cluster-scoped kind.
pub(crate) async fn list(
    cluster: &Cluster,
    kind: &Arc<Kind>,
    namespaces: &[String],
) -> Result<Vec<Object>, Error> {
    if !kind.namespaced {
        return pages(cluster, kind, "", None, "").await;
    }
    if namespaces.len() > NAMESPACES_LISTED_SINGLY_MAX {
        match pages(cluster, kind, "", Some(namespaces), "").await {
            // The rights may be given namespace by namespace.
            Err(error) if error.code() == Some(403) => {}
            outcome => return outcome,
        }
    }
    let mut jobs = Vec::new();
    for namespace in namespaces {
        jobs.push(
            pages(
                cluster,
                kind,
                namespace,
                Some(std::slice::from_ref(namespace)),
                "",
            )
            .boxed(),
        );
    }
    Ok(together(4, jobs).await?.into_iter().flatten().collect())
}

/// The objects that match a label selector, in one namespace, or in the whole cluster for "".
pub(crate) async fn labelled(
    cluster: &Cluster,
    kind: &Arc<Kind>,
    namespace: &str,
    selector: &str,
) -> Result<Vec<Object>, Error> {
    pages(cluster, kind, namespace, None, selector).await
}

pub(crate) async fn get(
    cluster: &Cluster,
    kind: &Arc<Kind>,
    namespace: &str,
    name: &str,
) -> Result<Option<Object>, Error> {
    let request = collection(kind, namespace).get(&segment(name), &GetParams::default());
    let answer = cluster.client().request(request.map_err(unsendable)?).await;
    match answer.map_err(Error::from) {
        Ok(body) => {
            let object = Object::new(kind, body);
            if (object.namespace(), object.name()) != (namespace, name) {
                return Err(nonsense(cluster, kind));
            }
            Ok(Some(object))
        }
        Err(error) if error.code() == Some(404) => Ok(None),
        Err(error) => Err(error),
    }
}

/// The object of the same name, as it is now.
pub(crate) async fn refresh(cluster: &Cluster, object: &Object) -> Result<Option<Object>, Error> {
    get(cluster, &object.kind, object.namespace(), object.name()).await
}

/// What would be stored if the object were created.
pub(crate) async fn preview(cluster: &Cluster, object: &Object) -> Result<Object, Error> {
    post(cluster, object, true).await
}

/// Asks KubeVirt to start a machine.
pub(crate) async fn start_machine(cluster: &Cluster, machine: &Object) -> Result<(), Error> {
    let kind = Kind {
        group: "subresources.kubevirt.io".to_owned(),
        ..Kind::clone(&machine.kind)
    };
    let (name, options) = (segment(machine.name()), PostParams::default());
    let request = collection(&kind, machine.namespace()).replace_subresource(
        "start",
        &name,
        &options,
        b"{}".to_vec(),
    );
    cluster
        .client()
        .request_text(request.map_err(unsendable)?)
        .await?;
    Ok(())
}

pub(crate) async fn create(cluster: &Cluster, object: &Object) -> Result<Object, Error> {
    post(cluster, object, false).await
}

/// Asks whether the object could be created if its name were free. Names are checked last.
pub(crate) async fn rehearse(cluster: &Cluster, object: &Object) -> Result<(), Error> {
    match post(cluster, object, true).await {
        Err(error) if error.code() != Some(409) => Err(error),
        _ => Ok(()),
    }
}

/// Writes an object, unless it changed since it was read.
pub(crate) async fn replace(cluster: &Cluster, object: &Object) -> Result<Object, Error> {
    let (name, options) = (segment(object.name()), PostParams::default());
    let request = home(object).replace(&name, &options, bytes(object));
    let body = cluster.client().request(request.map_err(unsendable)?).await;
    Ok(Object::new(&object.kind, body?))
}

/// The same for its status.
pub(crate) async fn replace_status(cluster: &Cluster, object: &Object) -> Result<Object, Error> {
    let (name, options) = (segment(object.name()), PostParams::default());
    let request = home(object).replace_subresource("status", &name, &options, bytes(object));
    let body = cluster.client().request(request.map_err(unsendable)?).await;
    Ok(Object::new(&object.kind, body?))
}

/// Edits the newest version of an object. An edit that changes nothing is not sent. Gives nothing if the object is gone.
pub(crate) async fn edit(
    cluster: &Cluster,
    object: &Object,
    change: &(dyn Fn(&mut Object) -> Result<(), Error> + Sync),
) -> Result<Option<Object>, Error> {
    let mut conflicts = 0;
    loop {
        let Some(before) = refresh(cluster, object).await? else {
            return Ok(None);
        };
        let mut after = before.clone();
        change(&mut after)?;
        if after == before {
            return Ok(Some(before));
        }
        match replace(cluster, &after).await {
            Err(error) if error.code() == Some(409) && conflicts < CONFLICTS_MAX => conflicts += 1,
            Err(error) if error.code() == Some(404) => return Ok(None),
            outcome => return outcome.map(Some),
        }
    }
}

/// Deletes an object, unless it changed since it was read.
pub(crate) async fn delete(
    cluster: &Cluster,
    object: &Object,
    dependents: PropagationPolicy,
) -> Result<(), Error> {
    let options = DeleteParams {
        propagation_policy: Some(dependents),
        preconditions: Some(Preconditions {
            uid: Some(object.uid().to_owned()),
            resource_version: Some(object.version().to_owned()),
        }),
        ..DeleteParams::default()
    };
    let request = home(object).delete(&segment(object.name()), &options);
    let request = request.map_err(unsendable)?;
    match (cluster.client().request_text(request).await).map_err(Error::from) {
        Err(error) if error.code() != Some(404) => Err(error),
        _ => Ok(()),
    }
}

async fn post(cluster: &Cluster, object: &Object, dry_run: bool) -> Result<Object, Error> {
    let options = PostParams {
        dry_run,
        field_manager: None,
    };
    let request = home(object).create(&options, bytes(object));
    let body = cluster.client().request(request.map_err(unsendable)?).await;
    Ok(Object::new(&object.kind, body?))
}

/// Keeps only objects of the wanted namespaces, whatever the server sends.
async fn pages(
    cluster: &Cluster,
    kind: &Arc<Kind>,
    namespace: &str,
    wanted: Option<&[String]>,
    selector: &str,
) -> Result<Vec<Object>, Error> {
    let mut objects = Vec::new();
    let mut options = ListParams::default().limit(PAGE_OBJECTS);
    options.label_selector = (!selector.is_empty()).then(|| selector.to_owned());
    for _ in 0..PAGES_MAX {
        let request = collection(kind, namespace).list(&options);
        let mut page: Value = (cluster.client().request(request.map_err(unsendable)?)).await?;
        let bodies = match page.get_mut("items").map(Value::take) {
            Some(Value::Array(bodies)) => bodies,
            Some(Value::Null) => Vec::new(),
            _ => break,
        };
        for body in bodies {
            let object = Object::new(kind, body);
            if wanted.is_none_or(|it| it.iter().any(|name| name == object.namespace())) {
                objects.push(object);
            }
        }
        match page["metadata"]["continue"].as_str() {
            None | Some("") => return Ok(objects),
            Some(token) => options.continue_token = Some(token.to_owned()),
        }
    }
    Err(nonsense(cluster, kind))
}

fn home(object: &Object) -> Request {
    collection(&object.kind, object.namespace())
}

fn collection(kind: &Kind, namespace: &str) -> Request {
    let root = match kind.group.as_str() {
        "" => "/api".to_owned(),
        group => format!("/apis/{}", segment(group)),
    };
    let (version, plural) = (segment(&kind.version), segment(&kind.plural));
    Request::new(match namespace {
        "" => format!("{root}/{version}/{plural}"),
        _ => format!(
            "{root}/{version}/namespaces/{}/{plural}",
            segment(namespace)
        ),
    })
}

/// A name as one segment of a path. Names of roles may hold nearly anything.
pub(crate) fn segment(name: &str) -> String {
    let mut escaped = String::new();
    for byte in name.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._:".contains(&byte) {
            escaped.push(char::from(byte));
        } else {
            escaped += &format!("%{byte:02X}");
        }
    }
    escaped
}

fn bytes(object: &Object) -> Vec<u8> {
    object.body.to_string().into_bytes()
}

fn unsendable(error: kube::core::request::Error) -> Error {
    Error::Refused(error.to_string())
}

fn nonsense(cluster: &Cluster, kind: &Kind) -> Error {
    Error::Refused(format!(
        "{} does not answer for {} as a Kubernetes API server does; check the address",
        cluster.server(),
        kind.plural
    ))
}
