//! The sentences that stand in for codes and owners where a node sends none (decision 87).
//!
//! Nodes up to 0.3 send neither, and no cluster stores owners below level 4. Clients of 0.3 match the same sentences, so none may change.

use crate::error::{ApiError, ErrorCode};
use crate::work_owner::WorkOwner;

/// Begins the failure of an import whose connection broke. A job's failure is stored as text only.
pub const STREAM_BROKE_OFF: &str = "the stream broke off";

/// The code of an error that came with this HTTP status.
#[must_use]
pub fn code(status: u16, error: &ApiError) -> ErrorCode {
    match (error.code, status) {
        (Some(ErrorCode::Other), _) => ErrorCode::of_status(status),
        (Some(code), _) => code,
        (None, 404) if error.error.starts_with("there is no /") => ErrorCode::UnknownPath,
        (None, _) => ErrorCode::of_status(status),
    }
}

/// Whether this answer to a peer's request comes from a node that lacks the endpoint.
#[must_use]
pub fn lacks_peering(status: u16, error: &ApiError) -> bool {
    // A node of 0.2 takes a peer's token for a user's.
    code(status, error) == ErrorCode::UnknownPath
        || (error.code.is_none() && error.next.contains("domain-ctl login"))
}

impl WorkOwner {
    /// The reason to send with a job or hold of this owner. It identifies that job or hold if the cluster stores no owner.
    #[must_use]
    pub fn reason(&self) -> String {
        let WorkOwner {
            kind,
            name,
            uid,
            task,
        } = self;
        match (kind.as_str(), name.split_once('/')) {
            (WorkOwner::CSI_SNAPSHOT, _) => format!("CSI snapshot {name}"),
            (WorkOwner::CSI_VOLUME, _) => format!("CSI volume {name} from {task}"),
            ("ApplicationRestore", Some((namespace, name))) => {
                format!("{kind} {namespace}/{name:.100} ({uid}): {task}")
            }
            _ if task.is_empty() => format!("{kind} {name} ({uid})"),
            _ => format!("{kind} {name} ({uid}): {task}"),
        }
    }
}

/// Whether a job or hold with this stored owner and reason is for `wanted` and its task.
pub(crate) fn is_for(stored: Option<&WorkOwner>, why: &str, wanted: &WorkOwner) -> bool {
    stored.map_or_else(|| why == wanted.reason(), |it| it == wanted)
}

/// The same for any task of a Kubernetes object. `wanted` has no task.
pub(crate) fn belongs_to(stored: Option<&WorkOwner>, why: &str, wanted: &WorkOwner) -> bool {
    match stored {
        Some(it) => it.kind == wanted.kind && it.name == wanted.name && it.uid == wanted.uid,
        None => why.starts_with(&wanted.reason()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_errors_words_count_only_without_a_code() {
        let old = "there is no /v1/x in this API";
        for (body, expected) in [
            (json!({"error": old}), ErrorCode::UnknownPath),
            (json!({"error": "volume x not found"}), ErrorCode::NotFound),
            (
                json!({"error": "reworded", "code": "unknown-path"}),
                ErrorCode::UnknownPath,
            ),
            (
                json!({"error": old, "code": "not-found"}),
                ErrorCode::NotFound,
            ),
            (
                json!({"error": old, "code": "from-a-later-version"}),
                ErrorCode::NotFound,
            ),
        ] {
            let error = serde_json::from_value(body).unwrap();
            assert_eq!(code(404, &error), expected, "{error:?}");
        }
        let denied = ApiError::new("access denied").next("run domain-ctl login");
        assert!(lacks_peering(401, &denied));
        assert!(!lacks_peering(
            401,
            &denied.with_code(ErrorCode::Unauthenticated)
        ));
    }

    #[test]
    fn reasons_are_those_of_the_third_release() {
        let object = |kind, name: &str| WorkOwner::object(kind, "shop", name, "u1");
        let long = "n".repeat(120);
        for (owner, reason) in [
            (
                WorkOwner::new("csi-snapshot", "s:nas"),
                "CSI snapshot s:nas",
            ),
            (
                WorkOwner::new("csi-volume", "v").with_task("db@s:nas"),
                "CSI volume v from db@s:nas",
            ),
            (
                object("ApplicationBackup", "db"),
                "ApplicationBackup shop/db (u1)",
            ),
            (
                object("ReplicationSource", "db")
                    .with_task("s to nas")
                    .with_task("prune"),
                "ReplicationSource shop/db (u1): s to nas: prune",
            ),
            (
                object("ApplicationRestore", &long).with_task("activation"),
                &format!("ApplicationRestore shop/{long:.100} (u1): activation"),
            ),
        ] {
            assert_eq!(owner.reason(), reason);
        }
    }

    #[test]
    fn a_reason_counts_only_without_a_stored_owner() {
        let object = |uid| WorkOwner::object("ApplicationRestore", "shop", "db", uid);
        let [own, sibling, other] =
            [("u1", "a"), ("u1", "b"), ("u2", "a")].map(|(uid, task)| object(uid).with_task(task));
        for (stored, why, expected) in [
            (Some(&own), "reworded".to_owned(), (true, true)),
            (Some(&sibling), own.reason(), (false, true)),
            (Some(&other), own.reason(), (false, false)),
            (None, own.reason(), (true, true)),
            (None, sibling.reason(), (false, true)),
            (None, other.reason(), (false, false)),
        ] {
            let found = (
                is_for(stored, &why, &own),
                belongs_to(stored, &why, &object("u1")),
            );
            assert_eq!(found, expected, "{stored:?}, {why}");
        }
    }
}
