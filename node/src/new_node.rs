//! The file and the certificate of a node that comes to a running cluster, made from those of a node that is there.
//!
//! Nothing else has to be written anywhere: the new node introduces itself to the others, and adds itself to kvdb.

use crate::setup::ports::{self, FirstPorts};
use crate::setup::signer::Signer;
use crate::setup::{layout, node_flag, node_id, output};
use crate::standard_output::say;
use anyhow::Context;
use clap::Args;
use isthmus_config::{Config, Listen, Member, MemberRole, NodeRole, Tls};
use isthmus_engine::NodeId;
use isthmus_transport::{Authority, CertificateFiles};
use std::fs::File;
use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

/// What the node is to be.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  isthmusd config new-node --name a2 --domain site-a --peer 10.0.1.11\n  isthmusd config new-node --like a1.toml --name a2 --id 4 --domain site-a --peer 10.1.0.12:9540\nFrom an installed node's file, or with --output, it writes a bundle for isthmusd config install. Otherwise it writes separate files next to the existing node's.\nThe node joins automatically. The other nodes need no change or restart."
)]
pub struct NewNode {
    /// An existing node's configuration file [default: /etc/isthmus/isthmusd.toml]
    #[arg(long, value_name = "FILE")]
    like: Option<PathBuf>,
    /// The node's name
    #[arg(long)]
    name: String,
    /// An id that no node has ever used [default: a random one]
    #[arg(long)]
    id: Option<u32>,
    /// The cluster domain it belongs to
    #[arg(long)]
    domain: String,
    /// The machine it runs on, if that has other nodes [default: the node's name]
    #[arg(long)]
    machine: Option<String>,
    /// Where the other nodes reach it; the port defaults to 9540
    #[arg(long, value_name = "ADDRESS[:PORT]", value_parser = node_flag::address)]
    peer: SocketAddr,
    /// Where its admin API listens: a loopback address [default: 127.0.0.1:9440]
    #[arg(long, value_name = "ADDRESS:PORT")]
    api: Option<SocketAddr>,
    /// Its plain NBD address; defaults to port 10809 on the peer address (in a bundle, on 127.0.0.1), or none on a witness
    #[arg(long, value_name = "ADDRESS:PORT")]
    nbd: Option<SocketAddr>,
    /// Hold no replicas and forward clients to the primary
    #[arg(long)]
    diskless: bool,
    /// A permanently lost node to leave out of the new file, so that its address can be reused
    #[arg(long, value_name = "NODE")]
    replaces: Option<String>,
    #[command(flatten)]
    bundle: BundleFlags,
}

// Any of these asks for a bundle.
#[derive(Debug, Default, PartialEq, Args)]
struct BundleFlags {
    /// Write a bundle into this directory [default for an installed node: the current one]
    #[arg(long, value_name = "DIR")]
    output: Option<PathBuf>,
    /// The bundle's data directory [default: /var/lib/isthmus]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// The bundle's HTTPS address; defaults to port 9443 on the peer address
    #[arg(long, value_name = "ADDRESS:PORT")]
    https: Option<SocketAddr>,
    /// The bundle's address for NBD over TLS; defaults to port 10809 on the peer address
    #[arg(long, value_name = "ADDRESS:PORT")]
    nbds: Option<SocketAddr>,
    /// Another DNS name or address for the bundle's certificate; may be repeated
    #[arg(long, value_name = "HOST")]
    tls_name: Vec<String>,
    /// Write a bundle without a certificate, and a request for your own authority to sign
    #[arg(long)]
    signing_request: bool,
}

/// Writes the file and the certificate, and says what to do with them.
///
/// # Errors
/// One line: what is wrong with what was asked for, or with the files. Nothing is overwritten.
pub fn write(wanted: &NewNode) -> anyhow::Result<()> {
    let like = &layout::or_installed(wanted.like.clone())?;
    let text = isthmus_config::read_text(like)
        .with_context(|| format!("can't read {}", like.display()))?;
    let config =
        Config::parse(&text).map_err(|error| anyhow::anyhow!("{}: {error}", like.display()))?;
    let folder = like.parent().unwrap_or(Path::new(""));
    let authority = folder.join(&config.tls.authority);
    let tls = authority.parent().unwrap_or(Path::new(""));
    // Version 0.1 had no HTTPS, so its files get what they always got, whatever their names.
    let is_installed = like.ends_with("isthmusd.toml") && config.listen.https.is_some();
    let id = wanted
        .id
        .map_or_else(|| node_id::free(&config.members), Ok)?;
    let config = derived(config, wanted, id, like).map_err(anyhow::Error::msg)?;
    if is_installed || wanted.like.is_none() || wanted.bundle != BundleFlags::default() {
        return write_bundle(config, wanted, &authority);
    }
    config.check().map_err(anyhow::Error::msg)?;
    let file = folder.join(format!("{}.toml", wanted.name));
    anyhow::ensure!(!file.exists(), "{} exists already", file.display());
    let issuer = issuer(&authority, config.cluster.id.0)?;
    let files = issuer.issue(tls, &wanted.name, NodeId(id))?;
    let text = toml::to_string(&config).context("can't write the configuration")?;
    File::create_new(&file)
        .and_then(|mut out| out.write_all(text.as_bytes()))
        .with_context(|| format!("can't write {}", file.display()))?;
    say(&format!(
        "{}\n{}\n{}\nCopy these files and {} to the machine of {}, and start it there: isthmusd run --config {}.toml\nIt joins the cluster automatically. Check with: domain-ctl get nodes\n",
        file.display(),
        files.certificate.display(),
        files.key.display(),
        authority.display(),
        wanted.name,
        wanted.name
    ))
}

/// Gives a derived configuration the paths and listeners of an installed node, and writes its bundle.
fn write_bundle(mut config: Config, wanted: &NewNode, authority: &Path) -> anyhow::Result<()> {
    let flags = &wanted.bundle;
    let (own, others) = config
        .members
        .split_last_mut()
        .expect("the new member is the last");
    node_flag::check_reachable(
        wanted.peer,
        others.first().map_or(wanted.peer, |it| it.peer_address),
    )?;
    let free = ports::assign(
        FirstPorts::USUAL,
        others,
        &[(wanted.peer, own.nbd_address.is_some())],
    )?
    .remove(0);
    own.api_address = wanted.api.unwrap_or(free.api);
    own.nbd_address = wanted.nbd.or(free.nbd);
    config.listen = Listen {
        peer: wanted.peer,
        api: own.api_address,
        nbd: own.nbd_address,
        https: flags.https.or(free.https),
        nbds: flags.nbds.or(free.nbds),
    };
    config.data_dir = flags
        .data_dir
        .clone()
        .unwrap_or_else(|| layout::DATA_DIR.into());
    config.tls.names.clone_from(&flags.tls_name);

    let key = authority.with_file_name("ca-key.pem");
    anyhow::ensure!(
        flags.signing_request || key.exists(),
        "can't issue a certificate, because {} is not here: run this on a data node, or add --signing-request if your own authority signs",
        key.display()
    );
    let signer = Signer::load(
        config.cluster.id.0,
        authority,
        (!flags.signing_request).then_some(key.as_path()),
    )?;
    let folder = flags.output.as_deref().unwrap_or(Path::new("."));
    say(&output::write(folder, &[config], &signer, false)?)
}

/// The authority whose certificate this is.
///
/// # Errors
/// Its key is not beside it.
fn issuer(authority: &Path, cluster: u64) -> anyhow::Result<Authority> {
    Authority::load(authority.parent().unwrap_or(Path::new("")), cluster).with_context(|| {
        format!(
            "can't issue a certificate: the key of the cluster's authority, ca-key.pem, must be next to {}",
            authority.display()
        )
    })
}

/// The configuration of the new node: all as it is for the other one, but for what is its own.
fn derived(mut config: Config, wanted: &NewNode, id: u32, like: &Path) -> Result<Config, String> {
    let api = wanted.api.unwrap_or(SocketAddr::from((
        [127, 0, 0, 1],
        FirstPorts::USUAL.api_port,
    )));
    let mut member = Member {
        id,
        name: wanted.name.clone(),
        domain: wanted.domain.clone(),
        role: wanted.diskless.then_some(MemberRole::Diskless),
        peer_address: wanted.peer,
        api_address: api,
        nbd_address: wanted.nbd,
    };
    let is_known = |domain: &isthmus_config::Domain| domain.name == member.domain;
    if wanted.nbd.is_none()
        && config.domains.iter().any(is_known)
        && config.role_of(&member) != NodeRole::Witness
    {
        member.nbd_address = Some(SocketAddr::new(
            wanted.peer.ip(),
            FirstPorts::USUAL.nbd_port,
        ));
    }
    let tls = config.tls.authority.parent().unwrap_or(Path::new(""));
    let files = CertificateFiles::in_folder(tls, &wanted.name);
    config.tls = Tls {
        authority: config.tls.authority,
        certificate: files.certificate,
        key: files.key,
        names: Vec::new(),
        lifetime_seconds: None,
    };
    config.node.clone_from(&wanted.name);
    config.machine.clone_from(&wanted.machine);
    config.data_dir = PathBuf::from(&wanted.name);
    config.bootstrap = false;
    config.listen = Listen {
        peer: wanted.peer,
        api,
        nbd: member.nbd_address,
        https: None,
        nbds: None,
    };
    // Any other address would be that of the machine that it is made like.
    let listens_everywhere = |address: &SocketAddr| address.ip().is_unspecified();
    config.metrics.listen = config.metrics.listen.filter(listens_everywhere);
    make_room(&mut config.members, wanted, like)?;
    config.members.push(member);
    Ok(config)
}

/// Takes out the member that is replaced. Files are not rewritten when a node is removed, so only the operator knows that its address is free.
fn make_room(members: &mut Vec<Member>, wanted: &NewNode, like: &Path) -> Result<(), String> {
    if let Some(name) = &wanted.replaces {
        let place = members.iter().position(|member| member.name == *name);
        let place = place.ok_or_else(|| format!("--replaces: {name:?} is not a [[member]] in {}: correct the name, or leave the flag out", like.display()))?;
        let old = members.remove(place);
        if Some(old.id) == wanted.id || old.name == wanted.name {
            return Err(format!(
                "the new node can't have the name or the id of {name}: choose a name and an id that have never been used"
            ));
        }
    }
    match members
        .iter()
        .find(|member| member.peer_address == wanted.peer)
    {
        Some(Member { name, .. }) => Err(format!(
            "--peer: {} is the address of {name}: choose another one, or if {name} is lost for good, add --replaces {name}",
            wanted.peer
        )),
        None => Ok(()),
    }
}
