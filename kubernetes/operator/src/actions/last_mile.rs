//! The last-mile migration, which copies what has changed since the schedule's last run.

use super::course;
use super::job::Job;
use crate::site::namespace_of;
use isthmus_resources::cluster::{list, word};
use isthmus_resources::kind::Kind;
use isthmus_resources::migration::{MigrationStage, MigrationState};
use isthmus_resources::{Error, Migration, marks, times};
use kube::api::{DeleteParams, PostParams};
use kube::{Resource, ResourceExt};

/// Has the source's operator copy the objects in the action's direction. Anything short of all objects fails.
pub async fn run(job: &Job<'_>) -> Result<(), Error> {
    let limit = match job.progress.far {
        // Objects without their point would be newer than the volumes.
        Some(_) if super::far::is_source_lost(job).await => return Ok(()),
        Some(_) => job.sync_timeout(),
        None => job.stop_timeout(),
    };
    let wanted = migration(job);
    let (name, api) = (
        wanted.name_any(),
        job.site
            .cluster
            .within::<Migration>(&namespace_of(&job.schedule)),
    );
    let mut exists = false;
    for earlier in list(&api).await? {
        let is_alike = [marks::LAST_MILE, marks::REVERSE]
            .map(|mark| marks::get(&earlier, mark) == marks::get(&wanted, mark));
        if earlier.name_any() == name {
            exists = true;
        } else if is_alike == [true; 2] {
            // One is kept for each direction.
            api.delete(&earlier.name_any(), &DeleteParams::default())
                .await?;
        }
    }
    if !exists {
        api.create(&PostParams::default(), &wanted).await?;
    }
    job.wait(limit, || async {
        let status = api.get(&name).await?.status;
        match (status.stage, status.status) {
            (MigrationStage::Final, MigrationState::Successful) => Ok(Vec::new()),
            (MigrationStage::Final, state) => Err(Error::Refused(format!(
                "the last mile migration {name} ended with status {}: {}",
                word(state),
                status.reason
            ))),
            _ => Ok(vec![format!("migration {name} is under way")]),
        }
    })
    .await
}

fn migration(job: &Job<'_>) -> Migration {
    let (action, schedule) = (&job.record.action, job.schedule.name_any());
    let tail = format!(
        "lastmile-{}-{}",
        word(action.spec.action_type),
        action.uid().unwrap_or_default()
    );
    let mut migration = Migration::named(&times::name(&schedule, &tail));
    migration
        .owner_references_mut()
        .extend(job.schedule.owner_ref(&()));
    marks::set(&mut migration, marks::LAST_MILE, schedule);
    if course::is_failback(action) {
        marks::set(&mut migration, marks::REVERSE, "true");
    }
    migration.spec = job.schedule.spec.template.spec.clone();
    migration
        .spec
        .namespaces
        .clone_from(&job.progress.namespaces);
    migration.spec.namespace_selectors.clear();
    migration.spec.start_applications = false;
    migration.spec.include_volumes = false;
    // The pods have ended.
    migration.spec.pre_exec_rule.clear();
    migration.spec.post_exec_rule.clear();
    migration
}
