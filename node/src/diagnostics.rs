//! What this node contributes to a support bundle.
//!
//! Only what is listed here is read. No file of the data directory and no key is opened, and neither are the environment or the command line.

use crate::logging::recent;
use crate::metrics::Metrics;
use crate::own_state::OwnState;
use bytes::Bytes;
use isthmus_api::Diagnostics;
use isthmus_config::Config;
use isthmus_engine::NodeId;
use isthmusd_data_path::pages::Span;
use isthmusd_data_path::peers::SERVICE_DIAGNOSTICS;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// Bytes of one file: all of them together fit into a call between nodes.
const FILE_BYTES_MAX: usize = 1 << 20;
/// Replicas that a node lists.
const REPLICAS_MAX: usize = 500;
/// For each part. One that hangs, as with a dead disk, is left out: the log is wanted all the more.
const PART_WITHIN: Duration = Duration::from_millis(1500);
const ANSWER_WITHIN: Duration = Duration::from_secs(4);

/// What the kernel says of the machine and of this process.
const KERNEL_FILES: [&str; 11] = [
    "/proc/version",
    "/etc/os-release",
    "/proc/uptime",
    "/proc/loadavg",
    "/proc/meminfo",
    "/proc/pressure/cpu",
    "/proc/pressure/io",
    "/proc/pressure/memory",
    "/proc/diskstats",
    "/proc/self/limits",
    "/proc/self/status",
];

/// Collects it, here or at a peer.
pub struct Collector {
    own: Arc<OwnState>,
    configuration: String,
    /// They start after the transport, which holds this.
    metrics: OnceLock<Weak<Metrics>>,
    /// A disk that hangs gets one thread to hold.
    disk: Arc<Semaphore>,
}

impl Collector {
    /// For this node. Its configuration names the files of keys, and holds none.
    pub fn new(own: Arc<OwnState>, config: &Config) -> Collector {
        Collector {
            own,
            configuration: toml::to_string(config).unwrap_or_else(|error| error.to_string()),
            metrics: OnceLock::new(),
            disk: Arc::new(Semaphore::new(1)),
        }
    }

    /// Includes these metrics from now on.
    pub fn include(&self, metrics: &Arc<Metrics>) {
        self.metrics.get_or_init(|| Arc::downgrade(metrics));
    }

    /// That of any node.
    ///
    /// # Errors
    /// Why the node does not give it.
    pub async fn of(&self, node: NodeId) -> Result<Diagnostics, String> {
        if node == self.own.store.node {
            return Ok(self.own().await);
        }
        let outlet = &self.own.outlet;
        let answer = outlet.call(node, SERVICE_DIAGNOSTICS, Bytes::new(), ANSWER_WITHIN);
        match answer.await.map_err(|error| error.to_string())? {
            answer if answer.is_empty() => Err("its version keeps no diagnostics".to_owned()),
            answer => serde_json::from_slice(&answer).map_err(|error| error.to_string()),
        }
    }

    /// Answers a peer.
    pub async fn answer(&self) -> Bytes {
        serde_json::to_vec(&self.own().await).map_or_else(|_| Bytes::new(), Bytes::from)
    }

    async fn own(&self) -> Diagnostics {
        let span = Span {
            count: REPLICAS_MAX,
            ..Span::ALL
        };
        let runtime = async { serde_json::to_string_pretty(&self.own.runtime(span).await).ok() };
        let metrics = async { Some(self.metrics.get()?.upgrade()?.page().await.to_string()) };
        let (runtime, metrics, file_system) = tokio::join!(
            part(runtime),
            part(metrics),
            part(self.file_system(self.own.data_dir.clone()))
        );
        let files = [
            ("node.json", runtime),
            ("metrics.txt", metrics),
            ("file-system.txt", file_system),
            ("kernel.txt", kernel()),
            ("config.toml", self.configuration.clone()),
            ("log.txt", recent::text()),
        ];
        let files = files.map(|(name, text)| (name.to_owned(), bounded(text)));
        Diagnostics {
            node: self.own.name.clone(),
            files: BTreeMap::from(files),
        }
    }

    async fn file_system(&self, data_dir: PathBuf) -> Option<String> {
        let turn = Arc::clone(&self.disk).acquire_owned().await.ok()?;
        let asking = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            file_system(&data_dir)
        });
        asking.await.ok()
    }
}

async fn part(text: impl Future<Output = Option<String>>) -> String {
    let text = timeout(PART_WITHIN, text).await.ok().flatten();
    text.unwrap_or_else(|| "the node could not collect this in time\n".to_owned())
}

fn bounded(mut text: String) -> String {
    if text.len() > FILE_BYTES_MAX {
        let end = (0..=FILE_BYTES_MAX).rfind(|at| text.is_char_boundary(*at));
        text.truncate(end.unwrap_or(0));
        text.push_str("\n[cut]\n");
    }
    text
}

fn kernel() -> String {
    let sections = KERNEL_FILES.map(|path| {
        let text = std::fs::read_to_string(path).unwrap_or_else(|error| format!("{error}\n"));
        format!("==> {path} <==\n{text}\n")
    });
    sections.concat()
}

/// Blocks.
fn file_system(data_dir: &Path) -> String {
    let path = data_dir.canonicalize().unwrap_or_else(|_| data_dir.into());
    let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    // Only its own: other mounts are none of a reader's business.
    let above = mounts.lines().filter_map(|line| {
        let point = line.split(' ').nth(1)?;
        path.starts_with(point).then_some((point.len(), line))
    });
    let mount = above.max_by_key(|(length, _)| *length);
    format!(
        "data directory: {}\nmount: {}\nspace: {:?}\nweaknesses: {:?}\n",
        path.display(),
        mount.map_or("not known", |(_, line)| line),
        crate::store::space::ask(&path),
        isthmus_disk::platform::weaknesses(&path),
    )
}
