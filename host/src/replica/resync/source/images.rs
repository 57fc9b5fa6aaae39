//! Which layers answer a joiner's question.
//!
//! A question is never answered from behind a cut that its layers lie in front of: the joiner may not have come to that cut yet. If the image
//! is dropped, the next one answers. The joiner drops it, too, before it takes that answer, and what stays of it then is what the next one has.

use super::{Question, Replica};
use crate::wire::Sequel;
use isthmus_engine::Seq;
use isthmus_volume::Layers;

/// What is read for a question, and what is said besides.
#[derive(Clone, Copy, Debug)]
pub(super) struct View {
    pub layers: Layers,
    /// The cuts of the images at which these layers begin and end.
    cuts: [Option<Seq>; 2],
    /// None if the question named no image, and none was dropped.
    sequel: Option<Sequel>,
}

impl View {
    pub fn is_of_all_layers(&self) -> bool {
        self.cuts[0].is_none()
    }

    /// The cut of the image that it shows; None for the volume itself.
    pub fn image(&self) -> Option<Seq> {
        self.cuts[1]
    }

    pub fn sequel(&self, unchanged: u64) -> Option<Sequel> {
        self.sequel.map(|sequel| Sequel {
            unchanged: sequel.unchanged.map(|_| unchanged),
            ..sequel
        })
    }
}

impl<R> Replica<R> {
    pub(super) fn view_for(&self, question: &Question) -> View {
        let (table, about) = (self.images.table(), question.about.unwrap_or_default());
        let start = self.resync.source.starts.get(&question.from);
        let cut = about.cut.or(start.map(|start| start.next()));
        let image = cut.and_then(|cut| table.first_with(cut));
        let mut layers = image.map_or(self.store.view(), |image| table.view(image.layer));
        let since = table.shared().find(|it| Some(it.cut.seq) == about.since);
        let since = since.filter(|since| since.layer < layers.high);
        if let Some(since) = since {
            layers.low = since.layer + 1;
        }
        let dropped_at = self.images.dropped_at();
        let sequel = (question.about.is_some() || dropped_at > 0).then(|| {
            let next = self.store.first_layer_with(question.range, layers.high + 1);
            let image_of = |layer| table.shared().find(|image| image.layer >= layer);
            Sequel {
                dropped_at,
                unchanged: (about.since.is_some() == since.is_some()).then_some(0),
                next: next.map(|layer| image_of(layer).map_or(Seq(u64::MAX), |it| it.cut.seq)),
            }
        });
        View {
            layers,
            cuts: [since, image].map(|image| image.map(|it| it.cut.seq)),
            sequel,
        }
    }

    pub(super) fn still_has(&self, view: View) -> bool {
        let has = |cut| self.images.table().shared().any(|it| it.cut.seq == cut);
        view.cuts.into_iter().flatten().all(has)
    }
}
