//! All controllers of one leader, and whose turn it is.
//!
//! ```text
//! begin ──▶ (the catalog is confirmed, the nodes are asked) ──▶ look ──▶ (its commands are proposed) ──▶ end
//!                          └── no majority ──▶ doubt ──▶ end
//! ```
//!
//! The caller does what is in brackets. A controller has one turn at a time, and the turns of different ones overlap: one that waits for
//! nodes or for kvdb delays no other. A turn with [`Detail::Roster`] goes from `begin` straight to `look`.

use crate::bases::Bases;
use crate::clones::Flattener;
use crate::controller::{Controller, Detail, Findings, View};
use crate::cuts::Cuts;
use crate::deletions::Purger;
use crate::domains::Domains;
use crate::far::Points;
use crate::jobs::Runner;
use crate::jobs::evacuation::switches::Switches;
use crate::level::Rise;
use crate::members::Members;
use crate::moves::Moves;
use crate::policy::{Policy, Sites};
use crate::positions::Positions;
use crate::report::Progress;
use crate::repository_checks::RepositoryChecks;
use crate::returns::Returns;
use crate::rotation::Rotator;
use crate::schedules::Scheduler;
use crate::time::Agreement;
use crate::upkeep::{
    evictions::Evictions, maintenance::Expiry, rebuilds::Rebuilds, usage::Sampler,
};
use isthmus_catalog::{Catalog, JobId};
use isthmus_engine::Time;
use std::collections::BTreeMap;
use std::time::Duration;

/// New work in the catalog, and a change of the leader, are noticed within this time.
pub const PAUSE_MAX: Duration = Duration::from_millis(100);

/// What the leader's configuration says.
#[derive(Clone, Copy, Debug, Default)]
pub struct Settings {
    /// For how long its own grants last.
    pub lease: Duration,
    /// What is done about lost sites.
    pub policy: Policy,
    /// How long a moved volume waits for a client at its goal.
    pub move_time_max: Duration,
}

/// Names a controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// [`Domains`].
    Domains,
    /// [`Sites`].
    Sites,
    /// [`Moves`].
    Moves,
    /// [`Positions`].
    Positions,
    /// [`Rise`].
    Level,
    /// [`Members`].
    Members,
    /// [`Agreement`].
    Time,
    /// [`Rotator`].
    Rotation,
    /// [`Purger`].
    Deletions,
    /// [`Cuts`].
    Cuts,
    /// [`Scheduler`].
    Schedules,
    /// [`Runner`].
    Jobs,
    /// [`Switches`].
    Switches,
    /// [`Returns`].
    Returns,
    /// [`Flattener`].
    Clones,
    /// [`Bases`].
    Bases,
    /// [`RepositoryChecks`].
    RepositoryChecks,
    /// [`Points`].
    Points,
    /// [`Rebuilds`].
    Rebuilds,
    /// [`Expiry`].
    Maintenance,
    /// [`Sampler`].
    Usage,
    /// [`Evictions`].
    Evictions,
}

impl Topic {
    /// All of them, in their order.
    pub const ALL: [Topic; 22] = [
        Topic::Domains,
        Topic::Sites,
        Topic::Moves,
        Topic::Positions,
        Topic::Level,
        Topic::Members,
        Topic::Time,
        Topic::Rotation,
        Topic::Deletions,
        Topic::Cuts,
        Topic::Schedules,
        Topic::Jobs,
        Topic::Switches,
        Topic::Returns,
        Topic::Clones,
        Topic::Bases,
        Topic::RepositoryChecks,
        Topic::Points,
        Topic::Rebuilds,
        Topic::Maintenance,
        Topic::Usage,
        Topic::Evictions,
    ];

    fn controller(self, settings: &Settings) -> Box<dyn Controller> {
        match self {
            Topic::Domains => Box::new(Domains::new(settings.lease)),
            Topic::Sites => Box::new(Sites::new(settings.policy)),
            Topic::Moves => Box::new(Moves::new(settings.move_time_max)),
            Topic::Positions => Box::new(Positions),
            Topic::Level => Box::new(Rise),
            Topic::Members => Box::new(Members::default()),
            Topic::Time => Box::new(Agreement),
            Topic::Rotation => Box::new(Rotator),
            Topic::Deletions => Box::new(Purger::default()),
            Topic::Cuts => Box::new(Cuts::default()),
            Topic::Schedules => Box::new(Scheduler::default()),
            Topic::Jobs => Box::new(Runner::default()),
            Topic::Returns => Box::new(Returns::default()),
            Topic::Switches => Box::new(Switches),
            Topic::Clones => Box::new(Flattener::default()),
            Topic::Bases => Box::new(Bases),
            Topic::RepositoryChecks => Box::new(RepositoryChecks),
            Topic::Points => Box::new(Points::default()),
            Topic::Rebuilds => Box::new(Rebuilds::default()),
            Topic::Maintenance => Box::new(Expiry),
            Topic::Evictions => Box::new(Evictions::new(settings.lease)),
            Topic::Usage => Box::new(Sampler::default()),
        }
    }
}

/// One look of one controller, with what comes before and after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Turn {
    /// Whose it is.
    pub topic: Topic,
    /// What the nodes are to be asked.
    pub detail: Detail,
    begun: Time,
}

/// The controllers of a node while it leads. Whoever leads again makes a new one, and so starts every wait anew.
#[derive(Debug)]
pub struct Agenda {
    settings: Settings,
    items: [Item; Topic::ALL.len()],
}

#[derive(Debug)]
struct Item {
    controller: Box<dyn Controller>,
    is_listed: bool,
    due: Time,
    /// Whether kvdb has applied something since its last turn began, and it cares.
    has_news: bool,
    turn: Option<Turn>,
    waits: BTreeMap<String, String>,
    progress: BTreeMap<JobId, Progress>,
}

impl Item {
    /// `None` while no turn can begin.
    fn due_in(&self, now: Time) -> Option<Duration> {
        let due = if self.has_news { now } else { self.due };
        (self.is_listed && self.turn.is_none()).then(|| due.since(now))
    }
}

impl Agenda {
    /// All are due, and have seen nothing.
    pub fn new(settings: Settings) -> Agenda {
        Agenda::of(settings, |_| true)
    }

    /// The same where only some topics get turns.
    pub fn of(settings: Settings, is_listed: impl Fn(Topic) -> bool) -> Agenda {
        let items = Topic::ALL.map(|topic| Item {
            controller: topic.controller(&settings),
            is_listed: is_listed(topic),
            due: Time(0),
            has_news: false,
            turn: None,
            waits: BTreeMap::new(),
            progress: BTreeMap::new(),
        });
        Agenda { settings, items }
    }

    /// kvdb has applied something. Who [follows that](Controller::follows_news) is due now, or as soon as its turn ends.
    pub fn note_news(&mut self) {
        for item in &mut self.items {
            item.has_news = item.controller.follows_news();
        }
    }

    /// Begins the turns that are due. The catalog need not be confirmed.
    pub fn begin(&mut self, catalog: &Catalog, now: Time) -> Vec<Turn> {
        let mut turns = Vec::new();
        for (topic, item) in Topic::ALL.into_iter().zip(&mut self.items) {
            if item.due_in(now) != Some(Duration::ZERO) {
                continue;
            }
            (item.due, item.has_news) = (now + PAUSE_MAX, false);
            let Some(detail) = item.controller.needs(catalog) else {
                item.controller = topic.controller(&self.settings);
                item.waits.clear();
                item.progress.clear();
                continue;
            };
            item.turn = Some(Turn {
                topic,
                detail,
                begun: now,
            });
            turns.extend(item.turn);
        }
        turns
    }

    /// Lets the controller decide. A turn of an earlier agenda decides nothing.
    pub fn look(&mut self, turn: Turn, view: &View<'_>) -> Findings {
        let item = &mut self.items[turn.topic as usize];
        // The confirmed catalog may be newer. A node that was not asked for its replicas must not pass for one that serves none.
        if item.turn != Some(turn) || item.controller.needs(view.catalog) > Some(turn.detail) {
            return Findings::default();
        }
        let findings = item.controller.look(view);
        item.due = turn.begun + findings.again_after;
        item.waits.clone_from(&findings.waits);
        item.progress.clone_from(&findings.progress);
        findings
    }

    /// No majority has confirmed the catalog for this controller.
    pub fn doubt(&mut self, topic: Topic) {
        let item = &mut self.items[topic as usize];
        if !item.controller.outlasts_doubt() {
            item.controller = topic.controller(&self.settings);
        }
    }

    /// Ends a turn: kvdb has answered all its commands, or was given up on.
    pub fn end(&mut self, turn: Turn) {
        self.items[turn.topic as usize]
            .turn
            .take_if(|open| *open == turn);
    }

    /// How long until [`Agenda::begin`] is to be called again, if no turn ends before.
    pub fn pause(&self, now: Time) -> Duration {
        let pauses = self.items.iter().filter_map(|item| item.due_in(now));
        pauses.fold(PAUSE_MAX, Duration::min)
    }

    /// What a controller waited for at its last look.
    pub fn waits(&self, topic: Topic) -> &BTreeMap<String, String> {
        &self.items[topic as usize].waits
    }

    /// How far the running jobs were at the last look.
    pub fn job_progress(&self) -> &BTreeMap<JobId, Progress> {
        &self.items[Topic::Jobs as usize].progress
    }
}
