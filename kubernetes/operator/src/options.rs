//! The flags of `isthmus-operator run`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// How the operator runs.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Kubeconfig of this site's cluster [default: KUBECONFIG, ~/.kube/config, or the pod's service account]
    #[arg(long, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// Context in the kubeconfig
    #[arg(long)]
    pub context: Option<String>,
    /// Admin API addresses of the storage nodes; list one at this site first. HTTPS needs ISTHMUS_AUTHORITY and ISTHMUS_TOKEN_FILE
    #[arg(
        long,
        env = "ISTHMUS_API",
        value_name = "URL",
        value_delimiter = ',',
        default_value = "http://127.0.0.1:9440"
    )]
    pub api: Vec<String>,
    /// Cluster domain that this Kubernetes cluster runs in [default: that of the first --api node]
    #[arg(long, value_name = "NAME")]
    pub domain: Option<String>,
    /// The one namespace whose migrations may copy other namespaces
    #[arg(long, value_name = "NAME", default_value = "kube-system")]
    pub admin_namespace: String,
    /// Name of the CSI driver whose volumes are at both sites
    #[arg(long, value_name = "NAME", default_value = isthmus_applications::DRIVER)]
    pub driver_name: String,
    /// A program that postFailover hooks may run; repeat for more
    #[arg(long, value_name = "PROGRAM")]
    pub allow_hook: Vec<String>,
    /// An S3 server that BackupLocations may name, as in `https://s3.example.com`; repeat for more [default: any]
    #[arg(long, value_name = "URL")]
    pub allow_backup_server: Vec<String>,
    /// An NFS export that BackupLocations may name, and where all storage nodes have mounted it; repeat for more
    #[arg(long, value_name = "SERVER:/EXPORT=/FOLDER", value_parser = share)]
    pub nfs_share: Vec<Share>,
    /// How long a failover waits for a silent source before it fences it; a failback waits six times as long
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
    pub source_timeout: Duration,
    /// How long pods may take to stop before the action is undone
    #[arg(long, value_name = "SECONDS", default_value = "300", value_parser = seconds)]
    pub stop_timeout: Duration,
    /// How long a cluster domain may take to become inactive, or active and in sync; also the limit for far transfers
    #[arg(long, value_name = "SECONDS", default_value = "600", value_parser = seconds)]
    pub sync_timeout: Duration,
    /// How long started workloads may take to become Ready before the action warns
    #[arg(long, value_name = "SECONDS", default_value = "600", value_parser = seconds)]
    pub ready_timeout: Duration,
    /// How long one command of a Rule may take, and how long a background command may hold its lock
    #[arg(long, value_name = "SECONDS", default_value = "300", value_parser = seconds)]
    pub rule_timeout: Duration,
    /// How often pairs and schedules are checked
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
    pub check_interval: Duration,
    /// Answer GET /healthz and /metrics at this address, such as 127.0.0.1:9446
    // The Helm chart's extraArgs can only repeat it.
    #[arg(long, value_name = "ADDRESS", overrides_with = "health_listen")]
    pub health_listen: Option<SocketAddr>,
}

/// An NFS export that the storage nodes have mounted.
#[derive(Clone, Debug)]
pub struct Share {
    /// The file server.
    pub server: String,
    /// The exported path, without its first slash.
    pub export: PathBuf,
    /// The mount point.
    pub folder: PathBuf,
}

fn share(text: &str) -> Result<Share, &'static str> {
    let form = "write it as files.example.com:/exports/backups=/mnt/backups";
    let (source, folder) = text.split_once("=/").ok_or(form)?;
    let (server, export) = source.split_once(":/").ok_or(form)?;
    Ok(Share {
        server: server.to_owned(),
        export: export.into(),
        folder: format!("/{folder}").into(),
    })
}

fn seconds(text: &str) -> Result<Duration, &'static str> {
    let seconds = isthmus_notation::duration::timeout_seconds(text);
    let seconds = seconds.filter(|seconds| (1..=86_400).contains(seconds));
    seconds
        .map(Duration::from_secs)
        .ok_or("use a number of seconds from 1 to 86400, or a duration such as 5m")
}
