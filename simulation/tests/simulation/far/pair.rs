//! Two clusters that share one protection, from a seed.
//!
//! The catalogs, the controller that cuts points and the planners of a transfer are the real ones. Primaries, the transfer's worker and the
//! link are stand-ins, and a volume is a few numbers. Each seed allows a random part of the faults and of the operators' commands: the
//! strictest rules hold only without some of them.
//!
//! Not simulated: attachments, holds of other users, volumes that are adopted after a forced generation, and images that such a generation
//! names though they were deleted.
//!
//! Reading order: `cluster`, `primaries`, `link`, `receiving`, `operator`, `settling`, `checkers`.

mod checkers;
mod cluster;
mod link;
mod operator;
mod primaries;
mod receiving;
mod settling;

pub use checkers::Rule;

use checkers::{Checkers, Commit};
use cluster::Cluster;
use isthmus_catalog::{Answer, Cause, Command, FarCommand, ProtectionCommand, Request, RequestId};
use isthmus_simulated_disk::Random;
use operator::Trouble;
use std::collections::BTreeSet;

const PROTECTION: &str = "p";
const PEER: &str = "other";
const STEPS: usize = 1000;

/// What some seed must reach, or the checkers would have nothing to check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Situation {
    Increment,
    Comparison,
    OwnWritesKept,
    ReplacedCopy,
    Relocated,
    FailedOver,
    Reversed,
    TwoSources,
}

impl Situation {
    pub const ALL: [Situation; 8] = {
        use Situation::*;
        [
            Increment,
            Comparison,
            OwnWritesKept,
            ReplacedCopy,
            Relocated,
            FailedOver,
            Reversed,
            TwoSources,
        ]
    };
}

/// How a seed ended.
#[derive(Default)]
pub struct Outcome {
    /// The first one.
    pub violation: Option<(Rule, String)>,
    pub reached: BTreeSet<Situation>,
}

struct Pair {
    clusters: [Cluster; 2],
    random: Random,
    now_ms: u64,
    /// Numbers requests, writes, turns and ids.
    last_number: u64,
    is_cut_apart: bool,
    /// Those that this seed allows, until the faults stop.
    troubles: Vec<Trouble>,
    checkers: Checkers,
    outcome: Outcome,
    is_traced: bool,
}

/// With `is_traced`, each command and its answer are printed.
pub fn run(seed: u64, is_traced: bool) -> Outcome {
    let mut random = Random::new(seed);
    let mut pair = Pair {
        clusters: Default::default(),
        troubles: Trouble::choose(&mut random),
        random,
        now_ms: 1_800_000_000_000,
        last_number: 0,
        is_cut_apart: false,
        checkers: Checkers::default(),
        outcome: Outcome::default(),
        is_traced,
    };
    pair.set_up();
    for step in 1..=STEPS {
        pair.step();
        if step % 250 == 0 {
            pair.check_codec();
        }
        if pair.outcome.violation.is_some() {
            return pair.outcome;
        }
    }
    pair.settle();
    pair.outcome
}

impl Pair {
    fn step(&mut self) {
        self.now_ms += 1 + self.random.below(200);
        let at = self.random.below(2) as usize;
        match self.random.below(100) {
            0..10 => self.write(at),
            10..20 => self.run_controller(at),
            20..48 => self.run_primaries(at),
            48..62 => self.hear(at),
            62..90 => self.receive(at),
            _ => self.make_trouble(at),
        }
    }

    /// Returns false if the command was refused.
    fn apply(&mut self, at: usize, command: Command) -> bool {
        let request = Request {
            id: RequestId {
                client: 1,
                number: self.next_number(),
            },
            cause: Cause {
                who: "operator".to_owned(),
                why: String::new(),
                at_ms: self.now_ms,
            },
            command,
        };
        let before = self.clusters[at].catalog.clone();
        let answer = self.clusters[at].catalog.apply(&request);
        let is_refused = matches!(answer, Answer::Refused(_));
        let has_changed = self.clusters[at].catalog.revision != before.revision;
        if self.is_traced && (has_changed || is_refused) {
            println!(
                "{} at {at}: {:?}\n    {answer:?}; {}",
                self.now_ms,
                request.command,
                self.clusters[at].summary()
            );
        }
        let commit = Commit {
            at,
            request: &request,
            before: &before,
            clusters: &self.clusters,
        };
        let result = match has_changed {
            true => self.checkers.check(&commit, &mut self.outcome.reached),
            false => checkers::catalog::check_unchanged(&commit),
        };
        if let Err(violation) = result {
            self.violate(violation);
        }
        !is_refused
    }

    fn command(&mut self, at: usize, command: ProtectionCommand) -> bool {
        self.apply(
            at,
            Command::Far(Box::new(FarCommand::Protection(
                PROTECTION.to_owned(),
                command,
            ))),
        )
    }

    fn check_codec(&mut self) {
        if let Err(violation) = self
            .clusters
            .iter()
            .try_for_each(|it| checkers::catalog::check_codec(&it.catalog))
        {
            self.violate(violation);
        }
    }

    fn violate(&mut self, violation: (Rule, String)) {
        if self.is_traced {
            println!("BROKE A RULE: {violation:?}");
        }
        self.outcome.violation.get_or_insert(violation);
    }

    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    fn pick<T>(&mut self, mut choices: Vec<T>) -> Option<T> {
        (!choices.is_empty())
            .then(|| choices.swap_remove(self.random.below(choices.len() as u64) as usize))
    }

    /// Whether this fault strikes now.
    fn strikes(&mut self, trouble: Trouble) -> bool {
        self.troubles.contains(&trouble) && self.random.chance(1, 12)
    }
}
