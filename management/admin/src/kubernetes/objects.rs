//! The catalog's domains and updates as Kubernetes objects.

use super::history::{self, Life};
use super::kind::{API_VERSION, DOMAINS, Kind, UPDATES};
use super::manifest::{self, Spec};
use isthmus_advice::domains;
use isthmus_advice::facts::Facts;
use isthmus_api::{ClusterDomain, DomainRole, DomainState, SyncStatus, timestamp};
use isthmus_catalog::{Catalog, UpdateAction, UpdateStatus};
use serde_json::{Value, json};

/// Says who asked for an update.
const REQUESTED_BY: &str = "isthmus.dev/requested-by";
/// Says what an update has proven.
const PROOF: &str = "isthmus.dev/proof";
/// What an answer says that no majority has confirmed.
pub const UNCONFIRMED: &str = "this may be out of date: this node reaches no majority of kvdb's voters; try another node's context";

/// One object at one resource version.
pub struct Object {
    /// Its name.
    pub name: String,
    /// Its resource version.
    pub version: u64,
    /// When it was created, in ms since 1970.
    pub created_ms: u64,
    /// All of it.
    pub body: Value,
}

impl Object {
    fn new(kind: &Kind, catalog: &Catalog, name: &str, created_ms: u64, version: u64) -> Object {
        let (cluster, hash) = (catalog.cluster_id, crc32fast::hash(name.as_bytes()));
        let uid = format!(
            "{hash:08x}-{:04x}-8{:03x}-8{:03x}-{:012x}",
            cluster & 0xffff,
            (cluster >> 16) & 0xfff,
            (cluster >> 28) & 0xfff,
            created_ms & 0xffff_ffff_ffff
        );
        let created = timestamp::to_the_second(created_ms.max(1));
        let metadata = json!({
            "name": name,
            "uid": uid,
            "resourceVersion": version.to_string(),
            "generation": 1,
            "creationTimestamp": created.replace(" UTC", "Z").replace(' ', "T"),
        });
        Object {
            name: name.to_owned(),
            version,
            created_ms,
            body: json!({"apiVersion": API_VERSION, "kind": kind.name, "metadata": metadata}),
        }
    }

    /// The same at a later version.
    pub fn at(mut self, version: u64) -> Object {
        self.version = version;
        self.body["metadata"]["resourceVersion"] = version.to_string().into();
        self
    }
}

/// The `ClusterDomainsStatus`. It also depends on what nodes say, which no revision counts, so its version is a hash of what it shows.
pub fn domains(facts: &Facts) -> Object {
    let seen = domains::status(facts);
    let data = || seen.domains.iter().filter(|it| it.role == DomainRole::Data);
    let sync = |it: &ClusterDomain| {
        it.sync_status
            .unwrap_or(SyncStatus::SyncStatusUnknown)
            .as_str()
    };
    let cell = |active: bool| {
        let words = data()
            .filter(|it| (it.state == DomainState::Active) == active)
            .map(|it| format!("{} ({})", it.name, sync(it)));
        words.collect::<Vec<_>>().join(", ")
    };
    let infos =
        data().map(|it| json!({"name": it.name, "state": it.state, "syncStatus": sync(it)}));
    let mut status = json!({
        "localDomain": seen.local_domain,
        "clusterDomainInfos": infos.collect::<Vec<_>>(),
        "active": cell(true),
        "inactive": cell(false),
    });
    if !facts.confirmed {
        status["reason"] = UNCONFIRMED.into();
    }
    let version = u64::from(crc32fast::hash(status.to_string().as_bytes())) + 1;
    let mut object = Object::new(
        &DOMAINS,
        &facts.catalog,
        &seen.name,
        seen.created_ms,
        version,
    );
    object.body["status"] = status;
    object
}

/// Every `ClusterDomainUpdate` as it is now, oldest first.
pub fn updates(catalog: &Catalog) -> Vec<Object> {
    let lives = history::lives(catalog);
    lives.iter().map(|life| latest(catalog, life)).collect()
}

/// The update of this name as it is now.
pub fn update_named(catalog: &Catalog, name: &str) -> Option<Object> {
    let lives = history::lives(catalog);
    let life = lives.iter().find(|life| life.update.name == name)?;
    Some(latest(catalog, life))
}

/// An update that this catalog does not have, or not yet.
pub fn unrecorded(catalog: &Catalog, name: &str, spec: &Spec, now_ms: u64) -> Object {
    let mut object = pending(catalog, name, spec, now_ms, 0);
    if let Some(metadata) = object.body["metadata"].as_object_mut() {
        metadata.remove("resourceVersion");
    }
    object
}

/// An update as it was when it was created.
pub fn begun(catalog: &Catalog, life: &Life<'_>) -> Object {
    let update = life.update;
    let domain = catalog.domains.get(&update.domain);
    let spec = Spec {
        clusterdomain: domain.map_or_else(|| update.domain.to_string(), |it| it.name.clone()),
        active: update.action == UpdateAction::Activate,
    };
    let mut object = pending(catalog, &update.name, &spec, update.created_ms, life.begun);
    if let Some(request) = life.request {
        let mut annotations = manifest::annotations(&update.name, &spec, &request.why);
        annotations[REQUESTED_BY] = request.who.as_str().into();
        object.body["metadata"]["annotations"] = annotations;
    }
    object
}

/// An update as it is now.
pub fn latest(catalog: &Catalog, life: &Life<'_>) -> Object {
    let mut object = begun(catalog, life);
    let body = &mut object.body;
    match &life.update.status {
        UpdateStatus::Pending | UpdateStatus::InProgress => {}
        UpdateStatus::Successful => {
            body["status"] = json!({"status": "Successful", "reason": ""});
            body["metadata"]["annotations"][PROOF] = life.update.detail.as_str().into();
        }
        UpdateStatus::Failed(reason) => {
            body["status"] = json!({"status": "Failed", "reason": reason});
        }
    }
    object.at(life.ended.unwrap_or(life.begun))
}

fn pending(catalog: &Catalog, name: &str, spec: &Spec, created_ms: u64, version: u64) -> Object {
    let reason = match spec.active {
        true => "waiting for its nodes to catch up",
        false => "waiting for proof that it can't serve",
    };
    let mut object = Object::new(&UPDATES, catalog, name, created_ms, version);
    object.body["spec"] = json!(spec);
    object.body["status"] = json!({"status": "Pending", "reason": reason});
    object
}
