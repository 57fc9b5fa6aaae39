//! The site of a drill, and through which of its nodes this machine opens a volume there.

use crate::client::Client;
use crate::failure::Failure;
use isthmus_api::{ApiError, DomainRole, DomainState, Node, Volume, endpoints};
use std::net::{SocketAddr, UdpSocket};

/// An active data domain.
pub struct Site {
    /// Its name.
    pub name: String,
    /// Whether its volumes are opened over TLS.
    pub needs_tls: bool,
    nodes: Vec<Node>,
}

impl Site {
    /// The one of this name, or else an active one, this machine's first. TLS is used if it is wanted, or the only way.
    pub fn find(client: &Client, name: Option<&str>, wants_tls: bool) -> Result<Site, Failure> {
        let mut all = client.call(&endpoints::list_domains())?.domains;
        all.retain(|domain| domain.role == DomainRole::Data);
        let mut nodes = client.call(&endpoints::list_nodes())?.items;
        let best = all.iter().min_by_key(|domain| {
            let mut answering = nodes
                .iter()
                .filter(|it| it.domain == domain.name && it.answers)
                .peekable();
            (
                domain.state != DomainState::Active,
                answering.peek().is_none(),
                !answering.any(is_here),
            )
        });
        let name = name.or(best.map(|it| it.name.as_str())).unwrap_or_default();
        let Some(domain) = all.iter().find(|domain| domain.name == name) else {
            let names = Vec::from_iter(all.iter().map(|domain| domain.name.as_str()));
            let error = ApiError::new(format!("{name} is not a data domain of this cluster"));
            let next = format!("name {}", names.join(" or "));
            return Err(Failure::Refused(error.next(next)));
        };
        if domain.state != DomainState::Active {
            let error = ApiError::new(format!("cluster domain {name} can't serve"))
                .because("it is not active")
                .next(format!("see domain-ctl explain clusterdomain {name}"));
            return Err(Failure::Refused(error));
        }
        nodes.retain(|node| node.domain == name);
        let name = name.to_owned();
        let mut site = Site {
            name,
            needs_tls: false,
            nodes,
        };
        site.needs_tls = wants_tls || site.entrances().next().is_none();
        Ok(site)
    }

    /// Refuses a drill that could open nothing from this machine.
    pub fn check_reach(&self, needs_device: bool) -> Result<(), Failure> {
        let name = &self.name;
        let there = format!("run the drill on a node of {name}");
        // SAFETY: the call has no arguments, and can't fail.
        let is_root = unsafe { libc::geteuid() } == 0;
        let error = if !self.nodes.iter().any(|node| node.answers) {
            ApiError::new(format!("no node of {name} answers")).next("see domain-ctl status")
        } else if self.entrances().next().is_none() {
            ApiError::new(format!("this machine can't open volumes at {name}"))
                .because("no node there offers it NBD over TLS")
                .next(format!(
                    "set [listen] nbds there, or {there} without --tls-certificates"
                ))
        } else if needs_device && !(is_root && self.own_node().is_some()) {
            ApiError::new("the check's {} is a block device, which can't be made here").next(
                format!("{there} as root, or use {{nbd}} for the clone's NBD URI"),
            )
        } else {
            return Ok(());
        };
        Err(Failure::Refused(error))
    }

    /// Whether a node is of this site.
    pub fn has(&self, node: &str) -> bool {
        self.nodes.iter().any(|it| it.name == node)
    }

    /// A node of the site that runs on this machine.
    pub fn own_node(&self) -> Option<&Node> {
        (self.nodes.iter()).find(|node| node.answers && is_here(node))
    }

    /// The node and NBD address at which to open a volume: of a node that holds it, or else of one that forwards.
    pub fn entrance(&self, volume: &Volume) -> Option<(&Node, &str)> {
        let lacks_it = |(node, _): &(&Node, &str)| !volume.in_sync.contains(&node.name);
        self.entrances().min_by_key(lacks_it)
    }

    /// Another machine's loopback address would lead to this one.
    fn entrances(&self) -> impl Iterator<Item = (&Node, &str)> {
        let answering = self.nodes.iter().filter(|node| node.answers);
        answering.filter_map(|node| {
            let address = match self.needs_tls {
                true => node.nbds_address.as_deref()?,
                false => node.nbd_address.as_deref()?,
            };
            // The TLS listener may be announced under a host name.
            let ip = address.parse::<SocketAddr>().map(|it| it.ip());
            let is_global = ip.map_or(self.needs_tls, |ip| {
                !ip.is_loopback() && !ip.is_unspecified()
            });
            (is_global || is_here(node)).then_some((node, address))
        })
    }
}

/// Whether a node runs on this machine: only this machine's addresses can be bound. Nothing is sent.
pub fn is_here(node: &Node) -> bool {
    let address = node.peer_address.parse::<SocketAddr>();
    address.is_ok_and(|address| UdpSocket::bind((address.ip(), 0)).is_ok())
}
