//! One attempt to take an object further: what it knows, and why it may stop early.

use super::object::{Spec, Status};
use super::parameters::Parameters;
use super::trigger::Trigger;
use crate::site::Site;
use isthmus_api::WorkOwner;
use isthmus_resources::Error;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Mutex;

/// What all objects share.
#[derive(Debug)]
pub struct Shared {
    pub site: Arc<Site>,
    /// By repository: a hash of the settings that the storage was last given. It only saves repeating that.
    pub opened: Mutex<BTreeMap<String, String>>,
    /// Held while an image is made or swept, so that no hold outlives its VolumeSnapshotContent.
    pub images: Mutex<()>,
}

/// One attempt. It has no `Debug`, because it holds secrets.
pub struct Step<'a> {
    pub shared: &'a Shared,
    pub site: &'a Site,
    pub namespace: String,
    /// The object's kind, name and UID.
    pub owner: OwnerReference,
    pub created: Timestamp,
    pub spec: &'a Spec,
    /// Saved after the attempt, however that ends.
    pub status: Status,
    /// The start of the attempt, in whole seconds.
    pub now: Timestamp,
    /// Texts that no message may show.
    pub secrets: Vec<String>,
}

/// The sync that a step belongs to.
#[derive(Debug)]
pub struct Run {
    pub trigger: Trigger,
    pub start: Timestamp,
}

/// Why a step has stopped before the end.
#[derive(Debug)]
pub enum Halt {
    /// It has made a choice, which must be saved before it goes on.
    Chosen,
    /// It waits for this, and all is well.
    Waiting(String),
    /// Somebody should look. It is retried all the same.
    Failed(Error),
}

/// The result of a sync.
#[derive(Debug)]
pub struct Synced {
    /// The time whose content the copy holds; none if there was nothing to copy.
    pub point_time: Option<Timestamp>,
    /// A summary of the sync, for people.
    pub summary: String,
}

impl From<Error> for Halt {
    fn from(error: Error) -> Halt {
        Halt::Failed(error)
    }
}

impl From<kube::Error> for Halt {
    fn from(error: kube::Error) -> Halt {
        Halt::Failed(error.into())
    }
}

impl Halt {
    /// A failure with this message.
    pub fn refused(message: String) -> Halt {
        Halt::Failed(Error::Refused(message))
    }
}

impl Step<'_> {
    /// A reader of the object's parameters.
    pub fn parameters(&self) -> Parameters {
        Parameters::new(&self.spec.external.parameters)
    }

    /// A value of `status.external`.
    pub fn noted(&self, key: &str) -> Option<String> {
        self.status.external.get(key).cloned()
    }

    /// Sets a value of `status.external`.
    pub fn note(&mut self, key: &str, value: impl ToString) {
        self.status
            .external
            .insert(key.to_owned(), value.to_string());
    }

    /// Removes a value of `status.external`.
    pub fn forget(&mut self, key: &str) {
        self.status.external.remove(key);
    }

    /// The reason for the storage's audit trail.
    pub fn reason(&self) -> String {
        self.work_owner().reason()
    }

    /// The object as the owner of its jobs and holds.
    pub fn work_owner(&self) -> WorkOwner {
        let OwnerReference {
            kind, name, uid, ..
        } = &self.owner;
        WorkOwner::object(kind, &self.namespace, name, uid)
    }

    /// The text without secrets. An S3 server may quote a key in its error.
    pub fn redacted(&self, text: &str) -> String {
        crate::repositories::redacted(text, &self.secrets)
    }
}
