//! A node as the command line gives it: `NAME@SITE=ADDRESS[:PORT]`.

use super::ports::PEER_PORT;
use std::net::{IpAddr, SocketAddr};

/// The value of `--node`, `--witness` or `--diskless`.
#[derive(Clone, Debug)]
pub struct NodeFlag {
    pub name: String,
    pub site: String,
    pub peer: SocketAddr,
}

/// A node that must name its site.
pub fn at_a_site(text: &str) -> Result<NodeFlag, String> {
    let form = "use NAME@SITE=ADDRESS, such as a1@site-a=10.0.1.10";
    let (who, place) = text.split_once('=').ok_or(form)?;
    let (name, site) = who.split_once('@').ok_or(form)?;
    Ok(NodeFlag {
        name: name.to_owned(),
        site: site.to_owned(),
        peer: address(place)?,
    })
}

/// A witness. Its site is `witness` unless it names one.
pub fn witness(text: &str) -> Result<NodeFlag, String> {
    match text.split_once('=') {
        None => Err("use NAME=ADDRESS, such as w1=10.0.3.10".to_owned()),
        Some((who, _)) if who.contains('@') => at_a_site(text),
        Some((name, place)) => at_a_site(&format!("{name}@witness={place}")),
    }
}

/// An IP address, with the usual peer port unless it has one.
pub fn address(text: &str) -> Result<SocketAddr, String> {
    let bare = text
        .parse::<IpAddr>()
        .map(|ip| SocketAddr::new(ip, PEER_PORT));
    bare.or_else(|_| text.parse())
        .or_else(|_| format!("{text}:{PEER_PORT}").parse())
        .map_err(|_| format!(
            "{text:?} is not an IP address: write 10.0.1.10, 10.0.1.10:9540, fd00::10 or [fd00::10]:9540. Host names are not accepted, so that a failover never depends on DNS"
        ))
}

/// Checks that two nodes could reach each other at these addresses.
///
/// # Errors
/// Why `peer` is unsuitable.
pub fn check_reachable(peer: SocketAddr, other: SocketAddr) -> anyhow::Result<()> {
    let ip = peer.ip();
    let is_special = match ip {
        IpAddr::V4(ip) => ip.is_broadcast(),
        IpAddr::V6(ip) => ip.is_unicast_link_local() || ip.to_ipv4_mapped().is_some(),
    };
    anyhow::ensure!(
        !(is_special || ip.is_unspecified() || ip.is_multicast() || peer.port() == 0),
        "other nodes can't connect to {peer}: use the machine's own address, with a port other than 0"
    );
    anyhow::ensure!(
        peer.is_ipv4() == other.is_ipv4(),
        "{peer} and {other} can't reach each other: use IPv4 for all nodes, or IPv6 for all"
    );
    anyhow::ensure!(
        ip.is_loopback() == other.ip().is_loopback(),
        "{peer} and {other} can't reach each other: use loopback addresses for all nodes, or for none"
    );
    Ok(())
}
