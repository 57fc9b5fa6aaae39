//! The storage cluster under both Kubernetes clusters, and each site's way to it.

use super::line::Line;
use isthmus_api::client::{Client, Method, Options as ClientOptions, Route, is_confirmed};
use isthmus_api::{ClusterDomainsStatus, DomainState, ProtectionList};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tests::cluster::config::Timing;
use tests::cluster::{Cluster, Options};
use tests::link::Condition;
use tests::nbd::endpoint::Endpoint;
use tests::quickstart::{Ports, Quickstart};
use tests::turn::{self, Turn};
use tests::{Node, binaries, scratch};

pub const VOLUMES: [&str; 2] = ["data", "disk"];
pub const VOLUME_BYTES: u64 = 64 << 20;

pub enum Storage {
    /// As a user starts it.
    Quickstart(Trial),
    /// Quicker to start. In namespaces, lines lead to the nodes' APIs.
    Cluster(Box<Cluster>, Vec<Line>),
}

pub struct Trial {
    _running: Quickstart,
    restarted: Option<Child>,
    folder: TempDir,
    _turn: Turn,
}

impl Drop for Trial {
    fn drop(&mut self) {
        if let Some(node) = &mut self.restarted {
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}

impl Storage {
    pub fn quickstart() -> Storage {
        let (turn, folder) = (turn::take(), scratch::folder(false));
        let volumes = VOLUMES.map(|name| format!("--volume={name}:{VOLUME_BYTES}"));
        let running = Quickstart::start(&folder.path().join("data"), &[&volumes[0], &volumes[1]]);
        running.until("Ctrl-C");
        Storage::Quickstart(Trial {
            _running: running,
            restarted: None,
            folder,
            _turn: turn,
        })
    }

    pub fn on_loopback() -> Storage {
        Cluster::start(&options()).into()
    }

    pub fn with_links() -> Storage {
        let cluster = Cluster::start(&options().in_namespaces());
        let lines = Node::ALL.map(|node| {
            Line::to(Endpoint {
                address: cluster.addresses(node).api(),
                ..cluster.nbd(node)
            })
        });
        Storage::Cluster(Box::new(cluster), lines.into())
    }

    pub fn cluster(&self) -> &Cluster {
        match self {
            Storage::Cluster(cluster, _) => cluster,
            Storage::Quickstart(_) => panic!("quickstart runs its own nodes"),
        }
    }

    fn api(&self, node: Node) -> String {
        match self {
            Storage::Quickstart(_) => format!(
                "http://127.0.0.1:{}",
                usize::from(Ports::own().base) + 5 + node.index()
            ),
            Storage::Cluster(cluster, lines) if lines.is_empty() => {
                format!("http://{}", cluster.addresses(node).api())
            }
            Storage::Cluster(_, lines) => lines[node.index()].url(),
        }
    }

    /// What a site reaches. The source has only its own node, so that cutting that off cuts off the site.
    pub fn access(&self, node: Node) -> Access {
        let mut urls = vec![self.api(node)];
        urls.extend((node == Node::B1).then(|| self.api(Node::W1)));
        let options = ClientOptions {
            program: "test",
            caller: "test".to_owned(),
            silence_max: Duration::from_secs(3),
        };
        let nbd = match self {
            Storage::Quickstart(_) => Ports {
                base: Ports::own().base + u16::from(node == Node::B1),
            }
            .nbd_a(),
            Storage::Cluster(cluster, _) => cluster.nbd(node),
        };
        Access {
            node,
            nbd,
            client: Arc::new(Client::new(&urls, options).unwrap()),
        }
    }

    pub fn kill(&mut self, node: Node) {
        match self {
            Storage::Quickstart(trial) => {
                let id = std::fs::read_to_string(
                    trial
                        .folder
                        .path()
                        .join(format!("data/{}.pid", node.name())),
                );
                kill_process(
                    Pid::from_raw(id.unwrap().trim().parse().unwrap()).unwrap(),
                    Signal::KILL,
                )
                .unwrap();
            }
            Storage::Cluster(cluster, _) => cluster.kill(node),
        }
    }

    pub fn restart(&mut self, node: Node) {
        match self {
            Storage::Quickstart(trial) => {
                let mut command = Command::new(binaries::isthmusd());
                command.args(["run", "--config"]).arg(
                    trial
                        .folder
                        .path()
                        .join(format!("data/{}.toml", node.name())),
                );
                trial.restarted = Some(
                    command
                        .stdin(Stdio::null())
                        .stderr(Stdio::null())
                        .spawn()
                        .unwrap(),
                );
            }
            Storage::Cluster(cluster, _) => cluster.start_node(node),
        }
    }

    /// Changes the links of the source's node to both others.
    pub fn set_source_links(&self, condition: Condition) {
        for other in [Node::B1, Node::W1] {
            self.cluster().set_link(Node::A1, other, condition);
        }
    }
}

impl From<Cluster> for Storage {
    fn from(cluster: Cluster) -> Storage {
        Storage::Cluster(Box::new(cluster), Vec::new())
    }
}

/// Tells whether the source may serve.
pub enum Judge {
    /// The majority of a stretched cluster.
    Domains(Access),
    /// The destination's own storage cluster. The source counts as inactive while a protection serves there.
    Far(Access),
}

impl Judge {
    pub fn source_state(&self) -> Option<DomainState> {
        match self {
            Judge::Domains(access) => access.state_of(Node::A1),
            Judge::Far(access) => {
                let answer = access
                    .client
                    .read("/v1/protections")
                    .ok()
                    .filter(is_confirmed)?;
                let list: ProtectionList = serde_json::from_value(answer).unwrap();
                Some(match list.items.iter().any(|it| it.serves) {
                    true => DomainState::Inactive,
                    false => DomainState::Active,
                })
            }
        }
    }
}

pub fn options() -> Options {
    let none = Options {
        volumes: Vec::new(),
        timing: Timing::USUAL,
        ..Options::with_volume(0)
    };
    VOLUMES.iter().fold(none, |options, name| {
        options.and_volume(name, VOLUME_BYTES, &[])
    })
}

/// One site's way to the storage.
#[derive(Clone)]
pub struct Access {
    pub node: Node,
    pub nbd: Endpoint,
    client: Arc<Client>,
}

impl Access {
    /// For `--api`.
    pub fn urls(&self) -> String {
        self.client.addresses().join(",")
    }

    /// The domains, if a majority confirms them.
    pub fn domains(&self) -> Option<ClusterDomainsStatus> {
        let answer = self
            .client
            .read("/v1/clusterdomains")
            .ok()
            .filter(is_confirmed)?;
        Some(serde_json::from_value(answer).unwrap())
    }

    pub fn state_of(&self, node: Node) -> Option<DomainState> {
        let mut domains = self.domains()?.domains.into_iter();
        Some(domains.find(|domain| domain.name == node.domain())?.state)
    }

    /// `publish` or `unpublish` at this site's node, as the CSI driver does it. Whether that worked.
    pub fn ask(&self, verb: &str, volume: &str) -> bool {
        self.post(verb, volume, &json!({"node": self.node.name()}))
    }

    /// Publishes a `ReadWriteMany` volume at this site's node.
    pub fn share(&self, volume: &str) -> bool {
        self.post(
            "publish",
            volume,
            &json!({"node": self.node.name(), "shared": true}),
        )
    }

    pub fn create_volume(&self, name: &str, bytes: u64) {
        let body = json!({"name": name, "bytes": bytes}).to_string();
        let created =
            (self.client).change(Route::AwakeFirst, Method::POST, "/v1/volumes", Some(body));
        created.unwrap();
    }

    /// Retries, as the provisioner does.
    pub fn delete_volume(&self, name: &str) {
        let path = format!("/v1/volumes/{name}");
        super::until(|| {
            let deleted = self
                .client
                .change(Route::AwakeFirst, Method::DELETE, &path, None);
            deleted.map_err(|it| format!("{it:?}"))
        });
    }

    fn post(&self, verb: &str, volume: &str, body: &serde_json::Value) -> bool {
        let path = format!("/v1/volumes/{volume}/{verb}");
        self.client
            .change(
                Route::AwakeFirst,
                Method::POST,
                &path,
                Some(body.to_string()),
            )
            .is_ok()
    }
}
