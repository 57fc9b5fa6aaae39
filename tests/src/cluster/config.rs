//! The nodes' configuration files and certificates.

use crate::binaries;
use crate::cluster::Node;
use isthmus_engine::NodeId;
use isthmus_transport::{Authority, CertificateFiles, NODE_LIFETIME};
use std::fmt::Write as _;
use std::fs;
use std::io::{self, Write as _};
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::process::Command;

/// The cluster's id.
pub const CLUSTER_ID: u64 = 0x7e57_0000_0000_0001;
const PEER_PORT: u16 = 9540;
const API_PORT: u16 = 9440;
const HTTPS_PORT: u16 = 9443;
const NBD_PORT: u16 = 10809;

/// Where a node listens.
#[derive(Clone, Copy, Debug)]
pub struct Addresses {
    peer: IpAddr,
    local: IpAddr,
}

impl Addresses {
    /// A node that other nodes reach at `peer`, and its clients at `local`.
    #[must_use]
    pub const fn new(peer: IpAddr, local: IpAddr) -> Addresses {
        Addresses { peer, local }
    }

    /// Its NBD server's.
    #[must_use]
    pub fn nbd(&self) -> SocketAddr {
        SocketAddr::new(self.local, NBD_PORT)
    }

    /// Its admin API's.
    #[must_use]
    pub fn api(&self) -> SocketAddr {
        SocketAddr::new(self.local, API_PORT)
    }

    /// Its admin API's over HTTPS, if it serves that.
    #[must_use]
    pub fn https(&self) -> SocketAddr {
        SocketAddr::new(self.peer, HTTPS_PORT)
    }

    /// Where other nodes reach it.
    #[must_use]
    pub fn peer(&self) -> SocketAddr {
        SocketAddr::new(self.peer, PEER_PORT)
    }
}

/// How long things may take, in ms.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// A grant's length.
    pub lease_ms: u64,
    /// A replica's silence or stall; none for the product's own.
    pub replica_timeout_ms: Option<u64>,
    /// kvdb's heartbeat.
    pub heartbeat_ms: u64,
    /// kvdb's silence before an election.
    pub election_timeout_ms: u64,
}

impl Timing {
    /// Shorter than the product's own, so that many failovers fit into a test; long enough for a busy machine.
    pub const QUICK: Timing = Timing {
        lease_ms: 1500,
        replica_timeout_ms: Some(1000),
        heartbeat_ms: 100,
        election_timeout_ms: 500,
    };
    /// The product's own.
    pub const USUAL: Timing = Timing {
        lease_ms: 3000,
        replica_timeout_ms: None,
        heartbeat_ms: 100,
        election_timeout_ms: 500,
    };
}

/// Writes `tls/` and a configuration file for each node, with the smallest journal if that is asked for, and `more` at its end.
///
/// # Errors
/// The folder can't be written.
pub fn write(
    folder: &Path,
    cluster_id: u64,
    addresses: &[Addresses; 3],
    timing: &Timing,
    small_journal: bool,
    more: &str,
    workers: &[Worker],
) -> io::Result<()> {
    let journal = match small_journal {
        true => "[journal]\nsegment_mib = 8\nsegments = 4\n",
        false => "",
    };
    let tls = folder.join("tls");
    let authority = match tls.exists() {
        true => Authority::load(&tls, cluster_id)?,
        false => Authority::create(&tls, cluster_id)?,
    };
    for node in Node::ALL {
        authority.issue(&tls, node.name(), NodeId(node.index() as u32 + 1))?;
        let mut text = text(node, cluster_id, addresses, timing);
        text.push_str(journal);
        text.push_str(more);
        members(&mut text, workers);
        fs::write(folder.join(format!("{}.toml", node.name())), text)?;
    }
    for worker in workers {
        authority.issue(&tls, &worker.name, NodeId(worker.id))?;
        let own = &worker.addresses;
        let mut text = with_nbd(&head(&worker.name, cluster_id, false, own, timing), own);
        text.push_str(&cluster(addresses));
        text.push_str(journal);
        text.push_str(more);
        members(&mut text, workers);
        fs::write(folder.join(format!("{}.toml", worker.name)), text)?;
    }
    Ok(())
}

/// Gives a node that was not started yet an HTTPS listener, and a certificate for it.
///
/// # Errors
/// The folder can't be written.
pub fn serve_https(folder: &Path, cluster_id: u64, node: Node, own: &Addresses) -> io::Result<()> {
    let file = folder.join(format!("{}.toml", node.name()));
    let listen = format!("[listen]\nhttps = \"{}\"", own.https());
    fs::write(
        &file,
        fs::read_to_string(&file)?.replace("[listen]", &listen),
    )?;
    let tls = folder.join("tls");
    let files = CertificateFiles::in_folder(&tls, node.name());
    fs::remove_file(files.certificate)?;
    fs::remove_file(files.key)?;
    let (id, hosts) = (NodeId(node.index() as u32 + 1), [own.peer.to_string()]);
    let authority = Authority::load(&tls, cluster_id)?;
    authority
        .issue_for(&tls, node.name(), id, &hosts, NODE_LIFETIME)
        .map(drop)
}

/// A node that is no part of the first three: diskless, or with a store.
#[derive(Clone, Debug)]
pub struct Worker {
    /// Its name: `worker-1` and up, `store-1` and up with a store.
    pub name: String,
    /// Its number.
    pub id: u32,
    site: Node,
    has_store: bool,
    /// Where it is.
    pub addresses: Addresses,
}

impl Worker {
    /// The one of this index, at the site of `site`.
    #[must_use]
    pub fn new(index: usize, (site, has_store): (Node, bool), addresses: Addresses) -> Worker {
        let kind = match (site, has_store) {
            (Node::W1, _) => "witness",
            (_, true) => "store",
            (_, false) => "worker",
        };
        Worker {
            name: format!("{kind}-{}", index + 1),
            id: index as u32 + 11,
            site,
            has_store,
            addresses,
        }
    }

    /// One with a name and a number of its own.
    #[must_use]
    pub fn made(name: &str, id: u32, site: Node, addresses: Addresses) -> Worker {
        Worker {
            name: name.to_owned(),
            id,
            site,
            has_store: true,
            addresses,
        }
    }
}

fn members(text: &mut String, workers: &[Worker]) {
    for worker in workers {
        let Worker {
            name,
            id,
            site,
            has_store,
            addresses,
        } = worker;
        let role = if *has_store {
            ""
        } else {
            "role = \"diskless\"\n"
        };
        // Writing to a String can't fail.
        let _ = write!(
            text,
            "[[member]]\nid = {id}\nname = \"{name}\"\ndomain = \"{}\"\n{role}\
             peer_address = \"{}\"\napi_address = \"{}\"\nnbd_address = \"{}\"\n",
            site.domain(),
            addresses.peer(),
            addresses.api(),
            addresses.nbd(),
        );
    }
}

/// Makes the configuration file and the certificate of a node that comes later, as an operator does: like those of `like`.
///
/// # Panics
/// When `isthmusd config new-node` fails.
pub fn make(folder: &Path, like: Node, worker: &Worker) {
    let own = &worker.addresses;
    let output = Command::new(binaries::isthmusd())
        .args(["config", "new-node", "--like"])
        .arg(folder.join(format!("{}.toml", like.name())))
        .args(["--name", &worker.name, "--id", &worker.id.to_string()])
        .args(["--domain", worker.site.domain()])
        .args(["--peer", &own.peer().to_string()])
        .args(["--api", &own.api().to_string()])
        .output()
        .expect("isthmusd was built and can be run");
    assert!(output.status.success(), "{output:?}");
}

/// Runs `config add-disk`, and copies the new node's file next to the others. Returns its name.
pub fn add_disk(folder: &Path, first: Node, disk: &str) -> io::Result<String> {
    fs::create_dir(folder.join(disk))?;
    let output = Command::new(binaries::isthmusd())
        .current_dir(folder)
        .args(["config", "add-disk", disk, "--shared-disk", "--like"])
        .arg(format!("{}.toml", first.name()))
        .output()?;
    assert!(output.status.success(), "{output:?}");
    let name = format!("{}-{disk}", first.name());
    let text = fs::read_to_string(folder.join(format!("disks/{name}/isthmusd.toml")))?;
    fs::write(
        folder.join(format!("{name}.toml")),
        text.replace("\"tls/", &format!("\"disks/{name}/tls/")),
    )?;
    Ok(name)
}

/// Adds tables to a node's configuration file.
///
/// # Errors
/// The file can't be written.
pub fn add(folder: &Path, node: Node, tables: &str) -> io::Result<()> {
    let file = folder.join(format!("{}.toml", node.name()));
    let mut file = fs::File::options().append(true).open(file)?;
    file.write_all(tables.as_bytes())
}

fn text(node: Node, cluster_id: u64, addresses: &[Addresses; 3], timing: &Timing) -> String {
    let own = &addresses[node.index()];
    let mut text = head(node.name(), cluster_id, node == Node::A1, own, timing);
    if node != Node::W1 {
        text = with_nbd(&text, own);
    }
    text.push_str(&cluster(addresses));
    text
}

/// What a node says of itself, without an NBD server.
fn head(name: &str, cluster_id: u64, bootstrap: bool, own: &Addresses, timing: &Timing) -> String {
    format!(
        "node = \"{name}\"\ndata_dir = \"{name}\"\nbootstrap = {bootstrap}\n\
         [cluster]\nname = \"test\"\nid = \"{cluster_id:016x}\"\n\
         [listen]\npeer = \"{}\"\napi = \"{}\"\n\
         [tls]\nauthority = \"tls/ca.pem\"\ncertificate = \"tls/{name}.pem\"\nkey = \"tls/{name}-key.pem\"\n\
         [timing]\nlease_ms = {}\n{}heartbeat_ms = {}\nelection_timeout_ms = {}\n",
        own.peer(),
        own.api(),
        timing.lease_ms,
        timing
            .replica_timeout_ms
            .map_or_else(String::new, |it| format!("replica_timeout_ms = {it}\n")),
        timing.heartbeat_ms,
        timing.election_timeout_ms,
    )
}

/// The same with one.
fn with_nbd(head: &str, own: &Addresses) -> String {
    head.replace("[tls]", &format!("nbd = \"{}\"\n[tls]", own.nbd()))
}

/// Domains and members.
fn cluster(addresses: &[Addresses; 3]) -> String {
    let mut text = String::new();
    for (id, node) in (1..).zip(Node::ALL) {
        let role = if node == Node::W1 { "witness" } else { "data" };
        // Writing to a String can't fail.
        let _ = write!(
            text,
            "[[domain]]\nid = {id}\nname = \"{}\"\nrole = \"{role}\"\n",
            node.domain()
        );
    }
    for (id, node) in (1..).zip(Node::ALL) {
        let addresses = &addresses[node.index()];
        let nbd = match node {
            Node::A1 | Node::B1 => format!("nbd_address = \"{}\"\n", addresses.nbd()),
            Node::W1 => String::new(),
        };
        let _ = write!(
            text,
            "[[member]]\nid = {id}\nname = \"{}\"\ndomain = \"{}\"\npeer_address = \"{}\"\napi_address = \"{}\"\n{nbd}",
            node.name(),
            node.domain(),
            addresses.peer(),
            addresses.api(),
        );
    }
    text
}
