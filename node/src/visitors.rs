//! Those who reach a node over TLS and are not nodes: callers of the admin API, and NBD clients.
//!
//! Reading order: [`judgement`] (whether a credential counts), [`denials`] (the record of refusals).

pub mod denials;
pub mod judgement;

use crate::prerequisites;
use denials::Denials;
use isthmus_config::Config;
use isthmus_kvdb::Kvdb;
use isthmus_transport::visitors::VisitorTls;
use std::io;

/// What the listeners for visitors share.
#[derive(Clone, Debug)]
pub struct Visitors {
    /// What the node shows them.
    pub tls: VisitorTls,
    /// Where it reports those that it refuses.
    pub denials: Denials,
}

impl Visitors {
    /// Loads the node's certificate, and records refusals from now on.
    ///
    /// # Errors
    /// The file, and what is wrong with it.
    pub fn start(config: &Config, kvdb: &Kvdb) -> io::Result<Visitors> {
        let tls = VisitorTls::load(&prerequisites::certificates(config))?;
        let (denials, attempts) = Denials::channel();
        tokio::spawn(denials::record(attempts, kvdb.clone(), config.node.clone()));
        Ok(Visitors { tls, denials })
    }
}
