//! Who is asked when during one read. Pure: times count from the read's start, and nodes are named by their place in it.
//!
//! A node that works on a long answer looks like one that hangs. So a node that is late is *checked*: it gets a small question beside the real one.
//! While it answers checks, it is waited for. While a majority confirms those answers, no other node is given the same work.

use std::time::Duration;

/// How long a node is waited for before the next one is asked, too. A sound node answers sooner, and is the only one asked.
const HEAD_START: Duration = Duration::from_millis(300);
/// Early enough for the first check to be answered within the head start.
const FIRST_CHECK_AFTER: Duration = Duration::from_millis(100);
const CHECK_PAUSE: Duration = Duration::from_millis(250);
/// How long a confirmed check holds the others back: a pause, and the next check, which waits 500 ms for a dead node.
const HOLD: Duration = Duration::from_secs(1);
/// A node that has used more than half of its 9 s may not finish: another one begins, too.
const HOLD_MAX: Duration = Duration::from_secs(5);

/// What to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Ask(usize),
    Check(usize),
    GiveUp(usize),
}

/// What came of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sign {
    Silent,
    Alive,
    Confirmed,
}

pub(super) struct Schedule {
    nodes: usize,
    silence_max: Duration,
    /// None: nobody is checked.
    first_check_after: Option<Duration>,
    /// Those that were asked; None once they are no longer waited for.
    asked: Vec<Option<Awaited>>,
    head_start_until: Duration,
}

struct Awaited {
    asked_at: Duration,
    heard_at: Duration,
    holds_until: Duration,
    /// None while a check is on its way.
    check_at: Option<Duration>,
}

impl Schedule {
    /// For a question that ends by itself after `timeout`.
    pub fn new(nodes: usize, silence_max: Duration, timeout: Duration) -> Schedule {
        // With nobody to hold back, a check only has to end the silence in time.
        let after = if nodes == 1 {
            silence_max / 4
        } else {
            FIRST_CHECK_AFTER
        };
        Schedule {
            nodes,
            silence_max,
            first_check_after: (timeout > silence_max).then_some(after),
            asked: Vec::new(),
            head_start_until: Duration::ZERO,
        }
    }

    /// The next step and its time, unless something is heard before. None when all have been asked and have ended.
    pub fn due(&self) -> Option<(Duration, Step)> {
        let mut steps = Vec::new();
        let mut ask_at = self.head_start_until;
        for (place, node) in self.asked.iter().enumerate() {
            let Some(node) = node else { continue };
            steps.push((node.heard_at + self.silence_max, Step::GiveUp(place)));
            steps.extend(node.check_at.map(|at| (at, Step::Check(place))));
            ask_at = ask_at.max(node.holds_until);
        }
        if self.asked.len() < self.nodes {
            steps.push((ask_at, Step::Ask(self.asked.len())));
        }
        steps.into_iter().min_by_key(|(at, _)| *at)
    }

    pub fn on_taken(&mut self, now: Duration, step: Step) {
        match step {
            Step::Ask(_) => {
                self.head_start_until = now + HEAD_START;
                self.asked.push(Some(Awaited {
                    asked_at: now,
                    heard_at: now,
                    holds_until: now,
                    check_at: self.first_check_after.map(|after| now + after),
                }));
            }
            Step::Check(place) => {
                if let Some(node) = &mut self.asked[place] {
                    node.check_at = None;
                }
            }
            Step::GiveUp(place) => self.on_ended(now, place),
        }
    }

    pub fn on_checked(&mut self, now: Duration, place: usize, sign: Sign) {
        let Some(node) = &mut self.asked[place] else {
            return;
        };
        node.check_at = Some(now + CHECK_PAUSE);
        if sign != Sign::Silent {
            node.heard_at = now;
        }
        node.holds_until = match sign {
            Sign::Silent | Sign::Alive => now,
            Sign::Confirmed => (now + HOLD).min(node.asked_at + HOLD_MAX),
        };
    }

    /// The real question has ended at this node, without an answer that is good enough.
    pub fn on_ended(&mut self, now: Duration, place: usize) {
        self.asked[place] = None;
        self.head_start_until = now;
    }
}

#[cfg(test)]
mod tests;
