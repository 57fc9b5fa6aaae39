//! Everything that a run has, and the loop that advances it on one clock.

use super::Outcome;
use super::bucket::Bucket;
use super::checkers::{Checkers, Rule, Violation};
use super::link::Routes;
use super::plan::{self, Plan};
use super::process::{Disks, Process, Tasks};
use crate::Simulation;
use crate::scenario::{Region, Scenario};
use crate::schedule::{MICROSECOND, MILLISECOND};
use crate::timeline::{Recording, Timeline};
use futures_util::future::BoxFuture;
use isthmus_catalog::{Catalog, JobId, ProtectionRecord};
use isthmus_simulated_disk::Random;
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use tokio::sync::oneshot;

/// The clusters' names, by their index.
pub const ENDS: [&str; 2] = ["east", "west"];
/// The name of the one protection.
pub const PROTECTION: &str = "p";

/// A cluster's index, and that of one of its nodes.
pub type Place = (usize, usize);
type Action = Box<dyn FnOnce(&mut World) + Send>;

pub struct World {
    pub plan: Plan,
    /// True time, in nanoseconds.
    pub now: u64,
    pub random: Random,
    pub ends: [End; 2],
    pub processes: BTreeMap<Place, Process>,
    pub disks: Disks,
    pub routes: Routes,
    pub bucket: Bucket,
    pub checkers: Checkers,
    pub handle: Handle,
    /// The true times until which each cluster's workers have their writes repeated.
    pub repeats_writes_until: [u64; 2],
    /// See [`super::plan::Step::OutdateMarks`].
    pub outdates_marks_until: [u64; 2],
    /// By cluster and job: wakes an operator at the worker's first write.
    pub awaited_writes: BTreeMap<(usize, JobId), oneshot::Sender<()>>,
    /// Held by the operator who pairs the clusters. Two at once would leave tokens that do not match.
    pub pairing: Arc<tokio::sync::Mutex<()>>,
    pub is_over: bool,
    /// Those of the operator, the applications and the checkers.
    tasks: Tasks,
    timeline: Timeline,
    of_clusters: Recording,
}

/// One of the clusters.
pub struct End {
    pub cluster: Simulation,
    /// Differs for each installation of either cluster.
    pub installation: usize,
    /// The true time at which the cluster's own began.
    origin: u64,
    /// The commits that the checkers have seen.
    commits_seen: usize,
}

/// A task's way to the world.
#[derive(Clone, Default)]
pub struct Handle(Arc<Mutex<VecDeque<Action>>>);

impl Handle {
    /// Acts on the world before any time passes. The action is queued by this call, not by the first poll.
    pub fn with<T: Send + 'static>(
        &self,
        act: impl FnOnce(&mut World) -> T + Send + 'static,
    ) -> BoxFuture<'static, T> {
        let (sender, result) = oneshot::channel();
        (self.0.lock()).push_back(Box::new(|world| drop(sender.send(act(world)))));
        Box::pin(async { result.await.expect("the world runs every action") })
    }

    /// A cluster's newest catalog.
    pub async fn catalog(&self, end: usize) -> Arc<Catalog> {
        self.with(move |world| Arc::clone(world.catalog(end))).await
    }

    /// One of these, unless there is none.
    pub async fn pick<T: Send + 'static>(&self, choices: Vec<T>) -> Option<T> {
        self.with(|world| world.pick(choices)).await
    }

    /// Records a broken rule.
    pub async fn violate(&self, rule: Rule, what: String) {
        self.with(move |world| world.violate(rule, what)).await;
    }
}

impl End {
    fn new(scenario: Scenario, installation: usize, origin: u64, recording: Recording) -> End {
        let cluster = Simulation::new(scenario, recording);
        End {
            commits_seen: cluster.commits().len(),
            cluster,
            installation,
            origin,
        }
    }

    fn next_event_at(&self) -> Option<u64> {
        Some(self.origin + self.cluster.next_event_at()?)
    }
}

impl World {
    pub fn new(plan: Plan, recording: Recording, of_clusters: Recording) -> World {
        let mut random = Random::new(plan.seed ^ 0x77_6f72_6c64);
        World {
            ends: [0, 1].map(|end| End::new(plan.ends[end].clone(), end, 0, of_clusters)),
            now: 0,
            processes: BTreeMap::new(),
            disks: Disks::new(),
            routes: Routes::default(),
            bucket: Bucket::new(random.next_u64(), plan.setup.bytes_per_second),
            checkers: Checkers::default(),
            handle: Handle::default(),
            repeats_writes_until: [0; 2],
            outdates_marks_until: [0; 2],
            awaited_writes: BTreeMap::new(),
            pairing: Arc::default(),
            is_over: false,
            tasks: Tasks::new(random.next_u64(), 0, crate::clock::wall_ms(0)),
            timeline: Timeline::new(recording),
            of_clusters,
            random,
            plan,
        }
    }

    /// Starts a task outside both clusters.
    pub fn spawn<F: Future<Output = ()> + Send + 'static>(&self, task: impl FnOnce(Handle) -> F) {
        self.tasks.spawn(task(self.handle.clone()));
    }

    pub fn run(mut self, ends_at: Option<Rule>) -> Outcome {
        while !self.is_over
            && ends_at.is_none_or(|it| !self.checkers.findings.broken.contains_key(&it))
        {
            self.run_tasks();
            let events = self.ends.iter().map(End::next_event_at);
            let timers = self.processes.values().map(Process::next_timer);
            let next = events
                .chain(timers)
                .chain([self.tasks.next_timer()])
                .flatten()
                .min();
            self.now = self.now.max(next.expect("the clusters always have events"));
            for end in &mut self.ends {
                end.cluster.pass(self.now - end.origin);
            }
            if let Some(end) = (0..2).find(|it| self.ends[*it].next_event_at() == Some(self.now)) {
                self.ends[end].cluster.step();
                self.follow(end);
            }
        }
        let hashes = self.ends.iter().map(|it| it.cluster.hash());
        hashes
            .chain([self.bucket.hash()])
            .for_each(|it| self.timeline.mix(it));
        Outcome {
            findings: self.checkers.findings,
            hash: self.timeline.hash(),
            nanoseconds: self.now,
        }
    }

    /// Replaces a cluster by a new one.
    pub fn reinstall(&mut self, end: usize, keeps_id: bool) {
        let (old, installation) = (&self.ends[end], self.ends[end].installation + 2);
        let region = Region {
            cluster_id: if keeps_id {
                old.cluster.catalog().cluster_id
            } else {
                installation as u64 + 1
            },
            clock_ahead_ms: old.cluster.wall_ms().cast_signed()
                - crate::clock::wall_ms(0).cast_signed(),
        };
        let scenario = plan::reinstalled(old.cluster.scenario(), region);
        self.processes.retain(|place, _| place.0 != end);
        self.ends[end] = End::new(scenario, installation, self.now, self.of_clusters);
        self.checkers.expectations.forget_all(end);
        self.checkers.keeping = Default::default();
    }

    /// A cluster's newest catalog.
    pub fn catalog(&self, end: usize) -> &Arc<Catalog> {
        self.ends[end].cluster.catalog()
    }

    pub fn protection(&self, end: usize) -> Option<&ProtectionRecord> {
        self.catalog(end).far.protections.get(PROTECTION)
    }

    /// The data nodes that run in an active site, and reach a majority.
    pub fn able_nodes(&self, end: usize) -> Vec<usize> {
        let is_able = |(&(of, node), process): (&Place, &Process)| {
            (of == end
                && self.catalog(end).in_active_domain(process.id)
                && self.ends[end].cluster.reaches_majority(node))
            .then_some(node)
        };
        self.processes.iter().filter_map(is_able).collect()
    }

    pub fn pick<T>(&mut self, mut choices: Vec<T>) -> Option<T> {
        let count = choices.len() as u64;
        (count > 0).then(|| choices.swap_remove(self.random.below(count) as usize))
    }

    /// The time at which a cluster's wall clock would have begun, for a process that starts now.
    pub fn wall_origin_ms(&self, end: usize) -> u64 {
        self.ends[end].cluster.wall_ms() - self.now / MILLISECOND
    }

    pub fn note(&mut self, who: &str, line: impl FnOnce() -> String) {
        self.timeline.note(self.now, who, line);
    }

    pub fn violate(&mut self, rule: Rule, what: String) {
        self.note("BROKEN", || format!("{rule}: {what}"));
        let at_us = self.now / MICROSECOND;
        self.checkers
            .findings
            .broken
            .entry(rule)
            .or_insert(Violation { at_us, what });
    }

    /// Runs tasks and their actions until all of them wait.
    fn run_tasks(&mut self) {
        loop {
            let mut has_run = self.tasks.run_if_due(self.now);
            for (&(end, node), process) in &self.processes {
                has_run |= process.run_if_due(self.now, &self.ends[end].cluster, node);
            }
            let actions = std::mem::take(&mut *self.handle.0.lock());
            if !has_run && actions.is_empty() {
                return;
            }
            for action in actions {
                action(self);
                (0..2).for_each(|end| self.follow(end));
            }
        }
    }

    /// Passes on what has changed in a cluster.
    fn follow(&mut self, end: usize) {
        while let Some([before, after]) = {
            let End {
                cluster,
                commits_seen,
                ..
            } = &self.ends[end];
            cluster.commits()[commits_seen - 1..].first_chunk().cloned()
        } {
            self.ends[end].commits_seen += 1;
            self.check_commit(end, &before, &after);
        }
        self.follow_processes(end);
        let cluster = &self.ends[end].cluster;
        self.is_over |= cluster.has_forked();
        if let Some((rule, what)) = cluster.broken().filter(|_| !self.is_over) {
            self.violate(Rule::Cluster, format!("{}: {rule}: {what}", ENDS[end]));
            self.is_over = true;
        }
    }
}
