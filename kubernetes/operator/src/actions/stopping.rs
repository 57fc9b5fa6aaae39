//! The stages that stop workloads, and wait until they have let go of their volumes.

use super::job::Job;
use crate::schedules;
use crate::site::namespace_of;
use crate::workers::subject;
use isthmus_api::DomainState;
use isthmus_applications::claims::{self, Claim};
use isthmus_applications::scale::{self, Scope, Step, Wish};
use isthmus_applications::users;
use isthmus_resources::action::ActionStage;
use isthmus_resources::cluster::{edit, list, word};
use isthmus_resources::migration::MigrationStage;
use isthmus_resources::{ApplicationRestore, Cluster, Error, MigrationSchedule, marks};
use kube::ResourceExt;

/// With two storage clusters, every user at the other end is in the way, whatever its domain.
const NO_DOMAIN: &str = "";

/// Failover: stops the source's workloads.
pub async fn stop_source(job: &Job<'_>) -> Result<(), Error> {
    let (source, selection) = (&job.site.cluster, job.selection()?);
    wait_for_restores(job, source).await?;
    check_stoppable(job, source).await?;
    pause_schedule(job).await?;
    // From now on, cleaning up the source must not delete a volume that the destination uses.
    claims::retain(source, &claims::list(source, &selection).await?).await?;
    let wish = Wish::Stop {
        by: Some(job.record.action.name_any()),
    };
    stop_in_order(job, source, &wish).await
}

/// Waits for the restores that have begun to write the application in this cluster: they would start it again.
pub async fn wait_for_restores(job: &Job<'_>, cluster: &Cluster) -> Result<(), Error> {
    if job.progress.source_is_down {
        return Ok(());
    }
    let is_in_the_way = |it: &&ApplicationRestore| {
        let (spec, status) = (&it.spec, &it.status);
        let mut targets = Vec::from_iter(spec.namespace_mapping.values().cloned());
        if targets.is_empty() {
            targets.extend(status.volumes.iter().map(|it| it.source_namespace.clone()));
            targets.push(namespace_of(*it));
        }
        let writes = !spec.dry_run && (spec.activate || !spec.sync_restore_with_new_backups);
        writes
            && status.stage != MigrationStage::Final
            && !status.backup_path.is_empty()
            && targets
                .iter()
                .any(|it| job.progress.namespaces.contains(it))
    };
    job.wait(job.sync_timeout(), || async {
        let restores = match list(&cluster.all::<ApplicationRestore>()).await {
            // Backups are not installed, or the pair has an earlier version's rights.
            Err(error) if matches!(error.code(), Some(403 | 404)) => Vec::new(),
            listed => listed?,
        };
        let running = restores.iter().filter(is_in_the_way);
        Ok(running
            .map(|it| format!("{} has not ended", subject(it)))
            .collect())
    })
    .await
}

/// The pods of a source that is down are fenced, so they need not end.
async fn check_stoppable(job: &Job<'_>, cluster: &Cluster) -> Result<(), Error> {
    match job.progress.source_is_down {
        true => Ok(()),
        false => users::check_stoppable(cluster, &job.selection()?).await,
    }
}

/// CronJobs, then custom kinds, and then the rest, which may include their controllers.
async fn stop_in_order(job: &Job<'_>, cluster: &Cluster, wish: &Wish) -> Result<(), Error> {
    let selection = job.selection()?;
    let steps = scale::plan(cluster, &selection, wish, Scope::All).await?;
    let (cron_jobs, steps) = steps.split_at(steps.partition_point(Step::is_cron_job));
    let (custom, rest) = steps.split_at(steps.partition_point(Step::is_custom));
    if !cron_jobs.is_empty() {
        job.apply(cluster, cron_jobs).await?;
        // One of them may have begun a Job since the first check.
        check_stoppable(job, cluster).await?;
    }
    job.relax_webhooks(cluster, &selection).await;
    job.apply(cluster, custom).await?;
    if !rest.is_empty() && !job.progress.source_is_down {
        job.wait(job.stop_timeout(), || async {
            let mut pods = users::of_custom_kinds(cluster, &selection).await?;
            // Another application's failover may have fenced them, and then they may never end.
            if !pods.is_empty()
                && !super::course::is_failback(&job.record.action)
                && job.is_source_fenced().await
            {
                pods.clear();
            }
            Ok(pods
                .iter()
                .map(|pod| format!("{pod} has not ended"))
                .collect())
        })
        .await?;
    }
    job.apply(cluster, rest).await
}

/// Failover: lets the source's pods end cleanly before their storage is taken away.
pub async fn wait_for_source(job: &Job<'_>) -> Result<(), Error> {
    if super::far::is_source_lost(job).await {
        return Ok(());
    }
    let source = &job.site.cluster;
    if job.progress.far.is_some() {
        // The last point must have what unmounting writes.
        return wait_until_free(job, source, NO_DOMAIN).await;
    }
    let claims = claims::list(source, &job.selection()?).await?;
    job.wait(job.stop_timeout(), || async {
        let pods = pods(source, &claims).await?;
        if pods.is_empty() {
            return Ok(pods);
        }
        // Another application's failover may have fenced them, and then they may never end.
        let domain = job.site.storage.domain(&job.progress.source_domain).await?;
        Ok(if domain.state == DomainState::Inactive {
            Vec::new()
        } else {
            pods
        })
    })
    .await
}

/// Undoing a failover: stops what it started.
pub async fn undo_destination(job: &Job<'_>) -> Result<(), Error> {
    job.scale(
        &job.destination,
        &job.selection()?,
        &Wish::Stop { by: None },
        Scope::Copies,
    )
    .await?;
    wait_for_destination(job).await?;
    job.set_failed_over(false).await.map(drop)
}

/// Failback: stops the destination's workloads, also those that were created there.
pub async fn stop_destination(job: &Job<'_>) -> Result<(), Error> {
    check_stoppable(job, &job.destination).await?;
    // A schedule in the other direction would soon copy old objects over the source's.
    let schedules = job
        .destination
        .within::<MigrationSchedule>(&namespace_of(&job.schedule));
    for other in list(&schedules).await? {
        let overlaps = other
            .namespaces()
            .iter()
            .any(|name| job.progress.namespaces.contains(name));
        // A schedule that follows this one pauses by itself, and must go on if the failback is undone.
        if overlaps && !other.is_static_copy() && marks::get(&other, marks::FOLLOWS).is_none() {
            edit(&schedules, &other.name_any(), |it| it.spec.suspend = true).await?;
        }
    }
    let selection = job.selection()?;
    claims::retain(
        &job.destination,
        &claims::list(&job.destination, &selection).await?,
    )
    .await?;
    stop_in_order(job, &job.destination, &Wish::Stop { by: None }).await
}

/// Waits until the source could have the volumes to itself.
pub async fn wait_for_destination(job: &Job<'_>) -> Result<(), Error> {
    wait_until_free(job, &job.destination, &job.progress.source_domain).await?;
    match job.progress.far.is_some()
        && job.record.action.status.stage == ActionStage::WaitAfterScaleDown
    {
        true => super::far::await_coverage(job).await,
        false => Ok(()),
    }
}

/// Undoing a failback: stops what it started.
pub async fn undo_source(job: &Job<'_>) -> Result<(), Error> {
    let source = &job.site.cluster;
    job.scale(
        source,
        &job.selection()?,
        &Wish::Stop { by: None },
        Scope::All,
    )
    .await?;
    wait_until_free(job, source, &job.progress.destination_domain).await
}

/// Suspends the schedule, and waits for a migration that is under way.
pub async fn pause_schedule(job: &Job<'_>) -> Result<(), Error> {
    let why = format!(
        "Suspending migration schedule for a {}",
        word(job.record.action.spec.action_type)
    );
    schedules::suspend(job.site, job.schedule.clone(), &why).await?;
    job.wait(job.stop_timeout(), || async {
        let is_busy = schedules::is_busy(job.site, &job.schedule).await?;
        Ok(Vec::from_iter(
            is_busy.then(|| "a scheduled migration is under way".to_owned()),
        ))
    })
    .await
}

/// The pods that use these claims, in words.
pub async fn pods(cluster: &Cluster, claims: &[Claim]) -> Result<Vec<String>, Error> {
    let pods = claims::pods(cluster, claims).await?;
    Ok(pods
        .iter()
        .map(|pod| format!("pod {pod} has not ended"))
        .collect())
}

/// Kubernetes forgets pods that are deleted by force, so the storage is asked, too.
async fn wait_until_free(job: &Job<'_>, cluster: &Cluster, for_domain: &str) -> Result<(), Error> {
    let claims = claims::list(cluster, &job.selection()?).await?;
    let volumes: Vec<String> = claims.iter().map(|claim| claim.handle.clone()).collect();
    let is_far = job.progress.far.is_some();
    let for_domain = if is_far { NO_DOMAIN } else { for_domain };
    job.wait(job.stop_timeout(), || async {
        match pods(cluster, &claims).await? {
            // Another cluster's storage can't be asked. It refuses the relocation while a volume is in use.
            pods if is_far && cluster.server() != job.site.cluster.server() => Ok(pods),
            pods if pods.is_empty() => job.site.storage.users(&volumes, for_domain).await,
            pods => Ok(pods),
        }
    })
    .await
}
