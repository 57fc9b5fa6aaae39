//! The peer for snapshots: `qemu-storage-daemon` with one qcow2 image. Each write is durable when it is answered, on that one copy.

use crate::process::{Killed, spawn};
use crate::snapshots::Subject;
use anyhow::{Context, bail, ensure};
use serde_json::{Value, json};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;
use tests::nbd::endpoint::Endpoint;
use tests::{patience, scratch, tool};

const ANSWER_WITHIN: Duration = Duration::from_secs(120);

/// Where its snapshots are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Snapshots {
    /// In the image.
    Internal,
    /// Each is a file, and the backing file of the next.
    External,
}

/// The daemon and its files.
pub struct Qcow2 {
    _process: Killed,
    monitor: BufReader<UnixStream>,
    snapshots: Snapshots,
    /// None where it listens on a Unix socket.
    address: Option<SocketAddr>,
    folder: TempDir,
}

impl Qcow2 {
    /// An empty image. Over TCP the daemon never sets `TCP_NODELAY`, so that is fair only with one request at a time.
    ///
    /// # Errors
    /// The daemon can't be run.
    pub fn start(snapshots: Snapshots, bytes: u64, over_tcp: bool) -> anyhow::Result<Qcow2> {
        let folder = tempfile::tempdir()?;
        let at = folder.path().display();
        let image = format!("{at}/0.qcow2");
        tool::run(
            "qemu-img",
            &["create", "-f", "qcow2", &image, &bytes.to_string()],
        );
        let free = || TcpListener::bind("127.0.0.1:0")?.local_addr();
        let address = over_tcp.then(free).transpose()?;
        let server = match address {
            Some(it) => format!(
                "addr.type=inet,addr.host={},addr.port={}",
                it.ip(),
                it.port()
            ),
            None => format!("addr.type=unix,addr.path={at}/nbd"),
        };
        let mut command = Command::new("qemu-storage-daemon");
        command
            .arg("--blockdev")
            .arg(format!("driver=qcow2,node-name=n0,cache.direct=on,discard=unmap,file.driver=file,file.filename={image}"))
            .args(["--nbd-server", &server, "--export"])
            .arg("type=nbd,id=export,node-name=n0,name=demo,writable=on,writethrough=on")
            .arg("--chardev")
            .arg(format!("socket,id=monitor,path={at}/monitor,server=on,wait=off"))
            .args(["--monitor", "chardev=monitor"])
            .stdout(Stdio::null());
        let socket = folder.path().join("monitor");
        let process = spawn(&mut command, || UnixStream::connect(&socket).is_ok())?;
        let monitor = UnixStream::connect(&socket)?;
        monitor.set_read_timeout(Some(ANSWER_WITHIN))?;
        let mut peer = Qcow2 {
            _process: process,
            monitor: BufReader::new(monitor),
            snapshots,
            address,
            folder,
        };
        peer.ask("qmp_capabilities", &json!({}))?;
        Ok(peer)
    }

    fn file(&self, number: u32) -> PathBuf {
        self.folder.path().join(format!("{number}.qcow2"))
    }

    /// Events before the answer are passed over.
    fn ask(&mut self, command: &str, arguments: &Value) -> anyhow::Result<Value> {
        let question = json!({ "execute": command, "arguments": arguments }).to_string();
        self.monitor.get_mut().write_all(question.as_bytes())?;
        for line in (&mut self.monitor).lines() {
            let mut said: Value = serde_json::from_str(&line?)?;
            ensure!(said.get("error").is_none(), "{command}: {said}");
            if let Some(answer) = said.get_mut("return") {
                return Ok(answer.take());
            }
        }
        bail!("the daemon has ended")
    }

    fn until_jobs(&mut self, are_so: impl Fn(&Value) -> bool) -> anyhow::Result<()> {
        let look = || match self.ask("query-jobs", &json!({})) {
            Ok(jobs) => are_so(&jobs).then_some(Ok(())),
            Err(error) => Some(Err(error)),
        };
        patience::within(ANSWER_WITHIN, look).context("the commit does not end")?
    }
}

impl Subject for Qcow2 {
    fn export(&self) -> (Endpoint, String) {
        let endpoint = Endpoint {
            namespace: None,
            address: self.address.expect("it was started for TCP"),
        };
        (endpoint, "demo".to_owned())
    }

    fn uri(&self) -> String {
        match self.address {
            Some(address) => format!("nbd://{address}/demo"),
            None => format!(
                "nbd+unix:///demo?socket={}/nbd",
                self.folder.path().display()
            ),
        }
    }

    fn take(&mut self, number: u32) -> anyhow::Result<()> {
        let (command, arguments) = match self.snapshots {
            Snapshots::Internal => (
                "blockdev-snapshot-internal-sync",
                json!({ "device": "n0", "name": format!("s{number}") }),
            ),
            Snapshots::External => (
                "blockdev-snapshot-sync",
                json!({
                    "node-name": format!("n{}", number - 1), "snapshot-node-name": format!("n{number}"),
                    "snapshot-file": self.file(number), "format": "qcow2",
                }),
            ),
        };
        self.ask(command, &arguments).map(drop)
    }

    fn delete(&mut self) -> anyhow::Result<()> {
        if self.snapshots == Snapshots::Internal {
            let arguments = json!({ "device": "n0", "name": "s1" });
            return (self.ask("blockdev-snapshot-delete-internal-sync", &arguments)).map(drop);
        }
        self.ask("block-commit", &json!({ "job-id": "job", "device": "n1" }))?;
        self.until_jobs(|jobs| jobs[0]["status"] == "ready")?;
        self.ask("job-complete", &json!({ "id": "job" }))?;
        self.until_jobs(|jobs| jobs[0].is_null())?;
        Ok(fs::remove_file(self.file(1))?)
    }

    fn allocated_bytes(&self) -> u64 {
        scratch::allocated_bytes(self.folder.path())
    }
}
