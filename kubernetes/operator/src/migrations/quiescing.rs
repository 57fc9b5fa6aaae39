//! A migration's rules, around its check of the volumes or the cut of their point.

use super::save;
use crate::quiescing::{Quiesced, resume_after_restart};
use crate::site::{Site, namespace_of};
use isthmus_applications::Selection;
use isthmus_applications::rules::{Names, Rules};
use isthmus_resources::migration::MigrationStage as Stage;
use isthmus_resources::{Error, Migration, MigrationSchedule, marks};
use std::sync::Arc;

pub fn has_rules(migration: &Migration) -> bool {
    !migration.spec.pre_exec_rule.is_empty() || !migration.spec.post_exec_rule.is_empty()
}

/// Does the work between the migration's rules.
pub async fn around<T>(
    site: &Arc<Site>,
    migration: &mut Migration,
    selection: &Selection,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    if !has_rules(migration) {
        return work.await;
    }
    let quiesced = begin(site, migration, selection).await?;
    let done = work.await;
    end(quiesced, site, migration).await?;
    done
}

/// Runs the `preExecRule`. If that fails, the `postExecRule` has run when this returns.
async fn begin(
    site: &Arc<Site>,
    migration: &mut Migration,
    selection: &Selection,
) -> Result<Quiesced, Error> {
    let rules = read(site, migration, selection).await?;
    check_not_suspended(site, migration).await?;
    migration.status.stage = Stage::PreExecRule;
    save(site, migration).await?;
    Quiesced::begin(site, migration, rules).await
}

/// Runs the `postExecRule`.
async fn end(quiesced: Quiesced, site: &Site, migration: &mut Migration) -> Result<(), Error> {
    migration.status.stage = Stage::PostExecRule;
    // The application must not stay locked while the API server is slow.
    let (resumed, saved) = tokio::join!(quiesced.resume(), save(site, migration));
    migration.status.stage = Stage::Volumes;
    resumed.and(saved)
}

/// Runs the `postExecRule` if an earlier operator stopped between the rules. A lock may count, as MongoDB's does, so each
/// `preExecRule` needs its own `postExecRule`.
pub async fn recover(site: &Site, migration: &mut Migration) -> Result<(), Error> {
    if !migration.status.stage.is_rule() {
        return Ok(());
    }
    // Neither a missing namespace nor a missing `preExecRule` may keep the rest locked.
    let mut spec = migration.spec.clone();
    spec.skip_deleted_namespaces = true;
    spec.pre_exec_rule.clear();
    let selection = Selection::resolve(&site.cluster, &spec, &site.options.driver_name).await?;
    site.check_namespaces(&namespace_of(migration), &selection.namespaces)?;
    let rules = read(site, migration, &selection).await?;
    migration.status.stage = Stage::Initial;
    resume_after_restart(site, migration, rules).await;
    Ok(())
}

/// Fails if the migration's schedule has been suspended. Rules may hang with their pods, so an action does not wait for them.
/// It suspends the schedule and then reads the stage; a migration saves its next stage and then calls this.
pub async fn check_not_suspended(site: &Site, migration: &Migration) -> Result<(), Error> {
    let Some(name) = marks::get(migration, marks::SCHEDULE_NAME) else {
        return Ok(());
    };
    let namespace = namespace_of(migration);
    let schedule: MigrationSchedule = site.cluster.within(&namespace).get(name).await?;
    match schedule.spec.suspend {
        true => Err(Error::Refused(
            "the schedule was suspended during this migration, so nothing was copied".to_owned(),
        )),
        false => Ok(()),
    }
}

async fn read(site: &Site, migration: &Migration, selection: &Selection) -> Result<Rules, Error> {
    let names = Names {
        namespace: &namespace_of(migration),
        pre: &selection.spec.pre_exec_rule,
        post: &selection.spec.post_exec_rule,
    };
    Rules::read(
        &site.cluster,
        names,
        &selection.namespaces,
        site.options.rule_timeout,
    )
    .await
}
