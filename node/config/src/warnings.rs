//! What is mostly a mistake, and right in some networks: it is said, and the node runs.

use crate::Config;
use std::net::SocketAddr;

impl Config {
    /// Where the node does not listen at the address that its own member entry gives to others: one line each.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let own = self.this_member();
        let pairs = [
            ("peer", Some((self.listen.peer, own.peer_address))),
            ("api", Some((self.listen.api, own.api_address))),
            ("nbd", self.listen.nbd.zip(own.nbd_address)),
        ];
        let warnings = pairs.into_iter().filter_map(|(key, pair)| {
            let (listens, given) = pair.filter(|(listens, given)| !covers(*listens, *given))?;
            Some(format!(
                "listen.{key}: the node listens at {listens}, but the {key}_address of its [[member]] sends others to {given}: make them agree, unless that address is forwarded here (NAT)"
            ))
        });
        warnings.collect()
    }
}

fn covers(listens: SocketAddr, given: SocketAddr) -> bool {
    let everywhere = listens.ip().is_unspecified() && (listens.is_ipv6() || given.is_ipv4());
    listens.port() == given.port() && (everywhere || listens.ip() == given.ip())
}
