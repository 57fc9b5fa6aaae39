//! A cluster of three node processes: `a1` in `site-a`, `b1` in `site-b`, `w1` in `witness`.
//!
//! Only a few run on a machine at a time ([`crate::turn`]). When a test fails,
//! the ends of the nodes' logs are printed and the folder is kept.

pub mod config;
pub mod node;
pub mod process;

use crate::link::Condition;
use crate::link::namespace::Namespace;
use crate::link::switch::Switch;
use crate::lossy::{LossyDisk, Lost};
use crate::nbd::endpoint::Endpoint;
use crate::patience;
use crate::random;
use crate::scratch;
use crate::turn::{self, Turn};
use config::{Addresses, Timing, Worker};
use isthmus_api::NodeList;
pub use node::Node;
use process::Process;
pub use process::Signal;
use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;

/// How long a cluster may take until it serves.
const READY_WITHIN: Duration = Duration::from_secs(30);
/// Lines of each log that a failed test prints.
const LOG_LINES: usize = 40;

/// What kind of cluster a test needs.
#[derive(Clone, Debug)]
pub struct Options {
    /// A volume to create: its name, its size, and more of `create volume`'s arguments.
    pub volumes: Vec<Vec<String>>,
    /// Whether each node has a network namespace, so that links can be cut.
    pub namespaces: bool,
    /// How long things may take.
    pub timing: Timing,
    /// Whether the nodes' wall clocks can be set.
    pub wall_clocks: bool,
    /// Bytes of each node's disk, when it is one that loses what was not synced.
    pub lossy_disks: Option<u64>,
    /// More of the configuration, as the file has it.
    pub more: String,
    /// More nodes, each at the site of this node, with a store or without. Not in namespaces.
    pub workers: Vec<(Node, bool)>,
    /// What the nodes run at first, if not the program under test.
    pub program: Option<PathBuf>,
    /// A folder with the nodes' data directories, as an earlier cluster has left them, and perhaps its authority in `tls`.
    pub data: Option<PathBuf>,
    /// Whether it needs a real disk and journals of the default size, in the short form of the tests too.
    pub as_in_production: bool,
    /// Whether this process runs another cluster already, whose addresses it must leave alone. Without workers.
    pub is_second: bool,
    /// Whether its data nodes serve HTTPS.
    pub https: bool,
}

impl Options {
    /// A cluster on loopback with the volume `demo` of that many bytes and 512 B blocks.
    #[must_use]
    pub fn with_volume(bytes: u64) -> Options {
        Options {
            volumes: Vec::new(),
            namespaces: false,
            timing: Timing::QUICK,
            wall_clocks: false,
            lossy_disks: None,
            more: String::new(),
            workers: Vec::new(),
            program: None,
            data: None,
            as_in_production: false,
            is_second: false,
            https: false,
        }
        .and_volume("demo", bytes, &[])
    }

    /// A cluster that goes on with the data directories `a1`, `b1` and `w1` in this folder.
    #[must_use]
    pub fn with_data(folder: &Path) -> Options {
        Options {
            volumes: Vec::new(),
            data: Some(folder.to_owned()),
            as_in_production: true,
            ..Options::with_volume(0)
        }
    }

    /// The same with nodes that run this program at first.
    #[must_use]
    pub fn running(mut self, program: &Path) -> Options {
        self.program = Some(program.to_owned());
        self
    }

    /// The same on a real disk, with journals of the default size.
    #[must_use]
    pub fn as_in_production(mut self) -> Options {
        self.as_in_production = true;
        self
    }

    /// One volume more.
    #[must_use]
    pub fn and_volume(mut self, name: &str, bytes: u64, arguments: &[&str]) -> Options {
        let size = bytes.to_string();
        let all = [
            "create",
            "volume",
            name,
            "--size",
            &size,
            "--block-size",
            "512",
        ];
        self.volumes.push(
            all.iter()
                .chain(arguments)
                .map(|word| (*word).to_owned())
                .collect(),
        );
        self
    }

    /// The same with a namespace for each node.
    #[must_use]
    pub fn in_namespaces(mut self) -> Options {
        self.namespaces = true;
        self
    }

    /// The same with wall clocks that can be set, each for itself.
    #[must_use]
    pub fn with_wall_clocks(mut self) -> Options {
        self.wall_clocks = true;
        self
    }

    /// The same with this in each node's configuration.
    #[must_use]
    pub fn with_configuration(mut self, more: &str) -> Options {
        self.more.push_str(more);
        self
    }

    /// The same with a diskless node at the site of each of these; the cluster starts without waiting for them.
    #[must_use]
    pub fn with_workers(mut self, sites: &[Node]) -> Options {
        self.workers = sites.iter().map(|site| (*site, false)).collect();
        self
    }

    /// The same with one more node with a store at the site of each of these, formed with the cluster.
    #[must_use]
    pub fn with_stores(mut self, sites: &[Node]) -> Options {
        self.workers = sites.iter().map(|site| (*site, true)).collect();
        self
    }

    /// The same on disks of that many bytes that lose what was not synced when the power goes, with the smallest journal.
    #[must_use]
    pub fn on_lossy_disks(mut self, bytes: u64) -> Options {
        self.lossy_disks = Some(bytes);
        self
    }
}

/// A cluster, stopped and removed when dropped.
pub struct Cluster {
    // Dropped in this order: processes before the disks that they use and the namespaces that they are in.
    processes: [Option<Process>; 3],
    workers: Vec<(Worker, Option<Process>)>,
    disks: Vec<LossyDisk>,
    wall_clocks: bool,
    /// How often each machine was booted.
    boots: [u32; 3],
    network: Option<(Switch, Vec<Namespace>)>,
    addresses: [Addresses; 3],
    folder: Option<TempDir>,
    _turn: Option<Turn>,
}

impl Cluster {
    /// Starts a cluster and waits until its volumes are in sync.
    ///
    /// # Panics
    /// When it can't be started.
    #[must_use]
    pub fn start(options: &Options) -> Cluster {
        let mut cluster = Cluster::lay_out(options);
        for node in Node::ALL {
            cluster.start_node(node);
        }
        for worker in 0..cluster.workers.len() {
            let Worker { name, id, .. } = cluster.worker(worker);
            process::boot(cluster.folder(), name, *id, 1);
            cluster.start_worker(worker);
        }
        cluster.until_ready(options);
        cluster
    }

    /// Makes the files and machines of a cluster, none of whose nodes was started.
    ///
    /// # Panics
    /// When they can't be made.
    #[must_use]
    pub fn lay_out(options: &Options) -> Cluster {
        // Tests that hold one turn and wait for another could wait for each other.
        let turn = (!options.is_second).then(turn::take);
        let folder = scratch::folder(options.as_in_production);
        let network = options.namespaces.then(network);
        let addresses = Node::ALL.map(|node| match &network {
            Some(_) => Addresses::new(
                crate::link::address(node.index()),
                IpAddr::V4(Ipv4Addr::LOCALHOST),
            ),
            None => {
                let first = if options.is_second { 200 } else { 10 };
                let address = own_loopback(first + node.index() as u8);
                Addresses::new(address, address)
            }
        });
        let small_journal =
            options.lossy_disks.is_some() || scratch::is_light() && !options.as_in_production;
        let workers: Vec<Worker> = (0..options.workers.len())
            .map(|index| Worker::new(index, options.workers[index], worker_address(index)))
            .collect();
        let cluster_id = config::CLUSTER_ID + u64::from(options.is_second);
        let authority = options.data.as_ref().map(|data| data.join("tls"));
        if let Some(authority) = authority.filter(|it| it.exists()) {
            fs::rename(authority, folder.path().join("tls")).expect("it lies on the same disk");
        }
        config::write(
            folder.path(),
            cluster_id,
            &addresses,
            &options.timing,
            small_journal,
            &options.more,
            &workers,
        )
        .expect("configurations and certificates are written");
        for node in Node::DATA.into_iter().filter(|_| options.https) {
            config::serve_https(folder.path(), cluster_id, node, &addresses[node.index()])
                .expect("configurations and certificates are written");
        }
        let mount = |bytes| {
            Node::ALL.map(|node| {
                LossyDisk::mount(&folder.path().join(node.name()), bytes)
                    .expect("file systems can be mounted (as root)")
            })
        };
        let disks = options.lossy_disks.map(mount).into_iter().flatten();
        let mut cluster = Cluster {
            processes: [None, None, None],
            workers: workers.into_iter().map(|worker| (worker, None)).collect(),
            disks: disks.collect(),
            wall_clocks: options.wall_clocks,
            boots: [0; 3],
            network,
            addresses,
            folder: Some(folder),
            _turn: turn,
        };
        for node in Node::ALL {
            process::choose_program(cluster.folder(), node.name(), options.program.as_deref());
            if let Some(data) = &options.data {
                let (from, to) = (data.join(node.name()), cluster.folder().join(node.name()));
                fs::rename(from, to).expect("the data directories lie on the same disk");
            }
            if options.wall_clocks {
                cluster.set_wall_clock(node, 0);
            }
            cluster.boot(node);
        }
        cluster
    }

    /// Creates the volumes, and waits until they are in sync and all nodes vote.
    ///
    /// # Panics
    /// When that takes too long.
    pub fn until_ready(&self, options: &Options) {
        self.until_registered(&options.workers);
        for arguments in &options.volumes {
            let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
            self.until_created(&words, READY_WITHIN);
        }
        self.until_in_sync(READY_WITHIN);
        // Until then the loss of the first node would be the loss of kvdb's majority.
        patience::wait_until("all nodes vote", READY_WITHIN, || {
            let voters = self.status()?.kvdb.voters;
            (voters.len() == Node::ALL.len()).then_some(())
        });
        // Either site may be the survivor a moment later.
        for node in [Node::A1, Node::B1] {
            patience::wait_until("each site holds the catalog", READY_WITHIN, || {
                let status: isthmus_api::Status = self.get_at(node, &["status"])?;
                status.observed.confirmed.then_some(())
            });
        }
    }

    /// Waits for all nodes with a store if there are some among these: volumes are placed on the first ones that have registered, so that a
    /// late `b1` would hold nothing.
    fn until_registered(&self, workers: &[(Node, bool)]) {
        let with_store = workers.iter().zip(&self.workers);
        let mut missing: BTreeSet<&str> = with_store
            .filter(|((_, has_store), _)| *has_store)
            .map(|(_, (worker, _))| worker.name.as_str())
            .collect();
        if !missing.is_empty() {
            missing.extend([Node::A1, Node::B1].map(Node::name));
        }
        patience::wait_until(
            "the nodes with a store have registered",
            READY_WITHIN * (1 + workers.len() as u32 / 8),
            || {
                if !missing.is_empty() {
                    let nodes: NodeList = self.get(&["get", "nodes"])?;
                    for node in nodes.items.iter().filter(|node| node.incarnation.is_some()) {
                        missing.remove(node.name.as_str());
                    }
                }
                missing.is_empty().then_some(())
            },
        );
    }

    /// The cluster's folder: `a1.toml`, `a1/`, `a1.log` …
    ///
    /// # Panics
    /// Never: it is there as long as the cluster is.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.folder.as_ref().expect("the folder goes last").path()
    }

    /// Starts a node that does not run.
    ///
    /// # Panics
    /// When it runs.
    pub fn start_node(&mut self, node: Node) {
        self.start_node_with(node, &[]);
    }

    /// The same with more arguments.
    ///
    /// # Panics
    /// When it runs.
    pub fn start_node_with(&mut self, node: Node, arguments: &[&str]) {
        assert!(
            self.processes[node.index()].is_none(),
            "{node:?} runs already"
        );
        let clock = self.wall_clocks.then(|| self.folder().join(clock(node)));
        let started = Process::start(
            self.folder(),
            node.name(),
            self.namespace(node),
            clock.as_deref(),
            arguments,
        );
        self.processes[node.index()] = Some(started);
    }

    /// From its next start on a node runs this program; without one, that under test.
    pub fn choose_program(&self, node: Node, program: Option<&Path>) {
        process::choose_program(self.folder(), node.name(), program);
    }

    /// One more node that votes, and holds replicas if `site` does, where that one stands: as the runbook says it, nobody else is told of it
    /// or restarted. Its index.
    ///
    /// # Panics
    /// When its configuration can't be made.
    pub fn add_store(&mut self, site: Node) -> usize {
        let worker = Worker::new(self.workers.len(), (site, true), self.next_addresses());
        config::make(self.folder(), Node::B1, &worker);
        self.start_made(&worker.name, worker.id, site)
    }

    /// Adds a node to this one's machine with `isthmusd config add-disk`, and waits until it has joined. Returns its index.
    ///
    /// # Panics
    /// If that fails.
    pub fn add_disk(&mut self, first: Node, disk: &str) -> usize {
        let name = config::add_disk(self.folder(), first, disk).expect("the folder is writable");
        let index = self.start_made(&name, 0, first);
        crate::patience::wait_until("the disk has joined", Duration::from_secs(30), || {
            let nodes: isthmus_api::NodeList = self.get(&["get", "nodes", &name])?;
            let node = nodes.items.into_iter().next()?;
            node.store_bytes_free.and(node.incarnation)
        });
        index
    }

    /// Where one more node could be.
    #[must_use]
    pub fn next_addresses(&self) -> Addresses {
        worker_address(self.workers.len())
    }

    /// Starts a node whose configuration file was made by hand, for [`Cluster::next_addresses`]. Its index.
    pub fn start_made(&mut self, name: &str, id: u32, site: Node) -> usize {
        let index = self.workers.len();
        let worker = Worker::made(name, id, site, self.next_addresses());
        self.workers.push((worker, None));
        process::boot(self.folder(), name, id, 1);
        self.start_worker(index);
        index
    }

    /// Starts a diskless node, or one more with a store, that does not run.
    ///
    /// # Panics
    /// When there is none of that index, or it runs.
    pub fn start_worker(&mut self, index: usize) {
        let folder = self.folder().to_owned();
        let (worker, process) = &mut self.workers[index];
        assert!(process.is_none(), "{worker:?} runs already");
        *process = Some(Process::start(&folder, &worker.name, None, None, &[]));
    }

    /// `kill -9` for a diskless node, and waits until the process is gone.
    ///
    /// # Panics
    /// When it does not run.
    pub fn kill_worker(&mut self, index: usize) {
        let mut process = self.workers[index]
            .1
            .take()
            .expect("only what runs can be killed");
        process.signal(Signal::KILL);
        process.wait(Duration::from_secs(10));
    }

    /// A diskless node.
    ///
    /// # Panics
    /// When there is none of that index.
    #[must_use]
    pub fn worker(&self, index: usize) -> &Worker {
        &self.workers[index].0
    }

    /// A diskless node's NBD server.
    ///
    /// # Panics
    /// When there is none of that index.
    #[must_use]
    pub fn worker_nbd(&self, index: usize) -> Endpoint {
        Endpoint {
            namespace: None,
            address: self.worker(index).addresses.nbd(),
        }
    }

    /// `kill -9`, and waits until the process is gone.
    ///
    /// # Panics
    /// When the node does not run.
    pub fn kill(&mut self, node: Node) {
        let mut process = self.processes[node.index()]
            .take()
            .expect("only what runs can be killed");
        process.signal(Signal::KILL);
        process.wait(Duration::from_secs(10));
    }

    /// `kill -9` for several nodes, all before the first is waited for.
    ///
    /// # Panics
    /// When one does not run.
    pub fn kill_at_once(&mut self, nodes: &[Node]) {
        for node in nodes {
            self.signal(*node, Signal::KILL);
        }
        for node in nodes {
            self.kill(*node);
        }
    }

    /// Cuts the power of several nodes at the same moment: what was not synced on their disks is there afterwards or not, as the
    /// seed says. What was lost altogether.
    ///
    /// # Panics
    /// When one does not run, or not on a lossy disk.
    pub fn cut_power(&mut self, nodes: &[Node], seed: u64) -> Lost {
        for node in nodes {
            self.disk(*node).power_off();
        }
        for node in nodes {
            self.signal(*node, Signal::KILL);
        }
        // They are as good as dead: none of their threads comes back from the kernel. Those that wait for the disk there must.
        for node in nodes {
            self.disk(*node).let_go();
        }
        let mut lost = Lost::default();
        for node in nodes {
            self.kill(*node);
            let seed = random::mix(seed ^ node.index() as u64);
            lost.add(&self.disk(*node).power_on(seed));
            self.boot(*node);
        }
        lost
    }

    /// The node's machine runs another kernel from now on.
    fn boot(&mut self, node: Node) {
        self.boots[node.index()] += 1;
        let machine = node.index() as u32;
        process::boot(
            self.folder(),
            node.name(),
            machine,
            self.boots[node.index()],
        );
    }

    /// Sets a node's wall clock: so many seconds ahead of the machine's, or behind it.
    ///
    /// # Panics
    /// When the cluster's folder can't be written.
    pub fn set_wall_clock(&self, node: Node, seconds_ahead: i64) {
        let (path, new) = (clock(node), format!("{}.new", clock(node)));
        // As a whole: the node may read it at any time.
        fs::write(self.folder().join(&new), format!("{seconds_ahead:+}\n"))
            .and_then(|()| fs::rename(self.folder().join(new), self.folder().join(path)))
            .expect("the cluster's folder can be written");
    }

    /// The node's disk.
    ///
    /// # Panics
    /// When it is not a lossy one.
    #[must_use]
    pub fn disk(&self, node: Node) -> &LossyDisk {
        self.disks
            .get(node.index())
            .expect("the nodes are on lossy disks")
    }

    /// Sends a signal to a node that runs.
    ///
    /// # Panics
    /// When it does not run.
    pub fn signal(&self, node: Node, signal: Signal) {
        self.processes[node.index()]
            .as_ref()
            .expect("only what runs takes signals")
            .signal(signal);
    }

    /// Stops a node politely; its exit code, if it ended by itself.
    ///
    /// # Panics
    /// When it does not run, or does not stop within ten seconds.
    pub fn stop_node(&mut self, node: Node) -> Option<i32> {
        let mut process = self.processes[node.index()]
            .take()
            .expect("only what runs can be stopped");
        process.signal(Signal::TERM);
        process.wait(Duration::from_secs(10))
    }

    /// Waits for a node to end by itself; its exit code, if no signal ended it.
    ///
    /// # Panics
    /// When it does not run, or goes on for longer than `limit`.
    pub fn ended_by_itself(&mut self, node: Node, limit: Duration) -> Option<i32> {
        let mut process = self.processes[node.index()]
            .take()
            .expect("only what runs can end");
        process.wait(limit)
    }

    /// Whether a node's process was started and not ended by the test.
    #[must_use]
    pub fn runs(&self, node: Node) -> bool {
        self.processes[node.index()].is_some()
    }

    /// Changes the links between two nodes, both ways.
    ///
    /// # Panics
    /// When the nodes are not in namespaces.
    pub fn set_link(&self, one: Node, other: Node, condition: Condition) {
        self.switch().set(one.index(), other.index(), condition);
    }

    /// The links between the nodes.
    ///
    /// # Panics
    /// When the nodes are not in namespaces.
    #[must_use]
    pub fn switch(&self) -> &Switch {
        &self
            .network
            .as_ref()
            .expect("links need nodes in namespaces")
            .0
    }

    /// The node's network namespace.
    #[must_use]
    pub fn namespace(&self, node: Node) -> Option<&str> {
        self.network
            .as_ref()
            .map(|(_, namespaces)| namespaces[node.index()].name())
    }

    /// Where a node is.
    #[must_use]
    pub fn addresses(&self, node: Node) -> &Addresses {
        &self.addresses[node.index()]
    }

    /// The node's NBD server.
    #[must_use]
    pub fn nbd(&self, node: Node) -> Endpoint {
        Endpoint {
            namespace: self.namespace(node).map(str::to_owned),
            address: self.addresses(node).nbd(),
        }
    }

    /// Waits until every volume is in sync everywhere and all nodes answer.
    ///
    /// # Panics
    /// When that takes longer than `limit`.
    #[track_caller]
    pub fn until_in_sync(&self, limit: Duration) {
        // Beside a client that never pauses, a resync on lossy disks gets under 1 MB/s on a busy machine.
        let limit = limit * if self.disks.is_empty() { 1 } else { 4 };
        let mut last = None;
        let done = patience::within(limit, || {
            last = self.status();
            let status = last.as_ref()?;
            (status.volumes_in_sync == status.volumes && status.nodes_silent.is_empty())
                .then_some(())
        });
        assert!(done.is_some(), "not in sync within {limit:?}: {last:#?}");
    }

    /// The process id of a node that runs.
    ///
    /// # Panics
    /// When it does not run.
    #[must_use]
    pub fn process_id(&self, node: Node) -> u32 {
        self.processes[node.index()]
            .as_ref()
            .expect("only what runs has a process")
            .id()
    }

    /// The names and process ids of all nodes that run.
    #[must_use]
    pub fn process_ids(&self) -> Vec<(&str, u32)> {
        let workers = self
            .workers
            .iter()
            .map(|(worker, it)| (worker.name.as_str(), it));
        let all = Node::ALL
            .map(Node::name)
            .into_iter()
            .zip(&self.processes)
            .chain(workers);
        all.filter_map(|(name, it)| Some((name, it.as_ref()?.id())))
            .collect()
    }

    fn print_logs(&self) {
        let workers = self.workers.iter().map(|(worker, _)| worker.name.as_str());
        for name in Node::ALL.map(Node::name).into_iter().chain(workers) {
            let text =
                fs::read_to_string(self.folder().join(format!("{name}.log"))).unwrap_or_default();
            let lines: Vec<&str> = text.lines().collect();
            eprintln!("---- the end of {name}'s log ({} lines)", lines.len());
            for line in &lines[lines.len().saturating_sub(LOG_LINES)..] {
                eprintln!("{line}");
            }
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let workers = self.workers.iter_mut().map(|(_, process)| process);
        for process in self.processes.iter_mut().chain(workers).flatten() {
            process.signal(Signal::KILL);
        }
        for disk in &self.disks {
            disk.let_go();
        }
        if std::thread::panicking() {
            self.print_logs();
            let kept: Option<PathBuf> = self.folder.take().map(TempDir::keep);
            eprintln!(
                "---- the cluster's folder is kept: {}",
                kept.unwrap_or_default().display()
            );
        }
    }
}

fn network() -> (Switch, Vec<Namespace>) {
    let namespaces = Node::ALL
        .map(|node| Namespace::create(node.name()).expect("namespaces can be made (as root)"));
    let namespaces = Vec::from(namespaces);
    (
        Switch::start(&namespaces, 1).expect("links can be made (as root)"),
        namespaces,
    )
}

/// The file that says how far a node's wall clock is ahead.
fn clock(node: Node) -> String {
    format!("{}.clock", node.name())
}

fn worker_address(index: usize) -> Addresses {
    let address = own_loopback(20 + index as u8);
    Addresses::new(address, address)
}

/// An address of loopback's 16 million that no other process's test has.
fn own_loopback(last: u8) -> IpAddr {
    let process = std::process::id();
    IpAddr::V4(Ipv4Addr::new(
        127,
        1 + ((process >> 8) % 250) as u8,
        (process % 256) as u8,
        last,
    ))
}
