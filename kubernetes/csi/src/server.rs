//! Start-up: the socket, and the services on it.

mod authority;

use crate::attachment::Attacher;
use crate::claims::Claims;
use crate::cluster::Cluster;
use crate::contact::Contact;
use crate::identity::{Driver, IdentityService};
use crate::kubernetes::{self, Kubernetes};
use crate::node::freezer::Freezer;
use crate::node::{Machine, filesystem, watchdog};
use crate::service::Service;
use crate::source_content::RefusedBackups;
use anyhow::{Context, bail};
use isthmus_attach::Attachments;
use isthmus_attach::device::kernel;
use isthmus_csi_interface::addons::fence::fence_controller_server::FenceControllerServer;
use isthmus_csi_interface::addons::reclaimspace::reclaim_space_controller_server::ReclaimSpaceControllerServer;
use isthmus_csi_interface::addons::reclaimspace::reclaim_space_node_server::ReclaimSpaceNodeServer;
use isthmus_csi_interface::addons::{identity, replication, volumegroup};
use isthmus_csi_interface::v1::controller_server::ControllerServer;
use isthmus_csi_interface::v1::group_controller_server::GroupControllerServer;
use isthmus_csi_interface::v1::identity_server::IdentityServer;
use isthmus_csi_interface::v1::node_server::NodeServer;
use isthmus_csi_interface::v1::snapshot_metadata_server::SnapshotMetadataServer;
use metrics_exporter_prometheus::PrometheusBuilder;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::net::UnixListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::UnixListenerStream;
use tonic::transport::Server;
use tracing::{info, warn};

/// Calls of one connection at once.
const CALLS_MAX: usize = 256;
/// How long calls that are under way are waited for at the end.
const END_WITHIN: Duration = Duration::from_secs(5);

/// What to serve, and for whom.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("kubernetes").multiple(true))]
pub struct Options {
    /// The socket: a path, or unix:///PATH
    #[arg(long, env = "CSI_ENDPOINT", value_name = "SOCKET")]
    endpoint: String,
    /// Admin API addresses of the cluster's nodes, tried in this order; list this machine's isthmusd first
    #[arg(
        long,
        env = "ISTHMUS_API",
        value_delimiter = ',',
        default_value = "http://127.0.0.1:9440"
    )]
    api: Vec<String>,
    /// The driver's name; the topology key is topology.NAME/domain
    #[arg(long, default_value = "csi.isthmus.dev", value_parser = driver_name)]
    driver_name: String,
    /// Serve the controller's calls (without --controller and --node: both)
    #[arg(long)]
    controller: bool,
    /// Serve the node's calls (without --controller and --node: both)
    #[arg(long)]
    node: bool,
    /// Exit after this long without a cluster majority, so that another controller can take over; report not ready meanwhile
    #[arg(
        long,
        value_name = "SECONDS",
        requires = "controller",
        conflicts_with = "node"
    )]
    give_up_after: Option<NonZeroU64>,
    /// The name of this machine's isthmusd in the cluster; defaults to the node at the first --api address
    #[arg(long, value_name = "NAME")]
    node_name: Option<String>,
    /// Holds a folder for each volume attached to this machine
    #[arg(long, value_name = "FOLDER", default_value = "/run/isthmus-csi")]
    attach_dir: PathBuf,
    /// Prefix for the command that keeps a volume attached, so that it outlives the driver's container ({volume} is replaced)
    #[arg(long, value_name = "WORDS", default_value = "")]
    attach_launcher: String,
    /// Path of the program that keeps a volume attached, as the launcher sees it; defaults to this program
    #[arg(long, value_name = "PATH")]
    attach_program: Option<PathBuf>,
    /// This machine's name in Kubernetes; if set, pods whose attachment has died get a warning event, and are deleted if a controller replaces them
    #[arg(long, value_name = "NAME", group = "kubernetes")]
    kubernetes_node: Option<String>,
    /// Publish volumes in the name of this Kubernetes cluster, so that no other cluster shares them; without it, the owner is this site
    #[arg(long, group = "kubernetes")]
    kubernetes_owner: bool,
    /// The Kubernetes API server; defaults to the pod's own. An http:// address, such as that of `kubectl proxy`, gets no token
    #[arg(long, value_name = "URL", requires = "kubernetes")]
    kubernetes_api: Option<String>,
    /// Address to serve Prometheus metrics on, e.g. 127.0.0.1:9444
    #[arg(long, value_name = "ADDRESS")]
    metrics_listen: Option<SocketAddr>,
}

/// A domain name of at most 63 bytes, as the interface's specification wants.
fn driver_name(text: &str) -> Result<String, String> {
    let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let bytes = text.as_bytes();
    let ends = [bytes.first(), bytes.last()];
    // The key of topology has a prefix more, of 63 bytes at most.
    let sound = text.len() <= 63 - "topology.".len()
        && ends.iter().all(|byte| byte.copied().is_some_and(plain))
        && bytes
            .iter()
            .all(|byte| plain(*byte) || b".-".contains(byte));
    if sound {
        return Ok(text.to_owned());
    }
    Err(
        "use a domain name of 1 to 54 characters from a-z 0-9 . -, such as csi.isthmus.dev"
            .to_owned(),
    )
}

/// Serves until SIGTERM or SIGINT.
///
/// # Errors
/// When it can't begin, or gives up.
pub fn run(options: Options) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?;
    let served = runtime.block_on(serve(options));
    runtime.shutdown_background();
    served
}

async fn serve(options: Options) -> anyhow::Result<()> {
    if let Some(address) = options.metrics_listen {
        PrometheusBuilder::new()
            .with_http_listener(address)
            .set_buckets(&[0.005, 0.02, 0.1, 0.5, 2.0, 10.0, 60.0])?
            .install()
            .with_context(|| format!("metrics can't be served at {address}"))?;
    }
    let both = !options.controller && !options.node;
    let driver = Arc::new(Driver {
        name: options.driver_name.clone(),
        cluster: Cluster::new(&options.api).map_err(anyhow::Error::msg)?,
        controller: options.controller || both,
        node: options.node || both,
        contact: options
            .give_up_after
            .map(|seconds| Contact::new(Duration::from_secs(seconds.get()))),
        claims: Claims::default(),
        refused_backups: RefusedBackups::default(),
        node_name: options.node_name.clone(),
        kubernetes: (options.kubernetes_owner)
            .then(|| {
                kubernetes::Server::new(options.kubernetes_api.as_deref(), "--kubernetes-owner")
            })
            .transpose()?,
        owner: OnceLock::new(),
    });
    let service = || Service(Arc::clone(&driver));
    let mut router = Server::builder()
        .concurrency_limit_per_connection(CALLS_MAX)
        .add_service(IdentityServer::new(IdentityService::new(Arc::clone(
            &driver,
        ))))
        .add_service(identity::identity_server::IdentityServer::new(service()))
        .add_service(FenceControllerServer::new(service()));
    if driver.controller {
        router = router
            .add_service(ControllerServer::new(service()))
            .add_service(GroupControllerServer::new(service()))
            .add_service(SnapshotMetadataServer::new(service()))
            .add_service(ReclaimSpaceControllerServer::new(service()))
            .add_service(replication::controller_server::ControllerServer::new(
                service(),
            ))
            .add_service(volumegroup::controller_server::ControllerServer::new(
                service(),
            ));
    }
    let machine = driver
        .node
        .then(|| machine(&options, &driver))
        .transpose()?
        .map(Arc::new);
    if let Some(machine) = &machine {
        start_watchdog(&options, machine)?;
        router = router
            .add_service(NodeServer::new(Service(Arc::clone(machine))))
            .add_service(ReclaimSpaceNodeServer::new(Service(Arc::clone(machine))));
    }
    let path = socket_path(&options.endpoint)?;
    let listener = listen(&path)?;
    // Only now is it certain that no other driver has frozen the file systems. When dropped, it waits until they are thawed.
    let _freezer = machine
        .map(Freezer::start)
        .transpose()
        .context("can't start the freezer")?;
    info!(
        driver = driver.name,
        controller = driver.controller,
        node = driver.node,
        socket = %path.display(),
        "serving"
    );
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let end = async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    };
    let connections =
        UnixListenerStream::new(listener).map(|stream| stream.map(authority::Connection::new));
    let (tell, told) = oneshot::channel::<()>();
    let told = async {
        // Told, or nobody left to tell it: the end either way.
        let _ = told.await;
    };
    let mut served = pin!(router.serve_with_incoming_shutdown(connections, told));
    tokio::select! {
        result = &mut served => result?,
        why = contact_lost(&driver) => return Err(why),
        () = end => {
            // The server is there to hear it.
            let _ = tell.send(());
            // A call may be stuck in the kernel, whose I/O waits: whoever asked asks again.
            if let Ok(result) = timeout(END_WITHIN, served).await {
                result?;
            }
        }
    }
    info!("stopped; volumes stay attached");
    Ok(())
}

/// Waits until the driver has lost the cluster, and says why; for ever if it is not to make way.
async fn contact_lost(driver: &Arc<Driver>) -> anyhow::Error {
    let Some(contact) = &driver.contact else {
        return std::future::pending().await;
    };
    loop {
        let driver = Arc::clone(driver);
        let check = move || driver.contact.as_ref()?.why_lost(&driver.cluster);
        match tokio::task::spawn_blocking(check).await {
            Ok(None) => tokio::time::sleep(contact.period()).await,
            Ok(Some(why)) => return why,
            Err(error) => return error.into(),
        }
    }
}

fn machine(options: &Options, driver: &Arc<Driver>) -> anyhow::Result<Machine> {
    fs::create_dir_all(&options.attach_dir)
        .with_context(|| format!("{} can't be created", options.attach_dir.display()))?;
    let program = match &options.attach_program {
        Some(program) => program.clone(),
        None => std::env::current_exe().context("can't find this program's path")?,
    };
    match kernel::find() {
        Ok(()) => info!("volumes are attached by the kernel's NBD client"),
        Err(reason) => {
            info!(%reason, "volumes are attached by FUSE and loop devices, not by the kernel's NBD client");
        }
    }
    if !filesystem::can_grow_ext4() {
        warn!(
            "this process lacks CAP_SYS_RESOURCE: ext4 grows only when it is staged, and the default file system is xfs"
        );
    }
    let attachments = Attachments {
        folder: options.attach_dir.canonicalize()?,
    };
    let attacher = Attacher {
        launcher: options
            .attach_launcher
            .split_whitespace()
            .map(str::to_owned)
            .collect(),
        program,
        api: driver.cluster.addresses().to_vec(),
    };
    Ok(Machine::new(Arc::clone(driver), attachments, attacher))
}

fn start_watchdog(options: &Options, machine: &Arc<Machine>) -> anyhow::Result<()> {
    let Some(node) = &options.kubernetes_node else {
        return Ok(());
    };
    let kubernetes = Kubernetes::new(node, options.kubernetes_api.as_deref())?;
    watchdog::start(Arc::clone(machine), kubernetes).context("can't start the watchdog")
}

fn socket_path(endpoint: &str) -> anyhow::Result<PathBuf> {
    let path = endpoint
        .strip_prefix("unix://")
        .or_else(|| endpoint.strip_prefix("unix:"))
        .unwrap_or(endpoint);
    if !Path::new(path).is_absolute() {
        bail!("--endpoint {endpoint}: use the absolute path of a socket, or unix:///PATH");
    }
    Ok(PathBuf::from(path))
}

/// Listens, in the place of a driver that has ended; never in the place of one that lives.
fn listen(path: &Path) -> anyhow::Result<UnixListener> {
    match fs::symlink_metadata(path) {
        Ok(metadata) if metadata.file_type().is_socket() => {
            if UnixStream::connect(path).is_ok() {
                bail!("another process is already serving {}", path.display());
            }
            fs::remove_file(path).with_context(|| format!("{}", path.display()))?;
        }
        Ok(_) => bail!("{} exists and is not a socket", path.display()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error).with_context(|| format!("{}", path.display())),
    }
    UnixListener::bind(path).with_context(|| format!("can't listen on {}", path.display()))
}
