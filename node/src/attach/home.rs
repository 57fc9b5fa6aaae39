//! Which node's machine this is, and where its admin API listens.

use crate::setup::layout::{self, CONFIG};
use isthmus_attach::tls::TlsFiles;
use isthmus_config::Config;
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::path::{Path, PathBuf, absolute};

const QUICKSTART: &str = "http://127.0.0.1:9440,http://127.0.0.1:9441,http://127.0.0.1:9442";

/// How the command line names the node.
#[derive(Debug, clap::Args)]
pub struct HomeOptions {
    /// The configuration file of this machine's node [default: /etc/isthmus/isthmusd.toml, if it exists]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The admin API of this machine's node, then of others. Without --config, there is no certificate for NBD over TLS [default: from the configuration, else $ISTHMUS_API, else quickstart's]
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    api: Vec<String>,
}

/// This machine's node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Home {
    /// Admin APIs, its own first.
    pub api: Vec<String>,
    /// Its name; none until the API has told it.
    pub node: Option<String>,
    /// What only its configuration file tells.
    pub configured: Option<Configured>,
}

/// From a node's configuration file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Configured {
    /// The cluster's id.
    pub cluster: u64,
    /// Its plain NBD listener.
    pub nbd: Option<SocketAddr>,
    /// Its certificates.
    pub tls: TlsFiles,
}

impl HomeOptions {
    /// Whether neither a flag nor an installation names a node.
    pub fn is_open(&self) -> bool {
        self.config.is_none() && self.api.is_empty() && !Path::new(CONFIG).exists()
    }

    /// What can be known without asking a node.
    pub fn home(&self) -> anyhow::Result<Home> {
        let config = match &self.config {
            Some(file) => Some(Config::load(file)?),
            None if self.is_open() => None,
            None if self.api.is_empty() => Some(Config::load(Path::new(CONFIG))?),
            None => Config::load(Path::new(CONFIG))
                .ok()
                .filter(|config| self.api[0] == url(config.listen.api)),
        };
        let api = match &config {
            _ if !self.api.is_empty() => self.api.clone(),
            Some(config) => {
                apis_on_this_machine(config, self.config.as_deref().unwrap_or(Path::new(CONFIG)))
            }
            None => {
                let named = std::env::var("ISTHMUS_API")
                    .ok()
                    .filter(|it| !it.is_empty());
                named
                    .as_deref()
                    .unwrap_or(QUICKSTART)
                    .split(',')
                    .map(str::to_owned)
                    .collect()
            }
        };
        Ok(Home {
            api,
            node: config.as_ref().map(|config| config.node.clone()),
            configured: config.as_ref().map(Configured::of).transpose()?,
        })
    }
}

impl Configured {
    fn of(config: &Config) -> std::io::Result<Configured> {
        Ok(Configured {
            cluster: config.cluster.id.0,
            nbd: config.listen.nbd,
            tls: TlsFiles {
                authority: absolute(&config.tls.authority)?,
                certificate: absolute(&config.tls.certificate)?,
                key: absolute(&config.tls.key)?,
            },
        })
    }
}

impl Home {
    /// Whether both are the same node. One machine may run several, even of several clusters.
    pub fn is_same(&self, other: &Home) -> bool {
        let is_same_cluster = match (&self.configured, &other.configured) {
            (Some(one), Some(other)) => one.cluster == other.cluster,
            _ => self.api.iter().any(|address| other.api.contains(address)),
        };
        match (&self.node, &other.node) {
            (Some(one), Some(other)) => is_same_cluster && one == other,
            _ => self.api.first() == other.api.first(),
        }
    }
}

/// Whether the node with the second peer address runs on the machine of the one with the first.
pub fn is_beside(own: SocketAddr, other: SocketAddr) -> bool {
    other.ip().is_loopback() || other.ip() == own.ip()
}

fn apis_on_this_machine(config: &Config, file: &Path) -> Vec<String> {
    let disks = layout::disk_configs(file).filter_map(|it| Config::load(&it).ok());
    let disks = disks.filter(|it| it.cluster == config.cluster && it.machine() == config.machine());
    let own = config.this_member();
    let others = config.members.iter();
    let others = others
        .filter(|other| other.id != own.id && is_beside(own.peer_address, other.peer_address));
    std::iter::once(config.listen.api)
        .chain(disks.map(|disk| disk.listen.api))
        .chain(others.map(|other| other.api_address))
        .take(isthmus_api::client::ADDRESSES_MAX)
        .map(url)
        .collect()
}

fn url(address: SocketAddr) -> String {
    format!("http://{address}")
}
