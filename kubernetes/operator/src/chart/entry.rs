//! `isthmus-operator node`: gives the pod's folder a node by `isthmusd init` or `join`, and then becomes `isthmusd run`.
//!
//! Each failure is an event on the pod, and is retried. A data node that is installed starts without Kubernetes' API.

use super::founding::{self, Course};
use super::release::{self, DATA_TOKEN, DISKLESS_TOKEN, Placement, Release, USERS_TOKEN, Warning};
use anyhow::{Context, bail, ensure};
use isthmus_api::KUBERNETES_LABEL;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::api::ObjectMeta;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Where the chart mounts the parts of the machine's folder, and the whole.
const CONFIG: &str = "/etc/isthmus/isthmusd.toml";
const STORE: &str = "/var/lib/isthmus/store";
const HOSTS_STORE: &str = "/folder/store";
/// The device pod has this at `/etc/isthmus/tls`.
const DEVICES_TLS: &str = "/for-devices/tls";
/// The node's user and group, which is also the operator's.
const USER: &str = "9540";
const CAP_SYS_RESOURCE: u32 = 24;
const RETRY_FIRST: Duration = Duration::from_secs(1);
/// Each attempt with a wrong token is a line in the cluster's list of refusals.
const RETRY_MAX: Duration = Duration::from_secs(10);
/// Tries that may wait for other pods without a warning.
const QUIET_TRIES: u32 = 6;
/// A diskless node's volumes wait while it asks whether it was removed.
const SECRET_WITHIN: Duration = Duration::from_secs(2);
const REJOIN_SECONDS_MAX: &str = "8";

/// The flags of `isthmus-operator node`.
#[derive(Debug, clap::Args)]
pub struct Options {
    #[command(flatten)]
    placement: Placement,
    /// This pod's name
    #[arg(long, env = "POD_NAME")]
    pod: String,
    /// This pod's UID
    #[arg(long, env = "POD_UID")]
    pod_uid: String,
    /// This machine's address
    #[arg(long, env = "HOST_IP")]
    address: String,
    /// The machine's own path of the folder that this pod has at /etc/isthmus
    #[arg(long, value_name = "PATH")]
    config_on_machine: String,
    /// Found a cluster with this name, unless a data machine has had a node
    #[arg(long, value_name = "NAME")]
    new_cluster: Option<String>,
    /// An argument for isthmusd init; repeat for more
    #[arg(long, allow_hyphen_values = true)]
    init_argument: Vec<String>,
    /// An argument for isthmusd join; repeat for more
    #[arg(long, allow_hyphen_values = true)]
    join_argument: Vec<String>,
    /// A configuration key; repeat for more
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// The command that runs the node
    #[arg(last = true, required = true)]
    command: Vec<String>,
}

/// Returns only at SIGTERM, or if the node can't be run.
pub fn run(options: &Options) -> anyhow::Result<()> {
    if release::until_terminated(prepare(options))?.is_none() {
        return Ok(());
    }
    share_certificate(&options.config_on_machine)
        .context("can't link the certificate for the device pod")?;
    let mut command = Command::new("setpriv");
    command.args([
        "--reuid",
        USER,
        "--regid",
        USER,
        "--clear-groups",
        "--no-new-privs",
    ]);
    if may_be_io_flusher() {
        command.args(["--inh-caps=+sys_resource", "--ambient-caps=+sys_resource"]);
    }
    Err(command.args(&options.command).exec()).context("can't run setpriv")
}

/// While this node is down, the devices reach the site's other nodes with its certificate. Their pod shares the machine's process 1.
fn share_certificate(config_on_machine: &str) -> std::io::Result<()> {
    let draft = format!("{DEVICES_TLS}.new");
    drop(std::fs::remove_file(&draft));
    std::os::unix::fs::symlink(format!("/proc/1/root{config_on_machine}/tls"), &draft)?;
    std::fs::rename(draft, DEVICES_TLS)
}

fn may_be_io_flusher() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let permitted = status.lines().find_map(|it| it.strip_prefix("CapPrm:"));
    (permitted.and_then(|it| u64::from_str_radix(it.trim(), 16).ok()))
        .is_some_and(|it| it >> CAP_SYS_RESOURCE & 1 == 1)
}

/// Why the node does not run yet.
enum Delay {
    /// Another pod will most likely end it within seconds.
    Usual(String),
    Failure(anyhow::Error),
}

impl<E: Into<anyhow::Error>> From<E> for Delay {
    fn from(error: E) -> Delay {
        Delay::Failure(error.into())
    }
}

async fn prepare(options: &Options) -> anyhow::Result<()> {
    let release = Release::open(&options.placement.namespace).await?;
    let pod = Pod {
        metadata: ObjectMeta {
            name: Some(options.pod.clone()),
            namespace: Some(options.placement.namespace.clone()),
            uid: Some(options.pod_uid.clone()),
            ..ObjectMeta::default()
        },
        ..Pod::default()
    };
    let (mut warning, mut tries, mut to_invite) = (Warning::default(), 0, 0);
    loop {
        match attempt(options, &release, &mut to_invite).await {
            Ok(()) => return Ok(()),
            Err(Delay::Usual(why)) if tries < QUIET_TRIES => tracing::info!(why, "waiting"),
            Err(Delay::Usual(why)) => warning.show(&release, &pod, "NodeNotStarted", &why).await,
            Err(Delay::Failure(error)) => {
                warning
                    .show(&release, &pod, "NodeNotStarted", &format!("{error:#}"))
                    .await
            }
        }
        tries = tries.saturating_add(1);
        sleep(RETRY_MAX.min(RETRY_FIRST * tries)).await;
    }
}

async fn attempt(options: &Options, release: &Release, to_invite: &mut usize) -> Result<(), Delay> {
    let placement = &options.placement;
    if Path::new(HOSTS_STORE).exists() {
        return Err(anyhow::anyhow!(
            "this machine's folder belongs to a node that was installed on the host: remove that node first, or leave nodes.site empty"
        )
        .into());
    }
    if Path::new(CONFIG).exists() && placement.is_diskless() {
        // The usual answer is that its name is taken, by itself.
        if let Err(error) = rejoin(options, release).await {
            tracing::debug!(%error, "the installed node stays");
        }
    }
    if !Path::new(CONFIG).exists() {
        let course = match &options.new_cluster {
            // A token proves that the cluster exists, even if this site has been rebuilt on new machines.
            Some(_) if invitations(options, release).await?.is_empty() => {
                Some(founding::decide(release, placement).await?)
            }
            _ => None,
        };
        match course {
            None => join(options, release).await?,
            Some(Course::Wait(why)) => {
                return Err(Delay::Usual(format!(
                    "no cluster is founded yet, because {why}"
                )));
            }
            Some(Course::Join(machine)) => {
                join(options, release).await.map_err(|delay| match delay {
                    Delay::Usual(why) => {
                        Delay::Usual(format!("{why}. {}", founding::why_not_founded(&machine)))
                    }
                    failure @ Delay::Failure(_) => failure,
                })?
            }
            Some(Course::Found(others)) => {
                let mut init = install(options, Command::new("isthmusd"), "init");
                init.args(&options.init_argument)
                    .arg("--")
                    .args(&options.new_cluster);
                *to_invite = others;
                let outcome = execute(init, String::new()).await;
                if !Path::new(CONFIG).exists() {
                    *to_invite = 0;
                    founding::give_way(release, &placement.machine).await?;
                }
                outcome?;
            }
        }
    }
    if !placement.is_diskless() && !Path::new(STORE).exists() {
        founding::report_installed(release, &placement.machine, *to_invite).await?;
    }
    let mut adapt = Command::new("isthmusd");
    adapt.args(["config", "adapt", "--address", &options.address]);
    adapt.args(options.set.iter().map(|it| format!("--set={it}")));
    Ok(execute(adapt, String::new()).await?)
}

async fn join(options: &Options, release: &Release) -> Result<(), Delay> {
    let mut first_failure = None;
    for invitation in invitations(options, release).await? {
        let command = join_command(options, Command::new("isthmusd"), &invitation);
        match execute(command, invitation.token).await {
            Ok(()) => return Ok(()),
            Err(error) => first_failure = first_failure.or(Some(error)),
        }
    }
    let Placement { site, role, .. } = &options.placement;
    Err(match first_failure {
        Some(error) => error.into(),
        None if options.placement.is_diskless() => Delay::Usual(
            "there is no join token yet: it is made once a data node of this Kubernetes cluster runs, so see their pods".to_owned(),
        ),
        None => Delay::Usual(format!(
            "there is no join token: run domain-ctl create join-token --site {site} --role {role}, and set nodes.join.token"
        )),
    })
}

async fn rejoin(options: &Options, release: &Release) -> anyhow::Result<()> {
    let all = timeout(SECRET_WITHIN, invitations(options, release)).await??;
    let invitation = all.into_iter().next().context("there is no token")?;
    let mut limited = Command::new("timeout");
    limited.args([REJOIN_SECONDS_MAX, "isthmusd"]);
    let mut command = join_command(options, limited, &invitation);
    command.arg("--rejoin");
    execute(command, invitation.token).await
}

/// A token, and where to use it.
struct Invitation {
    token: String,
    url: String,
    kubernetes_id: String,
}

/// Those that this pod may read, the most relevant first.
async fn invitations(options: &Options, release: &Release) -> anyhow::Result<Vec<Invitation>> {
    let read = async |name: &str| match release.api::<Secret>().get_opt(name).await {
        Err(kube::Error::Api(status)) if status.code == 403 => Ok(None),
        found => found.map_err(isthmus_resources::Error::from),
    };
    let text = |secret: &Option<Secret>, key: &str| {
        let bytes = &secret.as_ref()?.data.as_ref()?.get(key)?.0;
        Some(String::from_utf8_lossy(bytes).trim().to_owned()).filter(|it| !it.is_empty())
    };
    let (workers, users) = (read(DISKLESS_TOKEN).await?, read(USERS_TOKEN).await?);
    let secrets = match options.placement.is_diskless() {
        true => [workers.clone(), users],
        false => [users, read(DATA_TOKEN).await?],
    };
    let (kubernetes_id, mut found) = (release.cluster_id().await?, Vec::new());
    for secret in &secrets {
        let Some(token) = text(secret, "token") else {
            continue;
        };
        // The user's address may be that of a machine that is gone by now.
        let urls = Vec::from_iter(
            [text(secret, "url"), text(&workers, "url")]
                .into_iter()
                .flatten(),
        );
        ensure!(
            !urls.is_empty(),
            "there is a join token, but no address: set nodes.join.url to that of a data node"
        );
        found.push(Invitation {
            token,
            url: if urls.first() == urls.last() {
                urls[0].clone()
            } else {
                urls.join(",")
            },
            kubernetes_id: kubernetes_id.clone(),
        });
    }
    Ok(found)
}

fn join_command(options: &Options, program: Command, invitation: &Invitation) -> Command {
    let mut command = install(options, program, "join");
    command.args([
        &invitation.url,
        "--token-file=-",
        "--role",
        &options.placement.role,
    ]);
    command.arg(format!(
        "--label={KUBERNETES_LABEL}={}",
        invitation.kubernetes_id
    ));
    command.args(&options.join_argument);
    command
}

fn install(options: &Options, mut program: Command, verb: &str) -> Command {
    let placement = &options.placement;
    program.args([
        verb,
        "--no-start",
        "--owner",
        USER,
        "--site",
        &placement.site,
        "--address",
        &options.address,
    ]);
    program.args(["--name", &placement.node_name(&placement.machine)]);
    program.args(options.set.iter().map(|it| format!("--set={it}")));
    program
}

/// Runs a command with this input. Its error is what it has said.
async fn execute(mut command: Command, input: String) -> anyhow::Result<()> {
    let output = tokio::task::spawn_blocking(move || {
        let mut child = command
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        // A command that refuses its arguments reads nothing.
        drop(
            child
                .stdin
                .take()
                .map(|mut it| it.write_all(input.as_bytes())),
        );
        child.wait_with_output()
    });
    let output = output.await?.context("can't run isthmusd")?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        let first = said.lines().next().unwrap_or_default();
        bail!("{}", first.strip_prefix("error: ").unwrap_or(first));
    }
    Ok(())
}
