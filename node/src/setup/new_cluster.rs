//! `isthmusd config new-cluster`: a bundle for each node of a new cluster.

use super::node_flag::{self, NodeFlag};
use super::ports::{self, FirstPorts};
use super::signer::Signer;
use super::{config_text, layout, output};
use crate::standard_output::say;
use anyhow::{bail, ensure};
use clap::Args;
use isthmus_config::{
    ClusterId, Config, Domain, FailoverPolicy, Member, MemberRole, NodeRole, Role, lookalike,
};
use isthmusd_data_path::random;
use std::path::{Path, PathBuf};

/// What the cluster is to be.
#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  isthmusd config new-cluster --name prod --node a1@site-a=10.0.1.10 --node b1@site-b=10.0.2.10 --witness w1=10.0.3.10 --output prod/\nADDRESS is an IPv4 or IPv6 address, optionally with the peer port (default 9540): 10.0.1.10:9541, [fd00::10]:9541.\nNodes that share a machine need different peer ports or loopback addresses. Their other ports count upwards."
)]
pub struct NewCluster {
    /// The cluster's name
    #[arg(long)]
    name: String,
    /// A node that stores data; repeat for each one
    #[arg(long, required = true, value_name = "NAME@SITE=ADDRESS", value_parser = node_flag::at_a_site)]
    node: Vec<NodeFlag>,
    /// A node at a third location that only votes
    #[arg(long, value_name = "NAME=ADDRESS", value_parser = node_flag::witness)]
    witness: Vec<NodeFlag>,
    /// A node that uses volumes but stores none; may be repeated
    #[arg(long, value_name = "NAME@SITE=ADDRESS", value_parser = node_flag::at_a_site)]
    diskless: Vec<NodeFlag>,
    /// Where to write the bundles; created if needed [default: the cluster's name]
    #[arg(long, value_name = "DIR")]
    output: Option<PathBuf>,
    /// The data directory of all nodes, or of one; may be repeated [default: /var/lib/isthmus]
    #[arg(long, value_name = "[NODE=]DIR")]
    data_dir: Vec<String>,
    /// Who deactivates a lost site: an operator, or the cluster itself
    #[arg(long, value_name = "POLICY", default_value = "manual", value_parser = ["manual", "automatic"])]
    failover: String,
    /// Another DNS name or address for a node's certificate; may be repeated
    #[arg(long, value_name = "NODE=HOST")]
    tls_name: Vec<String>,
    /// Use your own certificate authority (PEM). Without its key, you get a signing request for each node
    #[arg(long, value_name = "FILE")]
    authority: Option<PathBuf>,
    /// That authority's key (PEM, unencrypted). Data nodes get a copy, to renew certificates
    #[arg(long, value_name = "FILE", requires = "authority")]
    authority_key: Option<PathBuf>,
    /// How long node certificates last, from 6 seconds; they are renewed after two thirds of it [default: one year]
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(6..=315_360_000))]
    certificate_lifetime: Option<u64>,
    #[command(flatten)]
    ports: FirstPorts,
}

/// Writes the bundles, and says what to do with them.
///
/// # Errors
/// What is wrong with the request. Nothing is written then.
pub fn write(wanted: &NewCluster) -> anyhow::Result<()> {
    let mut configs = configurations(wanted)?;
    apply_node_flags(wanted, &mut configs)?;
    let first = &configs[0];
    let cluster = first.cluster.id.0;
    let signer = match &wanted.authority {
        None => Signer::create(cluster)?,
        Some(file) => Signer::load(cluster, file, wanted.authority_key.as_deref())?,
    };
    let folder = wanted.output.as_deref().unwrap_or(Path::new(&wanted.name));
    let steps = output::write(folder, &configs, &signer, true)?;
    let warnings: Vec<String> = warnings(first)
        .iter()
        .map(|it| format!("warning: {it}\n"))
        .collect();
    say(&format!(
        "Created the files of cluster {} (id {}).\n{}\n{steps}",
        first.cluster.name,
        first.cluster.id,
        warnings.concat()
    ))
}

fn configurations(wanted: &NewCluster) -> anyhow::Result<Vec<Config>> {
    let mut nodes: Vec<(&NodeFlag, NodeRole)> = Vec::new();
    nodes.extend(wanted.node.iter().map(|it| (it, NodeRole::Data)));
    nodes.extend(wanted.witness.iter().map(|it| (it, NodeRole::Witness)));
    nodes.extend(wanted.diskless.iter().map(|it| (it, NodeRole::Diskless)));
    let peers: Vec<_> = nodes
        .iter()
        .map(|(node, role)| (node.peer, *role != NodeRole::Witness))
        .collect();
    let listeners = ports::assign(wanted.ports, &[], &peers)?;

    let mut shared = config_text::blank();
    shared.cluster.name.clone_from(&wanted.name);
    shared.cluster.id = ClusterId(random::number()?);
    shared.data_dir = layout::DATA_DIR.into();
    shared.tls.lifetime_seconds = wanted.certificate_lifetime;
    shared.bootstrap = wanted.node.len() + wanted.witness.len() == 1;
    shared.api.local_users = Some(vec!["root".to_owned(), "@isthmus".to_owned()]);
    if wanted.failover == "automatic" {
        ensure!(
            !wanted.witness.is_empty(),
            "automatic failover needs a witness to decide which site is lost: add --witness NAME=ADDRESS"
        );
        shared.failover.policy = FailoverPolicy::Automatic;
    }
    for ((&(node, role), listen), id) in nodes.iter().zip(&listeners).zip(1..) {
        node_flag::check_reachable(node.peer, peers[0].0)?;
        for other in &shared.members {
            ensure!(
                other.name != node.name,
                "two nodes are named {:?}: give each its own name",
                node.name
            );
            ensure!(
                other.peer_address != node.peer,
                "{} and {} both have the address {}: correct one, or if they share a machine, give each its own port",
                other.name,
                node.name,
                node.peer
            );
        }
        add_site(&mut shared.domains, node, role)?;
        shared.members.push(Member {
            id,
            name: node.name.clone(),
            domain: node.site.clone(),
            role: (role == NodeRole::Diskless).then_some(MemberRole::Diskless),
            peer_address: listen.peer,
            api_address: listen.api,
            nbd_address: listen.nbd,
        });
    }
    let own = shared.members.iter().zip(listeners);
    Ok(own
        .map(|(member, listen)| Config {
            node: member.name.clone(),
            machine: shared_machine(&shared.members, member),
            listen,
            ..shared.clone()
        })
        .collect())
}

/// Nodes of one site on one address are one machine, named after the first. Trials on loopback keep a machine for each node.
fn shared_machine(members: &[Member], own: &Member) -> Option<String> {
    let ip = own.peer_address.ip();
    let first = members
        .iter()
        .find(|it| it.domain == own.domain && it.peer_address.ip() == ip)?;
    (first.name != own.name && !ip.is_loopback()).then(|| first.name.clone())
}

/// Adds the node's site if it is new. Data nodes come first, so their sites are known by the time that the others ask.
fn add_site(domains: &mut Vec<Domain>, node: &NodeFlag, role: NodeRole) -> anyhow::Result<()> {
    let NodeFlag { name, site, .. } = node;
    if let Some(Domain { name: other, .. }) = lookalike(domains, site) {
        bail!(
            "{name} is at {site}, and another node at {other}, which would be two sites: spell them the same, or give them clearly different names"
        );
    }
    let known = domains.iter().find(|domain| domain.name == *site);
    let role = match (role, known.map(|domain| domain.role)) {
        (NodeRole::Data, None) => Role::Data,
        (NodeRole::Witness, None) => Role::Witness,
        (NodeRole::Witness, Some(Role::Data)) => {
            bail!(
                "the witness {name} can't be at {site}, which stores data: put it at a third location"
            )
        }
        (NodeRole::Diskless, None | Some(Role::Witness)) => {
            bail!(
                "the diskless node {name} is at {site}, which has no data node: use the site of a --node"
            )
        }
        (_, Some(_)) => return Ok(()),
    };
    domains.push(Domain {
        id: u32::try_from(domains.len())? + 1,
        name: site.clone(),
        role,
    });
    Ok(())
}

fn apply_node_flags(wanted: &NewCluster, configs: &mut [Config]) -> anyhow::Result<()> {
    let (of_one, of_all): (Vec<_>, Vec<_>) =
        wanted.data_dir.iter().partition(|it| it.contains('='));
    ensure!(
        of_all.len() <= 1,
        "--data-dir is given twice for all nodes: use NODE=DIR for the exceptions"
    );
    if let Some(folder) = of_all.first() {
        for config in configs.iter_mut() {
            config.data_dir = folder.into();
        }
    }
    for text in of_one {
        let (config, folder) = of_node(configs, "--data-dir", text)?;
        config.data_dir = folder.into();
    }
    for text in &wanted.tls_name {
        let (config, host) = of_node(configs, "--tls-name", text)?;
        config.tls.names.push(host.to_owned());
    }
    Ok(())
}

/// Takes `NODE=VALUE` apart.
fn of_node<'a>(
    configs: &'a mut [Config],
    flag: &str,
    text: &'a str,
) -> anyhow::Result<(&'a mut Config, &'a str)> {
    let (node, value) = text.split_once('=').unwrap_or_default();
    match configs.iter_mut().find(|config| config.node == node) {
        Some(config) => Ok((config, value)),
        None => bail!("{flag} {text:?} names no node of this cluster: begin it with NODE="),
    }
}

/// Shapes that work, but don't survive the loss of a site, or may come from a typing error.
fn warnings(config: &Config) -> Vec<String> {
    let sites = |role| config.domains.iter().filter(|it| it.role == role).count();
    let mut warnings = Vec::new();
    match (sites(Role::Data), sites(Role::Witness)) {
        (1, _) => warnings.push("all data is at one site, and is lost with it".to_owned()),
        (2, 0) => warnings.push("there is no witness, so losing a site can stop the other one until you recover it by hand".to_owned()),
        (count @ 3.., _) => {
            let data = config.domains.iter().filter(|it| it.role == Role::Data);
            let names = Vec::from_iter(data.map(|it| it.name.as_str())).join(", ");
            warnings.push(format!("there are {count} data sites ({names}); if a name is mistyped, delete these files and run this again"));
        }
        _ => {}
    }
    let machine = |member: &Member| ports::machine(member.peer_address);
    let shares = |one: &Member| {
        config
            .members
            .iter()
            .any(|it| it.domain != one.domain && machine(it) == machine(one))
    };
    if config.members.iter().any(shares) {
        warnings.push(
            "nodes of different sites share a machine, which is good for trials only".to_owned(),
        );
    }
    warnings
}
