//! What `init` and `join` share: the flags about this machine, the checks before anything changes, and the installation.

use super::account::Account;
use super::bundle::Bundle;
use super::install::{self, Root};
use super::layout::{self, Part};
use super::ports::{self, FirstPorts};
use super::settings::{self, Setting};
use super::{config_text, files, node_flag, output, unit};
use crate::standard_output::say;
use crate::store;
use anyhow::{Context, anyhow, bail, ensure};
use clap::Args;
use isthmus_config::{Config, Listen, Member, MemberRole, NodeRole};
use rcgen::KeyPair;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::path::{Path, PathBuf};

/// Holds the node's key from before the cluster is asked until the node is installed, so that an interrupted command can be repeated.
const PENDING_KEY: &str = "/etc/isthmus/pending-key.pem";

// This machine.
#[derive(Debug, Args)]
pub struct MachineFlags {
    /// The node's name [default: the host name]
    #[arg(long)]
    name: Option<String>,
    /// The data directory, which must be empty
    #[arg(long, value_name = "DIR", default_value = layout::DATA_DIR)]
    data_dir: PathBuf,
    /// Set a configuration key, such as failover.policy=automatic; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = settings::parse)]
    set: Vec<Setting>,
    /// Install the node, but don't start its service
    #[arg(long)]
    no_start: bool,
    /// Install everything below this directory, including the data, and don't start the node
    #[arg(long, value_name = "DIR", default_value = "/")]
    root: PathBuf,
    /// The numeric user and group that get the files, instead of the user isthmus
    #[arg(long, hide = true)]
    owner: Option<u32>,
    #[command(flatten)]
    ports: FirstPorts,
}

/// This machine, before it has a node.
pub struct Machine<'a> {
    flags: &'a MachineFlags,
    root: Root,
    owner: Option<Account>,
    /// The name of its node.
    pub name: String,
}

impl<'a> Machine<'a> {
    pub fn new(flags: &'a MachineFlags) -> anyhow::Result<Machine<'a>> {
        let root = Root::new(&flags.root)?;
        let owner = match flags.owner {
            Some(id) => Some(Account {
                user: id,
                group: id,
            }),
            None => Account::below(&root.0)?,
        };
        let host = || {
            rustix::system::uname()
                .nodename()
                .to_string_lossy()
                .to_lowercase()
        };
        let name = flags.name.clone().unwrap_or_else(host);
        Ok(Machine {
            flags,
            root,
            owner,
            name,
        })
    }

    /// The node that is installed already.
    pub fn installed(&self) -> anyhow::Result<Option<Config>> {
        let file = self.root.place(layout::CONFIG)?;
        files::exists(&file)
            .then(|| Config::load(&file))
            .transpose()
    }

    /// The data directory, below the root.
    pub fn data_dir(&self) -> anyhow::Result<PathBuf> {
        let folder = &self.flags.data_dir;
        ensure!(
            folder.is_absolute(),
            "--data-dir {}: use an absolute path",
            folder.display()
        );
        self.root.place(folder)
    }

    /// The node's listeners.
    ///
    /// # Errors
    /// If one of them can't be opened.
    pub fn listeners(&self, peer: SocketAddr, role: NodeRole) -> anyhow::Result<Listen> {
        node_flag::check_reachable(peer, peer)?;
        let listen =
            ports::assign(self.flags.ports, &[], &[(peer, role != NodeRole::Witness)])?.remove(0);
        let all = [
            Some(peer),
            Some(listen.api),
            listen.https,
            listen.nbd,
            listen.nbds,
        ];
        for address in all.into_iter().flatten() {
            let udp = || {
                (address == peer)
                    .then(|| UdpSocket::bind(address))
                    .transpose()
            };
            match TcpListener::bind(address).and_then(|_| udp()) {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::AddrNotAvailable => {
                    bail!(
                        "this machine does not have the address {}: correct --address; behind NAT, use a bundle",
                        peer.ip()
                    )
                }
                Err(error) => bail!(
                    "can't listen on {address}: {error}. Is another node running on this machine?"
                ),
            }
        }
        Ok(listen)
    }

    /// Refuses a data directory that holds anything, and files of a node that was set up by hand.
    pub fn check_empty(&self) -> anyhow::Result<()> {
        let folder = self.data_dir()?;
        let shown = folder.display();
        if let Some((cluster, node)) = store::owner(&folder) {
            bail!(
                "{shown} holds the data of node id {} in cluster {cluster:016x}, but its configuration is missing: restore {}, or move the data away",
                node.0,
                layout::CONFIG_FOLDER
            );
        }
        let is_empty = match fs::read_dir(&folder) {
            Err(error) if error.kind() == ErrorKind::NotFound => true,
            listed => (listed
                .with_context(|| format!("can't use {shown} as the data directory"))?)
            .flatten()
            .all(|it| install::is_spare(&it.file_name())),
        };
        ensure!(
            is_empty,
            "the data directory {shown} holds other files: empty it, or choose another"
        );
        let leftover = self
            .parts(&self.name)?
            .into_iter()
            .find(|it| files::exists(it));
        match leftover.filter(|_| {
            !self
                .root
                .place(PENDING_KEY)
                .is_ok_and(|it| files::exists(&it))
        }) {
            Some(file) => bail!("{} belongs to another node: move it away", file.display()),
            None => Ok(()),
        }
    }

    /// The key of an interrupted attempt, or a new one.
    pub fn key(&self) -> anyhow::Result<KeyPair> {
        let file = self.root.place(PENDING_KEY)?;
        if !files::exists(&file) {
            return Ok(KeyPair::generate()?);
        }
        KeyPair::from_pem(&String::from_utf8_lossy(&files::read(&file)?))
            .with_context(|| format!("{} is damaged: delete it", file.display()))
    }

    /// The node's configuration. `config` has the cluster, its domains and its other members.
    ///
    /// # Errors
    /// What is wrong with the result.
    pub fn configure(&self, mut config: Config, own: Own, shared: &str) -> anyhow::Result<Config> {
        // A lost node may have had this address.
        config
            .members
            .retain(|it| it.peer_address != own.listen.peer);
        config.members.push(Member {
            id: own.id,
            name: self.name.clone(),
            domain: own.site,
            role: (own.role == NodeRole::Diskless).then_some(MemberRole::Diskless),
            peer_address: own.listen.peer,
            api_address: own.listen.api,
            nbd_address: own.listen.nbd,
        });
        (config.node, config.listen) = (self.name.clone(), own.listen);
        config.join_only = true;
        config.data_dir.clone_from(&self.flags.data_dir);
        config.api.local_users = Some(vec!["root".to_owned(), "@isthmus".to_owned()]);
        layout::name_certificates(&mut config, Path::new(""));
        config.check().map_err(|it| anyhow!(it))?;
        layout::check(&config)?;
        settings::applied(&config, shared, &self.flags.set)
    }

    /// The first change: keeps the key, and clears what an interrupted attempt has left. Hold the result until the node is installed.
    pub fn begin(&self, key: &KeyPair) -> anyhow::Result<File> {
        let lock = self.root.lock()?;
        ensure!(
            self.installed()?.is_none(),
            "another installation has just finished here"
        );
        files::place(
            &self.root.place(PENDING_KEY)?,
            key.serialize_pem().as_bytes(),
            0o600,
            None,
        )?;
        self.remove_parts(&self.name)?;
        Ok(lock)
    }

    /// Deletes a diskless node's files, which hold nothing of its own. The configuration goes last.
    pub fn erase_diskless(&self, old: &Config) -> anyhow::Result<()> {
        assert_eq!(old.role_of(old.this_member()), NodeRole::Diskless);
        let _lock = self.root.lock()?;
        if old.data_dir.exists() {
            let _stopped = isthmus_disk::DirectoryLock::acquire(&old.data_dir)
                .map_err(|it| anyhow!("{it}"))?;
            for entry in fs::read_dir(&old.data_dir)?.flatten() {
                match entry.file_type()?.is_dir() {
                    true if install::is_spare(&entry.file_name()) => {}
                    true => fs::remove_dir_all(entry.path())?,
                    false => fs::remove_file(entry.path())?,
                }
            }
        }
        self.remove_parts(&old.node)
    }

    /// Installs the node.
    pub fn install(&self, config: Config, mut parts: super::bundle::Parts) -> anyhow::Result<()> {
        parts.insert(Part::Config, config_text::render(&config)?.into());
        for warning in install::place(&self.root, &Bundle { config, parts }, self.owner)? {
            say(&format!("warning: {warning}\n"))?;
        }
        Ok(fs::remove_file(self.root.place(PENDING_KEY)?)?)
    }

    /// Starts the installed node where systemd can, and says what it is.
    pub fn start(&self) -> anyhow::Result<()> {
        let file = self.root.place(layout::CONFIG)?;
        let config = Config::load(&file)?;
        let (node, cluster) = (&config.node, &config.cluster);
        say(&format!(
            "Node {node} belongs to cluster {} (id {}).\n  {}\n",
            cluster.name,
            cluster.id,
            output::summary(&config)
        ))?;
        if !self.root.is_system() || !Path::new("/run/systemd/system").exists() {
            return say(&format!(
                "To start it: isthmusd run --config {}\n",
                file.display()
            ));
        }
        if self.flags.no_start {
            return say("To start it: systemctl enable --now isthmusd\n");
        }
        unit::start("isthmusd", &config, &file)?;
        say("It runs as the service isthmusd.\n")
    }

    fn parts(&self, node: &str) -> anyhow::Result<[PathBuf; 5]> {
        let folder = self.root.place(layout::CONFIG_FOLDER)?;
        Ok(Part::ALL.map(|it| folder.join(it.path(node))))
    }

    fn remove_parts(&self, node: &str) -> anyhow::Result<()> {
        for file in self.parts(node)?.iter().filter(|it| files::exists(it)) {
            fs::remove_file(file).with_context(|| format!("can't delete {}", file.display()))?;
        }
        Ok(())
    }
}

/// What the new node is.
#[derive(Clone)]
pub struct Own {
    pub id: u32,
    pub site: String,
    pub role: NodeRole,
    pub listen: Listen,
}
