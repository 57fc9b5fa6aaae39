//! The marks by which a restore finds the objects that it, or an earlier one, has written.

use crate::object::Object;
use crate::portable::{RESTORED, RESTORED_BY};

/// One restore.
#[derive(Clone, Debug)]
pub struct Owner {
    /// Its uid.
    pub uid: String,
    /// A label value that all restores of the same backups to the same namespaces share.
    pub series: String,
}

impl Owner {
    /// The start of the names of all restores' volumes.
    pub const VOLUMES: &str = "restore-";

    /// The start of the names of the volumes that the restore with this uid creates.
    #[must_use]
    pub fn volume_prefix(uid: &str) -> String {
        format!(
            "{}{:.20}-",
            Owner::VOLUMES,
            blake3::hash(uid.as_bytes()).to_hex().as_str()
        )
    }

    pub(super) fn mark(&self, object: &mut Object) {
        object.set(&["metadata", "labels", RESTORED], self.series.as_str());
        object.annotate(RESTORED_BY, &format!("{} {}", self.uid, object.full_name()));
    }

    pub(super) fn owns(&self, object: &Object) -> bool {
        writer(object) == Some(&self.uid)
    }

    /// Whether any restore has written it.
    pub(super) fn has_written(object: &Object) -> bool {
        writer(object).is_some()
    }

    pub(super) fn is_of_series(&self, object: &Object) -> bool {
        object.label(RESTORED) == Some(&self.series) && writer(object).is_some()
    }
}

/// Controllers copy labels and annotations to the objects that they create, so a mark counts only on the object that it names.
fn writer(object: &Object) -> Option<&str> {
    let (uid, name) = object.annotation(RESTORED_BY)?.split_once(' ')?;
    (name == object.full_name().to_string()).then_some(uid)
}
