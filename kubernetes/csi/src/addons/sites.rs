//! Maps networks to a site, by the addresses at which the nodes reach each other.

use ipnet::IpNet;
use isthmus_api::{Node, NodeRole};
use isthmus_csi_interface::addons::fence::Cidr;
use std::collections::BTreeSet;
use std::net::{IpAddr, ToSocketAddrs};
use tonic::Status;

/// Nodes that a message names.
const NAMED_MAX: usize = 10;

/// The networks of a request.
pub struct Networks(Vec<IpNet>);

/// A data node or a diskless one.
pub struct Member<'a> {
    /// Its name.
    pub name: &'a str,
    /// Its site.
    pub domain: &'a str,
    /// Its addresses; none if its host name can't be resolved now.
    pub addresses: Vec<IpAddr>,
}

/// The nodes that can serve clients. A witness may be in any network.
pub fn members(nodes: &[Node]) -> Vec<Member<'_>> {
    let serving = nodes.iter().filter(|it| it.role != NodeRole::Witness);
    serving
        .map(|it| Member {
            name: &it.name,
            domain: &it.domain,
            addresses: addresses(it),
        })
        .collect()
}

fn addresses(node: &Node) -> Vec<IpAddr> {
    node.peer_address
        .to_socket_addrs()
        .into_iter()
        .flatten()
        .map(|it| it.ip())
        .collect()
}

/// The network of one address.
pub fn cidr(address: IpAddr) -> Cidr {
    Cidr {
        cidr: IpNet::from(address).to_string(),
    }
}

impl Networks {
    /// Reads networks, and single addresses.
    pub fn read(cidrs: &[Cidr]) -> Result<Networks, Status> {
        if cidrs.is_empty() {
            return Err(Status::invalid_argument("cidrs are missing"));
        }
        let read = |it: &Cidr| {
            let text = it.cidr.trim();
            let network = text
                .parse()
                .or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
            network.map_err(|_| {
                Status::invalid_argument(format!(
                    "{:?} is not a CIDR such as 10.1.0.0/16",
                    format!("{text:.64}")
                ))
            })
        };
        cidrs
            .iter()
            .map(read)
            .collect::<Result<_, _>>()
            .map(Networks)
    }

    /// Whether the address is in one of them.
    pub fn contain(&self, address: IpAddr) -> bool {
        self.0.iter().any(|it| it.contains(&address.to_canonical()))
    }

    /// The site whose nodes they contain. A fence stops a whole site, so they must contain all of its nodes, and none of the other site's.
    pub fn site<'a>(&self, members: &[Member<'a>]) -> Result<&'a str, Status> {
        let is_inside = |it: &&Member<'_>| it.addresses.iter().any(|it| self.contain(*it));
        let sites = Vec::from_iter(BTreeSet::from_iter(
            members.iter().filter(is_inside).map(|it| it.domain),
        ));
        let why = match sites[..] {
            [] => "contain no node of the cluster".to_owned(),
            [site] => {
                // The name of a lost site's node may no longer resolve.
                let outside = members
                    .iter()
                    .filter(|it| it.domain == site && !is_inside(it));
                let outside = outside
                    .filter_map(|it| Some(format!("{} ({})", it.name, it.addresses.first()?)));
                match Vec::from_iter(outside.take(NAMED_MAX)).join(", ") {
                    outside if outside.is_empty() => return Ok(site),
                    outside => format!("contain only a part of site {site}, without {outside}"),
                }
            }
            _ => format!("contain nodes of {}", sites.join(" and ")),
        };
        Err(Status::invalid_argument(format!(
            "nothing was changed, because the cidrs {why}; list the networks of all nodes of one site, see domain-ctl get nodes -o json"
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn site(cidrs: &[&str]) -> Result<&'static str, String> {
        let member = |name, domain, address: &str| Member {
            name,
            domain,
            addresses: vec![address.parse().unwrap()],
        };
        let members = [
            member("a1", "a", "10.1.0.1"),
            member("a2", "a", "fd00::2"),
            member("b1", "b", "10.2.0.1"),
        ];
        let cidrs = Vec::from_iter(cidrs.iter().map(|it| Cidr {
            cidr: (*it).to_owned(),
        }));
        Networks::read(&cidrs)
            .and_then(|it| it.site(&members))
            .map_err(|it| it.message().to_owned())
    }

    #[test]
    fn networks_must_contain_exactly_one_whole_site() {
        assert_eq!(site(&["10.1.0.7/16", " fd00::/64 "]), Ok("a"));
        assert_eq!(site(&["10.2.0.1", "192.168.0.0/24"]), Ok("b"));
        for (cidrs, said) in [
            (&["10.1.0.0/16"][..], "without a2 (fd00::2)"),
            (&["10.0.0.0/8"], "nodes of a and b"),
            (&["10.3.0.0/16"], "no node"),
            (&["10.1.0.0/33"], "is not a CIDR"),
            (&[], "missing"),
        ] {
            assert!(site(cidrs).unwrap_err().contains(said), "{cidrs:?}");
        }
    }
}
