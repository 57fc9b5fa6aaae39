//! The tasks of a session, from when it is up until one of its connections is lost.

use crate::calls;
use crate::mixed::{self, End};
use crate::peer::Peer;
use crate::receiving;
use crate::session::Session;
use crate::tls::TlsSocket;
use crate::wire::Class;
use std::sync::Arc;
use tokio::task::JoinSet;

/// Serves the session, which is installed already, until one of its connections is lost, then retires it.
pub(crate) async fn run(peer: &Peer, session: &Arc<Session>) {
    let mut tasks = JoinSet::new();
    let mut links = JoinSet::new();
    for class in Class::ALL {
        let Some(connection) = session.quic(class).cloned() else {
            continue;
        };
        tasks.spawn(receiving::accept_lanes(Arc::clone(session), class));
        links.spawn(async move { connection.closed().await.to_string() });
    }
    tasks.spawn(calls::accept_calls(Arc::clone(session)));
    for (class, socket) in session.take_tls() {
        links.spawn(carry(Arc::clone(session), class, socket));
    }
    let lost = match links.join_next().await {
        Some(Ok(lost)) => lost,
        // There is one for each class, and none of them panics: whatever this is, it is the end.
        Some(Err(error)) => error.to_string(),
        None => String::new(),
    };
    tracing::info!(peer = %peer.node, session = session.id.0, %lost, "session over");
    peer.retire(session);
    session.close("a connection of the session was lost");
    // All of them end with their connections; waiting keeps tasks of an older session from piling up.
    while tasks.join_next().await.is_some() {}
    while links.join_next().await.is_some() {}
}

/// Serves a connection that carries many lanes, until it ends; gives the reason.
async fn carry(session: Arc<Session>, class: Class, socket: Box<TlsSocket>) -> String {
    let queue = session.lanes.mixed(class);
    let queue = queue.expect("a class has a TLS connection or streams");
    let end = mixed::carry(&session, class, socket, &queue).await;
    if let End::Violation(violation) = end {
        session.fail(violation);
    }
    end.to_string()
}
