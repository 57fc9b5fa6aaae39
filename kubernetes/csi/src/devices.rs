//! `isthmus-csi devices`: the long-lived parent of a machine's attachments, in the place of systemd (decision 93).
//!
//! The driver has it start each one, by `isthmus-csi launch`. At SIGTERM it flushes all devices before it ends them, and meanwhile
//! holds the lock that keeps this machine's node serving. A machine that does have systemd also announces its shutdown, and keeps the
//! network up until this process has exited. Only then are the devices unmounted, too: otherwise their pods may still be running.

use anyhow::{Context, bail, ensure};
use isthmus_attach::shutdown;
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tracing::{info, warn};

/// In a folder that only root can enter, because it runs any command.
const SOCKET: &str = "private/socket";
const RUNNING: &str = "private/running";
/// The node's `--outlast`.
const FLUSHING: &str = "flushing";
const UNIT: &str = "isthmus-devices.service";
const REQUEST_BYTES_MAX: u64 = 64 << 10;
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// systemd stops the containers and the unit at the same time.
const ANNOUNCED_WITHIN: Duration = Duration::from_secs(1);
/// Flushing ends after 85 s.
const EXIT_WITHIN: Duration = Duration::from_secs(100);

/// The flags of `isthmus-csi devices`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// The folder that it shares with the driver and the node
    #[arg(long)]
    folder: PathBuf,
    /// This program's path on the machine itself, for systemd
    #[arg(long, value_name = "PATH")]
    program: Option<String>,
    /// Tell the running one that the machine shuts down, and wait for it
    #[arg(long)]
    shut_down: bool,
}

/// The flags of `isthmus-csi launch`.
#[derive(Debug, clap::Args)]
pub struct Launch {
    /// The folder of `isthmus-csi devices`
    #[arg(long)]
    folder: PathBuf,
    /// The attachment's command
    #[arg(last = true, required = true)]
    command: Vec<String>,
}

/// One line of JSON. The device pod may be older than the driver, so these never change.
#[derive(Serialize, Deserialize)]
enum Request {
    /// The answer is a line: empty, or the error.
    Launch(Vec<String>),
    /// The connection ends with the process.
    ShutDown,
}

enum Stop {
    Terminated,
    Shutdown(UnixStream),
}

/// The mount point of each attachment by its process; none once it is stopping.
type Children = Arc<Mutex<Option<BTreeMap<u32, PathBuf>>>>;

/// Has the device pod start an attachment.
pub fn launch(wanted: Launch) -> anyhow::Result<()> {
    let stream = send(
        &wanted.folder,
        &Request::Launch(wanted.command),
        ANSWER_WITHIN,
    )
    .context("this machine's pod of isthmus-devices does not answer")?;
    let mut answer = String::new();
    BufReader::new(stream.take(REQUEST_BYTES_MAX)).read_line(&mut answer)?;
    ensure!(
        answer == "\n",
        "the device pod did not start the attachment: {}",
        answer.trim()
    );
    Ok(())
}

/// Runs until SIGTERM or the machine's shutdown.
pub fn run(options: &Options) -> anyhow::Result<()> {
    if options.shut_down {
        // Without a device pod, there is nothing to wait for.
        if let Ok(mut stream) = send(&options.folder, &Request::ShutDown, EXIT_WITHIN) {
            stream.read_to_end(&mut Vec::new())?;
        }
        return Ok(());
    }
    let (_running, listener) = listen(&options.folder)?;
    let flushing = File::create(options.folder.join(FLUSHING))?;
    flushing.set_permissions(Permissions::from_mode(0o644))?;
    let (children, (stop, stopped)) = (
        Children::new(Mutex::new(Some(BTreeMap::new()))),
        mpsc::channel(),
    );
    forward_sigterm(stop.clone())?;
    if let Some(program) = &options.program
        && let Err(error) = order_shutdown(program, &options.folder)
    {
        warn!(%error, "at a shutdown, the network may stop before the devices are flushed");
    }
    let started = Arc::clone(&children);
    thread::Builder::new().spawn(move || {
        for stream in listener.incoming() {
            if let Err(error) = stream.and_then(|it| answer(it, &started, &stop)) {
                warn!(%error, "a request failed");
            }
        }
    })?;
    info!("ready to start devices");

    let first = stopped.recv()?;
    let all = children.lock().take().unwrap_or_default();
    if all.is_empty() {
        return Ok(());
    }
    flushing.lock()?;
    let announcer = match first {
        Stop::Terminated => stopped.recv_timeout(ANNOUNCED_WITHIN).ok(),
        shutdown @ Stop::Shutdown(_) => Some(shutdown),
    };
    let finish = match &announcer {
        Some(Stop::Shutdown(_open_until_exit)) => shutdown::release,
        Some(Stop::Terminated) | None => shutdown::flush,
    };
    info!(devices = all.len(), "flushing the devices");
    thread::scope(|scope| {
        for (id, at) in &all {
            scope.spawn(move || {
                finish(at);
                // It is not reaped any more, so the id is still its own.
                let _ = Pid::from_raw(id.cast_signed()).map(|it| kill_process(it, Signal::KILL));
            });
        }
    });
    info!("the devices have ended");
    Ok(())
}

fn send(folder: &Path, request: &Request, patience: Duration) -> io::Result<UnixStream> {
    let mut stream = UnixStream::connect(folder.join(SOCKET))?;
    stream.set_read_timeout(Some(patience))?;
    stream.write_all((serde_json::to_string(request)? + "\n").as_bytes())?;
    Ok(stream)
}

/// The lock that keeps a second process out, and the socket.
fn listen(folder: &Path) -> anyhow::Result<(File, UnixListener)> {
    let socket = folder.join(SOCKET);
    let private = socket.parent().unwrap_or(folder);
    fs::create_dir_all(private).with_context(|| format!("can't create {}", private.display()))?;
    fs::set_permissions(private, Permissions::from_mode(0o700))?;
    let running = File::create(folder.join(RUNNING))?;
    if running.try_lock().is_err() {
        bail!(
            "another device pod runs on this machine, perhaps of an earlier release in another namespace"
        );
    }
    drop(fs::remove_file(&socket));
    let listener = UnixListener::bind(&socket)
        .with_context(|| format!("can't listen on {}", socket.display()))?;
    Ok((running, listener))
}

fn forward_sigterm(stop: mpsc::Sender<Stop>) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let mut terminate = runtime.block_on(async { signal(SignalKind::terminate()) })?;
    let waiting = thread::Builder::new().spawn(move || {
        runtime.block_on(terminate.recv());
        drop(stop.send(Stop::Terminated));
    });
    waiting.map(drop)
}

fn answer(
    mut stream: UnixStream,
    children: &Children,
    stop: &mpsc::Sender<Stop>,
) -> io::Result<()> {
    stream.set_read_timeout(Some(ANSWER_WITHIN))?;
    let mut line = String::new();
    BufReader::new((&stream).take(REQUEST_BYTES_MAX)).read_line(&mut line)?;
    match serde_json::from_str(&line)? {
        Request::ShutDown => stop.send(Stop::Shutdown(stream)).map_err(io::Error::other),
        Request::Launch(words) => {
            let error = start(&words, children).err().map(|it| it.to_string());
            writeln!(stream, "{}", error.unwrap_or_default())
        }
    }
}

fn start(words: &[String], children: &Children) -> io::Result<()> {
    let at = words.iter().skip_while(|it| *it != "--at").nth(1);
    let (program, at) = words
        .first()
        .zip(at)
        .ok_or_else(|| io::Error::other("it is no attachment's command"))?;
    let mut locked = children.lock();
    let all = locked
        .as_mut()
        .ok_or_else(|| io::Error::other("it is stopping"))?;
    let mut command = shutdown::supervised(program);
    let mut child = command
        .args(&words[1..])
        .stdin(Stdio::null())
        .process_group(0)
        .spawn()?;
    all.insert(child.id(), at.into());
    let children = Arc::clone(children);
    let reaping = thread::Builder::new().spawn(move || {
        use rustix::process::{WaitId, WaitIdOptions, waitid};
        let id = Pid::from_child(&child);
        while waitid(
            WaitId::Pid(id),
            WaitIdOptions::EXITED | WaitIdOptions::NOWAIT,
        )
        .is_err_and(|it| it == rustix::io::Errno::INTR)
        {}
        if let Some(all) = children.lock().as_mut() {
            all.remove(&child.id());
            drop(child.wait());
        }
    });
    reaping.map(drop)
}

/// Gives the machine's systemd, if there is one, a unit that is stopped before the network.
fn order_shutdown(program: &str, folder: &Path) -> anyhow::Result<()> {
    if !Path::new("/proc/1/root/run/systemd/system").exists() {
        return Ok(());
    }
    let on_machine = |words: &[&str]| {
        Command::new("nsenter")
            .args(["--target=1", "--mount", "--", "timeout", "20"])
            .args(words)
            .output()
    };
    if on_machine(&["systemctl", "is-active", UNIT])?
        .status
        .success()
    {
        return Ok(());
    }
    let stop = format!(
        "--property=ExecStop=-{program} devices --shut-down --folder={}",
        folder.display()
    );
    let started = on_machine(&[
        "systemd-run",
        "--collect",
        "--remain-after-exit",
        "--unit",
        UNIT,
        "--property=After=network.target",
        "--property=After=network-online.target",
        "--property=RefuseManualStop=yes",
        "--property=TimeoutStopSec=120",
        &stop,
        "true",
    ])?;
    ensure!(
        started.status.success(),
        "{}",
        String::from_utf8_lossy(&started.stderr).trim()
    );
    Ok(())
}
