//! Which namespaces, kinds and labels make up an application.

use crate::DRIVER;
use crate::kinds::{CLAIM, Kind, Origin, VOLUME};
use crate::object::Object;
use crate::store::{self, READERS, together};
use futures_util::FutureExt;
use isthmus_resources::migration::MigrationSpec;
use isthmus_resources::{Cluster, Error};
use std::collections::BTreeSet;

const SKIP: [&str; 2] = [
    isthmus_resources::marks::SKIP,
    "stork.libopenstorage.org/skipresource",
];

/// Which objects are meant.
#[derive(Clone, Debug)]
pub struct Selection {
    /// The namespaces. Those in `spec` play no further part.
    pub namespaces: Vec<String>,
    /// The filters and options.
    pub spec: MigrationSpec,
    /// The name of our CSI driver.
    pub driver: String,
}

impl Selection {
    /// These namespaces without filters, Jobs included.
    #[must_use]
    pub fn everything(namespaces: Vec<String>) -> Selection {
        Selection {
            spec: MigrationSpec {
                namespaces: namespaces.clone(),
                include_optional_resource_types: vec!["Job".to_owned()],
                ..MigrationSpec::default()
            },
            namespaces,
            driver: DRIVER.to_owned(),
        }
    }

    /// What a migration selects in a cluster: its named namespaces and those with one of its labels, sorted.
    /// A namespace that is being deleted counts as missing.
    ///
    /// # Errors
    /// If namespaces can't be read, or a named one is missing and `skipDeletedNamespaces` is false.
    pub async fn resolve(
        cluster: &Cluster,
        spec: &MigrationSpec,
        driver: &str,
    ) -> Result<Selection, Error> {
        let mut namespaces = BTreeSet::new();
        let found = read_namespaces(cluster, &spec.namespaces).await?;
        for (name, namespace) in spec.namespaces.iter().zip(found) {
            if namespace.is_some() {
                namespaces.insert(name.clone());
            } else if !spec.skip_deleted_namespaces {
                return Err(Error::Refused(format!(
                    "namespace {name} does not exist; take it out of namespaces, or set skipDeletedNamespaces"
                )));
            }
        }
        if !spec.namespace_selectors.is_empty() {
            for namespace in store::list(cluster, &Kind::namespace(), &[]).await? {
                let mut labels = spec.namespace_selectors.iter();
                if labels.any(|label| has(&namespace, label)) && !namespace.is_being_deleted() {
                    namespaces.insert(namespace.name().to_owned());
                }
            }
        }
        Ok(Selection {
            namespaces: namespaces.into_iter().collect(),
            spec: spec.clone(),
            driver: driver.to_owned(),
        })
    }

    pub(crate) fn has_namespace(&self, namespace: &str) -> bool {
        self.namespaces.iter().any(|name| name == namespace)
    }

    pub(crate) fn takes_kind(&self, kind: &Kind) -> bool {
        let is_asked_for = match kind.origin {
            Origin::Found => self.spec.include_custom_resources,
            Origin::Local => false,
            _ => kind.id != "Job" || names(&self.spec.include_optional_resource_types, kind),
        };
        (self.spec.include_resources || kind.id == CLAIM || kind.id == VOLUME)
            && is_asked_for
            && !self.excludes_kind(kind)
    }

    pub(crate) fn excludes_kind(&self, kind: &Kind) -> bool {
        names(&self.spec.exclude_resource_types, kind)
    }

    /// Whether the selectors find the object itself.
    pub(crate) fn has_labels(&self, object: &Object) -> bool {
        self.spec.selectors.iter().all(|label| has(object, label))
    }

    /// Whether an object's labels and annotations let it through.
    pub(crate) fn admits(&self, object: &Object) -> bool {
        (object.is_needed || self.has_labels(object))
            && !(self.spec.exclude_selectors.iter()).any(|label| has(object, label))
            && !is_skipped(object)
    }
}

/// Whether its user asked to leave it out.
pub(crate) fn is_skipped(object: &Object) -> bool {
    SKIP.iter().any(|key| object.is_marked(key))
}

/// For each name, the namespace, unless it is missing or being deleted.
pub(crate) async fn read_namespaces(
    cluster: &Cluster,
    names: &[String],
) -> Result<Vec<Option<Object>>, Error> {
    let kind = Kind::namespace();
    let mut jobs = Vec::new();
    for name in names {
        jobs.push(store::get(cluster, &kind, "", name).boxed());
    }
    let found = together(READERS, jobs).await?.into_iter();
    let living = found.map(|found| found.filter(|namespace| !namespace.is_being_deleted()));
    Ok(living.collect())
}

pub(crate) fn names(list: &[String], kind: &Kind) -> bool {
    (list.iter()).any(|name| {
        name.eq_ignore_ascii_case(&kind.name) || name.eq_ignore_ascii_case(&kind.plural)
    })
}

fn has(object: &Object, (key, value): (&String, &String)) -> bool {
    object.label(key) == Some(value.as_str())
}
