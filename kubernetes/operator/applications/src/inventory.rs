//! What one cluster serves and holds. A read that fails is an error or is noted, and never an empty answer.

use crate::kinds::{Kind, Origin};
use crate::object::Object;
use crate::store::{self, READERS, together};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use isthmus_resources::{ApplicationRegistration, Cluster, Error, cluster};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{APIGroup, APIResource};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

type Listing<'a> = (&'a Arc<Kind>, BoxFuture<'a, Result<Vec<Object>, Error>>);

/// Objects by kind, namespace and name.
#[derive(Clone, Default)]
pub(crate) struct Inventory {
    objects: BTreeMap<(String, String, String), Object>,
    /// The kinds that [may fail](Kind::may_fail_with) and could not be listed, with the reason.
    pub unreadable: Vec<(Arc<Kind>, String)>,
}

impl Inventory {
    pub async fn read(
        cluster: &Cluster,
        kinds: &[Arc<Kind>],
        namespaces: &[String],
    ) -> Result<Inventory, Error> {
        let mut lists = Vec::new();
        for kind in kinds {
            lists.push((kind, store::list(cluster, kind, namespaces).boxed()));
        }
        Inventory::gather(lists).await
    }

    /// The objects of each kind that match its label selector, in one namespace, or in the whole cluster for "".
    pub async fn read_labelled(
        cluster: &Cluster,
        namespace: &str,
        queries: &[(&Arc<Kind>, &str)],
    ) -> Result<Inventory, Error> {
        let mut lists = Vec::new();
        for &(kind, selector) in queries {
            lists.push((
                kind,
                store::labelled(cluster, kind, namespace, selector).boxed(),
            ));
        }
        Inventory::gather(lists).await
    }

    async fn gather(lists: Vec<Listing<'_>>) -> Result<Inventory, Error> {
        let (mut kinds, mut jobs) = (Vec::new(), Vec::new());
        for (kind, list) in lists {
            kinds.push(kind);
            let listed = list.map(move |found| match found {
                Err(error) if kind.may_fail_with(error.code()) => Ok(Err(error.to_string())),
                found => found.map(Ok),
            });
            jobs.push(listed.boxed());
        }
        let mut inventory = Inventory::default();
        for (kind, found) in kinds.iter().zip(together(READERS, jobs).await?) {
            match found {
                Ok(objects) => objects.into_iter().for_each(|it| inventory.insert(it)),
                Err(why) => inventory.unreadable.push((Arc::clone(kind), why)),
            }
        }
        Ok(inventory)
    }

    pub fn insert(&mut self, object: Object) {
        let key = key(object.id(), object.namespace(), object.name());
        self.objects.insert(key, object);
    }

    /// Replaces each object with what `change` makes of it, and drops those of which it makes nothing.
    pub fn rewrite(&mut self, change: impl FnMut(Object) -> Option<Object>) {
        let changed = std::mem::take(&mut self.objects)
            .into_values()
            .filter_map(change);
        changed.for_each(|it| self.insert(it));
    }

    pub fn absorb(&mut self, other: Inventory) {
        self.objects.extend(other.objects);
        self.unreadable.extend(other.unreadable);
    }

    /// Why a kind could not be listed, if that is so.
    pub fn failure(&self, kind: &Kind) -> Option<&str> {
        let found = self.unreadable.iter().find(|it| it.0.id == kind.id);
        found.map(|it| it.1.as_str())
    }

    pub fn get(&self, id: &str, namespace: &str, name: &str) -> Option<&Object> {
        self.objects.get(&key(id, namespace, name))
    }

    /// The object with the same kind and name as one of another cluster.
    pub fn twin(&self, object: &Object) -> Option<&Object> {
        self.get(object.id(), object.namespace(), object.name())
    }

    pub fn all(&self) -> impl Iterator<Item = &Object> {
        self.objects.values()
    }

    pub fn within<'a>(
        &'a self,
        id: &str,
        namespace: &str,
    ) -> impl Iterator<Item = &'a Object> + use<'a> {
        let first = key(id, namespace, "");
        let from = self.objects.range(first.clone()..);
        let own = from.take_while(move |(key, _)| (&key.0, &key.1) == (&first.0, &first.1));
        own.map(|(_, object)| object)
    }

    pub fn of(&self, id: &str) -> Vec<&Object> {
        let from = self.objects.range(key(id, "", "")..);
        let objects = from.map(|(_, object)| object);
        objects.take_while(|object| object.id() == id).collect()
    }
}

/// A cluster's registrations; none if it lacks their definition.
pub(crate) async fn registrations(
    cluster: &Cluster,
) -> Result<Vec<ApplicationRegistration>, Error> {
    match cluster::list(&cluster.all()).await {
        Err(error) if error.code() == Some(404) => Ok(Vec::new()),
        outcome => outcome,
    }
}

/// Those of the kinds that a cluster serves. A registered kind whose version is gone comes in the preferred one.
pub(crate) async fn served(cluster: &Cluster, kinds: Vec<Kind>) -> Result<Vec<Arc<Kind>>, Error> {
    let groups = cluster.client().list_api_groups().await?.groups;
    let mut candidates = Vec::new();
    for mut kind in kinds {
        if let Some(version) = version(&groups, &kind) {
            kind.version = version;
            candidates.push(kind);
        }
    }
    let versions: BTreeSet<String> = candidates.iter().map(Kind::api_version).collect();
    let mut jobs = Vec::new();
    for version in &versions {
        jobs.push(resources(cluster, version).boxed());
    }
    let lists = together(READERS, jobs).await?;
    let lists: BTreeMap<&String, Vec<APIResource>> = versions.iter().zip(lists).collect();
    let mut served = Vec::new();
    for mut kind in candidates {
        let mut resources = lists.get(&kind.api_version()).into_iter().flatten();
        let found = resources.find(|resource| {
            resource.kind == kind.name
                && resource.namespaced == kind.namespaced
                && !resource.name.contains('/')
                && (kind.plural.is_empty() || kind.plural == resource.name)
        });
        if let Some(resource) = found {
            kind.plural.clone_from(&resource.name);
            served.push(Arc::new(kind));
        }
    }
    Ok(served)
}

/// The namespaced kinds that a cluster serves besides the known ones, each in its most preferred version.
///
/// A group whose own server is down is passed over: the API server does not store its objects.
pub(crate) async fn others(cluster: &Cluster, known: &[Kind]) -> Result<Vec<Kind>, Error> {
    let mut kinds: Vec<Kind> = Vec::new();
    for (group, version, list) in discover(cluster).await? {
        for kind in list
            .iter()
            .filter_map(|it| Kind::found(&group, &version, it))
        {
            if !known.iter().chain(&kinds).any(|it| it.is_same(&kind)) {
                kinds.push(kind);
            }
        }
    }
    Ok(kinds)
}

/// The kinds of both scopes that a backup can hold, in every served version. The preferred version comes first.
pub(crate) async fn restorable(cluster: &Cluster) -> Result<Vec<Arc<Kind>>, Error> {
    let mut known = Vec::from(Kind::groundwork().map(Arc::unwrap_or_clone));
    known.extend(Kind::all(&registrations(cluster).await?));
    let mut kinds = Vec::new();
    for (group, version, list) in discover(cluster).await? {
        for resource in list.iter().filter(|it| !it.name.contains('/')) {
            let is_it = |it: &&Kind| {
                (&it.group, &it.name, it.namespaced)
                    == (&group, &resource.kind, resource.namespaced)
                    && (it.plural.is_empty() || it.plural == resource.name)
            };
            let kind = known.iter().find(is_it).map(|it| Kind {
                version: version.clone(),
                plural: resource.name.clone(),
                ..it.clone()
            });
            let kind = kind.or_else(|| Kind::discovered(&group, &version, resource));
            kinds.extend(kind.filter(|it| it.origin != Origin::Local).map(Arc::new));
        }
    }
    Ok(kinds)
}

/// The API groups that list no kind, because their own server is down.
pub(crate) async fn silent_groups(cluster: &Cluster) -> Result<BTreeSet<String>, Error> {
    let silent = discover(cluster)
        .await?
        .into_iter()
        .filter(|it| it.2.is_empty());
    Ok(silent.map(|it| it.0).collect())
}

/// The first version of each kind.
pub(crate) fn preferred(kinds: &[Arc<Kind>]) -> Vec<&Arc<Kind>> {
    let mut seen = BTreeSet::new();
    kinds.iter().filter(|it| seen.insert(&it.id)).collect()
}

/// Each group and version with its resources.
async fn discover(cluster: &Cluster) -> Result<Vec<(String, String, Vec<APIResource>)>, Error> {
    let mut versions = vec![(String::new(), "v1".to_owned(), "v1".to_owned())];
    for group in cluster.client().list_api_groups().await?.groups {
        let rest =
            (group.versions.iter()).filter(|it| Some(*it) != group.preferred_version.as_ref());
        let all = group.preferred_version.iter().chain(rest);
        versions.extend(all.map(|it| {
            (
                group.name.clone(),
                it.version.clone(),
                it.group_version.clone(),
            )
        }));
    }
    let mut jobs = Vec::new();
    for (.., path) in &versions {
        let listed = resources(cluster, path).map(|found| match found {
            Err(error) if matches!(error.code(), Some(404 | 503)) => Ok(Vec::new()),
            found => found,
        });
        jobs.push(listed.boxed());
    }
    let lists = versions.iter().cloned().zip(together(READERS, jobs).await?);
    Ok(lists
        .map(|((group, version, _), list)| (group, version, list))
        .collect())
}

fn version(groups: &[APIGroup], kind: &Kind) -> Option<String> {
    if kind.group.is_empty() {
        return Some("v1".to_owned());
    }
    let group = groups.iter().find(|group| group.name == kind.group)?;
    let named = (group.versions.iter()).find(|served| served.version == kind.version);
    let preferred = (group.preferred_version.as_ref()).filter(|_| kind.is_registered());
    Some(named.or(preferred)?.version.clone())
}

async fn resources(cluster: &Cluster, version: &str) -> Result<Vec<APIResource>, Error> {
    let client = cluster.client();
    let list = if version.contains('/') {
        client.list_api_group_resources(version).await
    } else {
        client.list_core_api_resources(version).await
    };
    Ok(list?.resources)
}

fn key(id: &str, namespace: &str, name: &str) -> (String, String, String) {
    (id.to_owned(), namespace.to_owned(), name.to_owned())
}
