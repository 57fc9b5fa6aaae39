//! kvdb's three voters, when some of them go back: the roll call, the note, and the member that knows better.
//!
//! The voters are alike, so each of them stands for the witness, too.
//!
//! A leader may commit without an entry that was committed before only if
//! * its log has the note that it rests on some disks alone, or
//! * every voter that held the entry has gone back to before it, or
//! * that entry was itself committed under the note.
//!
//! Even then, no voter gives up an entry that it knows as committed.
//!
//! Reading order: [`state`], [`step`].
//!
//! # Cuts
//! * An election is one step, with one other voter, and ends with the new leader's first entry. Nobody votes in a term that it already has.
//! * A leader sends its whole log, and commits it when one other voter has it. That voter learns of the commit with the next message.
//! * A roll call is one step. With three voters, a leader that has a majority without the asker is the same as an answer from everybody.
//! * The wait for silent voters may end at any moment. The voters never change.
//! * The note is part of the first commit that needs it, and is never taken back.

pub mod state;
pub mod step;
