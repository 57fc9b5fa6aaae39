//! Which of the store's layers belong to which image. An image has those above the image before it, up to its own.

use isthmus_catalog::Origin;
use isthmus_engine::{History, Position, Seq, SnapshotId};
use isthmus_volume::Layers;
use serde::{Deserialize, Serialize};

/// Layers are numbered below this, so that counting on never overflows. A cut each second takes 68 years to get there.
pub(super) const LAYERS_MAX: u32 = 1 << 31;

/// The volume at a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::replica) struct Image {
    pub snapshot: SnapshotId,
    /// Two images with the same position are the same.
    pub cut: Position,
    /// The volume's size then.
    pub blocks: u64,
    /// Its highest layer.
    pub layer: u32,
    pub standing: Standing,
}

/// Whether an image still counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::replica) enum Standing {
    /// Its cut is in this replica's log.
    Shared,
    /// Its cut was lost with an accepted loss: it is read here, and copied to nobody.
    Alone,
    /// What the replica held before its resync. It has no snapshot.
    Fallback,
    /// Nobody needs it; a crash could still bring it back.
    Dropped,
    /// Nor that.
    Gone,
}

impl Image {
    pub fn is_kept(&self) -> bool {
        matches!(self.standing, Standing::Shared | Standing::Alone)
    }

    /// Whether it is on its way out.
    pub fn is_dropped(&self) -> bool {
        matches!(self.standing, Standing::Dropped | Standing::Gone)
    }
}

/// What goes with the image of that standing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Fallback {
    pub history: History,
    pub lacks_bytes: u64,
}

/// A replica's images.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::replica) struct Table {
    /// Their layers ascend, and so do the cuts of the shared ones.
    pub(super) images: Vec<Image>,
    /// The highest layer of the volume as it is now, above all images.
    pub(super) top: u32,
    /// Images below this layer are whole while the replica is not.
    pub(super) whole_below: u32,
    pub(super) fallback: Option<Fallback>,
    /// Of a clone: what stands in for layer 0.
    pub origin: Option<Origin>,
}

/// Layers that a resync makes right together.
#[derive(Clone, Copy, Debug)]
pub(in crate::replica) struct Step {
    pub layers: Layers,
    /// The cut of their image; none for those that were the volume's own when the resync began.
    pub cut: Option<Seq>,
}

impl Table {
    /// Of a new replica.
    pub fn new(origin: Option<Origin>) -> Table {
        Table {
            top: origin.is_some().into(),
            origin,
            ..Table::default()
        }
    }

    /// Whether what came from a disk is a table at all, of a volume of at most so many blocks.
    pub fn is_sound(&self, blocks: u64) -> bool {
        let layers = self.images.iter().map(|image| image.layer);
        (layers.chain([self.top])).is_sorted_by(|lower, upper| lower < upper)
            && (self.shared().map(|image| image.cut.seq)).is_sorted_by(|one, next| one < next)
            && self.images.first().map_or(self.top, |it| it.layer) >= self.floor()
            && self
                .images
                .iter()
                .all(|it| (1..=blocks).contains(&it.blocks))
            && self
                .fallback
                .as_ref()
                .is_none_or(|it| it.history.is_sound())
            && self.whole_below <= self.top
            && self.top < LAYERS_MAX
    }

    /// The size of its largest image.
    pub fn blocks(&self) -> u64 {
        self.images.iter().map(|it| it.blocks).max().unwrap_or(0)
    }

    /// Whether a resync leaves the image with this highest layer alone.
    pub fn is_below_resync(&self, layer: u32) -> bool {
        layer < self.whole_below
    }

    pub fn floor(&self) -> u32 {
        self.origin.is_some().into()
    }

    /// The layers that writes go to.
    pub fn live(&self) -> Layers {
        let low = self.images.last().map_or(self.floor(), |it| it.layer + 1);
        Layers::new(low, self.top)
    }

    /// All layers up to this one.
    pub fn view(&self, layer: u32) -> Layers {
        Layers::new(self.floor(), layer)
    }

    /// The layers of each image, dropped ones too, and last those of the volume.
    pub(super) fn spans(&self) -> impl Iterator<Item = Layers> + '_ {
        let highs = self.images.iter().map(|it| it.layer).chain([self.top]);
        highs.scan(self.floor(), |low, high| {
            Some(Layers::new(std::mem::replace(low, high + 1), high))
        })
    }

    /// The layers in which an image differs from the kept one before it.
    pub(super) fn own_layers(&self, image: &Image) -> Layers {
        let before = self.kept().take_while(|it| it.layer < image.layer).last();
        Layers::new(before.map_or(self.floor(), |it| it.layer + 1), image.layer)
    }

    pub fn kept(&self) -> impl Iterator<Item = &Image> {
        self.images.iter().filter(|image| image.is_kept())
    }

    pub fn shared(&self) -> impl Iterator<Item = &Image> {
        (self.images.iter()).filter(|image| image.standing == Standing::Shared)
    }

    pub(super) fn get(&self, snapshot: SnapshotId) -> Option<&Image> {
        self.kept().find(|image| image.snapshot == snapshot)
    }

    /// The first image that shows this record.
    pub fn first_with(&self, seq: Seq) -> Option<&Image> {
        self.shared().find(|image| image.cut.seq >= seq)
    }

    /// The top layer becomes an image.
    pub(super) fn push(&mut self, snapshot: SnapshotId, cut: Position, blocks: u64) {
        // A snapshot is cut again where its first cut was lost.
        self.drop_where(|image| image.snapshot == snapshot);
        self.images.push(Image {
            snapshot,
            cut,
            blocks,
            layer: self.top,
            standing: Standing::Shared,
        });
        self.top += 1;
    }

    /// Layer 0 holds a copy of the origin, and takes its place. It enters as a dropped image: nothing is merged or written into it while a
    /// crash could bring the origin back.
    pub(super) fn drop_origin(&mut self) -> Option<Origin> {
        let base = Image {
            snapshot: SnapshotId(0),
            cut: Position::default(),
            blocks: 1,
            layer: 0,
            standing: Standing::Dropped,
        };
        self.images.insert(0, base);
        self.whole_below = self.whole_below.max(1);
        self.origin.take()
    }

    /// Returns whether there was any.
    pub(super) fn drop_where(&mut self, is_dropped: impl Fn(&Image) -> bool) -> bool {
        let kept = self.images.iter_mut().filter(|image| image.is_kept());
        let dropped = kept.filter(|image| is_dropped(image));
        dropped.map(|it| it.standing = Standing::Dropped).count() > 0
    }

    pub fn fallback_image(&self) -> Option<&Image> {
        self.images
            .iter()
            .find(|it| it.standing == Standing::Fallback)
    }

    pub(super) fn drop_fallback(&mut self) {
        self.fallback = None;
        let images = self.images.iter_mut();
        (images.filter(|it| it.standing == Standing::Fallback))
            .for_each(|it| it.standing = Standing::Dropped);
    }

    /// The layers of the images that are dropped, and not known to be so durably.
    pub fn dropped(&self) -> impl Iterator<Item = u32> + '_ {
        let dropped = (self.images.iter()).filter(|it| it.standing == Standing::Dropped);
        dropped.map(|image| image.layer)
    }

    /// Takes images out that are dropped, so that their layers go to the next. Returns whether there was any.
    pub fn remove_where(&mut self, is_removed: impl Fn(&Image) -> bool) -> bool {
        let before = self.images.len();
        self.images.retain(|it| !it.is_dropped() || !is_removed(it));
        let whole = self.images.iter().rfind(|it| it.layer < self.whole_below);
        self.whole_below = whole.map_or(0, |image| image.layer + 1);
        self.images.len() < before
    }

    /// What a resync has to make right in each range, the oldest first.
    pub fn steps(&self) -> Vec<Step> {
        let partial = self.kept().filter(|it| it.layer >= self.whole_below);
        let ends = partial.map(|image| (image.layer, Some(image.cut.seq)));
        let mut low = self.whole_below.max(self.floor());
        let steps = ends.chain([(self.top, None)]).map(|(high, cut)| Step {
            layers: Layers::new(std::mem::replace(&mut low, high + 1), high),
            cut,
        });
        steps.collect()
    }
}
