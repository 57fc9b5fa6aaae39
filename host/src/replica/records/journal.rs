//! Records and changes go into the journal, and the engine hears when they are held and durable.

use crate::event::Inability;
use crate::replica::{Context, Replica};
use crate::wire::{TAG_CHANGE, TAG_IMAGES, encode_value};
use isthmus_engine::{Change, Entry, RecordKind, Time, Token};
use isthmus_journal::{Checksummed, Lsn};
use serde::{Deserialize, Serialize};

/// A change as it is journalled: with the to-do map that a rebase ends in. Behind that of a replica with layers stands its table of images.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::replica) struct JournalledChange {
    pub change: Change,
    /// After a rebase: what is to be copied, encoded; none means everything. With any other change: some where everything is to be compared, because a rule was
    /// broken; older versions pass over that.
    pub todo: Option<Vec<u8>>,
}

impl<R> Replica<R> {
    pub(in crate::replica) fn journal_record(
        &mut self,
        context: &mut Context<'_, R>,
        token: Token,
        entry: Entry,
    ) {
        if let Some(doubtful) = self.inbox.take_staged(entry) {
            self.window.doubt(doubtful);
        }
        self.maps.note_record(entry.range);
        if matches!(entry.kind, RecordKind::Cut { .. }) {
            // What is let in behind it needs its space as it will be kept then.
            self.store.become_layered();
        }
        let doubtful = self
            .window
            .in_doubt()
            .next_back()
            .expect("the record was staged or ordered just before");
        assert_eq!(
            doubtful.entry.position, entry.position,
            "records reach the journal in order"
        );
        if self.joins_stream(context, token) {
            return;
        }
        let newest = self.window.in_doubt().next_back();
        let doubtful = newest.expect("it was there just before");
        let (parts, held_is_enough) = (doubtful.parts(), doubtful.held_is_enough);
        let parts = doubtful.checksummed(self.volume, &parts);
        self.journal_waiting(context);
        self.append_record(context, (token, context.now), parts, held_is_enough);
    }

    #[inline]
    pub(super) fn append_record(
        &mut self,
        context: &mut Context<'_, R>,
        (token, since): (Token, Time),
        parts: Checksummed<'_>,
        held_is_enough: bool,
    ) {
        // Room was looked for when the record was let in; parts of blocks are read first, so they may come when there is less.
        let appended = match held_is_enough {
            true => context.journal.append_to_be_held(self.stream(), parts),
            false => context.journal.append(self.stream(), parts),
        };
        let appended = appended.or_else(|_| context.journal.append_reserved(self.stream(), parts));
        match appended {
            Ok(lsn) => {
                self.journalled_as(context, lsn, token, since);
                if held_is_enough {
                    context.unwritten.push_back((lsn, self.volume));
                }
            }
            Err(_) => self.journal_refused(context),
        }
    }

    pub(in crate::replica) fn journal_change(
        &mut self,
        context: &mut Context<'_, R>,
        token: Token,
        change: Change,
    ) {
        self.journal_waiting(context);
        self.tell_what_is_overwritten(context, &change);
        let mut journalled = JournalledChange { change, todo: None };
        let was_sound = self.maps.todo().is_none();
        self.take_over(&journalled.change);
        let mut images = None;
        if let Change::Rebase {
            dirty,
            doubtful,
            common,
            committed,
            ..
        } = &mut journalled.change
        {
            let (offered, applied) = (
                self.inbox.take_offered(),
                common.map(|it| it.min(*committed)),
            );
            self.rebase_images(context, offered, applied, was_sound);
            images =
                (self.store.is_layered()).then(|| encode_value(TAG_IMAGES, self.images.table()));
            // What they say is in the to-do map now.
            *dirty = None;
            doubtful.clear();
            journalled.todo = Some(self.maps.todo_for_journal());
        }
        let record = std::iter::once(encode_value(TAG_CHANGE, &journalled));
        let parts: Vec<_> = record.chain(images).collect();
        match context.journal.append_reserved(self.stream(), &parts) {
            Ok(lsn) => self.journalled_as(context, lsn, token, context.now),
            Err(_) => self.journal_refused(context),
        }
    }

    /// This process may end before the next checkpoint is made: a change that changes nothing says at once that everything is to be compared.
    pub(in crate::replica) fn journal_distrust(&mut self, context: &mut Context<'_, R>) {
        self.journal_waiting(context);
        let to = self.engine.log().end();
        let journalled = JournalledChange {
            change: Change::Rewind { to },
            todo: Some(self.maps.everything()),
        };
        let record = encode_value(TAG_CHANGE, &journalled);
        // Where the journal is full or broken, the checkpoint says it.
        let _ = context.journal.append_reserved(self.stream(), &[record]);
    }

    fn journalled_as(&mut self, context: &mut Context<'_, R>, lsn: Lsn, token: Token, since: Time) {
        self.outbox.note_journalled(lsn, token, since);
        context.unsettled.push_back((lsn, self.volume));
    }

    /// Neither durable nor ever to be called so: the replica can't go on in this process. (Room was looked for before; so the
    /// journal has failed.)
    fn journal_refused(&mut self, context: &mut Context<'_, R>) {
        self.fail(context, Inability::JournalRefuses);
    }

    /// The kernel has the journal up to `written`.
    pub fn on_written(&mut self, context: &mut Context<'_, R>, written: Lsn) {
        if let Some((token, since)) = self.outbox.last_up_to(written) {
            self.measures.note_held(context.now.since(since));
            self.with_engine(context, |engine, now, effects| {
                engine.on_held(now, token, effects)
            });
        }
    }

    /// The journal is durable up to `durable`.
    pub fn on_durable(&mut self, context: &mut Context<'_, R>, durable: Lsn) {
        let before = self.outbox.persisted();
        while let Some(since) = self.outbox.take_durable(durable) {
            self.measures.note_durable(context.now.since(since));
        }
        let persisted = self.outbox.persisted();
        if persisted > before {
            // What waited goes out before what the engine says next.
            self.outbox.release(&mut context.outputs.frames);
            self.with_engine(context, |engine, now, effects| {
                engine.on_persisted(now, persisted, effects)
            });
            self.look_at_survey(context);
        }
        self.checkpoint_if_carried(context, durable);
    }
}
