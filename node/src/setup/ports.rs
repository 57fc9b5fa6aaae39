//! Listening addresses that don't collide when nodes share a machine.

use anyhow::Context;
use clap::{Args, value_parser};
use isthmus_config::{Listen, Member};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// For other nodes.
pub const PEER_PORT: u16 = 9540;
const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

// The first port to try for each listener.
#[derive(Clone, Copy, Debug, Args)]
pub struct FirstPorts {
    /// Port of the admin API on 127.0.0.1
    #[arg(long, value_name = "PORT", default_value_t = FirstPorts::USUAL.api_port, value_parser = value_parser!(u16).range(1..))]
    pub api_port: u16,
    /// Port of the admin API over HTTPS
    #[arg(long, value_name = "PORT", default_value_t = FirstPorts::USUAL.https_port, value_parser = value_parser!(u16).range(1..))]
    pub https_port: u16,
    /// Port of NBD: plain on 127.0.0.1, and over TLS on the node's address
    #[arg(long, value_name = "PORT", default_value_t = FirstPorts::USUAL.nbd_port, value_parser = value_parser!(u16).range(1..))]
    pub nbd_port: u16,
}

impl FirstPorts {
    pub const USUAL: FirstPorts = FirstPorts {
        api_port: 9440,
        https_port: 9443,
        nbd_port: 10809,
    };
}

/// The machine of the node with this peer address. All loopback addresses are one machine.
pub fn machine(peer: SocketAddr) -> IpAddr {
    if peer.ip().is_loopback() {
        LOOPBACK
    } else {
        peer.ip()
    }
}

/// Listeners for new nodes, each given by its peer address and whether it serves NBD, beside `members` that run already.
///
/// # Errors
/// The ports run out.
pub fn assign(
    first: FirstPorts,
    members: &[Member],
    new: &[(SocketAddr, bool)],
) -> anyhow::Result<Vec<Listen>> {
    let mut taken = Taken(
        new.iter()
            .map(|(peer, _)| (machine(*peer), *peer))
            .collect(),
    );
    let plain = |peer, api, nbd| Listen {
        peer,
        api,
        nbd,
        https: None,
        nbds: None,
    };
    let mut all = Vec::new();
    for member in members {
        let (peer, api, nbd) = (member.peer_address, member.api_address, member.nbd_address);
        taken.0.extend(
            [peer, api]
                .into_iter()
                .chain(nbd)
                .map(|it| (machine(peer), it)),
        );
        all.push(plain(peer, api, nbd));
    }
    // A file doesn't list the other members' TLS ports, so they are worked out again.
    taken.add_tls(first, &mut all)?;
    all.clear();
    for &(peer, serves) in new {
        let api = taken.next(peer, LOOPBACK, first.api_port)?;
        let nbd = serves.then(|| taken.next(peer, LOOPBACK, first.nbd_port));
        all.push(plain(peer, api, nbd.transpose()?));
    }
    taken.add_tls(first, &mut all)?;
    Ok(all)
}

/// Each address in use, with its machine.
struct Taken(BTreeSet<(IpAddr, SocketAddr)>);

impl Taken {
    fn add_tls(&mut self, first: FirstPorts, nodes: &mut [Listen]) -> anyhow::Result<()> {
        for listen in nodes {
            let peer = listen.peer;
            listen.https = Some(self.next(peer, peer.ip(), first.https_port)?);
            if listen.nbd.is_some() {
                listen.nbds = Some(self.next(peer, peer.ip(), first.nbd_port)?);
            }
        }
        Ok(())
    }

    fn next(&mut self, peer: SocketAddr, ip: IpAddr, first: u16) -> anyhow::Result<SocketAddr> {
        (first..=u16::MAX)
            .map(|port| SocketAddr::new(ip, port))
            .find(|address| self.0.insert((machine(peer), *address)))
            .with_context(|| format!("{ip} has no free port from {first} on: choose a lower one"))
    }
}
