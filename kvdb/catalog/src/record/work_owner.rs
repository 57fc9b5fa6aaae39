//! The owner that a client has named for a job or a hold (decision 87).

use serde::{Deserialize, Serialize};

/// The client's object that a job or a hold exists for. No rule depends on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkOwner {
    /// The object's kind; not empty.
    pub kind: String,
    /// Its name.
    pub name: String,
    /// Tells it from earlier objects with the same name.
    pub uid: String,
    /// Tells the object's jobs apart.
    pub task: String,
}
