//! `isthmusd join`: asks a running cluster for an identity, with a join token (decision 92).
//!
//! A dry run comes first. Only when it and the checks of this machine and its ports have passed does anything change, here or there.

use super::bundle::Parts;
use super::layout::Part;
use super::machine::{Machine, MachineFlags, Own};
use super::ports::PEER_PORT;
use super::{config_text, node_flag};
use crate::standard_output::say;
use anyhow::{Context, anyhow, bail, ensure};
use clap::Args;
use isthmus_api::client::{
    Client, ClientError, Options, Proof, Route, Security, https_url, read_text,
};
use isthmus_api::{JoinCluster, JoinToken, Joined, JoinedMember, Secret, endpoints, sha256};
use isthmus_config::{ClusterId, Config, Domain, Member, NodeRole, Role};
use isthmus_transport::port_check::{self, Responder};
use rcgen::KeyPair;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The cluster, and this machine's place in it.
#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  isthmusd join https://10.0.1.10:9443 --token-file site-b.token\nThe token decides the site and the role. Repeating the command is safe."
)]
pub struct Join {
    /// The HTTPS address of a data node, or several with commas; the port defaults to 9443
    #[arg(value_name = "URL", required = true, value_delimiter = ',', value_parser = https_url)]
    urls: Vec<String>,
    /// Read the token from this file, or from standard input with -
    #[arg(long, value_name = "FILE")]
    token_file: PathBuf,
    /// Where other nodes reach this one [default: the address that leads to URL, with port 9540]
    #[arg(long, value_name = "ADDRESS[:PORT]", value_parser = node_flag::address)]
    address: Option<SocketAddr>,
    /// Refuse a token for any other site
    #[arg(long)]
    site: Option<String>,
    /// Refuse a token for any other role
    #[arg(long, value_parser = ["data", "witness", "diskless"])]
    role: Option<String>,
    /// A label for the node; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = label)]
    label: Vec<(String, String)>,
    /// If this machine has a diskless node that the cluster no longer knows, erase that and join anew
    #[arg(long)]
    rejoin: bool,
    /// Don't check that the peer port is open in both directions
    #[arg(long)]
    skip_port_check: bool,
    /// Join a site whose data nodes run in another Kubernetes cluster
    #[arg(long, hide = true)]
    share_site: bool,
    #[command(flatten)]
    machine: MachineFlags,
}

/// Joins, installs and starts the node.
///
/// # Errors
/// What is wrong with the token, this machine or the network, or why the cluster refuses.
pub fn join(wanted: &Join) -> anyhow::Result<()> {
    let (machine, token) = (Machine::new(&wanted.machine)?, read_token(wanted)?);
    let cluster = ClusterId::try_from(token.cluster_id.clone()).map_err(anyhow::Error::msg)?;
    let role = match token.role {
        isthmus_api::NodeRole::Data => NodeRole::Data,
        isthmus_api::NodeRole::Witness => NodeRole::Witness,
        isthmus_api::NodeRole::Diskless => NodeRole::Diskless,
    };
    let old = machine.installed()?;
    match &old {
        None => machine.check_empty()?,
        Some(old)
            if wanted.rejoin
                && [role, old.role_of(old.this_member())] == [NodeRole::Diskless; 2] => {}
        Some(old) => {
            let own = old.this_member();
            ensure!(
                (old.cluster.id, &own.domain, old.role_of(own)) == (cluster, &token.site, role),
                "this machine already has node {} at {} of cluster {} (id {}), which the token is not for: nothing was changed. To replace it, remove it first (docs/operate/removing.md)",
                old.node,
                own.domain,
                old.cluster.name,
                old.cluster.id
            );
            check_not_removed(wanted, &token, old)?;
            say("This machine already has a node, so the token and the flags were not used.\n")?;
            return machine.start();
        }
    }

    let peer = wanted
        .address
        .map_or_else(|| address_towards(&wanted.urls[0]), Ok)?;
    let (listen, key) = (machine.listeners(peer, role)?, machine.key()?);
    let (client, mut request) = (
        client(wanted, &token)?,
        request(wanted, &machine.name, &listen, &key),
    );
    let configure = |joined: &Joined| {
        let (site, listen) = (token.site.clone(), listen.clone());
        machine.configure(
            others(cluster, joined, peer)?,
            Own {
                id: joined.id,
                site,
                role,
                listen,
            },
            &joined.settings,
        )
    };
    let responder = Responder::bind(peer)?;
    let planned = ask(&client, &request)?;
    drop(responder);
    configure(&planned)?;
    if request.check_ports {
        check_ports(&planned.members)?;
    }

    if let Some(old) = &old {
        machine.erase_diskless(old)?;
    }
    let lock = machine.begin(&key)?;
    (request.dry_run, request.check_ports) = (false, false);
    let joined = ask(&client, &request)?;
    let config = configure(&joined)?;
    let signed = joined
        .certificates
        .context("the cluster has sent no certificate")?;
    let mut parts = Parts::from([
        (Part::Authority, signed.authority.into()),
        (Part::Key, key.serialize_pem().into()),
        (Part::Certificate, signed.certificate.into()),
    ]);
    parts.extend(
        signed
            .authority_key
            .map(|it| (Part::AuthorityKey, it.0.into())),
    );
    machine
        .install(config, parts)
        .context("the node has joined, but is not installed yet; repeat this command")?;
    drop(lock);
    machine.start()
}

/// The cluster would admit a node of this name only if it has none. If it can't be asked, the node may still start.
fn check_not_removed(wanted: &Join, token: &JoinToken, old: &Config) -> anyhow::Result<()> {
    let mut request = request(wanted, &old.node, &old.listen, &KeyPair::generate()?);
    request.peer_address = old.this_member().peer_address.to_string();
    request.check_ports = false;
    ensure!(
        ask(&client(wanted, token)?, &request).is_err(),
        "this machine still has the files of node {}, which the cluster has removed: erase its data and configuration (docs/operate/removing.md), and join again",
        old.node
    );
    Ok(())
}

fn label(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("use KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

fn read_token(wanted: &Join) -> anyhow::Result<JoinToken> {
    let file = match wanted.token_file == Path::new("-") {
        true => Path::new("/dev/stdin"),
        false => &wanted.token_file,
    };
    let token = JoinToken::decode(&read_text(file).map_err(anyhow::Error::msg)?)
        .map_err(anyhow::Error::msg)?;
    let (site, role) = (&*token.site, token.role.as_str());
    let asked = (
        wanted.site.as_deref().unwrap_or(site),
        wanted.role.as_deref().unwrap_or(role),
    );
    ensure!(
        asked == (site, role),
        "the token is for {role} nodes at {site:.63}, and this is to be a {1} node at {0}: correct the site, or get a token with domain-ctl create join-token --site {0} --role {1}",
        asked.0,
        asked.1
    );
    Ok(token)
}

/// The kernel picks the source address for a connected UDP socket, without sending anything.
fn address_towards(url: &str) -> anyhow::Result<SocketAddr> {
    let found = url
        .trim_start_matches("https://")
        .to_socket_addrs()
        .and_then(|mut all| {
            let remote = all.next().ok_or(std::io::ErrorKind::NotFound)?;
            let socket = match remote {
                SocketAddr::V4(_) => UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?,
                SocketAddr::V6(_) => UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0))?,
            };
            socket.connect(remote)?;
            socket.local_addr()
        });
    let own = found.with_context(|| format!("this machine has no route to {url}"))?;
    Ok(SocketAddr::new(own.ip(), PEER_PORT))
}

fn client(wanted: &Join, token: &JoinToken) -> anyhow::Result<Client> {
    let options = Options {
        program: "isthmusd",
        caller: String::new(),
        silence_max: Duration::from_secs(3),
    };
    Security::new(
        &token.authority,
        Some(&Proof::Token(token.secret.0.clone())),
    )
    .and_then(|security| Client::with_security(&wanted.urls, options, Some(security)))
    .map_err(anyhow::Error::msg)
}

fn request(
    wanted: &Join,
    name: &str,
    listen: &isthmus_config::Listen,
    key: &KeyPair,
) -> JoinCluster {
    JoinCluster {
        name: name.to_owned(),
        peer_address: listen.peer.to_string(),
        api_address: listen.api.to_string(),
        nbd_address: listen.nbd.map(|it| it.to_string()),
        public_key: key.public_key_pem(),
        attempt: Secret(sha256(&key.serialize_der())),
        labels: wanted.label.iter().cloned().collect(),
        share_site: wanted.share_site,
        check_ports: !wanted.skip_port_check,
        dry_run: true,
    }
}

fn ask(client: &Client, request: &JoinCluster) -> anyhow::Result<Joined> {
    let error = match client.call(Route::InTurn, &endpoints::join_cluster(request)) {
        Ok(answer) => return answer.parse().context("the cluster's answer can't be read"),
        Err(error) => error,
    };
    let words = String::from_iter(error.to_string().chars().filter(|it| !it.is_control()));
    match &error {
        ClientError::Refused(_) => bail!("the cluster refuses: {words}"),
        ClientError::Nobody(_) if error.refusal().is_some() => {
            bail!("no node can admit this one now: {words}")
        }
        ClientError::Nobody(_) if words.contains("not valid for name") => {
            bail!("{words}. Use the node's own IP address, or a name in its [tls] names")
        }
        ClientError::Nobody(_) if words.contains("invalid peer certificate") => bail!(
            "the token was not sent, because the server does not have the authority that it pins: {words}. It is for another cluster, or from before a rotation: get a new one with domain-ctl create join-token"
        ),
        ClientError::Nobody(_) => {
            bail!("no node answers: {words}. Check the URL, and that its TCP port is not blocked")
        }
    }
}

/// Checks all nodes that answer the cluster, side by side.
fn check_ports(members: &[JoinedMember]) -> anyhow::Result<()> {
    let check = |member: &JoinedMember| {
        let address: SocketAddr = member.peer_address.parse()?;
        port_check::check(address).map_err(|why| {
            anyhow!(
                "can't reach node {} at {}: {why}. Open that port between all nodes, for both TCP and UDP",
                member.name,
                address.ip()
            )
        })
    };
    std::thread::scope(|scope| {
        let answering = members.iter().filter(|it| it.answers);
        let checks = Vec::from_iter(answering.map(|it| scope.spawn(move || check(it))));
        checks
            .into_iter()
            .try_for_each(|it| it.join().expect("a check does not panic"))
    })
}

/// A configuration with the cluster, its domains and its members.
fn others(cluster: ClusterId, joined: &Joined, peer: SocketAddr) -> anyhow::Result<Config> {
    let mut config = config_text::blank();
    (config.cluster.name, config.cluster.id) = (joined.cluster.clone(), cluster);
    config.domains.extend(joined.sites.iter().map(|it| Domain {
        id: it.id,
        name: it.name.clone(),
        role: if it.is_witness {
            Role::Witness
        } else {
            Role::Data
        },
    }));
    // Of two nodes with one address, one is lost.
    let (answering, silent): (Vec<_>, Vec<_>) = joined.members.iter().partition(|it| it.answers);
    for member in answering.into_iter().chain(silent) {
        let peer_address = member.peer_address.parse()?;
        node_flag::check_reachable(peer, peer_address)?;
        if config
            .members
            .iter()
            .all(|it| it.peer_address != peer_address)
        {
            config.members.push(Member {
                id: member.id,
                name: member.name.clone(),
                domain: member.site.clone(),
                role: None,
                peer_address,
                api_address: member.api_address.parse()?,
                nbd_address: member.nbd_address.as_deref().map(str::parse).transpose()?,
            });
        }
    }
    Ok(config)
}
