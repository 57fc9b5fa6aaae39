//! An export's job. It holds the snapshots that are read, and the holds end in the commit that ends it.

use crate::answer::{Answer, Refusal};
use crate::apply::Outcome;
use crate::command::Cause;
use crate::record::{Catalog, ExportJob, JobId, JobKind, JobStage};
use isthmus_engine::NodeId;

/// The tag of a job's holds is this and its id.
const TAG: &str = "export-job-";

impl Catalog {
    pub(super) fn begin_export(
        &mut self,
        what: ExportJob,
        node: NodeId,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        let ExportJob {
            volume,
            snapshot,
            base,
        } = what;
        self.check_room_for_job()?;
        if !self.nodes.contains_key(&node) {
            return Err(Refusal::UnknownNode(node));
        }
        let name = &self.image(snapshot, volume)?.0.name;
        let mut title = format!(
            "export snapshot {name} of volume {}",
            self.volume(volume)?.name
        );
        if let Some(base) = base {
            let older = &self.image(base, volume)?.0.name;
            if base >= snapshot {
                return Err(Refusal::Invalid(format!(
                    "snapshot {older} is not older than snapshot {name}: name an older one with --from"
                )));
            }
            title.push_str(&format!(" from snapshot {older}"));
        }
        // The second hold may be refused.
        let mut changed = self.clone();
        let begun = changed.begin_job(JobKind::Export(what), title, JobStage::Sending, cause);
        let id = JobId(changed.jobs.last_id);
        changed.jobs.edit(id, |it| it.worker = Some(node));
        for held in base.into_iter().chain([snapshot]) {
            changed.hold(held, &format!("{TAG}{id}"), cause, None)?;
        }
        *self = changed;
        Ok(Outcome::Audited(Answer::Job(id), begun))
    }

    /// The running export that places holds with this tag.
    #[must_use]
    pub fn export_with_tag(&self, tag: &str) -> Option<JobId> {
        let id = JobId(tag.strip_prefix(TAG)?.parse().ok()?);
        matches!(self.jobs.running.get(&id)?.kind, JobKind::Export(_)).then_some(id)
    }

    pub(super) fn release_export_holds(&mut self, id: JobId) {
        if let Some(&JobKind::Export(it)) = self.jobs.get(id).map(|it| &it.kind) {
            for held in it.base.into_iter().chain([it.snapshot]) {
                self.release_hold(held, &format!("{TAG}{id}"));
            }
        }
    }

    /// A restored catalog may have the holds of jobs that it does not know.
    pub(super) fn release_all_export_holds(&mut self) {
        let holds = (self.snapshots.iter())
            .flat_map(|(id, it)| it.holds.keys().map(|tag| (*id, tag.clone())));
        let is_ours = |tag: &str| {
            tag.strip_prefix(TAG)
                .is_some_and(|it| it.parse::<u64>().is_ok())
        };
        for (id, tag) in Vec::from_iter(holds.filter(|(_, tag)| is_ours(tag))) {
            self.release_hold(id, &tag);
        }
    }
}
