//! The folder of a quickstart cluster. Its file `quickstart` holds the cluster's id and is made first: a folder without it that
//! is not empty is somebody else's. The far cluster has a folder of the same kind. All that follows is made where it is missing, so a crash at any point is resumed.

use crate::quickstart::kubeconfig;
use crate::quickstart::ports::Ports;
use anyhow::{Context, bail, ensure};
use isthmus_config::{
    Cluster, ClusterId, Config, Deletion, Domain, Failover, Journal, Link, Listen, Member, Metrics,
    Role, Scrub, Timing, Tls,
};
use isthmus_disk::{DirectoryLock, modes};
use isthmus_engine::NodeId;
use isthmus_transport::{Authority, CertificateFiles};
use isthmusd_data_path::random;
use std::fs::{self, File};
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

/// The shape of a cluster.
pub struct Layout {
    /// The cluster's name, and that of the file with its id.
    pub name: &'static str,
    /// Name, domain, role.
    nodes: &'static [(&'static str, &'static str, Role)],
}

/// Two sites and a witness.
pub const STRETCHED: Layout = Layout {
    name: "quickstart",
    nodes: &[
        ("a1", "site-a", Role::Data),
        ("b1", "site-b", Role::Data),
        ("w1", "witness", Role::Witness),
    ],
};

/// The single node that receives far copies.
pub const FAR: Layout = Layout {
    name: "far",
    nodes: &[("f1", "far", Role::Data)],
};

/// The folder, held by this process.
pub struct Folder {
    root: PathBuf,
    layout: &'static Layout,
    cluster: ClusterId,
    _lock: DirectoryLock,
}

/// Opens a quickstart folder, or makes it.
///
/// # Errors
/// One line: the folder is somebody else's, in use, or can't be written. Nothing was changed then.
pub fn open(root: &Path, layout: &'static Layout) -> anyhow::Result<Folder> {
    modes::make_new_files_private();
    let marker = root.join(layout.name);
    let is_new = !marker.exists();
    if is_new && root.exists() {
        for entry in fs::read_dir(root).with_context(|| format!("can't read {}", root.display()))? {
            let name = entry
                .with_context(|| format!("can't read {}", root.display()))?
                .file_name();
            // What a crash of the first start can have left.
            ensure!(
                name == "lock" || name == *format!("{}.new", layout.name),
                "{} is not empty and not a quickstart folder (it has '{}'): choose another one with --data-dir",
                root.display(),
                name.to_string_lossy()
            );
        }
    }
    let lock = DirectoryLock::acquire(root)
        .map_err(|error| anyhow::anyhow!("can't use the folder {}: {error}", root.display()))?;
    if is_new {
        replace(&marker, &format!("{}\n", ClusterId(random::number()?)))?;
    }
    let text =
        fs::read_to_string(&marker).with_context(|| format!("can't read {}", marker.display()))?;
    let cluster = ClusterId::try_from(text.trim().to_owned())
        .map_err(|error| anyhow::anyhow!("{}: {error}", marker.display()))?;
    // Each node sees to its own data directory.
    modes::tighten(root, |name| {
        let mut nodes = STRETCHED.nodes.iter().chain(FAR.nodes);
        let is_a_nodes = |(stem, _)| nodes.any(|(node, ..)| *node == stem);
        ["lock", STRETCHED.name, FAR.name, "tls", kubeconfig::FILE].contains(&name)
            || name.split_once('.').is_some_and(is_a_nodes)
    });
    Ok(Folder {
        root: root.to_path_buf(),
        layout,
        cluster,
        _lock: lock,
    })
}

impl Folder {
    /// The configurations of the nodes, with the folder's paths as in the files. `choose` gets a node's index and its earlier ports.
    ///
    /// # Errors
    /// One line: a configuration that is not sound, or is another cluster's.
    pub fn configs(
        &self,
        choose: impl Fn(u16, Option<Ports>) -> Ports,
    ) -> anyhow::Result<Vec<Config>> {
        let nodes = self.layout.nodes;
        let mut had = Vec::new();
        for (name, ..) in nodes {
            had.push(self.existing(name)?);
        }
        let ports: Vec<Ports> = (0..)
            .zip(&had)
            .map(|(index, config)| {
                let before = config.as_ref().map(|config| Ports {
                    peer: config.listen.peer.port(),
                    api: config.listen.api.port(),
                    nbd: config.listen.nbd.map(|address| address.port()),
                    https: config.listen.https.map(|address| address.port()),
                });
                choose(index, before)
            })
            .collect();
        let members: Vec<Member> = (1..)
            .zip(nodes)
            .zip(&ports)
            .map(|((id, (name, domain, _)), ports)| member(id, name, domain, *ports))
            .collect();
        let mut configs = Vec::new();
        for ((had, (name, ..)), ports) in had.into_iter().zip(nodes).zip(&ports) {
            let mut config = had.unwrap_or_else(|| self.fresh(name));
            config.members.clone_from(&members);
            config.listen = Listen {
                peer: local(ports.peer),
                api: local(ports.api),
                nbd: ports.nbd.map(local),
                https: ports.https.map(local),
                nbds: None,
            };
            config
                .check()
                .map_err(|error| anyhow::anyhow!("{}: {error}", self.toml(name).display()))?;
            configs.push(config);
        }
        Ok(configs)
    }

    fn toml(&self, name: &str) -> PathBuf {
        self.root.join(format!("{name}.toml"))
    }

    fn existing(&self, name: &str) -> anyhow::Result<Option<Config>> {
        let path = self.toml(name);
        let text = match isthmus_config::read_text(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => {
                return Err(error).with_context(|| format!("can't read {}", path.display()));
            }
        };
        let config =
            Config::parse(&text).map_err(|error| anyhow::anyhow!("{}: {error}", path.display()))?;
        if config.cluster.id != self.cluster || config.node != name {
            bail!(
                "{} is node {} of another cluster (id {}, this folder has {}): choose another folder with --data-dir",
                path.display(),
                config.node,
                config.cluster.id,
                self.cluster
            );
        }
        Ok(Some(config))
    }

    fn fresh(&self, name: &str) -> Config {
        let files = CertificateFiles::in_folder(Path::new("tls"), name);
        Config {
            join_only: false,
            node: name.to_owned(),
            machine: None,
            data_dir: PathBuf::from(name),
            bootstrap: name == self.layout.nodes[0].0,
            cluster: Cluster {
                name: self.layout.name.to_owned(),
                id: self.cluster,
            },
            listen: Listen {
                peer: local(0),
                api: local(0),
                nbd: None,
                https: None,
                nbds: None,
            },
            tls: Tls {
                authority: files.authority,
                certificate: files.certificate,
                key: files.key,
                names: Vec::new(),
                lifetime_seconds: None,
            },
            link: Link::default(),
            timing: Timing::default(),
            failover: Failover::default(),
            journal: Journal::default(),
            scrub: Scrub::default(),
            deletion: Deletion::default(),
            metrics: Metrics::default(),
            api: isthmus_config::Api::default(),
            domains: (1..)
                .zip(self.layout.nodes)
                .map(|(id, &(_, domain, role))| Domain {
                    id,
                    name: domain.to_owned(),
                    role,
                })
                .collect(),
            members: Vec::new(),
        }
    }

    /// Makes certificates, configuration files and the kubeconfig where they are missing, and changes those whose ports have changed.
    ///
    /// # Errors
    /// One line that names the file.
    pub fn write(&self, configs: &[Config]) -> anyhow::Result<()> {
        let folder = self.root.join("tls");
        let authority = if folder.join("ca.pem").exists() {
            Authority::load(&folder, self.cluster.0)
        } else {
            remove(&folder.join("ca-key.pem"))?; // A crash came between the two.
            Authority::create(&folder, self.cluster.0)
        };
        // It matters only where a certificate is missing: after a rotation, the authority's key may be elsewhere.
        let authority = || {
            authority.as_ref().map_err(|error| {
                let folder = folder.display();
                anyhow::anyhow!(
                    "can't create or load the certificate authority in {folder}: {error}"
                )
            })
        };
        for config in configs {
            let name = config.node.as_str();
            let files = CertificateFiles::in_folder(&folder, name);
            if !files.certificate.exists() {
                let authority = authority()?;
                remove(&files.key)?;
                // A node that serves HTTPS adds its addresses to its certificate by itself.
                authority
                    .issue(&folder, name, NodeId(config.this_member().id))
                    .with_context(|| format!("can't create the certificate of {name}"))?;
            }
            if self.existing(name)?.as_ref() != Some(config) {
                let text = toml::to_string(config).context("can't write a configuration")?;
                let text = format!(
                    "# Made by isthmusd quickstart; run this node alone: isthmusd run --config {name}.toml\n{text}"
                );
                replace(&self.toml(name), &text)?;
            }
        }
        let path = self.root.join(kubeconfig::FILE);
        if !isthmus_config::read_text(&path).is_ok_and(|text| kubeconfig::fits(&text, configs)) {
            replace(&path, &kubeconfig::text(configs))?;
        }
        Ok(())
    }
}

fn local(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

fn member(id: u32, name: &str, domain: &str, ports: Ports) -> Member {
    Member {
        id,
        name: name.to_owned(),
        domain: domain.to_owned(),
        peer_address: local(ports.peer),
        api_address: local(ports.api),
        role: None,
        nbd_address: ports.nbd.map(local),
    }
}

/// Writes a file whole or not at all.
fn replace(path: &Path, text: &str) -> anyhow::Result<()> {
    let new = path.with_extension("new");
    let write = || -> io::Result<()> {
        let mut file = File::create(&new)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&new, path)
    };
    write().with_context(|| format!("can't write {}", path.display()))
}

fn remove(path: &Path) -> anyhow::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("can't remove {}", path.display()))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}
