//! The role that a request needs, from the table of endpoints.

use axum::extract::MatchedPath;
use axum::http::Method;
use axum::http::request::Parts;
use isthmus_api::AccessRole;
use isthmus_api::endpoint::Operation;
use isthmus_api::endpoints::OPERATIONS;

/// None if anyone may ask. A method that the table does not have for the path is for admins only.
pub fn needed(head: &Parts) -> Option<AccessRole> {
    if head.extensions.get::<MatchedPath>().is_none() {
        // The answer is 404, by which a newer client recognizes an older node.
        return Some(AccessRole::Viewer);
    }
    operation(head).map_or(Some(AccessRole::Admin), |it| it.role)
}

/// Whether the request is for peers, and not for people.
pub fn is_for_peers(head: &Parts) -> bool {
    operation(head).is_some_and(|it| it.is_for_peers)
}

/// Whether the table has this method for this path.
pub fn is_described(head: &Parts) -> bool {
    operation(head).is_some()
}

fn operation(head: &Parts) -> Option<&'static Operation> {
    let path = head.extensions.get::<MatchedPath>()?.as_str();
    let method = match &head.method {
        &Method::HEAD => &Method::GET,
        method => method,
    };
    (OPERATIONS.iter()).find(|it| it.path == path && it.method == method)
}
