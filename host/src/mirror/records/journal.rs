//! Records and changes go into the journal, and the engine hears when they are held and durable.

use super::window::Doubtful;
use crate::mirror::maps::MAP_BYTES_MAX;
use crate::mirror::{Context, Mirror};
use crate::status::FaultKind;
use crate::wire::{TAG_CHANGE, encode_value};
use isthmus_engine::{Change, Entry, Time, Token};
use isthmus_journal::Lsn;
use isthmus_mutation::Mutation;
use isthmus_volume::RegionMap;
use serde::{Deserialize, Serialize};

/// A change as it is journalled: with the to-do map that a rebase ends in.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::mirror) struct JournalledChange {
    pub change: Change,
    /// After a rebase: what is to be copied, encoded; none means everything. With any other change: some where everything is to be compared, because a rule was
    /// broken; older versions pass over that.
    pub todo: Option<Vec<u8>>,
}

impl<R> Mirror<R> {
    pub(in crate::mirror) fn journal_record(
        &mut self,
        context: &mut Context<'_, R>,
        token: Token,
        entry: Entry,
    ) {
        if let Some(staged) = self.staged.take() {
            self.doubt(Doubtful {
                entry,
                payload: staged.payload,
                head: staged.head,
                held_is_enough: staged.held_is_enough,
                ordered: None,
            });
        }
        for map in self.absent.values_mut() {
            if !Mutation::DoNotMarkWrites.is_on() {
                map.regions.mark(entry.range);
            }
        }
        let doubtful = self
            .window
            .back()
            .expect("the record was staged or ordered just before");
        assert_eq!(
            doubtful.entry.position, entry.position,
            "records reach the journal in order"
        );
        let parts = [doubtful.head.clone(), doubtful.payload.data.clone()];
        // Room was looked for when the record was let in; parts of blocks are read first, so they may come when there is less.
        let held_is_enough = doubtful.held_is_enough;
        let appended = match held_is_enough {
            true => context.journal.append_to_be_held(self.stream(), &parts),
            false => context.journal.append(self.stream(), &parts),
        };
        let appended = appended.or_else(|_| context.journal.append_reserved(self.stream(), &parts));
        match appended {
            Ok(lsn) => {
                self.journalled_as(context, lsn, token);
                if held_is_enough {
                    context.unwritten.push_back((lsn, self.volume));
                }
            }
            Err(_) => self.journal_refused(context),
        }
    }

    pub(in crate::mirror) fn journal_change(
        &mut self,
        context: &mut Context<'_, R>,
        token: Token,
        change: Change,
    ) {
        self.tell_what_is_overwritten(context, &change);
        let mut journalled = JournalledChange { change, todo: None };
        self.take_over(&journalled.change);
        if let Change::Rebase {
            dirty, doubtful, ..
        } = &mut journalled.change
        {
            // What they say is in the to-do map now.
            *dirty = None;
            doubtful.clear();
            journalled.todo = self
                .todo
                .as_ref()
                .map(RegionMap::encode)
                .filter(|map| map.len() <= MAP_BYTES_MAX);
            if journalled.todo.is_none() {
                self.todo
                    .get_or_insert_with(|| RegionMap::new(self.blocks))
                    .mark_all();
                journalled.todo = Some(self.everything());
            }
        }
        let record = encode_value(TAG_CHANGE, &journalled);
        match context.journal.append_reserved(self.stream(), &[record]) {
            Ok(lsn) => self.journalled_as(context, lsn, token),
            Err(_) => self.journal_refused(context),
        }
    }

    /// This process may end before the next checkpoint is made: a change that changes nothing says at once that everything is to be compared.
    pub(in crate::mirror) fn journal_distrust(&mut self, context: &mut Context<'_, R>) {
        let to = self.engine.log().end();
        let journalled = JournalledChange {
            change: Change::Rewind { to },
            todo: Some(self.everything()),
        };
        let record = encode_value(TAG_CHANGE, &journalled);
        // Where the journal is full or broken, the checkpoint says it.
        let _ = context.journal.append_reserved(self.stream(), &[record]);
    }

    fn journalled_as(&mut self, context: &mut Context<'_, R>, lsn: Lsn, token: Token) {
        self.journalled.push_back((lsn, token, context.now));
        context.unsettled.push_back((lsn, self.volume));
    }

    /// Neither durable nor ever to be called so: the replica can't go on in this process. (Room was looked for before; so the
    /// journal has failed.)
    fn journal_refused(&mut self, context: &mut Context<'_, R>) {
        let reason = "the journal takes no more records: it is full, or its disk failed; look at the disk, then restart the node";
        self.fail(context, FaultKind::Failing, reason.into());
    }

    /// The kernel has the journal up to `written`.
    pub fn on_written(&mut self, context: &mut Context<'_, R>, written: Lsn) {
        let count = self.journalled.partition_point(|(lsn, ..)| *lsn <= written);
        let last: Option<(Token, Time)> = count
            .checked_sub(1)
            .and_then(|last| self.journalled.get(last))
            .map(|(_, token, since)| (*token, *since));
        if let Some((token, since)) = last {
            self.measures.took = context.now.since(since);
            self.with_engine(context, |engine, now, effects| {
                engine.on_held(now, token, effects)
            });
        }
    }

    /// The journal is durable up to `durable`.
    pub fn on_durable(&mut self, context: &mut Context<'_, R>, durable: Lsn) {
        let before = self.persisted;
        while let Some((lsn, token, since)) = self.journalled.front().copied() {
            if lsn > durable {
                break;
            }
            self.measures.note_durable(context.now.since(since));
            self.persisted = token;
            self.journalled.pop_front();
        }
        let persisted = self.persisted;
        if persisted > before {
            // What waited goes out before what the engine says next.
            self.release_held(context);
            self.with_engine(context, |engine, now, effects| {
                engine.on_persisted(now, persisted, effects)
            });
            self.look_at_survey(context);
        }
        self.checkpoint_if_carried(context, durable);
    }
}
