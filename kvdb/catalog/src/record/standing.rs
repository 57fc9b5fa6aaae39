//! Which end of a protection may serve (decision 74).
//!
//! ```text
//!   Source ── relocate ──▶ Relocating ── the peer has the last point ──▶ HandedOver ── the peer has the role ──▶ Receiver
//!   Receiver ── the peer has handed over ──▶ Source          Receiver ── failover ──▶ FailingOver ──▶ Source
//!   any other role ── the peer has failed over ──▶ Superseded ── reverse ──▶ Receiver
//! ```
//! Every rule here is safe for messages that are lost, repeated or late.

use isthmus_mutation::Mutation;
use serde::{Deserialize, Serialize};

/// One end's role, and the history that justifies it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Standing {
    /// The role.
    pub role: Role,
    /// The changes of the source that this end knows.
    pub direction: Direction,
}

/// An end's role. Points are named by their numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Role {
    /// Serves clients, and cuts points.
    Source,
    /// Has closed its clients.
    Relocating {
        /// Points from this one on were cut after that.
        last: u64,
        /// The turn that the hand-over will add.
        turn: u64,
    },
    /// Has given up its role.
    HandedOver {
        /// The point that the peer must hold to take it.
        last: u64,
    },
    /// Receives points.
    Receiver,
    /// Puts its volumes back to a point.
    FailingOver {
        /// That point.
        point: u64,
        /// The turn that it adds once that is done.
        turn: u64,
    },
    /// May hold writes that the new source lacks, so it neither serves nor receives.
    Superseded,
}

/// A random number for each change of the source, oldest first. Only the last [`Direction::TURNS_MAX`] are kept.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Direction(pub Vec<u64>);

/// How one direction relates to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// Both end with the same turn.
    Same,
    /// It has followed from the other.
    Ahead,
    /// The other has followed from it.
    Behind,
    /// Each has a turn that the other has not heard of.
    Diverged,
}

impl Direction {
    /// An end adds a second turn only after it has heard of the peer, so it is never this far ahead.
    pub const TURNS_MAX: usize = 16;

    /// How this one relates to `other`.
    #[must_use]
    pub fn relation(&self, other: &Direction) -> Relation {
        let knows = |one: &Direction, other: &Direction| {
            other.0.last().is_some_and(|it| one.0.contains(it))
        };
        match (knows(self, other), knows(other, self)) {
            (true, true) => Relation::Same,
            (true, false) => Relation::Ahead,
            (false, true) => Relation::Behind,
            (false, false) => Relation::Diverged,
        }
    }

    /// The turns that came after `turn`. There are none if this direction lacks it.
    #[must_use]
    pub fn after(&self, turn: u64) -> &[u64] {
        let at = self.0.iter().rposition(|it| *it == turn);
        at.map_or(&[], |at| &self.0[at + 1..])
    }

    /// The direction that follows from this one, and from the peer's.
    #[must_use]
    pub fn turned(&self, peer: Option<&Direction>, turn: u64) -> Direction {
        let mut turns = self.0.clone();
        let theirs = peer.into_iter().flat_map(|it| &it.0);
        let unknown = theirs.rev().take_while(|it| !self.0.contains(it));
        turns.extend(
            Vec::from_iter(unknown.take(Direction::TURNS_MAX / 2))
                .into_iter()
                .rev(),
        );
        turns.push(turn);
        Direction(turns.split_off(turns.len().saturating_sub(Direction::TURNS_MAX)))
    }
}

impl Role {
    /// Whether this end cuts points and offers them.
    #[must_use]
    pub fn sends(self) -> bool {
        matches!(self, Role::Source | Role::Relocating { .. })
    }

    /// Whether this end's volumes are copies of the peer's.
    #[must_use]
    pub fn has_copies(self) -> bool {
        matches!(self, Role::Receiver | Role::FailingOver { .. })
    }
}

impl Standing {
    /// This end's standing once it has heard the peer's. `newest` has the numbers of the newest point here, unless a later one is being
    /// written, and of the peer's newest, if this end has that too.
    #[must_use]
    pub fn after_hearing(&self, theirs: &Standing, newest: [Option<u64>; 2]) -> Standing {
        let with = |role, direction: &Direction| Standing {
            role,
            direction: direction.clone(),
        };
        let [here, there] = newest;
        let relation = self.direction.relation(&theirs.direction);
        match (self.role, relation, theirs.role) {
            (Role::Relocating { last, turn }, Relation::Same, Role::Receiver) => {
                match there.filter(|it| *it >= last || Mutation::HandOverEarly.is_on()) {
                    Some(last) => with(Role::HandedOver { last }, &self.direction.turned(None, turn)),
                    None => self.clone(),
                }
            }
            (Role::Receiver, Relation::Same, Role::Relocating { last, turn })
                if Mutation::TakeRoleEarly.is_on() && here >= Some(last) =>
            {
                with(Role::Source, &self.direction.turned(None, turn))
            }
            (Role::Receiver, Relation::Behind, Role::HandedOver { last }) if here >= Some(last) => {
                with(Role::Source, &theirs.direction)
            }
            (Role::Receiver, Relation::Behind, Role::Source | Role::Relocating { .. }) => {
                with(Role::Receiver, &theirs.direction)
            }
            (Role::HandedOver { .. }, Relation::Same, Role::Source | Role::Relocating { .. }) => {
                with(Role::Receiver, &self.direction)
            }
            (_, Relation::Same | Relation::Ahead, _)
            | (Role::Receiver, Relation::Behind, _)
            | (Role::FailingOver { .. }, ..)
            // Both have failed over. Only an operator can tell whose writes matter more.
            | (Role::Source, Relation::Diverged, _) => self.clone(),
            (Role::Source, Relation::Behind, _) if Mutation::IgnoreFarFailover.is_on() => self.clone(),
            (_, Relation::Behind | Relation::Diverged, _) => with(Role::Superseded, &self.direction),
        }
    }
}
