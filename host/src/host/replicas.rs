//! Replicas are made, informed and removed as the catalog says.

use super::views::{course, view};
use super::{Host, context};
use crate::event::Event;
use crate::output::{ClientError, Outcome, Outputs};
use crate::replica::Recovering;
use isthmus_catalog::{Catalog, VolumeRecord};
use isthmus_engine::{Epoch, SnapshotId, Time, VolumeId};
use isthmus_journal::Disk;
use isthmus_mutation::Mutation;
use std::sync::Arc;

impl<D: Disk, R> Host<D, R> {
    /// kvdb has committed something: makes, removes and informs replicas. To be called only from when kvdb has noted this start of
    /// the node (`NodeStarted`) on.
    pub fn on_catalog(&mut self, now: Time, catalog: Arc<Catalog>, outputs: &mut Outputs<R>) {
        let concerned = self.concerned_by(&catalog);
        if let Some(volume) = self.behind_its_mark(&catalog, &concerned) {
            outputs.went_back = Some(volume);
            return;
        }
        self.catalog = Arc::clone(&catalog);
        self.first_new_snapshot
            .get_or_insert(SnapshotId(catalog.next_snapshot));
        self.ledger.set_level(catalog.level);
        let unseen = self.schedule.unseen();
        unseen.by_catalog.clear();
        unseen.by_marks.extend(&concerned);
        self.note_origins(&concerned);
        let gone: Vec<VolumeId> = concerned
            .iter()
            .filter(|volume| self.replicas.contains_key(volume))
            .chain(self.closed.keys())
            .filter(|volume| {
                catalog.was_deleted(**volume)
                    || self.was_removed(&catalog, **volume)
                    || (Mutation::RemoveDeletedReplicas.is_on() && catalog.is_deleted(**volume))
            })
            .copied()
            .filter(|volume| !self.is_read_by_clone(*volume))
            .collect();
        for volume in gone {
            self.remove(now, volume, outputs);
        }
        for (volume, record) in concerned
            .iter()
            .filter_map(|id| catalog.volumes.get_key_value(id))
        {
            self.follow(now, &catalog, *volume, record, outputs);
        }
        self.check_for_adoption(&concerned);
    }

    /// Tells a replica that was made aside what kvdb has committed by now.
    pub(super) fn catch_up(&mut self, now: Time, volume: VolumeId, outputs: &mut Outputs<R>) {
        let catalog = Arc::clone(&self.catalog);
        let is_gone = catalog.was_deleted(volume) || self.was_removed(&catalog, volume);
        if is_gone && !self.is_read_by_clone(volume) {
            self.remove(now, volume, outputs);
        } else if let Some(record) = catalog.volumes.get(&volume) {
            self.follow(now, &catalog, volume, record, outputs);
        }
    }

    /// Makes and informs the replica of one volume.
    fn follow(
        &mut self,
        now: Time,
        catalog: &Catalog,
        volume: VolumeId,
        record: &VolumeRecord,
        outputs: &mut Outputs<R>,
    ) {
        if !record.replicas.contains(&self.me.node) {
            return;
        }
        if self.damaged.contains(&volume) && !self.may_be_counted_on(volume) {
            self.remove_damaged(now, volume, outputs);
        }
        // While no set counts, it is not known what was here.
        let counts = !catalog.is_set_void(volume);
        if counts && !self.replicas.contains_key(&volume) && !self.closed.contains_key(&volume) {
            self.make_folder(now, volume, outputs);
        }
        self.pass_gaps_on(volume);
        let course = course(catalog, volume, self.me);
        if let Some(replica) = self.replicas.get_mut(&volume) {
            replica.on_size(record.bytes);
            if replica.on_comparison_terms(catalog) || replica.course() != course {
                self.schedule.wake(volume);
            }
            replica.on_course(context!(self, now, outputs), course);
            replica.follow_snapshots(context!(self, now, outputs));
            if replica.has_store_work() {
                self.schedule.wake(volume);
            }
        }
        let view = view(catalog, record);
        if let Some(replica) = self.replicas.get_mut(&volume)
            && replica.engine().view().is_none_or(|old| *old != view)
            && replica
                .engine()
                .view()
                .is_none_or(|old| old.configuration.epoch <= view.configuration.epoch)
        {
            self.schedule.wake(volume);
            replica.on_view(context!(self, now, outputs), view, record);
        }
    }

    /// Whether the replica here was removed from its volume.
    fn was_removed(&self, catalog: &Catalog, volume: VolumeId) -> bool {
        let replica = self.replicas.get(&volume);
        // One that can't be opened takes part in nothing.
        let taken = replica.map_or(Epoch::ZERO, |replica| {
            replica.engine().configuration().epoch
        });
        catalog.is_removed_from(volume, self.me.node, taken)
    }

    /// A replica that was just made takes part from now on.
    pub(super) fn admit(
        &mut self,
        now: Time,
        volume: VolumeId,
        made: Recovering<R>,
        outputs: &mut Outputs<R>,
    ) {
        let mut replica = made.finish(self.me, self.settings, now, &mut outputs.events);
        for peer in self.sessions.clone() {
            replica.on_session_up(context!(self, now, outputs), peer);
        }
        replica.on_slow_peers(context!(self, now, outputs), &self.slow);
        if let Some(origin) = replica.origin()
            && let Some(source) = self.replicas.get_mut(&origin.volume)
        {
            // After a crash only the catalog could show that the cut is committed, and it forgets the snapshot once the clone is flattened.
            source.want_checkpoint();
            self.schedule.wake(origin.volume);
        }
        self.replicas.insert(volume, replica);
        self.ledger.set_replicas(self.replicas.len());
        self.schedule.wake(volume);
    }

    /// The set is without a replica whose extents are damaged: it is made anew, and copied.
    fn remove_damaged(&mut self, now: Time, volume: VolumeId, outputs: &mut Outputs<R>) {
        let reason = self.closed.get(&volume).cloned().unwrap_or_default();
        outputs.events.push((volume, Event::MadeAnew { reason }));
        self.remove(now, volume, outputs);
    }

    pub(super) fn remove(&mut self, now: Time, volume: VolumeId, outputs: &mut Outputs<R>) {
        self.damaged.remove(&volume);
        self.unmade.remove(&volume);
        if let Some(mut replica) = self.replicas.remove(&volume) {
            replica.remove_charge(&mut self.ledger);
            self.ledger.set_replicas(self.replicas.len());
            // Whoever still waits for an answer hears that it is gone, and connections to it are closed.
            let gone = |reply| (reply, Outcome::Failed(ClientError::NoReplica));
            outputs.replies.extend(replica.into_unanswered().map(gone));
            outputs.demoted.push(volume);
        }
        self.forget_origin(now, volume, outputs);
        self.schedule.forget(volume);
        self.closed.remove(&volume);
        self.tags.retain(|_, owner| *owner != volume);
        self.remove_folder(volume, outputs);
    }
}
