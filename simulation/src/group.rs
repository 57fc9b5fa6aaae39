//! kvdb's three members as they ship, in one thread: openraft, our log store, journal, snapshots, membership and client, each member on
//! a simulated runtime over a simulated disk, with its own clock; and what lies between them.
//!
//! It has its own event heap: whoever uses it asks for the next event ([`Group::next_event`]), lets time pass ([`Group::advance`]), and
//! takes what came of it ([`Group::take_outputs`]). Replaced are: the transport (calls get lost, late, or cut off), the kernel's disk, the
//! process (an executor), and the clock. Everything above these seams is the code of `isthmusd`.
//!
//! Reading order: `plan`, `store`, `process` (one life of a member), `lives` (its start and end), `events`,
//! `shared_disk`, `wires`, `calls`, `released` (who runs the version before), [`forming`] (a new cluster), `generations` (one goes
//! on alone), `rollbacks` (disks go back), [`soak`] (a group alone, under everything).

mod calls;
mod events;
pub mod forming;
mod generations;
mod lives;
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
use crate::schedule::{MILLISECOND, SECOND, Schedule};
use bytes::Bytes;
use isthmus_catalog::{Catalog, Command, Level, Lineage};
use isthmus_engine::{Incarnation, NodeId};
use isthmus_kvdb::KvdbMetrics;
use isthmus_simulated_disk::{Random, Temper};
use parking_lot::Mutex;
use process::{CallAnswer, Process, Service};
use shared_disk::SharedDisk;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use wires::Wires;

pub use plan::{GroupPlan, Output, Version};
pub use process::Formation;
pub(crate) use process::cause_of;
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
    /// The id with which it forms.
    pub cluster_id: u64,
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
            cluster_id: forming::CLUSTER_ID,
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

    /// The number of a member's unfinished tasks, if it runs. Each request that it serves is one.
    #[must_use]
    pub fn tasks(&self, member: usize) -> Option<usize> {
        Some(self.members[member].process.as_ref()?.tasks())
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

    /// Whether every change to a member's disk fails.
    pub fn set_read_only(&mut self, index: usize, read_only: bool) {
        self.members[index].disk.set_read_only(read_only);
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

    /// The same with the caller's id and cause. It may be a repeat, so its answer is not checked against the time of this call.
    pub fn propose_request(
        &mut self,
        index: usize,
        token: u64,
        request: isthmus_catalog::Request,
        within: Duration,
    ) -> bool {
        let member = &self.members[index];
        let process = member.process.as_ref().filter(|_| !member.is_paused);
        let is_asked = process.is_some_and(|it| it.propose_request(token, request, within));
        if is_asked {
            self.run(index);
        }
        is_asked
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
}
