//! A member's process: kvdb as it ships, on a simulated runtime, and what it says to the world.

use super::shared_disk::SharedDisk;
use super::wires::MEMBERS_MAX;
use super::{Store, Version};
use bytes::Bytes;
use isthmus_catalog::{
    Answer, BootId, Catalog, Cause, Command, DomainRecord, Finding, Level, NodeEntry, Refusal,
    Request, RequestId,
};
use isthmus_control::{BareAgenda, members};
use isthmus_engine::{DomainId, NodeId, Time};
use isthmus_kvdb::peers::PeerAnswer;
use isthmus_kvdb::{
    Admission, Bypass, Detour, Kvdb, KvdbConfig, KvdbError, KvdbMetrics, Observer, Peers, Runtime,
};
use isthmus_simulated_runtime::{Executor, SimulatedRuntime};
use openraft::rt::{AsyncRuntime, Instant as _, Oneshot};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// Between two tries to register, as in `isthmusd`.
const RETRY_PERIOD: Duration = Duration::from_millis(100);

/// The runtime of simulated members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Simulated;

impl Runtime for Simulated {
    type Async = SimulatedRuntime;

    fn is_running() -> bool {
        SimulatedRuntime::is_running()
    }
}

type OneshotChannel = <SimulatedRuntime as AsyncRuntime>::Oneshot;
pub(super) type CallAnswer = <OneshotChannel as Oneshot>::Sender<io::Result<Bytes>>;

/// What a process says to the world.
pub(super) enum Said {
    /// It asks a peer.
    Call {
        to: NodeId,
        service: Service,
        request: Bytes,
        within: Duration,
        answer: CallAnswer,
    },
    /// A peer's question is answered.
    Served { call: u64, answer: Bytes },
    /// kvdb could not start, or this start was refused.
    Broken(String),
    /// This start was refused to the released version.
    TooOld(String),
    /// Its store went back.
    WentBack(Finding),
    /// The cluster has noted this start.
    Registered,
    /// The catalog that is applied here has changed.
    News(Arc<Catalog>),
    /// A proposal has come to its end.
    Proposed {
        token: u64,
        id: RequestId,
        result: Result<Answer, KvdbError>,
    },
    /// A linearizable read has come to its end.
    Confirmed {
        token: u64,
        result: Option<Arc<Catalog>>,
    },
}

/// What a peer is asked for, as in `node/src/switchboard.rs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Service {
    /// kvdb's own messages.
    Kvdb,
    /// A catalog newer than this revision.
    NewerCatalog(u64),
    /// The catalog by a linearizable read.
    ConfirmedCatalog,
}

type Sayings = Arc<Mutex<Vec<Said>>>;

/// What the first node of a new cluster forms it of.
#[derive(Clone, Debug)]
pub struct Formation {
    /// The cluster's id.
    pub cluster_id: u64,
    /// The domains.
    pub domains: BTreeMap<DomainId, DomainRecord>,
    /// The nodes.
    pub nodes: BTreeMap<NodeId, NodeEntry>,
}

/// Why, in simulations.
pub(super) fn cause() -> Cause {
    Cause {
        who: "simulation".to_owned(),
        why: String::new(),
        at_ms: 0,
    }
}

/// Why a command is given at this time, in nanoseconds. Only those get it whose time matters: two restores are told apart by their times,
/// and so are attachments that get the same revision before and after a rollback. A deleted volume expires by the wall clock.
pub fn cause_of(command: &Command, now: u64) -> Cause {
    use isthmus_catalog::VolumeCommand::{Attach, Discard, HandOver, Publish, TakeOver};
    let at_ms = match command {
        Command::Snapshot(_) | Command::Job(_) => now / crate::schedule::MILLISECOND,
        Command::Volume(
            Discard { .. } | Attach { .. } | TakeOver { .. } | HandOver { .. } | Publish { .. },
        ) => crate::clock::wall_ms(now),
        _ => 0,
    };
    Cause { at_ms, ..cause() }
}

/// The way to the peers: it ends in the group's event heap.
struct Outlet {
    sayings: Sayings,
    reached: Reached,
}

/// To which members a process believes to have a session.
pub(super) type Reached = Arc<Mutex<[bool; MEMBERS_MAX]>>;

impl Outlet {
    fn ask(
        &self,
        to: NodeId,
        service: Service,
        request: Bytes,
        within: Duration,
    ) -> PeerAnswer<'_> {
        Box::pin(async move {
            let (answer, answered) = OneshotChannel::channel();
            self.sayings.lock().push(Said::Call {
                to,
                service,
                request,
                within,
                answer,
            });
            match SimulatedRuntime::timeout(within, answered).await {
                Ok(Ok(answer)) => answer,
                Ok(Err(_)) => Err(io::ErrorKind::ConnectionReset.into()),
                Err(_) => Err(io::ErrorKind::TimedOut.into()),
            }
        })
    }
}

impl Peers for Outlet {
    fn call(&self, to: NodeId, request: Bytes, within: Duration) -> PeerAnswer<'_> {
        self.ask(to, Service::Kvdb, request, within)
    }
}

impl Bypass for Outlet {
    fn reaches(&self, peer: NodeId) -> bool {
        self.reached.lock().get(peer.0 as usize - 1) == Some(&true)
    }

    fn newer_catalog(&self, peer: NodeId, revision: u64, within: Duration) -> PeerAnswer<'_> {
        self.ask(peer, Service::NewerCatalog(revision), Bytes::new(), within)
    }

    fn confirmed_catalog(&self, peer: NodeId, within: Duration) -> PeerAnswer<'_> {
        self.ask(peer, Service::ConfirmedCatalog, Bytes::new(), within)
    }
}

/// What there is once kvdb is up.
#[derive(Clone)]
struct Up {
    kvdb: Kvdb<Simulated>,
    detour: Detour<Simulated>,
    /// Whether the store took its incarnation a moment ago: that its log is short is no news then.
    is_returning: bool,
}

impl Up {
    fn objection(&self) -> Option<Finding> {
        (self.kvdb.finding()).filter(|finding| *finding != Finding::Log || !self.is_returning)
    }
}

/// A process.
pub(super) struct Process {
    executor: Executor,
    up: Arc<Mutex<Option<Up>>>,
    sayings: Sayings,
    reached: Reached,
}

impl Process {
    /// Starts on a formatted disk, at `now` of its own clock; then forms the cluster, where it is to, and registers.
    pub fn start(
        seed: u64,
        now: u64,
        config: KvdbConfig,
        (store, boot, version): (Store, BootId, Version),
        disk: SharedDisk,
        observe: Observer,
        formation: Option<Formation>,
    ) -> Process {
        let executor = Executor::new(seed, now);
        let process = Process {
            executor,
            up: Arc::default(),
            sayings: Arc::default(),
            reached: Arc::default(),
        };
        let (up, sayings) = (Arc::clone(&process.up), Arc::clone(&process.sayings));
        let outlet = Arc::new(Outlet {
            sayings: Arc::clone(&process.sayings),
            reached: Arc::clone(&process.reached),
        });
        let me = config.node;
        let peers = config.nodes.iter().copied().filter(move |node| *node != me);
        let peers = peers.collect();
        process.executor.spawn(async move {
            let own = |owner: isthmus_kvdb::DiskOwner<Simulated>| {
                drop(SimulatedRuntime::spawn(owner.run(disk)));
                Ok(())
            };
            match Kvdb::start_with(config, Box::new(own), outlet.clone(), observe).await {
                Err(error) => sayings.lock().push(Said::Broken(error.to_string())),
                Ok((kvdb, upkeep)) => {
                    drop(SimulatedRuntime::spawn(control_members(kvdb.clone())));
                    drop(SimulatedRuntime::spawn(upkeep));
                    let detour = Detour::new(kvdb.clone(), outlet, peers);
                    let known = kvdb.catalog().nodes.get(&me).and_then(|it| it.incarnation);
                    let running = Up {
                        kvdb: kvdb.clone(),
                        detour: detour.clone(),
                        is_returning: store.renewal.is_some() && known != Some(store.incarnation),
                    };
                    *up.lock() = Some(running.clone());
                    let (news, by_detour) = (Arc::clone(&sayings), Arc::clone(&sayings));
                    drop(SimulatedRuntime::spawn(tell_news(kvdb.clone(), news)));
                    // Whoever hears it knows what is for which start.
                    let tell = move |catalog| by_detour.lock().push(Said::News(catalog));
                    drop(SimulatedRuntime::spawn(detour.follow(|_| true, tell)));
                    let start_command = move |level| store.start_command(me, boot, version, level);
                    join(running, (version, start_command), formation, sayings).await;
                }
            }
        });
        process
    }

    /// It is `now` by the process's clock. Returns what it says.
    pub fn run(&self, now: u64) -> Vec<Said> {
        self.executor.run(now);
        std::mem::take(&mut self.sayings.lock())
    }

    pub fn next_timer(&self) -> Option<u64> {
        self.executor.next_timer()
    }

    pub fn is_ready(&self) -> bool {
        self.executor.is_ready()
    }

    /// A peer asks.
    pub fn serve(&self, call: u64, from: NodeId, service: Service, request: Bytes) {
        let Some(Up { kvdb, .. }) = self.up.lock().clone() else {
            // Not up yet: the transport is opened after kvdb.
            return;
        };
        let sayings = Arc::clone(&self.sayings);
        self.executor.spawn(async move {
            let answer = match service {
                Service::Kvdb => kvdb.serve(from, request).await,
                Service::NewerCatalog(revision) => kvdb.newer_catalog(revision),
                Service::ConfirmedCatalog => kvdb.confirmed_catalog().await,
            };
            sayings.lock().push(Said::Served { call, answer });
        });
    }

    pub fn tasks(&self) -> usize {
        self.executor.tasks()
    }

    /// Asks kvdb for something, as the node's other parts do.
    pub fn propose(&self, token: u64, command: Command, within: Duration) -> bool {
        let Some(Up { kvdb, .. }) = self.up.lock().clone() else {
            return false;
        };
        let sayings = Arc::clone(&self.sayings);
        let cause = cause_of(&command, self.executor.now());
        self.executor.spawn(async move {
            let id = kvdb.next_request();
            let request = Request { id, cause, command };
            let result = kvdb.propose_request(request, within).await;
            sayings.lock().push(Said::Proposed { token, id, result });
        });
        true
    }

    /// The same with the caller's id and cause.
    pub fn propose_request(&self, token: u64, request: Request, within: Duration) -> bool {
        let Some(Up { kvdb, .. }) = self.up.lock().clone() else {
            return false;
        };
        let (sayings, id) = (Arc::clone(&self.sayings), request.id);
        self.executor.spawn(async move {
            let result = kvdb.propose_request(request, within).await;
            sayings.lock().push(Said::Proposed { token, id, result });
        });
        true
    }

    /// Asks for a linearizable read, as a host does.
    pub fn confirm(&self, token: u64, within: Duration) -> bool {
        let Some(Up { detour, .. }) = self.up.lock().clone() else {
            return false;
        };
        let sayings = Arc::clone(&self.sayings);
        self.executor.spawn(async move {
            let result = detour.confirm(within).await;
            sayings.lock().push(Said::Confirmed { token, result });
        });
        true
    }

    /// How its kvdb is, if it is up.
    pub fn metrics(&self) -> Option<KvdbMetrics> {
        let up = self.up.lock().clone()?;
        Some(self.executor.enter(|| up.kvdb.metrics()))
    }

    /// What is applied there, if it is up.
    pub fn catalog(&self) -> Option<Arc<Catalog>> {
        let up = self.up.lock().clone()?;
        Some(up.kvdb.catalog())
    }

    pub fn admission(&self) -> Option<Admission> {
        Some(self.up.lock().as_ref()?.kvdb.admission())
    }

    /// What the roll call has found against its store.
    pub fn objection(&self) -> Option<Finding> {
        self.up.lock().as_ref()?.objection()
    }

    pub fn started_with_all(&self) -> bool {
        (self.up.lock().as_ref()).is_some_and(|up| up.kvdb.started_with_all())
    }

    /// The session with a member is up.
    pub fn reach(&self, member: usize) {
        self.reached.lock()[member] = true;
    }

    /// The session with a member is over.
    pub fn lose(&self, member: usize) {
        self.reached.lock()[member] = false;
        if let Some(Up { kvdb, .. }) = self.up.lock().clone() {
            let peer = NodeId(member as u32 + 1);
            self.executor
                .spawn(async move { kvdb.session_over(peer).await });
        }
    }
}

/// Runs the controller of kvdb's members until kvdb stops.
async fn control_members(kvdb: Kvdb<Simulated>) {
    let (mut agenda, mut news) = (BareAgenda::default(), kvdb.watch());
    let begun = <SimulatedRuntime as AsyncRuntime>::Instant::now();
    loop {
        let now = Time(0) + begun.elapsed();
        if let Some(step) = agenda.turn(&news.newest(), kvdb.roster(), now) {
            kvdb.take_step(step).await;
        }
        if news.changed_or_after(members::PERIOD).await.is_err() {
            return;
        }
    }
}

async fn tell_news(kvdb: Kvdb<Simulated>, sayings: Sayings) {
    let mut catalogs = kvdb.watch();
    drop(kvdb);
    loop {
        let newest = catalogs.newest();
        sayings.lock().push(Said::News(newest));
        if catalogs.changed().await.is_err() {
            return;
        }
    }
}

/// As `node/src/membership.rs` does.
async fn join(
    up: Up,
    (version, start_command): (Version, impl Fn(Level) -> Command),
    formation: Option<Formation>,
    sayings: Sayings,
) {
    let kvdb = &up.kvdb;
    while kvdb.admission() == Admission::Calling {
        SimulatedRuntime::sleep(RETRY_PERIOD / 4).await;
    }
    if let Some(finding) = up.objection() {
        return sayings.lock().push(Said::WentBack(finding));
    }
    if let Some(Formation {
        cluster_id,
        domains,
        nodes,
    }) = formation
    {
        loop {
            let (domains, nodes) = (domains.clone(), nodes.clone());
            let formed = kvdb
                .form("simulated".to_owned(), cluster_id, domains, nodes, cause())
                .await;
            if formed.is_ok() {
                break;
            }
            SimulatedRuntime::sleep(RETRY_PERIOD).await;
        }
    }
    let mut started = start_command(kvdb.catalog().level);
    loop {
        match kvdb.propose(started.clone(), cause()).await {
            Ok(Answer::Refused(Refusal::NotFormed)) | Err(KvdbError::Unavailable { .. }) => {}
            Ok(Answer::Refused(refusal @ Refusal::Invalid(_))) if version.is_released() => {
                sayings.lock().push(Said::TooOld(refusal.to_string()));
                return;
            }
            Ok(Answer::Refused(Refusal::Invalid(_))) if started.level() == Level::FIRST => {
                // The cluster's level may have risen since this node has heard of it last.
                started = start_command(Level::NEWEST);
                continue;
            }
            Ok(Answer::Refused(Refusal::RolledBack { .. })) if started.level() > Level::FIRST => {
                return sayings.lock().push(Said::WentBack(Finding::Life));
            }
            Ok(Answer::Refused(refusal)) => {
                let broken = format!("{started:?} is refused: {refusal}");
                sayings.lock().push(Said::Broken(broken));
                return;
            }
            Ok(_) => {
                sayings.lock().push(Said::Registered);
                return;
            }
            Err(error) => {
                sayings.lock().push(Said::Broken(error.to_string()));
                return;
            }
        }
        SimulatedRuntime::sleep(RETRY_PERIOD).await;
    }
}
