//! The operator's drills.

use super::Operator;
use isthmus_advice::drills;
use isthmus_api::BeginDrill;
use isthmus_catalog::{Answer, DrillTarget, JobId};

impl Operator {
    /// Without names, it covers every volume that has such a copy.
    pub async fn drill(&self, target: &DrillTarget, volumes: Vec<String>) -> Option<JobId> {
        let catalog = self.world.catalog(self.end).await;
        let wanted = BeginDrill {
            copy: drills::shown(&catalog, target),
            volumes,
            selector: None,
            reason: String::new(),
        };
        let command = self
            .unless_refused(drills::begin(&catalog, &wanted))
            .await?;
        match self.commit(command).await? {
            Answer::Job(job) => Some(job),
            _ => None,
        }
    }

    pub(super) async fn drill_any_copy(&self) -> Option<()> {
        let catalog = self.world.catalog(self.end).await;
        let sites = catalog.domains.keys().copied().map(DrillTarget::Site);
        let copies = (catalog.far.protections.keys().cloned()).map(DrillTarget::Protection);
        let backups = (catalog.repositories.keys().cloned()).map(DrillTarget::Repository);
        let all = sites.chain(copies).chain(backups);
        let possible = Vec::from_iter(all.filter(|it| catalog.check_drill_target(it).is_ok()));
        let target = self.world.pick(possible).await?;
        self.drill(&target, Vec::new()).await.map(drop)
    }
}
