//! kvdb's three members as they ship, in one thread: openraft, our log store, journal, snapshots, membership and client, each member on
//! a simulated runtime over a simulated disk, with its own clock; and what lies between them.
//!
//! It has its own event heap: whoever uses it asks for the next event ([`Group::next_event`]), lets time pass ([`Group::advance`]), and
//! takes what came of it ([`Group::take_outputs`]). Replaced are: the transport (calls get lost, late, or cut off), the kernel's disk, the
//! process (an executor), and the clock. Everything above these seams is the code of `isthmusd`.
//!
//! Reading order: `plan`, `store`, `process` (one life of a member), `shared_disk`, `wires`, `calls`, `released` (who runs the version before), [`forming`] (a new cluster), `generations` (one goes
//! on alone), `rollbacks` (disks go back), [`soak`] (a group alone, under everything).

mod calls;
pub mod forming;
mod generations;
mod plan;
mod process;
mod released;
mod rollbacks;
mod shared_disk;
pub mod soak;
mod store;
mod wires;

use crate::checkers::history::{Begun, History};
use crate::checkers::versions::Versions;
use crate::checkers::votes::Votes;
use crate::clock::NodeClock;
use crate::schedule::{MICROSECOND, MILLISECOND, SECOND, Schedule};
use bytes::Bytes;
use isthmus_catalog::{BootId, Catalog, Command, Level, Lineage};
use isthmus_engine::{Incarnation, NodeId};
use isthmus_kvdb::{KvdbConfig, KvdbMetrics};
use isthmus_mutation::Mutation;
use isthmus_simulated_disk::{Random, Temper};
use parking_lot::Mutex;
use process::{CallAnswer, Process, Said, Service};
use shared_disk::SharedDisk;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use wires::Wires;

pub use plan::{GroupPlan, Output, Version};
pub use process::Formation;
pub use rollbacks::MemberCopy;
pub use store::Store;
pub use wires::{MEMBERS, MEMBERS_MAX, WiresPlan};

/// How often the sessions' state is looked at.
const SESSIONS_LOOK: u64 = 100 * MILLISECOND;
/// How often it is looked whether a member has stopped by itself.
const LOOK: u64 = SECOND;

/// What reaches a process.
#[derive(Debug)]
enum Inbound {
    Request {
        call: u64,
        from: usize,
        service: Service,
        request: Bytes,
    },
    Answer {
        call: u64,
        result: io::Result<Bytes>,
    },
    /// The session with this member is over.
    SessionOver(usize),
}

#[derive(Debug)]
enum Event {
    Wake(usize),
    Deliver {
        to: usize,
        life: u64,
        inbound: Inbound,
    },
    Look,
    Sessions,
}

/// A question of kvdb that waits for its answer.
struct Call {
    from: usize,
    life: u64,
    to: usize,
    request: Bytes,
    answer: Option<CallAnswer>,
}

struct Member {
    node: NodeId,
    /// Counts processes.
    life: u64,
    /// Names the run of its kernel.
    boot: u128,
    process: Option<Process>,
    disk: SharedDisk,
    /// The incarnation and the generation whose store is on the disk.
    formatted: Option<(Incarnation, Lineage)>,
    /// The generation that it belongs to, as its store says.
    lineage: Lineage,
    clock: NodeClock,
    rate: u64,
    is_paused: bool,
    backlog: VecDeque<Inbound>,
    wake_at: u64,
    /// What its process runs, or the next one.
    version: Version,
    /// The store of its present process.
    store: Store,
    past: rollbacks::Past,
    /// Its disk holds, or it was sent, what the released version can't read.
    needs_newest: bool,
}

/// The members and everything between them.
pub struct Group {
    plan: GroupPlan,
    random: Random,
    schedule: Schedule<Event>,
    members: Vec<Member>,
    wires: Wires,
    /// When both of two members last could hear each other.
    silent_since: [[u64; MEMBERS_MAX]; MEMBERS_MAX],
    /// Who has a session with whom, as the first of both sees it.
    sessions: [[bool; MEMBERS_MAX]; MEMBERS_MAX],
    calls: BTreeMap<u64, Call>,
    calls_made: u64,
    operations: BTreeMap<(usize, u64, u64), Begun>,
    /// One history a generation, in the order in which they were forced.
    histories: Vec<(Lineage, Arc<Mutex<History>>)>,
    votes: Votes,
    versions: Versions,
    /// Whether any member has run the released version.
    is_mixed: bool,
    /// Who votes, by the last leader's word.
    voters: BTreeSet<NodeId>,
    /// Whether disks went back so that kvdb may lose what it had committed.
    may_fork: bool,
    outputs: Vec<Output>,
    hash: u64,
    failure: Option<String>,
}

impl std::fmt::Debug for Group {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Group")
            .field("now", &self.schedule.now())
            .field("calls", &self.calls.len())
            .finish_non_exhaustive()
    }
}

impl Group {
    /// Members 0 and 1 are nodes 1 and 2, member 2 is node 3, the witness; 3 and 4, if there are so many, are a second node of each site.
    /// Nothing runs yet.
    #[must_use]
    pub fn new(seed: u64, plan: GroupPlan) -> Group {
        let mut random = Random::new(seed);
        let member = |index: usize, random: &mut Random| Member {
            node: NodeId(index as u32 + 1),
            life: 0,
            boot: 1,
            process: None,
            disk: SharedDisk::new(random.next_u64()),
            formatted: None,
            lineage: Lineage::default(),
            clock: NodeClock::new(0, random.below(1000 * SECOND), plan.clock_rates[index]),
            rate: plan.clock_rates[index],
            is_paused: false,
            backlog: VecDeque::new(),
            wake_at: u64::MAX,
            version: Version::default(),
            store: Store::new(Incarnation(0), 0),
            past: rollbacks::Past::default(),
            needs_newest: false,
        };
        let members = (0..plan.members)
            .map(|index| member(index, &mut random))
            .collect();
        let mut schedule = Schedule::default();
        schedule.after(LOOK, Event::Look);
        schedule.after(1, Event::Sessions);
        Group {
            plan,
            random,
            schedule,
            members,
            wires: Wires::new(plan.wires),
            silent_since: [[0; MEMBERS_MAX]; MEMBERS_MAX],
            sessions: [[false; MEMBERS_MAX]; MEMBERS_MAX],
            calls: BTreeMap::new(),
            calls_made: 0,
            operations: BTreeMap::new(),
            histories: vec![Default::default()],
            votes: Votes::default(),
            versions: Versions::default(),
            is_mixed: false,
            voters: BTreeSet::new(),
            may_fork: false,
            outputs: Vec::new(),
            hash: 0,
            failure: None,
        }
    }

    /// How many members there are.
    #[must_use]
    pub fn members(&self) -> usize {
        self.members.len()
    }

    /// True time, in nanoseconds.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.schedule.now()
    }

    /// When something happens next.
    #[must_use]
    pub fn next_event(&self) -> Option<u64> {
        self.schedule.next_at()
    }

    /// Lets everything happen up to `now`.
    pub fn advance(&mut self, now: u64) {
        while self.schedule.next_at().is_some_and(|at| at <= now) && self.failure.is_none() {
            let Some(event) = self.schedule.pop() else {
                break;
            };
            self.take(event);
        }
        // After a broken rule nothing more happens.
        if self.failure.is_none() {
            self.schedule.pass(now);
        }
    }

    /// What came of it since the last call.
    pub fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.outputs)
    }

    /// A hash of all that has happened.
    #[must_use]
    pub fn hash(&self) -> u64 {
        self.hash
    }

    /// The first broken rule.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        let broken = self.failure.clone();
        let broken_history = |(_, history): &(Lineage, Arc<Mutex<History>>)| {
            history
                .lock()
                .broken()
                .filter(|_| !self.may_fork)
                .map(str::to_owned)
        };
        let broken = broken.or_else(|| self.histories.iter().find_map(broken_history))?;
        let metrics: Vec<_> = (0..self.members.len())
            .map(|member| (self.admission(member), self.metrics(member)))
            .collect();
        Some(format!("{broken}\n  members: {metrics:#?}"))
    }

    /// The newest catalog that any member of the newest generation has applied.
    #[must_use]
    pub fn newest(&self) -> Arc<Catalog> {
        self.versions_from(0).pop().unwrap_or_default()
    }

    /// The newest generation's catalogs from this revision on.
    #[must_use]
    pub fn versions_from(&self, revision: u64) -> Vec<Arc<Catalog>> {
        let newest = self.histories.last();
        newest.map_or_else(Vec::new, |(_, history)| {
            history.lock().versions_from(revision).to_vec()
        })
    }

    fn history_of(&self, index: usize) -> Arc<Mutex<History>> {
        let lineage = &self.members[index].lineage;
        let mut histories = self.histories.iter();
        let found = histories.find(|(of, _)| of == lineage);
        let (_, history) = found.expect("each generation has a history");
        Arc::clone(history)
    }

    /// How a member's kvdb is, if it runs.
    #[must_use]
    pub fn metrics(&self, member: usize) -> Option<KvdbMetrics> {
        self.members[member].process.as_ref()?.metrics()
    }

    /// What a member has applied, if it runs.
    #[must_use]
    pub fn catalog(&self, member: usize) -> Option<Arc<Catalog>> {
        self.members[member].process.as_ref()?.catalog()
    }

    /// Whether a member's process runs and is not stopped.
    #[must_use]
    pub fn answers(&self, member: usize) -> bool {
        let member = &self.members[member];
        member.process.is_some() && !member.is_paused
    }

    /// The member that believes to lead, and answers.
    #[must_use]
    pub fn leader(&self) -> Option<usize> {
        let leads = |member: &usize| {
            self.answers(*member)
                && self
                    .metrics(*member)
                    .is_some_and(|metrics| metrics.is_leader)
        };
        (0..self.members.len()).rev().find(leads)
    }

    fn mix(&mut self, fact: u64) {
        self.hash = (self.hash ^ fact)
            .wrapping_mul(0x0000_0100_0000_01b3)
            .rotate_left(23);
    }

    fn mix_bytes(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.mix(u64::from_le_bytes(word));
        }
    }

    fn fail(&mut self, what: String) {
        self.failure.get_or_insert(what);
    }

    /// Starts a member's process on its disk; a store of another incarnation is formatted anew. Returns the process's life.
    pub fn start(
        &mut self,
        index: usize,
        incarnation: Incarnation,
        starts: u64,
        formation: Option<Formation>,
    ) -> u64 {
        self.start_on(index, Store::new(incarnation, starts), formation)
    }

    /// The same, for a store with a past.
    pub fn start_on(&mut self, index: usize, started: Store, formation: Option<Formation>) -> u64 {
        let incarnation = started.seat();
        let now = self.now();
        let (seed, client) = (self.random.next_u64(), self.random.next_u64());
        let identity = self.random.next_u64();
        let plan = self.plan;
        let member = &mut self.members[index];
        assert!(member.process.is_none(), "one process a member");
        member.life += 1;
        member.disk.advance(now);
        let nodes = (1..=plan.members as u32).map(NodeId).collect();
        let mut config = KvdbConfig::new(member.node, incarnation, client, nodes);
        config.lineage = member.lineage.clone();
        config.folder = generations::folder(&member.lineage);
        config.forms_at = plan.forms_at;
        config.snapshot_entries = plan.snapshot_entries;
        config.election_timeout = plan.election_timeout;
        let store = Some((incarnation, member.lineage.clone()));
        if member.formatted != store {
            let mut disk = member.disk.clone();
            let formatted =
                isthmus_kvdb::format_with(&mut disk, &config.folder, plan.shape, identity);
            if let Err(error) = formatted {
                self.fail(format!("member {index} can't be formatted: {error}"));
                return 0;
            }
            member.formatted = store;
        }
        let (life, node, version) = (member.life, member.node, member.version);
        member.store = started.clone();
        let history = self.history_of(index);
        let is_released = version.is_released();
        self.versions
            .starts(node, (started.incarnation, started.starts), is_released);
        let member = &mut self.members[index];
        let observe = move |applied: u64, catalog: &Catalog| {
            history.lock().applied(index, life, applied, catalog);
        };
        member.process = Some(Process::start(
            seed,
            member.clock.at(now).0,
            config,
            (started, BootId(member.boot), version),
            member.disk.clone(),
            Box::new(observe),
            formation,
        ));
        self.run(index);
        life
    }

    /// Ends a member's process; with `power_lost` also its machine, with what no sync covered.
    pub fn stop(&mut self, index: usize, power_lost: bool) {
        let now = self.now();
        let shows = self.random.below(1000 * SECOND);
        let member = &mut self.members[index];
        drop(member.process.take());
        member.disk.advance(now);
        member.disk.abandon(power_lost);
        if power_lost {
            member.clock = NodeClock::new(now, shows, member.rate);
            if !Mutation::ForgetReboot.is_on() {
                member.boot += 1;
            }
        }
        member.is_paused = false;
        member.backlog.clear();
        member.wake_at = u64::MAX;
        if !power_lost {
            self.close_sessions(index);
        }
        // Who waits for its answers hears that the connection is gone, or nothing.
        let lost: Vec<u64> = self
            .calls
            .iter()
            .filter(|(_, call)| call.to == index)
            .map(|(number, _)| *number)
            .collect();
        for call in lost {
            if self.random.chance(1, 2) {
                self.answer(index, call, Err(io::ErrorKind::ConnectionReset.into()));
            }
        }
    }

    /// The member's disk is replaced by an empty one, while no process runs.
    pub fn replace_disk(&mut self, index: usize) {
        let (now, seed) = (self.now(), self.random.next_u64());
        let member = &mut self.members[index];
        assert!(
            member.process.is_none(),
            "a disk is replaced while nothing runs"
        );
        member.disk = SharedDisk::new(seed);
        member.disk.advance(now);
        member.formatted = None;
        // An empty store begins in the first generation, as `isthmusd` makes it.
        member.lineage = Lineage::default();
    }

    /// Stops a member's process (SIGSTOP).
    pub fn pause(&mut self, index: usize) {
        self.members[index].is_paused = true;
    }

    /// Lets it go on: timers and input are due at once, in an order that nobody chose.
    pub fn resume(&mut self, index: usize) {
        if !std::mem::replace(&mut self.members[index].is_paused, false) {
            return;
        }
        if self.random.chance(1, 2) {
            self.run(index);
        }
        while let Some(inbound) = self.members[index].backlog.pop_front() {
            self.give(index, inbound);
        }
        self.run(index);
    }

    /// Cuts the way from one member to another, or makes it whole.
    pub fn set_cut(&mut self, from: usize, to: usize, is_cut: bool) {
        self.wires.set_cut(from, to, is_cut);
    }

    /// Lets so many messages in a thousand get lost.
    pub fn set_loss(&mut self, lost_per_mille: u64) {
        self.wires.plan.lost_per_mille = lost_per_mille;
    }

    /// Whether a member's process runs, stopped or not.
    #[must_use]
    pub fn has_process(&self, member: usize) -> bool {
        self.members[member].process.is_some()
    }

    /// Counts a member's processes.
    #[must_use]
    pub fn life(&self, member: usize) -> u64 {
        self.members[member].life
    }

    /// Whether a member would be answered by another one now.
    #[must_use]
    pub fn can_ask(&self, member: usize, other: usize) -> bool {
        let is_cut = self.wires.is_cut(member, other) || self.wires.is_cut(other, member);
        self.answers(other) && !is_cut && self.are_of_one_generation(member, other)
    }

    /// The members to which a member believes to have a session.
    pub fn sessions_of(&self, member: usize) -> impl Iterator<Item = usize> + '_ {
        let others = (0..self.members.len()).filter(move |other| *other != member);
        others.filter(move |other| self.sessions[member][*other])
    }

    /// Ends all cuts, and all loss and lateness.
    pub fn heal_all(&mut self) {
        self.wires.heal_all();
        self.wires.plan.lost_per_mille = 0;
        self.wires.plan.late_per_mille = 0;
        self.members.iter().for_each(|member| member.disk.heal());
    }

    /// Makes a member's disk slower.
    pub fn set_slowness(&mut self, index: usize, factor: u64) {
        self.members[index].disk.set_slowness(factor);
    }

    /// Lets a member's disk be unwell.
    pub fn sicken(&mut self, index: usize, temper: Temper) {
        self.members[index].disk.sicken(temper);
    }

    /// Proposes at a member; the end comes as an output. Whether kvdb is there to be asked.
    pub fn propose(
        &mut self,
        index: usize,
        token: u64,
        command: Command,
        within: Duration,
    ) -> bool {
        if command.level() > Level::FIRST {
            self.versions.proposes(&command, &self.newest());
        }
        self.begin(index, token, |process| {
            process.propose(token, command, within)
        })
    }

    /// Reads at a member, linearizably; the end comes as an output. Whether kvdb is there to be asked.
    pub fn confirm(&mut self, index: usize, token: u64, within: Duration) -> bool {
        self.begin(index, token, |process| process.confirm(token, within))
    }

    fn begin(&mut self, index: usize, token: u64, ask: impl FnOnce(&Process) -> bool) -> bool {
        let begun = self.history_of(index).lock().begin();
        let member = &self.members[index];
        let is_asked = !member.is_paused && member.process.as_ref().is_some_and(ask);
        if is_asked {
            self.operations.insert((index, member.life, token), begun);
            self.run(index);
        }
        is_asked
    }

    fn take(&mut self, event: Event) {
        self.mix(self.schedule.now());
        match event {
            Event::Wake(index) => {
                let member = &mut self.members[index];
                if member.wake_at == self.schedule.now() {
                    member.wake_at = u64::MAX;
                    self.run(index);
                }
            }
            Event::Deliver { to, life, inbound } => {
                let member = &mut self.members[to];
                if member.life != life || member.process.is_none() {
                    return;
                }
                if member.is_paused {
                    member.backlog.push_back(inbound);
                } else {
                    self.give(to, inbound);
                    self.run(to);
                }
            }
            Event::Sessions => {
                self.look_at_sessions();
                self.look_at_roll_calls();
            }
            Event::Look => {
                self.schedule.after(LOOK, Event::Look);
                for index in 0..self.members.len() {
                    let Some(metrics) = self.metrics(index) else {
                        continue;
                    };
                    if let Some(reason) = metrics.stopped {
                        self.fail(format!("member {index} has stopped: {reason}"));
                    }
                    let incarnation = self.name_of(index);
                    if let Err(what) =
                        self.votes
                            .knows(index, incarnation, self.members[index].life, metrics.term)
                    {
                        self.fail(what);
                    }
                }
            }
        }
    }

    fn give(&mut self, index: usize, inbound: Inbound) {
        match inbound {
            Inbound::Request {
                call,
                from,
                service,
                request,
            } => {
                self.mix_bytes(&request);
                let request = match service {
                    Service::Kvdb => self.as_read(index, request),
                    Service::NewerCatalog(_) | Service::ConfirmedCatalog => request,
                };
                let from = self.members[from].node;
                if let Some(process) = &self.members[index].process {
                    process.serve(call, from, service, request);
                }
            }
            Inbound::SessionOver(peer) => {
                self.mix(peer as u64);
                if let Some(process) = &self.members[index].process {
                    process.lose(peer);
                }
            }
            Inbound::Answer { call, result } => {
                if let Ok(bytes) = &result {
                    self.mix_bytes(bytes);
                }
                let result = result.map(|answer| self.answer_as_read(index, answer));
                let answer = self.calls.remove(&call).and_then(|call| call.answer);
                if let Some(answer) = answer {
                    // Whoever asked may have given up.
                    drop(openraft::rt::OneshotSender::send(answer, result));
                }
            }
        }
    }

    /// Lets a process do all that it can do now.
    fn run(&mut self, index: usize) {
        let now = self.now();
        let member = &self.members[index];
        if member.is_paused {
            return;
        }
        let Some(process) = &member.process else {
            return;
        };
        member.disk.advance(now);
        for said in process.run(member.clock.at(now).0) {
            self.hear(index, said);
        }
        let member = &mut self.members[index];
        let Some(process) = &member.process else {
            return;
        };
        let timer = process.next_timer();
        let timer = timer.map(|at| member.clock.when(isthmus_engine::Time(at)));
        let ready = process.is_ready().then_some(now);
        let next = [timer, member.disk.next_event(), ready];
        if let Some(at) = next.into_iter().flatten().min() {
            let at = at.max(now + MICROSECOND);
            if at < member.wake_at || member.wake_at <= now {
                member.wake_at = at;
                self.schedule.at(at, Event::Wake(index));
            }
        }
    }

    fn hear(&mut self, index: usize, said: Said) {
        let life = self.members[index].life;
        match said {
            Said::Call {
                to,
                service,
                request,
                within,
                answer,
            } => {
                if service == Service::Kvdb {
                    self.note_sent(index, &request);
                }
                self.send_request(index, to, (service, request), within, answer);
            }
            Said::Served { call, answer } => {
                let incarnation = self.name_of(index);
                let request = self.calls.get(&call).map(|call| call.request.clone());
                if let Some(vote) =
                    request.and_then(|request| isthmus_kvdb::given_vote(&request, &answer))
                    && let Err(what) = self.votes.gives(index, incarnation, life, vote)
                {
                    self.fail(what);
                }
                self.answer(index, call, Ok(answer));
            }
            Said::Broken(reason) => self.fail(format!("member {index} (life {life}): {reason}")),
            Said::TooOld(refusal) if self.newest().level == Level::FIRST => {
                self.fail(format!("member {index} (life {life}): {refusal}"));
            }
            Said::TooOld(_) => self.is_too_old(index),
            Said::WentBack(finding) => self.is_found_out(index, finding),
            Said::Registered => {
                self.mix(index as u64);
                self.outputs.push(Output::Registered {
                    member: index,
                    life,
                });
            }
            Said::News(catalog) => {
                self.mix(catalog.revision);
                self.outputs.push(Output::News {
                    member: index,
                    life,
                    catalog,
                });
            }
            Said::Proposed { token, id, result } => {
                let begun = self.operations.remove(&(index, life, token));
                if let (Some(begun), Ok(answer)) = (begun, &result) {
                    let history = self.history_of(index);
                    history.lock().answered(begun, id, answer);
                }
                self.mix(token);
                self.outputs.push(Output::Proposed {
                    member: index,
                    life,
                    token,
                    result,
                });
            }
            Said::Confirmed { token, result } => {
                let begun = self.operations.remove(&(index, life, token));
                if let (Some(begun), Some(catalog)) = (begun, &result) {
                    let history = self.history_of(index);
                    history.lock().confirmed(begun, catalog);
                }
                self.mix(token);
                self.outputs.push(Output::Confirmed {
                    member: index,
                    life,
                    token,
                    result,
                });
            }
        }
    }
}
