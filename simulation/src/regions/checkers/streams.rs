//! An import that succeeds must equal the exported snapshot, also if its stream held only changes.

use super::{Commit, Rule, Sight};
use crate::regions::world::World;
use isthmus_catalog::{JobKind, JobOutcome};

impl World {
    pub(super) fn follow_streams(&mut self, Commit { end, before, after }: Commit<'_>) {
        for (id, job) in after.jobs.running() {
            if let JobKind::Export(export) = &job.kind
                && before.jobs.get(id).is_none()
                && let Some(image) = self.images_of(end, after, export.snapshot).pop()
            {
                self.checkers
                    .exported
                    .insert(after.snapshot_name(export.snapshot), image);
                self.record_image(image);
            }
        }
        let checkers = &mut self.checkers;
        for (id, job) in before.jobs.running() {
            let ended = after.jobs.get(id).and_then(|it| it.end.as_ref());
            if ended.is_some_and(|it| it.outcome == JobOutcome::Succeeded)
                && let Some(intake) = job.intake()
                && let Some(image) = intake
                    .snapshot
                    .as_ref()
                    .and_then(|it| checkers.exported.get(it))
                && let Some(&volume) = intake.volumes.keys().next()
            {
                let promise = (Rule::ImportContent, Sight::Import);
                checkers
                    .expectations
                    .promise((end, volume), checkers.images.get(image), promise);
            }
        }
    }
}
