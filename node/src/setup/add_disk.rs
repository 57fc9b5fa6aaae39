//! `isthmusd config add-disk`: one more node on this machine (decision 78).

use super::account::Account;
use super::layout::{self, Part};
use super::signer::Signer;
use super::{files, node_id, unit};
use crate::standard_output::say;
use anyhow::{Context, bail, ensure};
use clap::Args;
use isthmus_config::{Config, Listen, Member, NodeRole};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// How far above the first node's port a free one is sought.
const PORTS_TRIED: u16 = 1000;

/// The disk to add.
#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  isthmusd config add-disk /mnt/nvme3\nThe node gets the settings of this machine's first node, and the next free ports. Repeating the command is safe."
)]
pub struct AddDisk {
    /// An empty directory on the mounted disk
    directory: PathBuf,
    /// The node's name [default: MACHINE-DIRECTORY, such as a1-nvme3]
    #[arg(long)]
    name: Option<String>,
    /// The file of this machine's first node. With any but the installed one, no unit is set up [default: /etc/isthmus/isthmusd.toml]
    #[arg(long, value_name = "FILE")]
    like: Option<PathBuf>,
    /// Accept a directory on the root file system, or on that of another node
    #[arg(long)]
    shared_disk: bool,
}

/// Sets the node up, unless the directory has one already, and starts it.
///
/// # Errors
/// If the directory or the machine is unfit, before anything is written; or if the node does not join.
pub fn add(wanted: &AddDisk) -> anyhow::Result<()> {
    let like = std::path::absolute(layout::or_installed(wanted.like.clone())?)?;
    let is_installed = like == Path::new(layout::CONFIG);
    let owner = if is_installed {
        Account::below(Path::new("/"))?
    } else {
        None
    };
    let first = Config::load(&like)?;
    let lock = File::open(like.parent().unwrap_or(&like))?;
    lock.try_lock()
        .context("another installation is running here: wait for it to finish")?;
    let directory = wanted.directory.canonicalize().with_context(|| {
        format!(
            "can't use {} (mount the disk there first)",
            wanted.directory.display()
        )
    })?;
    let disks = layout::disk_configs(&like)
        .map(|it| Config::load(&it))
        .collect::<anyhow::Result<Vec<_>>>()?;
    let folder_of = |config: &Config| layout::disks_folder(&like).join(&config.node);
    let config = match disks.iter().find(|it| it.data_dir == directory) {
        Some(known) => {
            ensure!(
                wanted.name.as_ref().is_none_or(|it| *it == known.node),
                "{} belongs to node {}: if you have removed that node, delete {} first",
                directory.display(),
                known.node,
                folder_of(known).display()
            );
            if crate::store::owner(&directory).is_none() {
                check_directory(&directory, std::iter::once(&first), wanted.shared_disk)?;
                files::hand_over(&directory, 0o700, owner)?;
            }
            known.clone()
        }
        None => {
            check_directory(&directory, disks.iter().chain([&first]), wanted.shared_disk)?;
            let config = derive(&first, &disks, directory, wanted.name.clone())?;
            write(&first, &config, &folder_of(&config), owner)?;
            config
        }
    };
    for warning in isthmus_disk::platform::weaknesses(&config.data_dir) {
        say(&format!("warning: {warning}\n"))?;
    }
    let file = folder_of(&config).join(Part::Config.path(""));
    say(&format!(
        "Node {} of machine {} is set up in {}\n  {}\n",
        config.node,
        config.machine(),
        file.display(),
        super::output::summary(&config)
    ))?;
    if !is_installed {
        return say(&format!("Next: isthmusd run --config {}\n", file.display()));
    }
    unit::start_disk(&config, &file)?;
    say(&format!(
        "It has joined the cluster, and runs as {}.\n",
        unit::of_disk(&config)
    ))
}

fn check_directory<'a>(
    directory: &Path,
    mut nodes: impl Iterator<Item = &'a Config>,
    may_share: bool,
) -> anyhow::Result<()> {
    let shown = directory.display();
    let entries = fs::read_dir(directory)
        .with_context(|| format!("can't use {shown} as a data directory"))?;
    ensure!(
        entries.flatten().all(|it| it.file_name() == "lost+found"),
        "{shown} holds other files: empty it, or name an empty directory on that disk"
    );
    if may_share {
        return Ok(());
    }
    let device = directory.metadata()?.dev();
    let is_shared = |path: &Path| path.metadata().is_ok_and(|it| it.dev() == device);
    let other = match nodes.find(|it| is_shared(&it.data_dir)) {
        Some(node) => format!("the file system of node {}", node.node),
        None if is_shared(Path::new("/")) => "the root file system".to_owned(),
        None => return Ok(()),
    };
    bail!("{shown} is on {other}: mount the disk there first, or add --shared-disk")
}

/// The first node's configuration, with another name, id, directory and ports.
fn derive(
    first: &Config,
    disks: &[Config],
    directory: PathBuf,
    name: Option<String>,
) -> anyhow::Result<Config> {
    let model = first.this_member();
    ensure!(
        first.role_of(model) == NodeRole::Data,
        "{} holds no replicas, so it can't get another disk: add a data node with isthmusd config new-node",
        first.node
    );
    let last = directory.file_name().unwrap_or_default().to_string_lossy();
    let name = name.unwrap_or_else(|| format!("{}-{}", first.machine(), last.to_lowercase()));
    let known = Vec::from_iter(
        first
            .members
            .iter()
            .chain(disks.iter().map(Config::this_member))
            .cloned(),
    );
    ensure!(
        known.iter().all(|it| it.name != name),
        "there is a node {name} already: choose another name with --name"
    );

    // A node that is stopped keeps its ports.
    let own = disks.iter().chain([first]).flat_map(|it| {
        let Listen {
            peer,
            api,
            https,
            nbd,
            nbds,
        } = it.listen;
        [Some(peer), Some(api), https, nbd, nbds, it.metrics.listen]
    });
    let listed = known
        .iter()
        .flat_map(|it| [Some(it.peer_address), Some(it.api_address), it.nbd_address]);
    let mut taken = BTreeSet::from_iter(own.chain(listed).flatten().map(|it| it.port()));
    let mut next = |address| next_free(address, &mut taken);
    let listen = Listen {
        peer: next(first.listen.peer)?,
        api: next(first.listen.api)?,
        https: first.listen.https.map(&mut next).transpose()?,
        nbd: first.listen.nbd.map(&mut next).transpose()?,
        nbds: first.listen.nbds.map(&mut next).transpose()?,
    };
    let moved = |(old, new): (SocketAddr, SocketAddr)| SocketAddr::new(old.ip(), new.port());
    let member = Member {
        id: node_id::free(&known)?,
        name: name.clone(),
        peer_address: moved((model.peer_address, listen.peer)),
        api_address: listen.api,
        nbd_address: model.nbd_address.zip(listen.nbd).map(moved),
        ..model.clone()
    };
    let mut config = Config {
        node: name,
        machine: Some(first.machine().to_owned()),
        data_dir: directory,
        bootstrap: false,
        listen,
        ..first.clone()
    };
    config.metrics.listen = first.metrics.listen.map(next).transpose()?;
    config.members.push(member);
    layout::name_certificates(&mut config, Path::new(""));
    config
        .check()
        .map_err(anyhow::Error::msg)
        .context("can't set up this node (to choose its name, use --name)")?;
    layout::check(&config)?;
    Ok(config)
}

fn next_free(after: SocketAddr, taken: &mut BTreeSet<u16>) -> anyhow::Result<SocketAddr> {
    let ports = after.port()..after.port().saturating_add(PORTS_TRIED);
    ports
        .map(|port| SocketAddr::new(after.ip(), port))
        .find(|it| {
            taken.insert(it.port()) && TcpListener::bind(it).is_ok() && UdpSocket::bind(it).is_ok()
        })
        .with_context(|| {
            format!("no port above {after} is free: check that this machine has that address")
        })
}

/// Each node has its own copy of the authority's files, because it rewrites them during a rotation.
fn write(
    first: &Config,
    config: &Config,
    folder: &Path,
    owner: Option<Account>,
) -> anyhow::Result<()> {
    let key = first.tls.authority.with_file_name("ca-key.pem");
    ensure!(
        key.exists(),
        "can't issue a certificate, because {} is not here: use isthmusd config new-node --machine {} --signing-request",
        key.display(),
        first.machine()
    );
    let signer = Signer::load(first.cluster.id.0, &first.tls.authority, Some(&key))?;
    let (bundle, _) = signer.bundle(config.clone())?;
    files::hand_over(&config.data_dir, 0o700, owner)?;
    files::hand_over(&folder.join("tls"), 0o755, owner)?;
    for (part, bytes) in &bundle.parts {
        let owner = owner.filter(|_| *part != Part::Config);
        files::place(
            &folder.join(part.path(&config.node)),
            bytes,
            part.mode(),
            owner,
        )?;
    }
    Ok(())
}
