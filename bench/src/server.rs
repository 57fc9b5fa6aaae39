//! The servers that are compared, each a few processes whose CPU time is counted.

use crate::ceph;
use crate::process::{Killed, READY_WITHIN, spawn};
use anyhow::Context;
use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use tests::cluster::{Cluster, Node};
use tests::fio::RBD;
use tests::verify;

/// The first of three that a rival takes; each rival has its own.
const PORTS_FROM: u16 = 20_820;

/// Whom Isthmus is compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rival {
    /// qemu's quorum driver over two `nbdkit` servers that make each write durable: durable at both.
    QuorumDurable,
    /// Ceph's block device with two OSDs: durable at both.
    Ceph,
}

impl Rival {
    /// All of them.
    pub const ALL: [Rival; 2] = [Rival::QuorumDurable, Rival::Ceph];

    /// For people, and on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Rival::QuorumDurable => "quorum-ds",
            Rival::Ceph => "ceph",
        }
    }

    /// The programs that it is made of.
    #[must_use]
    pub fn programs(self) -> &'static [&'static str] {
        match self {
            Rival::QuorumDurable => &["nbdkit", "qemu-storage-daemon"],
            Rival::Ceph => &["ceph-mon", "ceph-mgr", "ceph-osd", "ceph", "rbd"],
        }
    }
}

/// A server of one volume.
pub enum Server {
    /// Ours: three nodes.
    Isthmus(Box<Cluster>, String),
    /// Another volume of that cluster, with the ids of its processes.
    Beside(Vec<u32>, String),
    /// Another one, in so many processes.
    Rival(Vec<Killed>, String),
}

impl Server {
    /// A cluster of ours with that volume, opened at `a1`.
    #[must_use]
    pub fn isthmus(cluster: Cluster, volume: &str) -> Server {
        verify::open(&cluster.nbd(Node::A1), volume, READY_WITHIN).close();
        let uri = cluster.nbd(Node::A1).uri(volume);
        Server::Isthmus(Box::new(cluster), uri)
    }

    /// Another volume of a cluster of ours, opened at `a1`.
    #[must_use]
    pub fn beside(cluster: &Cluster, volume: &str) -> Server {
        verify::open(&cluster.nbd(Node::A1), volume, READY_WITHIN).close();
        let ids = Node::ALL.map(|node| cluster.process_id(node)).to_vec();
        Server::Beside(ids, cluster.nbd(Node::A1).uri(volume))
    }

    /// Another one, with its files in `folder`.
    ///
    /// # Errors
    /// The programs can't be run or do not come up.
    pub fn rival(rival: Rival, folder: &Path, bytes: u64) -> anyhow::Result<Server> {
        let before = Rival::ALL.into_iter().take_while(|other| *other != rival);
        let base = PORTS_FROM + 10 * before.count() as u16;
        let [first, second, front] = [base, base + 1, base + 2];
        let image = |name: &str| -> anyhow::Result<PathBuf> {
            let image = folder.join(name);
            fs::File::create(&image)?.set_len(bytes)?;
            Ok(image)
        };
        let (processes, uri) = match rival {
            Rival::QuorumDurable => {
                let processes = vec![
                    nbdkit(&image("first")?, first)?,
                    nbdkit(&image("second")?, second)?,
                    quorum([first, second], front)?,
                ];
                (processes, format!("nbd://127.0.0.1:{front}/demo"))
            }
            Rival::Ceph => {
                let (processes, configuration) = ceph::start(folder, first, bytes)?;
                (processes, format!("{RBD}{}", configuration.display()))
            }
        };
        Ok(Server::Rival(processes, uri))
    }

    /// Where the volume is served.
    #[must_use]
    pub fn uri(&self) -> &str {
        match self {
            Server::Isthmus(_, uri) | Server::Beside(_, uri) | Server::Rival(_, uri) => uri,
        }
    }

    /// CPU time that its processes have used, in microseconds, to about 10 ms.
    ///
    /// # Errors
    /// One of them is gone.
    pub fn processor_us(&self) -> anyhow::Result<f64> {
        self.processes().into_iter().map(used_us).sum()
    }

    /// Their ids.
    #[must_use]
    pub fn processes(&self) -> Vec<u32> {
        match self {
            Server::Isthmus(cluster, _) => Node::ALL.map(|node| cluster.process_id(node)).to_vec(),
            Server::Beside(ids, _) => ids.clone(),
            Server::Rival(processes, _) => processes.iter().map(|process| process.0.id()).collect(),
        }
    }
}

fn nbdkit(image: &Path, port: u16) -> anyhow::Result<Killed> {
    let mut command = Command::new("nbdkit");
    command.args(["-f", "-i", "127.0.0.1", "-p", &port.to_string()]);
    command.args(["--filter=fua", "file"]);
    command.arg(image).arg("fuamode=force");
    spawn(&mut command, || listens(port))
}

fn quorum(sites: [u16; 2], front: u16) -> anyhow::Result<Killed> {
    let mut command = Command::new("qemu-storage-daemon");
    for (name, port) in ["first", "second"].into_iter().zip(sites) {
        command.arg("--blockdev").arg(format!(
            "driver=nbd,node-name={name},server.type=inet,server.host=127.0.0.1,server.port={port}"
        ));
    }
    command.args(["--blockdev", "driver=quorum,node-name=both,vote-threshold=2,read-pattern=fifo,children.0=first,children.1=second"]);
    command.arg("--nbd-server").arg(format!(
        "addr.type=inet,addr.host=127.0.0.1,addr.port={front}"
    ));
    command.args([
        "--export",
        "type=nbd,id=export,node-name=both,name=demo,writable=on",
    ]);
    spawn(&mut command, || listens(front))
}

fn listens(port: u16) -> bool {
    TcpStream::connect(("127.0.0.1", port)).is_ok()
}

/// User and system time, from `/proc/ID/stat`.
///
/// # Errors
/// The process is gone.
pub fn used_us(process: u32) -> anyhow::Result<f64> {
    let text = fs::read_to_string(format!("/proc/{process}/stat"))
        .context("a server's process is gone")?;
    let (_, rest) = text.rsplit_once(')').context("/proc has another format")?;
    let words: Vec<&str> = rest.split_whitespace().collect();
    let ticks = |index: usize| {
        words
            .get(index)
            .and_then(|word| word.parse::<f64>().ok())
            .context("/proc has another format")
    };
    let second = rustix::param::clock_ticks_per_second() as f64;
    Ok((ticks(11)? + ticks(12)?) / second * 1e6)
}
