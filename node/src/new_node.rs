//! The file and the certificate of a node that comes to a running cluster, made from those of a node that is there.
//!
//! Nothing else has to be written anywhere: the new node introduces itself to the others, and adds itself to kvdb.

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

/// Where clients reach a data node that does not say otherwise.
const NBD_PORT: u16 = 10809;

/// What the node is to be.
#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  isthmusd config new-node --like a1.toml --name a2 --id 4 --domain site-a --peer 10.1.0.12:9540\nCopy the listed files to the new machine, then run: isthmusd run --config a2.toml\nThe node joins automatically. The other nodes need no change or restart."
)]
pub struct NewNode {
    /// An existing node's configuration file; the new file is written next to it
    #[arg(long, value_name = "FILE")]
    like: PathBuf,
    /// The node's name
    #[arg(long)]
    name: String,
    /// An id that no node has ever used; domain-ctl get nodes shows the current ones
    #[arg(long)]
    id: u32,
    /// The cluster domain it belongs to
    #[arg(long)]
    domain: String,
    /// Where the other nodes reach it
    #[arg(long, value_name = "ADDRESS:PORT")]
    peer: SocketAddr,
    /// Where its admin API listens: a loopback address
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "127.0.0.1:9440")]
    api: SocketAddr,
    /// Its NBD address; defaults to port 10809 on the peer address, or none on a witness
    #[arg(long, value_name = "ADDRESS:PORT")]
    nbd: Option<SocketAddr>,
    /// Hold no replicas and forward clients to the primary
    #[arg(long)]
    diskless: bool,
    /// A permanently lost node to leave out of the new file, so that its address can be reused
    #[arg(long, value_name = "NODE")]
    replaces: Option<String>,
}

/// Writes the file and the certificate, and says what to do with them.
///
/// # Errors
/// One line: what is wrong with what was asked for, or with the files. Nothing is overwritten.
pub fn write(wanted: &NewNode) -> anyhow::Result<()> {
    let like = &wanted.like;
    let text = isthmus_config::read_text(like)
        .with_context(|| format!("can't read {}", like.display()))?;
    let config =
        Config::parse(&text).map_err(|error| anyhow::anyhow!("{}: {error}", like.display()))?;
    let folder = like.parent().unwrap_or(Path::new(""));
    let authority = folder.join(&config.tls.authority);
    let tls = authority.parent().unwrap_or(Path::new(""));
    let config = derived(config, wanted).map_err(|error| anyhow::anyhow!("{error}"))?;
    let file = folder.join(format!("{}.toml", wanted.name));
    anyhow::ensure!(!file.exists(), "{} exists already", file.display());
    let issuer = issuer(&authority, config.cluster.id.0)?;
    let files = issuer.issue(tls, &wanted.name, NodeId(wanted.id))?;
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

/// The authority whose certificate this is.
///
/// # Errors
/// Its key is not beside it.
pub fn issuer(authority: &Path, cluster: u64) -> anyhow::Result<Authority> {
    Authority::load(authority.parent().unwrap_or(Path::new("")), cluster).with_context(|| {
        format!(
            "can't issue a certificate: the key of the cluster's authority, ca-key.pem, must be next to {}",
            authority.display()
        )
    })
}

/// The configuration of the new node: all as it is for the other one, but for what is its own.
fn derived(mut config: Config, wanted: &NewNode) -> Result<Config, String> {
    let mut member = Member {
        id: wanted.id,
        name: wanted.name.clone(),
        domain: wanted.domain.clone(),
        role: wanted.diskless.then_some(MemberRole::Diskless),
        peer_address: wanted.peer,
        api_address: wanted.api,
        nbd_address: wanted.nbd,
    };
    let is_known = |domain: &isthmus_config::Domain| domain.name == member.domain;
    if wanted.nbd.is_none()
        && config.domains.iter().any(is_known)
        && config.role_of(&member) != NodeRole::Witness
    {
        member.nbd_address = Some(SocketAddr::new(wanted.peer.ip(), NBD_PORT));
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
    config.data_dir = PathBuf::from(&wanted.name);
    config.bootstrap = false;
    config.listen = Listen {
        peer: wanted.peer,
        api: wanted.api,
        nbd: member.nbd_address,
        https: None,
        nbds: None,
    };
    // Any other address would be that of the machine that it is made like.
    let listens_everywhere = |address: &SocketAddr| address.ip().is_unspecified();
    config.metrics.listen = config.metrics.listen.filter(listens_everywhere);
    make_room(&mut config.members, wanted)?;
    config.members.push(member);
    config.check()?;
    Ok(config)
}

/// Takes out the member that is replaced. Files are not rewritten when a node is removed, so only the operator knows that its address is free.
fn make_room(members: &mut Vec<Member>, wanted: &NewNode) -> Result<(), String> {
    if let Some(name) = &wanted.replaces {
        let place = members.iter().position(|member| member.name == *name);
        let place = place.ok_or_else(|| format!("--replaces: {name:?} is not a [[member]] in {}: correct the name, or leave the flag out", wanted.like.display()))?;
        let old = members.remove(place);
        if old.id == wanted.id || old.name == wanted.name {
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
