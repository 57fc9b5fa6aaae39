//! Two ends, and the messages between them.

use isthmus_catalog::{Direction, Role, Standing};

/// How often each of these may still happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Bounds {
    pub writes: u8,
    pub cuts: u8,
    /// Relocations, cancellations and reverses.
    pub commands: u8,
    pub failovers: u8,
    /// Messages that are held back. Each may then arrive at any time, and any number of times.
    pub delays: u8,
}

/// A set of writes, one bit for each.
pub type Content = u8;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Point {
    pub number: u64,
    /// The end that has cut it.
    pub source: usize,
    pub content: Content,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Message {
    pub standing: Standing,
    pub newest: Option<Point>,
    /// For the properties: the content that a sender has handed over.
    pub handed_over: Option<Content>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct End {
    pub standing: Standing,
    pub content: Content,
    /// Oldest first.
    pub points: Vec<Point>,
    pub last_number: u64,
    pub transfer: Option<Point>,
    pub heard: Message,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    pub ends: [End; 2],
    /// The message that is held back on its way to each end.
    pub delayed: [Option<Message>; 2],
    pub left: Bounds,
    pub last_turn: u64,
    /// All writes so far.
    pub written: Content,
    pub has_failed_over: bool,
    /// Whether an end has taken the role with other content than was handed over.
    pub has_taken_other_content: bool,
}

impl State {
    /// End 0 is the source, and both ends have point 1.
    pub fn new(left: Bounds) -> State {
        let point = Point {
            number: 1,
            source: 0,
            content: 0,
        };
        let standing = |role| Standing {
            role,
            direction: Direction(vec![0]),
        };
        let end = |role, peer| End {
            standing: standing(role),
            content: 0,
            points: vec![point],
            last_number: 1,
            transfer: None,
            heard: Message {
                standing: standing(peer),
                newest: Some(point),
                handed_over: None,
            },
        };
        State {
            ends: [
                end(Role::Source, Role::Receiver),
                end(Role::Receiver, Role::Source),
            ],
            delayed: [None, None],
            left,
            last_turn: 0,
            written: 0,
            has_failed_over: false,
            has_taken_other_content: false,
        }
    }

    pub fn roles(&self) -> [&'static str; 2] {
        self.ends.each_ref().map(|it| match it.standing.role {
            Role::Source => "source",
            Role::Relocating { .. } => "relocating",
            Role::HandedOver { .. } => "handed-over",
            Role::Receiver => "receiver",
            Role::FailingOver { .. } => "failing-over",
            Role::Superseded => "superseded",
        })
    }
}

impl End {
    pub fn message(&self) -> Message {
        let is_handed_over = matches!(self.standing.role, Role::HandedOver { .. });
        Message {
            standing: self.standing.clone(),
            newest: self.points.last().copied(),
            handed_over: is_handed_over.then_some(self.content),
        }
    }
}
