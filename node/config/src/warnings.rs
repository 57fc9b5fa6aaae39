//! What is mostly a mistake, and right in some networks: it is said, and the node runs.

use crate::{Config, lookalike};
use std::net::SocketAddr;

impl Config {
    /// Where the node does not listen at the address that its own member entry gives to others, or listens beyond loopback without TLS, or two sites have nearly the same name: one line each.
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
        let plain = [
            (
                "listen.nbd",
                self.listen.nbd,
                "read and write all volumes",
                "listen.nbds",
            ),
            (
                "metrics.listen",
                self.metrics.listen,
                "read volume names and statistics",
                "listen.https",
            ),
        ];
        let exposed = plain.into_iter().filter_map(|(key, address, risk, safe)| {
            let address = address.filter(|it| !it.ip().to_canonical().is_loopback())?;
            Some(format!(
                "{key}: {address} has no TLS, so anyone who reaches it can {risk}: use a loopback address here and {safe} for other machines, or restrict it with a firewall"
            ))
        });
        // Not an error: a running cluster may have such names.
        let alike = self.domains.iter().enumerate().filter_map(|(index, domain)| {
            let other = lookalike(&self.domains[..index], &domain.name)?;
            Some(format!(
                "domain[{index}].name: {:?} looks like {:?}, but is a separate site: if they are one site, remove this [[domain]] and correct its members before their first start",
                domain.name, other.name
            ))
        });
        warnings.chain(exposed).chain(alike).collect()
    }
}

fn covers(listens: SocketAddr, given: SocketAddr) -> bool {
    let everywhere = listens.ip().is_unspecified() && (listens.is_ipv6() || given.is_ipv4());
    listens.port() == given.port() && (everywhere || listens.ip() == given.ip())
}
