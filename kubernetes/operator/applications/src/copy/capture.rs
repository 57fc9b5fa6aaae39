//! An application's objects as they were at one time, for a copy that is made later or without their cluster.
//!
//! Its bytes are JSON, compressed with zstd. Operators of different versions exchange them, so fields are only added.

use super::change::{Change, Route, Stamp};
use super::survey::{Origins, Side, Task, read_origins, unstoppable};
use super::{groundwork, order};
use crate::claims::{self, Claim};
use crate::inventory::Inventory;
use crate::kinds::{Kind, VOLUME};
use crate::object::{Object, text};
use crate::selection::Selection;
use crate::{collect, portable};
use futures_util::FutureExt;
use isthmus_resources::{ApplicationRegistration, Error, marks};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::APIResource;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::io::Read;
use std::sync::Arc;

/// Bytes of the JSON at most.
const JSON_BYTES_MAX: u64 = 256 << 20;

/// The selected objects, what they need, and the names of those that were not selected.
#[derive(Clone)]
pub struct Capture {
    pub(super) origins: Origins,
    pub(super) groundwork: Inventory,
    /// The uids of the objects that run pods, and can't be stopped.
    pub(super) unstoppable: BTreeSet<String>,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    registrations: Vec<ApplicationRegistration>,
    /// The kinds that were listed completely.
    kinds: Vec<StoredKind>,
    objects: Vec<Value>,
    groundwork: Vec<Value>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    unstoppable: BTreeSet<String>,
}

#[derive(Serialize, Deserialize)]
struct StoredKind {
    group: String,
    version: String,
    kind: String,
    plural: String,
}

impl Capture {
    /// Reads the route's first cluster.
    ///
    /// # Errors
    /// If it can't be read completely.
    pub async fn read(route: &Route, selection: &Selection) -> Result<Capture, Error> {
        let task = Task {
            route,
            selection,
            stamp: None,
            capture: None,
            restore: None,
        };
        let mut origins = read_origins(task).boxed().await?;
        let groundwork = groundwork::read(task, &origins.side).boxed().await?;
        let unstoppable = unstoppable(task, &origins.side).boxed().await?;
        reduce(&mut origins.side.objects, selection);
        Ok(Capture {
            origins,
            groundwork,
            unstoppable,
        })
    }

    /// Its claims on Isthmus volumes, sorted.
    #[must_use]
    pub fn claims(&self, selection: &Selection) -> Vec<Claim> {
        claims::among(&self.origins.side.objects, selection)
    }

    /// Copies it to the route's second cluster, as [`super::run`] does. Without a stamp it only plans.
    ///
    /// # Errors
    /// As for [`super::run`].
    pub async fn copy(
        &self,
        route: &Route,
        selection: &Selection,
        stamp: Option<&Stamp>,
    ) -> Result<Vec<Change>, Error> {
        order::carry_out(Task {
            route,
            selection,
            stamp,
            capture: Some(self),
            restore: None,
        })
        .boxed()
        .await
    }

    /// Its bytes. They hold the application's Secrets.
    ///
    /// # Errors
    /// If it is too large.
    pub fn encode(&self) -> Result<Vec<u8>, Error> {
        let Origins {
            registrations,
            side,
            ..
        } = &self.origins;
        let kinds = side
            .kinds
            .iter()
            .filter(|it| side.serves(it))
            .map(|it| StoredKind {
                group: it.group.clone(),
                version: it.version.clone(),
                kind: it.name.clone(),
                plural: it.plural.clone(),
            });
        let bodies = |objects: &Inventory| objects.all().map(|it| it.body.clone()).collect();
        let stored = Stored {
            registrations: registrations.clone(),
            kinds: kinds.collect(),
            objects: bodies(&side.objects),
            groundwork: bodies(&self.groundwork),
            unstoppable: self.unstoppable.clone(),
        };
        let json = serde_json::to_vec(&stored).map_err(unusable)?;
        if json.len() as u64 > JSON_BYTES_MAX {
            return Err(unusable(format!(
                "they have more than {} MiB",
                JSON_BYTES_MAX >> 20
            )));
        }
        zstd::encode_all(&json[..], 0).map_err(unusable)
    }

    /// Reads what [`Capture::encode`] has written.
    ///
    /// # Errors
    /// If the bytes are anything else.
    pub fn decode(bytes: &[u8]) -> Result<Capture, Error> {
        let mut json = Vec::new();
        let decoder = zstd::Decoder::new(bytes).map_err(unusable)?;
        decoder
            .take(JSON_BYTES_MAX)
            .read_to_end(&mut json)
            .map_err(unusable)?;
        // The parser's message may quote a Secret.
        let stored: Stored =
            serde_json::from_slice(&json).map_err(|_| unusable("their format is unknown"))?;
        let known = Kind::all(&stored.registrations);
        let kinds = Vec::from_iter(
            stored
                .kinds
                .iter()
                .filter_map(|it| it.restore(&known))
                .map(Arc::new),
        );
        let objects = inventory(stored.objects, &[&kinds[..], &[Kind::namespace()]].concat());
        Ok(Capture {
            unstoppable: stored.unstoppable,
            origins: Origins {
                registrations: stored.registrations,
                side: Side { kinds, objects },
                omissions: Vec::new(),
            },
            groundwork: inventory(
                stored.groundwork,
                &[
                    Kind::definition(),
                    Kind::application_registration(),
                    Kind::storage_class(),
                ],
            ),
        })
    }
}

impl StoredKind {
    fn restore(&self, known: &[Kind]) -> Option<Kind> {
        let (version, plural) = (self.version.clone(), self.plural.clone());
        if let Some(kind) = known
            .iter()
            .find(|it| it.group == self.group && it.name == self.kind)
        {
            return Some(Kind {
                version,
                plural,
                ..kind.clone()
            });
        }
        let verbs = ["create", "list", "watch"].map(str::to_owned).to_vec();
        let resource = APIResource {
            kind: self.kind.clone(),
            name: plural,
            namespaced: true,
            verbs,
            ..APIResource::default()
        };
        Kind::found(&self.group, &version, &resource)
    }
}

fn inventory(bodies: Vec<Value>, kinds: &[Arc<Kind>]) -> Inventory {
    let mut objects = Inventory::default();
    for body in bodies {
        if let Some(kind) = kinds
            .iter()
            .find(|it| body["kind"] == it.name && text(&body["apiVersion"]) == it.api_version())
        {
            // Those that were not selected are marked to be skipped.
            objects.insert(Object {
                is_needed: true,
                ..Object::new(kind, body)
            });
        }
    }
    objects
}

/// Leaves only the names of what is not selected: its content must not leave the cluster, but its copies must not be purged.
fn reduce(objects: &mut Inventory, selection: &Selection) {
    let claims = collect::claims(objects, selection);
    let volumes = claims.iter().filter_map(|(claim, volume)| {
        let named = || objects.get(VOLUME, "", claim.text(&["spec", "volumeName"]));
        volume.clone().ok().or_else(named)
    });
    let selected = [
        collect::objects(objects, selection),
        objects.of("Namespace"),
    ]
    .concat();
    let selected = selected
        .into_iter()
        .chain(claims.iter().map(|it| it.0))
        .chain(volumes);
    let selected = BTreeSet::from_iter(selected.map(Object::full_name));
    objects.rewrite(|mut object| {
        if !selected.contains(&object.full_name()) {
            let metadata = json!({"name": object.name(), "namespace": object.namespace(), "uid": object.uid(), "annotations": {marks::SKIP: "true"}});
            return Some(Object::new(&object.kind, json!({"metadata": metadata})));
        }
        object.remove(&["metadata", "managedFields"]);
        if object.id() == "Secret" {
            portable::secret(&mut object, &mut Vec::new());
        }
        Some(object)
    });
}

fn unusable(why: impl std::fmt::Display) -> Error {
    Error::Refused(format!(
        "the application's objects can't be kept or read as a whole: {why}"
    ))
}
