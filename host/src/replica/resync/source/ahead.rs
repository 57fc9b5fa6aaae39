//! Answers that run ahead of their joiner: nobody waits for it, so it may lack records that the blocks show. Were they copied all the same, and this site
//! lost then, what is whole there would be no state that the volume ever had. So an answer leaves only when the joiner holds those records.

use super::{ANSWERS_MAX, Context, Replica};
use crate::output::OutgoingFrame;
use isthmus_engine::Seq;

/// An answer, and what its joiner has to hold first.
#[derive(Debug)]
pub(super) struct Ahead {
    /// The question's number.
    pub id: u64,
    pub as_of: Seq,
    pub frame: OutgoingFrame,
}

impl<R> Replica<R> {
    /// Sends an answer for which nothing had to be read, unless an earlier one to its question still waits.
    pub(in crate::replica) fn answer_when_held(
        &mut self,
        context: &mut Context<'_, R>,
        id: u64,
        as_of: Seq,
        frame: OutgoingFrame,
    ) {
        let ahead = &mut self.resync.source.ahead;
        let is_the_same = |answer: &Ahead| (answer.frame.to, answer.id) == (frame.to, id);
        if ahead.len() < ANSWERS_MAX && !ahead.iter().any(is_the_same) {
            ahead.push(Ahead { id, as_of, frame });
        }
        self.release_answers(context);
    }

    /// A joiner has said something: perhaps that it holds what its answers show. Those to whoever is a joiner no more are dropped.
    pub(in crate::replica) fn release_answers(&mut self, context: &mut Context<'_, R>) {
        if self.resync.source.ahead.is_empty() {
            return;
        }
        for answer in std::mem::take(&mut self.resync.source.ahead) {
            match self.engine.held_by_joiner(answer.frame.to) {
                None => {}
                Some(held) if held >= answer.as_of => context.outputs.frames.push(answer.frame),
                Some(_) => self.resync.source.ahead.push(answer),
            }
        }
        self.answer_questions(context);
    }
}
