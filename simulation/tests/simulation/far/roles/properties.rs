//! What must hold in every state, and what must be reachable from it.

use super::state::State;
use super::step::{Event, Step};
use isthmus_catalog::{Relation, Role};

/// Enough for a transfer that is under way, a relocation's last point, the hand-over, and the new source's first point.
const ROUNDS: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harm {
    /// Both ends serve, though nobody has failed over. Clients would write two histories that nobody has asked for.
    TwoWriters,
    /// A relocation has lost a write. It is the planned way, so applications go on as if nothing had happened.
    LostWrite,
    /// Messages flow, and both ends serve, but one does not see the divergence. No operator would be told to choose.
    HiddenDivergence,
    /// Nobody has failed over, and messages flow, but the pair does not come to one source and one receiver with its content.
    Stuck,
    /// One failover at this end and one reverse at the other do not make it the only source, with a receiver that follows it.
    NoWayBack(usize),
}

impl State {
    pub fn harm(&self) -> Option<Harm> {
        let sources = || {
            self.ends
                .iter()
                .filter(|it| it.standing.role == Role::Source)
        };
        if !self.has_failed_over && sources().count() == 2 {
            return Some(Harm::TwoWriters);
        }
        let lacks_write = !self.has_failed_over && sources().any(|it| it.content != self.written);
        (lacks_write || self.has_taken_other_content).then_some(Harm::LostWrite)
    }

    /// What goes wrong if the faults stop in this state.
    pub fn harm_in_recovery(&self) -> Option<Harm> {
        let mut settled = self.clone();
        settled.settle();
        let sees_divergence = (settled.ends.iter()).all(|it| {
            it.standing.direction.relation(&it.heard.standing.direction) == Relation::Diverged
        });
        if settled.roles() == ["source"; 2] && !sees_divergence {
            return Some(Harm::HiddenDivergence);
        }
        if !self.has_failed_over && !settled.is_led_by(0) && !settled.is_led_by(1) {
            return Some(Harm::Stuck);
        }
        let is_lost = |chosen: &usize| {
            let mut state = settled.clone();
            for step in [
                Step(*chosen, Event::FailOver),
                Step(1 - chosen, Event::Reverse),
            ] {
                if !state.is_led_by(*chosen) {
                    state.attempt(step);
                    state.settle();
                }
            }
            !state.is_led_by(*chosen)
        };
        settled
            .harm()
            .or_else(|| (0..2).find(is_lost).map(Harm::NoWayBack))
    }

    fn settle(&mut self) {
        for _ in 0..ROUNDS {
            for at in 0..2 {
                for event in [Event::Hear, Event::BeginTransfer, Event::Finish, Event::Cut] {
                    self.attempt(Step(at, event));
                }
            }
        }
    }

    fn is_led_by(&self, at: usize) -> bool {
        let (source, receiver) = (&self.ends[at], &self.ends[1 - at]);
        (source.standing.role, receiver.standing.role) == (Role::Source, Role::Receiver)
            && source
                .standing
                .direction
                .relation(&receiver.standing.direction)
                == Relation::Same
            && source.content == receiver.content
    }
}
