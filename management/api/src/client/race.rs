//! One read at several addresses side by side, so that one that hangs does not hold up the others.

use super::exchange::Question;
use super::outcome::{ClientError, Outcome, is_confirmed, is_from_a_node};
use super::schedule::{Schedule, Sign, Step};
use crate::endpoint::Endpoint;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

/// The small question to a node whose answer is late. It takes the way of any read, over kvdb and the other nodes, but asks for no replica's state.
pub const CHECK_PATH: &str = crate::endpoints::list_links::PATH;

/// What came of a race. Addresses are named by their place in it.
pub(super) enum Race {
    /// The first answer that was good enough.
    Won(usize, Outcome),
    /// None was: what each said, in their order. Nobody is waited for behind one that refuses.
    Lost(Vec<Outcome>),
}

impl Race {
    /// The winner; else the first refusal, the first answer, or why each node gave none.
    pub fn best(self) -> Outcome {
        let all = match self {
            Race::Won(_, outcome) => return outcome,
            Race::Lost(all) => all,
        };
        let (mut first, mut misses) = (None, Vec::new());
        for outcome in all {
            match outcome {
                Ok(value) => _ = first.get_or_insert(value),
                Err(ClientError::Nobody(miss)) => misses.extend(miss),
                Err(refused @ ClientError::Refused(_)) => return Err(refused),
            }
        }
        first.ok_or(ClientError::Nobody(misses))
    }
}

enum Heard {
    Answer(usize, Outcome),
    Check(usize, Outcome),
}

/// Asks until an answer `wins`. The questions that are left behind end by their timeout.
pub(super) fn run(
    addresses: &[&str],
    question: &Question,
    silence_max: Duration,
    wins: fn(&Outcome) -> bool,
) -> Race {
    let (tell, told) = mpsc::channel();
    let send = |place: usize, question: &Question, heard: fn(usize, Outcome) -> Heard| {
        let (address, tell) = (addresses[place].to_owned(), tell.clone());
        // Nobody listens if another one has won meanwhile.
        let ask = move |question: Question| _ = tell.send(heard(place, question.json(&address)));
        let (beside, copy) = (ask.clone(), question.clone());
        if thread::Builder::new().spawn(move || beside(copy)).is_err() {
            ask(question.within(silence_max));
        }
    };
    let check = Question {
        path: CHECK_PATH.to_owned(),
        ..question.within(silence_max)
    };
    let mut schedule = Schedule::new(addresses.len(), silence_max, question.timeout);
    let mut said: Vec<Option<Outcome>> = vec![None; addresses.len()];
    let start = Instant::now();
    while let Some((at, step)) = schedule.due() {
        match told.recv_timeout(at.saturating_sub(start.elapsed())) {
            Ok(Heard::Answer(place, outcome)) if wins(&outcome) => {
                return Race::Won(place, outcome);
            }
            Ok(Heard::Answer(place, outcome)) => {
                schedule.on_ended(start.elapsed(), place);
                said[place] = Some(outcome);
            }
            Ok(Heard::Check(place, outcome)) => {
                schedule.on_checked(start.elapsed(), place, sign(&outcome))
            }
            Err(_) => {
                schedule.on_taken(start.elapsed(), step);
                match step {
                    Step::Ask(place) => send(place, question, Heard::Answer),
                    Step::Check(place) => send(place, &check, Heard::Check),
                    Step::GiveUp(place) => {
                        let why = ureq::Error::Timeout(ureq::Timeout::Global);
                        said[place] = Some(Err(ClientError::no_answer(addresses[place], why)));
                    }
                }
            }
        }
        // A refusal counts only in its turn: its node may be cut off, and not know what an earlier one does.
        let mut in_turn = said.iter().map_while(Option::as_ref);
        if in_turn.any(|outcome| matches!(outcome, Err(ClientError::Refused(_)))) {
            break;
        }
    }
    Race::Lost(said.into_iter().flatten().collect())
}

fn sign(outcome: &Outcome) -> Sign {
    match outcome {
        Ok(answer) if is_confirmed(answer) => Sign::Confirmed,
        _ if is_from_a_node(outcome) => Sign::Alive,
        _ => Sign::Silent,
    }
}
