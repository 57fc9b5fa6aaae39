//! The table follows the log and the catalog: a committed cut adds an image, a deleted snapshot drops one.

use super::table::{Image, Table};
use crate::replica::{Context, Replica};
use isthmus_catalog::{Catalog, Cut, Inventory};
use isthmus_engine::{BLOCK_BYTES, Entry, RecordKind, SnapshotId};
use isthmus_mutation::Mutation;

impl<R> Replica<R> {
    /// Changes the table, and tells all whom that concerns.
    pub(in crate::replica) fn change_images<T>(
        &mut self,
        change: impl FnOnce(&mut Table) -> T,
    ) -> T {
        let result = change(&mut self.images.table);
        let table = &self.images.table;
        self.store.set_layers(table.floor(), table.live());
        self.images.is_unseen = true;
        self.images.is_news = true;
        self.images.merging.stir();
        self.images.sizes.stir();
        result
    }

    /// A cut is committed, and all records before it are with the store.
    pub(in crate::replica) fn apply_cut(&mut self, entry: Entry, snapshot: SnapshotId) {
        let live = self.images.table.live();
        self.change_images(|table| table.push(snapshot, entry.position, entry.range.start));
        if Mutation::WriteIntoImage.is_on() && !self.engine.is_serving() {
            self.store.set_layers(self.images.table.floor(), live);
        }
    }

    /// Whether no resync has anything left to bring to this image.
    pub(super) fn is_whole(&self, image: &Image) -> bool {
        self.engine.is_whole() || image.layer < self.images.table.whole_below
    }

    /// The replica is whole again, or nothing in it can be trusted: either way that goes for all images.
    pub(in crate::replica) fn judge_images_with_the_replica(&mut self) {
        self.images.has_given_fallback_up = false;
        self.change_images(|table| {
            table.whole_below = 0;
            table.drop_fallback();
        });
    }

    /// kvdb has committed something, or the table has changed.
    pub fn follow_snapshots(&mut self, context: &mut Context<'_, R>) {
        self.commit_noted_cuts(context);
        self.follow_flattening(context);
        let (catalog, volume) = (context.catalog, self.volume);
        // A clone's replica that has missed its flatten job still reads an image that the catalog has let go.
        let mut read = context
            .clones
            .images_read(catalog, self.engine.me().node, volume);
        read.retain(|snapshot| self.has_whole_image(*snapshot));
        let is_dropped = |image: &Image| {
            let record = catalog.snapshots.get(&image.snapshot);
            let noted = record.and_then(|record| record.members.get(&volume)?.cut);
            (catalog.is_image_dropped(image.snapshot, volume) && !read.contains(&image.snapshot))
                || noted.is_some_and(|cut| cut.position != image.cut)
        };
        if self.images.table.kept().any(is_dropped) {
            self.change_images(|table| table.drop_where(is_dropped));
            self.images.dropped_at = catalog.revision;
        }
        self.images.is_unseen = false;
        self.look_at_dropped();
        self.follow_series(catalog);
        let record = catalog.volumes.get(&volume);
        let receiving = record
            .filter(|it| it.is_receiving())
            .and_then(|it| it.restore);
        let restore = receiving.or(record.and_then(|it| it.restore_to_write()));
        self.on_restore(context, restore, receiving.is_some());
        self.on_standby(context, record.is_some_and(|it| it.is_standby));
        let cutting = catalog.snapshots.cutting(volume);
        self.images.cutting.keep_only(cutting.map(|(id, _)| id));
        let needs_primary =
            cutting.is_some() || restore.is_some() || self.images.flattening.has_job();
        if std::mem::replace(&mut self.images.needs_primary, needs_primary) || needs_primary {
            self.tell_wanted(context);
            // So that this replica is looked at, and writes go on that were held.
            self.works.wake();
        }
    }

    /// What this replica holds, for a catalog that may not know all of it.
    pub(crate) fn inventory(&self, catalog: &Catalog) -> Inventory {
        let is_unheard = |image: &&Image| {
            catalog.unheard_images.contains(image.snapshot, self.volume) && self.is_whole(image)
        };
        let images = self.images.table.kept().filter(is_unheard).map(|image| {
            let (position, bytes) = (image.cut, image.blocks * BLOCK_BYTES);
            (image.snapshot, Cut { position, bytes })
        });
        Inventory {
            bytes: self.store.spec().blocks * BLOCK_BYTES,
            epoch: self.engine.configuration().epoch,
            origin: self.origin(),
            images: images.collect(),
        }
    }

    /// A cut that kvdb has noted is committed. Its primary may never say so: it may be gone, and the volume idle.
    fn commit_noted_cuts(&mut self, context: &mut Context<'_, R>) {
        if !self.store.is_layered() {
            return;
        }
        let is_noted = |entry: &Entry| {
            let RecordKind::Cut { snapshot } = entry.kind else {
                return false;
            };
            let record = context.catalog.snapshots.get(&snapshot);
            let noted = record.and_then(|record| record.members.get(&self.volume)?.cut);
            noted.is_some_and(|cut| cut.position == entry.position)
        };
        let noted = (self.window.in_doubt().map(|it| it.entry)).rfind(is_noted);
        if let Some(entry) = noted {
            self.with_engine(context, |engine, _, effects| {
                engine.on_known_as_committed(entry.position, effects);
            });
        }
    }
}
