//! What can happen at one end, as `apply/far` in the catalog does it.

use super::state::{Message, Point, State};
use isthmus_catalog::{Relation, Role};

#[derive(Clone, Copy, Debug)]
pub enum Event {
    Write,
    Cut,
    /// The peer's present state arrives.
    Hear,
    /// It is held back.
    Delay,
    HearDelayed,
    BeginTransfer,
    /// The transfer, or the failover's restore, succeeds.
    Finish,
    /// It fails.
    Crash,
    Relocate,
    Cancel,
    FailOver,
    Reverse,
}

/// An event at the end with this index.
#[derive(Clone, Copy, Debug)]
pub struct Step(pub usize, pub Event);

impl Step {
    pub fn all() -> impl Iterator<Item = Step> {
        use Event::*;
        let events = [
            Write,
            Cut,
            Hear,
            Delay,
            HearDelayed,
            BeginTransfer,
            Finish,
            Crash,
            Relocate,
            Cancel,
            FailOver,
            Reverse,
        ];
        events.into_iter().flat_map(|it| [Step(0, it), Step(1, it)])
    }
}

impl State {
    /// None if the step can't happen, or is beyond the bounds.
    pub fn after(&self, step: Step) -> Option<State> {
        let mut left = self.left;
        let bound = match step.1 {
            Event::Write => Some(&mut left.writes),
            Event::Cut => Some(&mut left.cuts),
            Event::Delay => Some(&mut left.delays),
            Event::FailOver => Some(&mut left.failovers),
            Event::Relocate | Event::Cancel | Event::Reverse => Some(&mut left.commands),
            Event::Hear
            | Event::HearDelayed
            | Event::BeginTransfer
            | Event::Finish
            | Event::Crash => None,
        };
        if let Some(bound) = bound {
            *bound = bound.checked_sub(1)?;
        }
        self.allows(step).then(|| {
            let mut next = State {
                left,
                ..self.clone()
            };
            next.take(step);
            next
        })
    }

    /// Takes the step if it can happen, whatever the bounds.
    pub fn attempt(&mut self, step: Step) {
        if self.allows(step) {
            self.take(step);
        }
    }

    fn allows(&self, Step(at, event): Step) -> bool {
        let end = &self.ends[at];
        let (role, theirs) = (end.standing.role, end.heard.standing.role);
        let relation = || {
            end.standing
                .direction
                .relation(&end.heard.standing.direction)
        };
        let number = |point: Option<&Point>| point.map(|it| it.number);
        match event {
            Event::Write => role == Role::Source,
            Event::Cut => role.sends(),
            Event::Hear | Event::Delay => true,
            Event::HearDelayed => self.delayed[at].is_some(),
            Event::BeginTransfer => {
                let is_newer = number(end.heard.newest.as_ref()) > number(end.points.last());
                role == Role::Receiver
                    && theirs.sends()
                    && end.transfer.is_none()
                    && is_newer
                    && relation() == Relation::Same
            }
            Event::Finish | Event::Crash => {
                end.transfer.is_some() || matches!(role, Role::FailingOver { .. })
            }
            Event::Relocate => {
                role == Role::Source && theirs == Role::Receiver && relation() == Relation::Same
            }
            Event::Cancel => matches!(role, Role::Relocating { .. }),
            Event::FailOver => matches!(
                role,
                Role::Receiver | Role::HandedOver { .. } | Role::Superseded
            ),
            Event::Reverse => {
                theirs.sends()
                    && matches!(
                        (role, relation()),
                        (
                            Role::Superseded | Role::Source,
                            Relation::Behind | Relation::Diverged
                        ) | (Role::Superseded, Relation::Same)
                    )
            }
        }
    }

    fn take(&mut self, Step(at, event): Step) {
        let [end, peer] = self.ends.get_disjoint_mut([at, 1 - at]).unwrap();
        self.last_turn += u64::from(matches!(event, Event::Relocate | Event::FailOver));
        self.has_failed_over |= matches!(event, Event::FailOver);
        let turn = self.last_turn;
        match (event, end.standing.role) {
            (Event::Write, _) => {
                let write = self.written + 1;
                end.content |= write;
                self.written |= write;
            }
            (Event::Cut, _) => {
                end.last_number += 1;
                end.points.push(Point {
                    number: end.last_number,
                    source: at,
                    content: end.content,
                });
            }
            (Event::Hear, _) => {
                let message = peer.message();
                self.hear(at, message);
            }
            (Event::Delay, _) => self.delayed[at] = Some(peer.message()),
            (Event::HearDelayed, _) => self.hear(at, self.delayed[at].clone().unwrap()),
            (Event::BeginTransfer, _) => end.transfer = end.heard.newest,
            (Event::Finish, Role::FailingOver { turn, .. }) => {
                end.content = end.points.last().unwrap().content;
                self.become_source(at, turn);
            }
            (Event::Finish, _) => {
                let point = end.transfer.take().unwrap();
                end.content = point.content;
                end.points.push(point);
            }
            (Event::Crash, _) => (end.standing.role, end.transfer) = (Role::Receiver, None),
            (Event::Relocate, _) => {
                end.standing.role = Role::Relocating {
                    last: end.last_number + 1,
                    turn,
                }
            }
            (Event::Cancel, _) => end.standing.role = Role::Source,
            (Event::FailOver, Role::Receiver) => {
                let point = end.points.last().unwrap().number;
                (end.standing.role, end.transfer) = (Role::FailingOver { point, turn }, None);
            }
            (Event::FailOver, _) => self.become_source(at, turn),
            (Event::Reverse, _) => {
                // The peer announces the newest point that it has received.
                let common =
                    (end.points.iter()).rposition(|it| it.source != at || peer.points.contains(it));
                end.points.truncate(common.unwrap() + 1);
                end.content = end.points.last().unwrap().content;
                end.standing = end.heard.standing.clone();
                end.standing.role = Role::Receiver;
            }
        }
    }

    fn become_source(&mut self, at: usize, turn: u64) {
        let end = &mut self.ends[at];
        end.standing.direction = end
            .standing
            .direction
            .turned(Some(&end.heard.standing.direction), turn);
        end.standing.role = Role::Source;
    }

    fn hear(&mut self, at: usize, message: Message) {
        let end = &mut self.ends[at];
        let here = end
            .points
            .last()
            .filter(|it| end.transfer.is_none() && it.source != at);
        let there = message.newest.as_ref().filter(|it| end.points.contains(it));
        let standing = end
            .standing
            .after_hearing(&message.standing, [here, there].map(|it| Some(it?.number)));
        if standing.role == Role::Source && end.standing.role != Role::Source {
            self.has_taken_other_content |= message.handed_over.is_some_and(|it| it != end.content);
        }
        end.transfer = end.transfer.filter(|_| standing.role != Role::Superseded);
        end.last_number = end
            .last_number
            .max(message.newest.map_or(0, |it| it.number));
        (end.standing, end.heard) = (standing, message);
    }
}
