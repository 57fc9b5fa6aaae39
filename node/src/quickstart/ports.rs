//! Which ports the nodes take, and whether they are free.

use isthmus_config::Config;
use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::path::Path;

const NBD_A_DEFAULT: u16 = 10809;
const NBD_B_DEFAULT: u16 = 10810;
const PEER_DEFAULT: u16 = 9540;
const API_DEFAULT: u16 = 9440;
const NBD_FAR_DEFAULT: u16 = 10811;
const FAR_DEFAULT: u16 = 9450;

/// Where `domain-ctl` looks for the cluster by itself.
pub const API_DEFAULTS: [&str; 3] = [
    "http://127.0.0.1:9440",
    "http://127.0.0.1:9441",
    "http://127.0.0.1:9442",
];

/// Ports on the command line. Without one, a folder that has been used keeps its own, and a new one takes the default.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub struct PortOptions {
    /// NBD port of site-a [default: 10809]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    pub nbd_port_a: Option<u16>,
    /// NBD port of site-b [default: 10810]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    pub nbd_port_b: Option<u16>,
    /// First of three ports (UDP and TCP) between the nodes [default: 9540]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=65533))]
    pub peer_port_base: Option<u16>,
    /// First of three ports of the admin API [default: 9440]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=65533))]
    pub api_port_base: Option<u16>,
    /// NBD port of the far cluster [default: 10811]
    #[arg(long, requires = "far", value_parser = clap::value_parser!(u16).range(1..))]
    pub nbd_port_far: Option<u16>,
    /// First of five ports for --far: the far cluster's admin API, its peer port, and HTTPS of the three data nodes [default: 9450]
    #[arg(long, requires = "far", value_parser = clap::value_parser!(u16).range(1..=65531))]
    pub far_port_base: Option<u16>,
}

/// The ports of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports {
    /// Between nodes.
    pub peer: u16,
    /// Admin API.
    pub api: u16,
    /// NBD; none for the witness.
    pub nbd: Option<u16>,
    /// HTTPS, over which the clusters reach each other; only on data nodes, and only with a far cluster.
    pub https: Option<u16>,
}

impl PortOptions {
    /// The ports of the node with this index (0, 1, 2), given those that it had and the far cluster's API port.
    pub fn of(&self, index: u16, had: Option<Ports>, far_base: Option<u16>) -> Ports {
        let base = |option: Option<u16>, had: Option<u16>, default: u16| {
            option
                .map(|base| base + index)
                .or(had)
                .unwrap_or(default + index)
        };
        let nbd = match index {
            0 => Some((self.nbd_port_a, NBD_A_DEFAULT)),
            1 => Some((self.nbd_port_b, NBD_B_DEFAULT)),
            _ => None,
        };
        Ports {
            peer: base(self.peer_port_base, had.map(|had| had.peer), PEER_DEFAULT),
            api: base(self.api_port_base, had.map(|had| had.api), API_DEFAULT),
            nbd: nbd
                .map(|(option, default)| option.or(had.and_then(|had| had.nbd)).unwrap_or(default)),
            https: nbd.and(far_base).map(|base| base.saturating_add(3 + index)),
        }
    }

    /// The ports of the far cluster's node, given those that it had.
    pub fn of_far(&self, had: Option<Ports>) -> Ports {
        let base = self
            .far_port_base
            .or(had.map(|had| had.api))
            .unwrap_or(FAR_DEFAULT);
        let nbd = self.nbd_port_far.or(had.and_then(|had| had.nbd));
        Ports {
            api: base,
            peer: base.saturating_add(1),
            https: Some(base.saturating_add(2)),
            nbd: Some(nbd.unwrap_or(NBD_FAR_DEFAULT)),
        }
    }
}

/// Makes sure that nobody else listens where the nodes will.
///
/// # Errors
/// One line: which port of which node is in use, and what to do.
pub fn check_free(configs: &[Config], data_dir: &Path) -> anyhow::Result<()> {
    for config in configs {
        let listen = &config.listen;
        let (flag, peer_flag, api_flag) = match config.node.as_str() {
            "a1" => ("--nbd-port-a", "--peer-port-base", "--api-port-base"),
            "f1" => ("--nbd-port-far", "--far-port-base", "--far-port-base"),
            _ => ("--nbd-port-b", "--peer-port-base", "--api-port-base"),
        };
        let https = listen
            .https
            .map(|address| (address, "HTTPS", "--far-port-base", tcp(address)));
        let nbd = listen
            .nbd
            .map(|address| (address, "NBD", flag, tcp(address)));
        let fixed = [
            (listen.peer, "peer", peer_flag, both(listen.peer)),
            (listen.api, "API", api_flag, tcp(listen.api)),
        ];
        for (address, what, flag, free) in fixed.into_iter().chain(nbd).chain(https) {
            free.map_err(|error| {
                anyhow::anyhow!(
                    "{}'s {what} port {address} can't be used ({error}): an earlier quickstart's node may still be running (see {}), or choose another port with \
                     {flag}",
                    config.node,
                    data_dir.join(format!("{}.pid", config.node)).display()
                )
            })?;
        }
    }
    Ok(())
}

fn tcp(address: SocketAddr) -> io::Result<()> {
    TcpListener::bind(address).map(drop)
}

fn both(address: SocketAddr) -> io::Result<()> {
    let udp = UdpSocket::bind(address)?;
    tcp(address)?;
    drop(udp);
    Ok(())
}
