//! A node that was removed from the cluster is refused by its certificate, and told so.
//!
//! It is no peer and can't become one, so nobody dials it and its TCP connections are dropped. Over QUIC it hears the reason: a node without
//! a session keeps introducing itself.

use crate::quic::peer_certificates;
use crate::session::CODE_REMOVED;
use crate::shared::Shared;
use crate::trust::is_node;
use quinn::{Connection, ConnectionError, VarInt};

/// Closes the connection if it is a removed node's. Returns whether it was.
pub(crate) fn refuse(shared: &Shared, connection: &Connection) -> bool {
    let chain = peer_certificates(connection);
    let mut removed = shared.known.removed().into_iter();
    let Some(node) = removed.find(|node| is_node(&chain, shared.cluster, *node)) else {
        return false;
    };
    connection.close(
        VarInt::from(CODE_REMOVED),
        b"this node was removed from the cluster",
    );
    shared
        .known
        .handler
        .refused_removed(node, connection.remote_address());
    true
}

/// Whether the other end has refused this node for that.
pub(crate) fn was_refused(connection: &Connection) -> bool {
    matches!(
        connection.close_reason(),
        Some(ConnectionError::ApplicationClosed(closed)) if closed.error_code == VarInt::from(CODE_REMOVED)
    )
}
