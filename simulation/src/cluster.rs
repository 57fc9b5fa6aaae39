//! The simulated world: what there is, the events, and the loop.
//!
//! Modules in reading order: `node` (a data node: start, death, its host's inputs and outputs), `nodes` (all of them), `node_checks`, `link`
//! (sessions and frames), `outlet` (frames that are not taken), `kvdb` (its members
//! as they ship, or an atomic stand-in), `facts` (what planners and controllers are told), `operator` (domains go and come), `verdicts`, `deletions`, `schedules`, `jobs`, `snapshots` (and clones, and restores), `images` (who reads them), `streams` (what is written once), `control` (what the leader does by itself), `generations` (one node goes on
//! alone), `clients`, `attachments`, `faults`, `marks`, `rollbacks` (disks go back), `clones`, `versions` (who runs the one before), `waiting` (who waits where nothing has happened),
//! `port` (for [`crate::regions`]), `starvation` (requests of healthy volumes complete), `settling` (everything heals, and must become well).

mod attachments;
mod caches;
mod clients;
mod clones;
mod control;
mod deletions;
mod facts;
mod faults;
mod generations;
mod half_restores;
mod hangs;
mod images;
mod jobs;
mod kvdb;
mod link;
mod marks;
mod node;
mod node_checks;
mod nodes;
mod operator;
mod outages;
mod outlet;
pub(crate) mod port;
mod rollbacks;
mod schedules;
mod settling;
mod snapshots;
mod starvation;
mod streams;
mod upkeep;
mod verdicts;
mod versions;
mod waiting;

use crate::checkers::Checkers;
use crate::group::Store;
use crate::group::forming::NAMES;
use crate::scenario::Scenario;
use crate::schedule::Schedule;
use crate::timeline::{Recording, Timeline};
use clients::Clients;
use generations::Generations;
use isthmus_engine::Incarnation;
use isthmus_simulated_disk::Random;
use kvdb::Kvdb;
use link::Links;
use node::Input;
use nodes::Nodes;
use operator::Operator;
use settling::Settling;

/// What happens.
#[derive(Debug)]
enum Event {
    /// A node's host goes on: something is due, or its disk has finished something.
    Wake(usize),
    /// Something reaches a node's process, if it still is that process.
    ToNode {
        node: usize,
        life: u64,
        input: Input,
    },
    /// A node's process starts.
    Start(usize),
    /// A stopped process goes on.
    Resume { node: usize, pause: u64 },
    /// The sessions' state is looked at.
    Links,
    /// What the nodes hold is looked at.
    Look,
    /// A cut ends.
    Heal(link::Cut),
    /// Something at kvdb.
    Kvdb(kvdb::Event),
    /// A client looks at what to do.
    Client(usize),
    /// The operator asks for something.
    Wish(usize),
    /// The operator cancels a job.
    Cancel(isthmus_catalog::JobId),
    /// kvdb's leader looks at what is to do.
    Control,
    /// What a controller asked for has come to its end.
    Answered(isthmus_control::Turn),
    /// A fault strikes.
    Fault(usize),
    /// The links are as fast as they were.
    LinkFast,
    /// A disk is fast again.
    DiskFast(usize),
    /// A node finds the links to the other site fast enough again, unless it has found them too slow since.
    PeerFast { node: usize, since: u64 },
    /// A disk is well again.
    DiskMended(usize),
    /// Faults end.
    Settle,
    /// How far settling is.
    Settling,
}

/// A broken rule.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The seed.
    pub seed: u64,
    /// The name of the rule.
    pub rule: &'static str,
    /// What was found.
    pub what: String,
    /// When, in nanoseconds since the beginning.
    pub at: u64,
    /// The last lines of the timeline, where it was recorded.
    pub lines: Vec<String>,
}

/// What a run came to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The hash of everything that happened.
    pub hash: u64,
    /// Events.
    pub events: u64,
    /// Virtual nanoseconds.
    pub nanoseconds: u64,
    /// What clients asked for.
    pub operations: u64,
    /// Reads and changes that were answered well.
    pub answered: u64,
    /// Faults.
    pub faults: u64,
    /// Promotions that opened.
    pub opened: u64,
    /// Members that left a set by a primary's wish.
    pub shrunk: u64,
    /// Members that were taken into a set.
    pub grown: u64,
    /// Deactivations that were proven.
    pub deactivated: u64,
    /// Sites that were failed over by the policy.
    pub failed_over: u64,
    /// Times that a replica began to serve in the place of another one of its site.
    pub taken_over: u64,
    /// Replicas that were added or removed.
    pub replicas_changed: u64,
    /// Generations that were forced.
    pub forced: u64,
    /// Times that the cluster's level has risen.
    pub risen: u64,
    /// Starts with the released version, after the first of each node.
    pub gone_back: u64,
    /// Losses of power at all members of a set, of volumes whose writes are answered when they are held.
    pub kernels_lost: u64,
    /// Disks that went back in time.
    pub restored: u64,
    /// Stores that found it out.
    pub renewed: u64,
    /// Runs that ended early because kvdb lost what it had committed, within its bound.
    pub forked: u64,
    /// Snapshots that became Ready.
    pub snapshots: u64,
    /// Those of several volumes among them.
    pub groups: u64,
    /// Times that a group was cut again.
    pub voided: u64,
    /// Volumes that were made from snapshots.
    pub cloned: u64,
    /// Volumes that were deleted, and kept for their clones.
    pub origins_deleted: u64,
    /// Restores of a volume to a snapshot that ended well.
    pub volumes_restored: u64,
    /// Reads of images that were answered well.
    pub images_read: u64,
    /// Lists of changed blocks that were checked.
    pub changes_listed: u64,
    /// Replicas that went on from their older copies.
    pub fallen_back: u64,
    /// Extents that streams have written once.
    pub swapped: u64,
    /// Slots that a start has read because the journal names them.
    pub replayed: u64,
    /// Bad blocks that starts found in such slots.
    pub rotted: u64,
    /// Verdicts that were OK.
    pub verdicts_ok: u64,
    /// Requests that a planner refused.
    pub refused: u64,
    /// Volumes that were undeleted.
    pub undeleted: u64,
    /// Snapshots of a schedule that became ready.
    pub scheduled: u64,
    /// Snapshots that keep rules deleted.
    pub pruned: u64,
    /// Forced generations that began with a saved catalog.
    pub kvdb_restored: u64,
    /// Replicas that evacuations moved.
    pub evacuated: u64,
    /// Of these, the ones that rebuilds moved.
    pub rebuilt: u64,
    /// Of these, the ones that rebalancing moved.
    pub rebalanced: u64,
    /// Jobs that ended as cancelled.
    pub jobs_cancelled: u64,
    /// Clones that were made independent.
    pub flattened: u64,
}

impl Summary {
    /// Adds another run's numbers.
    pub fn add(&mut self, other: &Summary) {
        self.hash ^= other.hash;
        for (sum, more) in [
            (&mut self.events, other.events),
            (&mut self.nanoseconds, other.nanoseconds),
            (&mut self.operations, other.operations),
            (&mut self.answered, other.answered),
            (&mut self.faults, other.faults),
            (&mut self.opened, other.opened),
            (&mut self.shrunk, other.shrunk),
            (&mut self.grown, other.grown),
            (&mut self.deactivated, other.deactivated),
            (&mut self.failed_over, other.failed_over),
            (&mut self.taken_over, other.taken_over),
            (&mut self.replicas_changed, other.replicas_changed),
            (&mut self.forced, other.forced),
            (&mut self.risen, other.risen),
            (&mut self.gone_back, other.gone_back),
            (&mut self.kernels_lost, other.kernels_lost),
            (&mut self.restored, other.restored),
            (&mut self.renewed, other.renewed),
            (&mut self.forked, other.forked),
            (&mut self.fallen_back, other.fallen_back),
            (&mut self.swapped, other.swapped),
            (&mut self.replayed, other.replayed),
            (&mut self.rotted, other.rotted),
            (&mut self.snapshots, other.snapshots),
            (&mut self.groups, other.groups),
            (&mut self.voided, other.voided),
            (&mut self.cloned, other.cloned),
            (&mut self.origins_deleted, other.origins_deleted),
            (&mut self.volumes_restored, other.volumes_restored),
            (&mut self.images_read, other.images_read),
            (&mut self.changes_listed, other.changes_listed),
            (&mut self.verdicts_ok, other.verdicts_ok),
            (&mut self.refused, other.refused),
            (&mut self.undeleted, other.undeleted),
            (&mut self.scheduled, other.scheduled),
            (&mut self.pruned, other.pruned),
            (&mut self.kvdb_restored, other.kvdb_restored),
            (&mut self.evacuated, other.evacuated),
            (&mut self.rebuilt, other.rebuilt),
            (&mut self.rebalanced, other.rebalanced),
            (&mut self.jobs_cancelled, other.jobs_cancelled),
            (&mut self.flattened, other.flattened),
        ] {
            *sum += more;
        }
    }
}

/// A cluster with its clients, operator, faults and checkers.
#[derive(Debug)]
pub struct Simulation {
    random: Random,
    scenario: Scenario,
    schedule: Schedule<Event>,
    timeline: Timeline,
    nodes: Nodes,
    links: Links,
    kvdb: Kvdb,
    operator: Operator,
    control: Option<control::Control>,
    generations: Generations,
    witness_store: Store,
    rollbacks: rollbacks::Rollbacks,
    originals: Vec<clones::Original>,
    clients: Clients,
    attachments: attachments::Attachments,
    snapshots: snapshots::Snapshots,
    reader: images::Reader,
    port: port::Port,
    settling: Option<Settling>,
    /// Where nothing befalls anybody.
    well_sites: [bool; 2],
    checkers: Checkers,
    summary: Summary,
    failure: Option<(&'static str, String)>,
    finished: bool,
}

/// More events than any healthy run has: a run that gets here goes round in circles.
const EVENTS_MAX: u64 = 20_000_000;

impl Simulation {
    /// The cluster of a scenario, about to start.
    #[must_use]
    pub fn new(scenario: Scenario, recording: Recording) -> Simulation {
        // Not the numbers that the scenario was drawn with.
        let mut random = Random::new(scenario.seed ^ 0x15_7a05);
        let nodes = Nodes::new(&scenario, &mut random);
        let (kvdb, volumes) = Kvdb::new(&scenario, &nodes);
        let clients = Clients::new(&scenario, &volumes);
        let checkers = Checkers::new(
            volumes.iter().map(|(id, _)| *id).collect(),
            scenario.world.clocks_are_good(),
        );
        let well_sites = waiting::well_sites(&scenario);
        let mut simulation = Simulation {
            snapshots: snapshots::Snapshots::default(),
            reader: images::Reader::new(scenario.seed),
            operator: Operator::new(scenario.seed),
            random,
            scenario,
            schedule: Schedule::default(),
            timeline: Timeline::new(recording),
            links: Links::new(&nodes),
            nodes,
            kvdb,
            control: None,
            generations: Generations::default(),
            witness_store: Store::new(Incarnation(3), 1),
            rollbacks: rollbacks::Rollbacks::default(),
            originals: Vec::new(),
            clients,
            attachments: attachments::Attachments::default(),
            port: port::Port::default(),
            settling: None,
            well_sites,
            checkers,
            summary: Summary::default(),
            failure: None,
            finished: false,
        };
        simulation.begin();
        simulation
    }

    fn begin(&mut self) {
        let world = self.scenario.world.clone();
        self.note("world", || format!("{world:?}"));
        for volume in self.scenario.volumes.clone() {
            self.note("world", || format!("{volume:?}"));
        }
        for node in self.nodes.indexes() {
            self.schedule
                .after(self.random.below(50_000_000), Event::Start(node));
        }
        self.begin_group();
        self.schedule.after(1, Event::Links);
        self.schedule.after(1, Event::Look);
        self.begin_clients();
        self.plan_wishes();
        self.schedule.after(1, Event::Control);
        self.plan_faults();
        self.schedule.at(self.scenario.faults_end(), Event::Settle);
    }

    /// Runs to the end.
    ///
    /// # Errors
    /// The first broken rule.
    pub fn run(mut self) -> Result<Summary, Failure> {
        while self.failure.is_none() && !self.finished {
            self.step();
        }
        if self.failure.is_none()
            && let Err((rule, what)) = self.checkers.at_the_end()
        {
            self.fail(rule, what);
        }
        for index in self.nodes.indexes() {
            self.count_successors(index);
        }
        self.summary.answered = self.checkers.answered;
        self.summary.hash = self.timeline.hash();
        self.summary.nanoseconds = self.schedule.now();
        match self.failure {
            None => Ok(self.summary),
            Some((rule, what)) => Err(Failure {
                seed: self.scenario.seed,
                rule,
                what,
                at: self.schedule.now(),
                lines: self.timeline.lines(),
            }),
        }
    }

    /// Takes the next event.
    pub(crate) fn step(&mut self) {
        let Some(event) = self.schedule.pop() else {
            self.fail("liveness", "nothing is to happen any more".into());
            return;
        };
        self.summary.events += 1;
        if self.summary.events > EVENTS_MAX {
            self.fail("liveness", "it goes round in circles".into());
        }
        self.timeline.mix(self.schedule.now());
        self.take(event);
        self.end_after_fork();
    }

    fn take(&mut self, event: Event) {
        match event {
            Event::Wake(node) => self.wake(node),
            Event::ToNode { node, life, input } => self.arrive(node, life, input),
            Event::Start(node) => self.start(node),
            Event::Resume { node, pause } => self.resume(node, pause),
            Event::Links => self.look_at_links(),
            Event::Look => self.look_at_nodes(),
            Event::Heal(cut) => self.heal(&cut),
            Event::Kvdb(event) => self.at_kvdb(event),
            Event::Client(client) => self.client_looks(client),
            Event::Wish(index) => self.wish(index),
            Event::Cancel(job) => self.cancel_job(job),
            Event::Control => self.look_as_leader(),
            Event::Answered(turn) => self.go_on_with(turn),
            Event::Fault(index) => self.fault(index),
            Event::LinkFast => self.links.slower_by = 0,
            Event::DiskFast(node) => self.set_slowness(node, 1),
            Event::PeerFast { node, since } => self.find_fast(node, since),
            Event::DiskMended(node) => self.mend_disk(node),
            Event::Settle => self.settle(),
            Event::Settling => self.look_at_settling(),
        }
    }

    /// A broken rule was found.
    fn fail(&mut self, rule: &'static str, what: String) {
        self.note("BROKEN", || format!("{rule}: {what}"));
        self.failure.get_or_insert((rule, what));
    }

    fn note(&mut self, who: &str, line: impl FnOnce() -> String) {
        let now = self.schedule.now();
        self.timeline.note(now, who, line);
    }
}
