//! Programs find jobs and holds by their owners. A hold that the cluster placed, and that has lost its owner, would never be released.

use super::{Commit, Rule};
use crate::regions::operator::backups::{HOLD_TAG, SCHEDULE};
use crate::regions::world::{ENDS, PROTECTION, World};
use isthmus_advice::work_owners;
use isthmus_api::WorkOwner;

impl World {
    pub(super) fn check_owners(&mut self, Commit { end, after, .. }: Commit<'_>) {
        for (id, snapshot) in after.snapshots.iter() {
            for tag in snapshot.holds.keys().filter(|it| *it != HOLD_TAG) {
                if work_owners::of_hold(after, *id, tag).is_none() {
                    self.violate(
                        Rule::Owners,
                        format!(
                            "{}: the hold {tag} on {} has no owner",
                            ENDS[end], snapshot.name
                        ),
                    );
                }
            }
        }
        let transfer = after
            .far
            .protections
            .get(PROTECTION)
            .and_then(|it| it.transfer);
        for (id, job) in after.jobs.running() {
            let wanted = match job.repository_job().and_then(|it| it.backup()) {
                Some(it) if it.schedule.is_some() => WorkOwner::new("schedule", SCHEDULE),
                _ if transfer.is_some_and(|it| it.job == id) => {
                    WorkOwner::new("protection", PROTECTION)
                }
                _ => continue,
            };
            if work_owners::of_job(job).as_ref() != Some(&wanted) {
                self.violate(
                    Rule::Owners,
                    format!("{}: job {id} lacks the owner {wanted:?}", ENDS[end]),
                );
            }
        }
    }
}
