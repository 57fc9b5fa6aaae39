//! Those who reach a node over TLS and are not nodes: callers of the admin API, and NBD clients.
//!
//! [`isthmusd_admin::visitors`] judges them, [`nbd`] serves NBD over TLS, and [`recording`] keeps the refusals.

pub mod nbd;
mod recording;

use crate::prerequisites;
use isthmus_config::Config;
use isthmus_kvdb::Kvdb;
use isthmus_transport::visitors::VisitorTls;
use isthmusd_admin::visitors::denials::Denials;
use isthmusd_admin::visitors::reception::Visitors;
use std::io;
use std::net::SocketAddr;

/// Loads the node's certificate, and records refusals from now on.
///
/// # Errors
/// The file, and what is wrong with it.
pub fn start(config: &Config, kvdb: &Kvdb) -> io::Result<Visitors> {
    let tls = VisitorTls::load(&prerequisites::certificates(config))?;
    let (denials, attempts) = Denials::channel();
    tokio::spawn(recording::record(
        attempts,
        kvdb.clone(),
        config.node.clone(),
    ));
    Ok(Visitors { tls, denials })
}

/// Where others reach a listener of this node.
pub fn reached_at(config: &Config, listens: SocketAddr) -> SocketAddr {
    // Behind NAT, the address at which it listens for peers is not the one that others use.
    let is_beside_peers = listens.ip().is_unspecified() || listens.ip() == config.listen.peer.ip();
    let member = config.this_member().peer_address;
    let host = if is_beside_peers { member } else { listens };
    SocketAddr::new(host.ip(), listens.port())
}
