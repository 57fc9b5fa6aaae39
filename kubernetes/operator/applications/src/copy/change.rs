//! What a copy is asked to do, and what it answers.

use crate::object::{Object, ObjectName};
use isthmus_resources::{Cluster, Error};
use serde::Serialize;
use std::fmt;

/// Which side holds the originals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// From the originals to their copies.
    Forward,
    /// From the copies to the originals, for a failback. Workloads arrive stopped, and nothing is marked as a copy.
    Back,
}

/// The two clusters of a copy.
#[derive(Clone, Debug)]
pub struct Route {
    /// It is only read.
    pub from: Cluster,
    /// It is written.
    pub to: Cluster,
    /// The same cluster as `to`, with the rights for cluster-scoped objects.
    pub to_admin: Option<Cluster>,
    /// Which side holds the originals.
    pub direction: Direction,
}

/// The migration that copies are marked with.
#[derive(Clone, Debug)]
pub struct Stamp {
    /// Its name.
    pub migration: String,
    /// Its namespace.
    pub namespace: String,
    /// When it runs.
    pub time: jiff::Timestamp,
}

/// What happens to an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verb {
    /// It is made.
    Create,
    /// It is changed, if need be by deleting and making it.
    Update,
    /// It is as it should be, and is not written.
    Unchanged,
    /// It is deleted.
    Purge,
    /// It is left out; a note says why.
    Skip,
}

impl fmt::Display for Verb {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.pad(&isthmus_resources::cluster::word(self))
    }
}

/// What happens to one object. It never holds the values of a Secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Change {
    /// The object.
    pub object: ObjectName,
    /// What is done, or was tried.
    pub verb: Verb,
    /// Such as `replicas 3 -> 0` or `clusterIP cleared`.
    pub notes: Vec<String>,
    /// Why it failed.
    pub error: Option<String>,
    /// Whether that error may pass by itself.
    #[serde(skip)]
    pub is_passing: bool,
}

impl Change {
    /// Whether the object only makes room for the application: a namespace, storage class, definition or registration.
    /// Such objects are listed only if something is to be done or said.
    #[must_use]
    pub fn is_groundwork(&self) -> bool {
        matches!(
            (self.object.group.as_str(), self.object.kind.as_str()),
            ("", "Namespace")
                | ("storage.k8s.io", "StorageClass")
                | ("apiextensions.k8s.io", _)
                | (isthmus_resources::kind::GROUP, _)
        )
    }

    pub(super) fn new(object: &Object, verb: Verb, notes: Vec<String>) -> Change {
        Change {
            object: object.full_name(),
            verb,
            notes,
            error: None,
            is_passing: false,
        }
    }

    pub(super) fn skip(object: &Object, why: &str) -> Change {
        Change::new(object, Verb::Skip, vec![why.to_owned()])
    }

    /// One object's failure, unless no other object could fare better.
    pub(super) fn failed(object: &Object, verb: Verb, failure: Failure) -> Result<Change, Error> {
        match failure {
            Failure::Run(error) => Err(error),
            Failure::Object(error) => Ok(Change {
                error: Some(error.to_string()),
                is_passing: error.is_passing(),
                ..Change::new(object, verb, Vec::new())
            }),
        }
    }
}

/// How far an error reaches.
#[derive(Debug)]
pub(super) enum Failure {
    Object(Error),
    Run(Error),
}

impl Failure {
    pub fn refused(why: impl Into<String>) -> Failure {
        Failure::Object(Error::Refused(why.into()))
    }

    pub fn code(&self) -> Option<u16> {
        match self {
            Failure::Object(error) | Failure::Run(error) => error.code(),
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        if matches!(error, Error::Unreachable(_)) || error.code() == Some(401) {
            Failure::Run(error)
        } else {
            Failure::Object(error)
        }
    }
}
