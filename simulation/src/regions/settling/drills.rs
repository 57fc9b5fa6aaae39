//! After the faults, a drill of a sound copy must pass. Otherwise its warning could never be cleared.

use crate::regions::checkers::{Rule, Sight};
use crate::regions::operator::backups::REPOSITORY;
use crate::regions::operator::{Operator, VOLUMES};
use crate::regions::plan::Step;
use crate::regions::world::{ENDS, World};
use crate::scenario::{PlannedWish, Wish};
use isthmus_catalog::{DrillTarget, JobOutcome};

impl Operator {
    /// Drills the open volumes at each site.
    pub(super) async fn drill_sites(&self) {
        let (end, catalog) = (self.end, self.world.catalog(self.end).await);
        let is_open =
            |name: &&str| (catalog.volumes.named(name)).is_some_and(|it| !it.1.is_closed());
        let open = Vec::from_iter(VOLUMES.into_iter().filter(is_open).map(str::to_owned));
        let has_rot = move |it: &mut World| it.ends[end].cluster.scenario().has_rot();
        if open.is_empty() || self.world.with(has_rot).await {
            return;
        }
        for &site in catalog.domains.keys() {
            self.pass(DrillTarget::Site(site), open.clone()).await;
        }
    }

    /// For backups that `status` counts without a warning after a full check.
    pub(super) async fn drill_backups(&self) {
        let target = DrillTarget::Repository(REPOSITORY.to_owned());
        self.pass(target, Vec::new()).await;
    }

    async fn pass(&self, target: DrillTarget, volumes: Vec<String>) -> Option<()> {
        let has_drills = |it: &mut World| it.plan.steps.iter().any(|it| it.step == Step::Drill);
        self.world.with(has_drills).await.then_some(())?;
        let id = self.drill(&target, volumes).await?;
        self.ends(id).await;
        let catalog = self.world.catalog(self.end).await;
        if let JobOutcome::Failed(why) = &catalog.jobs.get(id)?.end.as_ref()?.outcome {
            let (name, copy) = (ENDS[self.end], catalog.drill_target_in_words(&target));
            let what = format!("{name}: a drill of {copy} fails after the faults: {why}");
            self.world.violate(Rule::DrillProgress, what).await;
        }
        self.world.with(|it| it.saw(Sight::Drill)).await;
        Some(())
    }
}

impl World {
    /// A drill that has ended must have deleted its snapshot, unless an operator was using it.
    pub(super) fn check_drills_snapshots(&mut self, end: usize) {
        let may_use = |it: &PlannedWish| {
            matches!(
                it.wish,
                Wish::HoldSnapshot { .. }
                    | Wish::RestoreVolume { .. }
                    | Wish::RestoreUnusedVolume { .. }
                    | Wish::RestoreGroup { .. }
            )
        };
        if self.plan.ends[end].wishes.iter().any(may_use) {
            return;
        }
        let catalog = self.catalog(end);
        let ended =
            (catalog.jobs.iter()).filter(|(_, it)| it.drill().is_some() && it.end.is_some());
        let left = Vec::from_iter(ended.filter_map(|(id, _)| {
            let (_, snapshot) = catalog.snapshots.named(&format!("drill-job-{id}"))?;
            snapshot.holds.is_empty().then_some(id)
        }));
        if let Some(id) = left.first() {
            let what = format!("{}: drill {id} has left its snapshot", ENDS[end]);
            self.violate(Rule::DrillProgress, what);
        }
    }
}
