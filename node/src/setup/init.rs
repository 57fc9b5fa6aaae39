//! `isthmusd init`: the first node of a new cluster. It names all sites, which then stay empty until their nodes join.

use super::machine::{Machine, MachineFlags, Own};
use super::signer::Signer;
use super::{config_text, files, node_flag};
use crate::founding::permission;
use crate::standard_output::say;
use anyhow::{bail, ensure};
use clap::Args;
use isthmus_config::{ClusterId, Config, Domain, NodeRole, Role, lookalike};
use isthmusd_data_path::random;
use std::net::SocketAddr;

const WITNESS_SITE: &str = "witness";

/// The new cluster, and its first node.
#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  isthmusd init prod --address 10.0.1.10 --sites site-a,site-b\nSites can't be added later. Repeating it is safe: it never founds a cluster where there is a node or its data."
)]
pub struct Init {
    /// The cluster's name
    cluster: String,
    /// Where other nodes reach this one; the port defaults to 9540
    #[arg(long, value_name = "ADDRESS[:PORT]", value_parser = node_flag::address)]
    address: SocketAddr,
    /// All sites that store data
    #[arg(
        long,
        value_name = "NAMES",
        value_delimiter = ',',
        default_value = "site-a,site-b"
    )]
    sites: Vec<String>,
    /// This node's site [default: the first]
    #[arg(long)]
    site: Option<String>,
    /// Leave out the site "witness". With two sites, losing one then stops the other until you recover it by hand
    #[arg(long)]
    no_witness: bool,
    #[command(flatten)]
    machine: MachineFlags,
}

/// Installs and starts the node, which forms the cluster at its first start.
///
/// # Errors
/// What is wrong with the request or the machine, before anything is written.
pub fn init(wanted: &Init) -> anyhow::Result<()> {
    let machine = Machine::new(&wanted.machine)?;
    if let Some(found) = machine.installed()? {
        ensure!(
            found.cluster.name == wanted.cluster,
            "this machine already has node {} of cluster {}: nothing was changed. To replace it, remove it first (docs/operate/removing.md)",
            found.node,
            found.cluster.name
        );
        say(
            "This machine already has a node, so no cluster was founded, and the flags were not used.\n",
        )?;
        return machine.start();
    }
    let config = configuration(wanted, &machine)?;
    machine.check_empty()?;
    let (bundle, _) = Signer::create(config.cluster.id.0)?.bundle(config)?;

    let lock = machine.begin(&machine.key()?)?;
    let (data_dir, id) = (machine.data_dir()?, bundle.config.cluster.id.to_string());
    files::create_folders(&data_dir)?;
    files::place(&data_dir.join(permission::FILE), id.as_bytes(), 0o644, None)?;
    let has_one_site = bundle.config.domains.len() == 1;
    machine.install(bundle.config, bundle.parts)?;
    drop(lock);
    machine.start()?;
    say(match has_one_site {
        true => "The cluster needs no other node. To see it: domain-ctl status\n",
        false => {
            "Next, create a token for each other site: domain-ctl create join-token --site SITE --role data|witness\n"
        }
    })
}

fn configuration(wanted: &Init, machine: &Machine<'_>) -> anyhow::Result<Config> {
    let mut config = config_text::blank();
    config.cluster.name.clone_from(&wanted.cluster);
    config.cluster.id = ClusterId(random::number()?);
    let data = wanted.sites.iter().map(|it| (it.trim(), Role::Data));
    let witness = (!wanted.no_witness).then_some((WITNESS_SITE, Role::Witness));
    for ((name, role), id) in data.chain(witness).zip(1..) {
        let same = config.domains.iter().find(|it| it.name == name);
        if let Some(other) = same.or(lookalike(&config.domains, name)) {
            bail!(
                "the site name {name} is a duplicate of {}: give each site a clearly different name",
                other.name
            );
        }
        config.domains.push(Domain {
            id,
            name: name.to_owned(),
            role,
        });
    }
    let site = wanted
        .site
        .as_ref()
        .unwrap_or(&config.domains[0].name)
        .clone();
    ensure!(
        config
            .domains
            .iter()
            .any(|it| it.name == site && it.role == Role::Data),
        "the site {site} is not one of the cluster's sites ({}): correct one or the other",
        wanted.sites.join(", ")
    );
    let role = NodeRole::Data;
    let listen = machine.listeners(wanted.address, role)?;
    machine.configure(
        config,
        Own {
            id: 1,
            site,
            role,
            listen,
        },
        "",
    )
}
