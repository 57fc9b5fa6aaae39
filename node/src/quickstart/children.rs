//! The nodes as child processes.

use crate::logging::LogFormat;
use anyhow::Context;
use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tokio::process::{Child, Command};
use tokio::sync::mpsc;

/// How long a node may take to stop before it is killed.
pub const STOP_WITHIN: Duration = Duration::from_secs(5);
/// With less free space than this, which is what the journals of its nodes take, a cluster that is made may not find room.
const ENOUGH_MIB: u64 = 1024;
/// Where the last line of a log is looked for.
const TAIL_BYTES: u64 = 4096;

/// A node that has ended.
pub struct Ended {
    /// Its name.
    pub name: String,
    /// How, in words.
    pub how: String,
}

/// The nodes that run.
pub struct Children {
    processes: Vec<(String, rustix::process::Pid)>,
    ends: mpsc::Receiver<Ended>,
}

impl Children {
    /// Starts a node for each `<name>.toml`; a name may begin with a subfolder. Each writes `<name>.log`, and its process id is in `<name>.pid`.
    ///
    /// # Errors
    /// When one can't be started; those that were are stopped.
    pub fn start(folder: &Path, names: &[String], format: LogFormat) -> anyhow::Result<Children> {
        let (end, ends) = mpsc::channel(names.len().max(1));
        let mut children = Children {
            processes: Vec::new(),
            ends,
        };
        for name in names {
            match spawn(folder, name, format) {
                Ok((child, id)) => {
                    children.processes.push((name.clone(), id));
                    tokio::spawn(watch(name.clone(), child, end.clone()));
                }
                Err(error) => {
                    children.signal(rustix::process::Signal::TERM);
                    return Err(error.context(format!("can't start {name}")));
                }
            }
        }
        Ok(children)
    }

    /// Whether any still runs.
    pub fn any(&self) -> bool {
        !self.processes.is_empty()
    }

    /// The next node that ends; never, when none runs.
    pub async fn ended(&mut self) -> Ended {
        let Some(ended) = self.ends.recv().await else {
            return std::future::pending().await;
        };
        self.processes.retain(|(name, _)| *name != ended.name);
        ended
    }

    /// Stops all: politely, then by force.
    pub async fn stop(&mut self) {
        self.signal(rustix::process::Signal::TERM);
        let all = async {
            while self.any() {
                self.ended().await;
            }
        };
        if tokio::time::timeout(STOP_WITHIN, all).await.is_err() {
            self.signal(rustix::process::Signal::KILL);
            while self.any() {
                self.ended().await;
            }
        }
    }

    fn signal(&self, signal: rustix::process::Signal) {
        for (_, id) in &self.processes {
            // It may have ended just now, and is not yet reaped: then this does nothing.
            let _ = rustix::process::kill_process(*id, signal);
        }
    }
}

fn spawn(
    folder: &Path,
    name: &str,
    format: LogFormat,
) -> anyhow::Result<(Child, rustix::process::Pid)> {
    let log = folder.join(format!("{name}.log"));
    let log = File::options()
        .create(true)
        .append(true)
        .open(&log)
        .with_context(|| format!("can't open {}", log.display()))?;
    let child = Command::new(std::env::current_exe().context("can't find this program's path")?)
        .args(["--log-format", format.as_str(), "run", "--config"])
        .arg(folder.join(format!("{name}.toml")))
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .process_group(0) // Ctrl-C is for quickstart, which then stops the nodes in order.
        .spawn()?;
    let id = child
        .id()
        .and_then(|id| rustix::process::Pid::from_raw(i32::try_from(id).ok()?))
        .context("it has no process id")?;
    let pid = folder.join(format!("{name}.pid"));
    fs::write(&pid, format!("{}\n", id.as_raw_nonzero()))
        .with_context(|| format!("can't write {}", pid.display()))?;
    Ok((child, id))
}

async fn watch(name: String, mut child: Child, end: mpsc::Sender<Ended>) {
    let how = match child.wait().await {
        Ok(status) => words(status),
        Err(error) => error.to_string(),
    };
    // Nobody listens any more when quickstart itself ends.
    let _ = end.send(Ended { name, how }).await;
}

fn words(status: ExitStatus) -> String {
    use std::os::unix::process::ExitStatusExt;
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(signal)) => format!("killed by signal {signal}"),
        (None, None) => status.to_string(),
    }
}

/// One line about a node that has ended, with the last line of its log.
pub fn ended_text(folder: &Path, ended: &Ended) -> String {
    let log = folder.join(format!("{}.log", ended.name));
    let last = match last_line(&log) {
        Some(line) => format!("; last log line: {line}"),
        // What it said went nowhere, as on a full disk; some of that may be free again since it ended.
        None => match free_mib(folder) {
            Some(free) if free < ENOUGH_MIB => format!(
                "; it logged nothing, and its disk has {free} MiB of free space: make room under {}",
                folder.display()
            ),
            _ => String::new(),
        },
    };
    format!(
        "node {} has ended ({}){last}; its log is {}",
        ended.name,
        ended.how,
        log.display()
    )
}

/// Free space on the disk that holds the folder.
fn free_mib(folder: &Path) -> Option<u64> {
    let disk = rustix::fs::statvfs(folder).ok()?;
    Some(disk.f_bavail.saturating_mul(disk.f_frsize) >> 20)
}

fn last_line(path: &Path) -> Option<String> {
    let mut file = File::open(path).ok()?;
    let length = file.metadata().ok()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))
        .ok()?;
    let mut bytes = Vec::new();
    file.take(TAIL_BYTES).read_to_end(&mut bytes).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    text.lines()
        .rev()
        .find(|line| !line.trim().is_empty())
        .map(str::to_owned)
}
