//! The owner of a job or a hold, by which a program finds its own again (decision 87).

use serde::{Deserialize, Serialize};

/// Names the owner of the job or hold that a request creates. Version 0.3 ignores a header, but would refuse a field of the body.
pub const OWNER_HEADER: &str = "isthmus-owner";

/// The object that a job or a hold exists for. It grants no rights.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WorkOwner {
    /// The object's kind, such as `schedule`, `csi-snapshot` or `ApplicationBackup`.
    pub kind: String,
    /// Its name; `NAMESPACE/NAME` for a Kubernetes object.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Tells it from earlier objects with the same name.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub uid: String,
    /// An opaque key that tells the object's jobs apart.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub task: String,
}

impl WorkOwner {
    /// The kind of a snapshot or backup that the CSI driver takes.
    pub const CSI_SNAPSHOT: &str = "csi-snapshot";
    /// The kind of a volume that the CSI driver restores. The task is its source.
    pub const CSI_VOLUME: &str = "csi-volume";

    /// An owner without a UID or a task.
    #[must_use]
    pub fn new(kind: &str, name: &str) -> WorkOwner {
        WorkOwner {
            kind: kind.to_owned(),
            name: name.to_owned(),
            uid: String::new(),
            task: String::new(),
        }
    }

    /// A Kubernetes object.
    #[must_use]
    pub fn object(kind: &str, namespace: &str, name: &str, uid: &str) -> WorkOwner {
        WorkOwner {
            uid: uid.to_owned(),
            ..WorkOwner::new(kind, &format!("{namespace}/{name}"))
        }
    }

    /// The same object with this task, or with this step of the task that it has.
    #[must_use]
    pub fn with_task(&self, task: &str) -> WorkOwner {
        let task = match self.task.as_str() {
            "" => task.to_owned(),
            outer => format!("{outer}: {task}"),
        };
        WorkOwner {
            task,
            ..self.clone()
        }
    }

    /// Parses the value of [`OWNER_HEADER`]: the fields, encoded as a query.
    ///
    /// # Errors
    /// When `kind` is missing, or a field is repeated.
    pub fn from_header(value: &[u8]) -> Result<WorkOwner, String> {
        serde_urlencoded::from_bytes(value).map_err(|error| error.to_string())
    }

    pub(crate) fn to_header(&self) -> String {
        serde_urlencoded::to_string(self).expect("it is a flat struct")
    }
}
