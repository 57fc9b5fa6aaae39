//! One attempt at a restore. It goes as far as it can, and every step can be repeated.

use super::record::{Halt, Record};
use super::{choice, report, takeover, volumes};
use crate::backups::moves::Moves;
use crate::backups::stored::Stored;
use crate::backups::{location, sets};
use crate::events::some_of;
use crate::hook::{self, Moved};
use crate::jobs::{self, described};
use crate::site::namespace_of;
use crate::workers::RETRY_AFTER;
use futures_util::FutureExt;
use isthmus_api::{Job, JobState};
use isthmus_applications::archive::Archive;
use isthmus_applications::restore::{Owner, Plan, Request, release_volumes, undo_stop};
use isthmus_resources::backup::Outcome;
use isthmus_resources::migration::MigrationStage as Stage;
use isthmus_resources::restore::CLEANUP_ALL_CONFIRMED;
use isthmus_resources::{Error, marks, times};
use serde_json::json;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

const STOPS_ORIGINALS: &str = "and a standby would stop its applications; create the standby in another cluster, or map it to other namespaces";

/// State that only saves work. A restarted operator does without it.
#[derive(Default)]
pub struct Memory {
    /// The last backup's ID and objects.
    archive: Option<(String, Arc<Archive>)>,
    /// The backup and the generation of the spec that a standby has restored completely.
    synced: Option<(String, Option<i64>)>,
    /// The last job whose failure the status has shown.
    failed_job: String,
    stopping_since: Option<Instant>,
}

/// Leaves the outcome in the record's status, unsaved.
pub async fn attempt(record: &mut Record<'_>, memory: &mut Memory) -> Result<(), Halt> {
    let (site, spec, tenant) = (record.site, record.restore.spec.clone(), record.tenant());
    hook::check(&site.options, spec.post_failover.as_ref())?;
    let jobs = ended_jobs(record, memory).await?;
    let repository =
        location::open(site, &namespace_of(&record.restore), &spec.backup_location).await?;
    let stored = choice::choose(record, &repository, &jobs).await?;
    let state = Some((stored.backup.id.clone(), record.restore.metadata.generation));
    let archive = load(record, &stored, memory).await?;
    // Tokens expire when no new backup comes, too.
    let expired_tokens = archive.expired_tokens(times::now());
    if record.restore.status.status == Outcome::Enabled
        && memory.synced == state
        && expired_tokens.is_empty()
    {
        return Ok(());
    }
    let owner = owner(record, &stored, &archive);
    let request = Request {
        cluster: &site.cluster,
        archive: &archive,
        spec: &spec,
        owner: &owner,
        driver: &site.options.driver_name,
        tenant: tenant.as_deref(),
        is_passive: record.is_passive(),
        may_clean_all: marks::is_set(&record.restore, CLEANUP_ALL_CONFIRMED),
    };
    let plan = Plan::make(request).boxed().await?;
    check_active(record, &plan).await?;
    if !record.restore.status.applied {
        // The application's own webhook may be down. It is relaxed before the second rehearsal.
        match plan.rehearse().boxed().await {
            Err(error) if error.is_passing() && !spec.dry_run => {}
            rehearsed => rehearsed?,
        }
        check_set(record, &stored, &plan, &jobs).await?;
        write(record, &stored, &plan, &jobs, memory).boxed().await?;
    }
    let mut shortfalls = report::shortfalls(&record.restore.status, &archive);
    let mut summary = report::summary(&record.restore.status);
    if plan.has_activation_data && (request.is_passive || spec.dry_run) {
        shortfalls.extend(expired_tokens);
    } else if plan.has_activation_data && !expired_tokens.is_empty() {
        // A partial activation would stop this hub's backups.
        summary += &format!("; {}", some_of(&expired_tokens));
    }
    let (text, outcomes) = if spec.dry_run {
        let set = set_of(record, &stored).filter(|_| takes_over(record, &plan));
        let takeover = set
            .map(|it| format!(", and take backup set {it} over"))
            .unwrap_or_default();
        (
            format!("dry run: would restore {summary}{takeover}"),
            [Outcome::Successful, Outcome::PartialSuccess],
        )
    } else if request.is_passive {
        volumes::sweep(record, &plan.volumes).await?;
        memory.synced = state;
        let live = match plan.live.is_empty() {
            true => String::new(),
            false => format!(
                "; these exist here already, and stay active: {}",
                some_of(&plan.live)
            ),
        };
        (
            format!("standing by with {summary}{live}"),
            [Outcome::Enabled, Outcome::EnabledWithErrors],
        )
    } else {
        check_set(record, &stored, &plan, &jobs).await?;
        shortfalls.splice(0..0, start(record, request).boxed().await?);
        (
            format!("restored {summary}"),
            [Outcome::Successful, Outcome::PartialSuccess],
        )
    };
    let status = &mut record.restore.status;
    (status.status, status.reason) = match shortfalls.is_empty() {
        true => (outcomes[0], text),
        false => (outcomes[1], format!("{text}; {}", some_of(&shortfalls))),
    };
    Ok(())
}

/// A restore writes only where the application runs. It lets an action finish first, and an action waits for one that has begun.
async fn check_active(record: &Record<'_>, plan: &Plan<'_>) -> Result<(), Halt> {
    if record.is_passive() {
        return Ok(());
    }
    let (moves, restore) = (Moves::read(record.site).await?, &record.restore);
    if restore.status.backup_path.is_empty()
        && !restore.spec.dry_run
        && let Some(action) = moves.action_under_way(record.site, plan.namespaces()).await
    {
        let text = format!("action {action} is under way");
        let created = restore.metadata.creation_timestamp.as_ref();
        let waited = created.map(|it| times::now().duration_since(it.0).unsigned_abs());
        return Err(match waited > Some(record.site.options.sync_timeout) {
            true => Halt::Ended(format!("{text}; restore again when it has ended")),
            false => Halt::Waiting(text),
        });
    }
    let refusal = moves.passive_refusal(plan.namespaces());
    refusal.map_or(Ok(()), |why| Err(Error::Refused(why).into()))
}

/// Halts while a job runs, and once for a job that has failed.
async fn ended_jobs(record: &Record<'_>, memory: &mut Memory) -> Result<Vec<Job>, Halt> {
    let jobs = record.jobs().await?;
    if let Some(job) = jobs.iter().find(|it| it.ended_ms.is_none()) {
        let since = job
            .blocked_since_ms
            .map(|it| SystemTime::UNIX_EPOCH + Duration::from_millis(it));
        if since.and_then(|it| it.elapsed().ok()) > Some(record.site.options.sync_timeout) {
            jobs::cancel(
                &record.site.storage,
                job,
                record.reason("blocked for longer than --sync-timeout"),
            )
            .await?;
            return Err(Error::Refused(described(job)).into());
        }
        return Err(
            match job.blocked_since_ms.is_some() && record.is_standby() {
                true => Error::Passing(described(job)).into(),
                false => Halt::Waiting(
                    described(job) + &job.progress.map(|it| format!(", {it}")).unwrap_or_default(),
                ),
            },
        );
    }
    if let Some(job) = jobs
        .last()
        .filter(|it| it.state != JobState::Succeeded && it.id != memory.failed_job)
    {
        memory.failed_job.clone_from(&job.id);
        return Err(Error::Refused(described(job)).into());
    }
    Ok(jobs)
}

async fn load(
    record: &Record<'_>,
    Stored { backup, .. }: &Stored,
    memory: &mut Memory,
) -> Result<Arc<Archive>, Error> {
    memory.archive.take_if(|it| it.0 != backup.id);
    if let Some((_, archive)) = &memory.archive {
        return Ok(Arc::clone(archive));
    }
    let files = record
        .site
        .storage
        .backup_files(&backup.repository, &backup.id)
        .await?;
    let archive = Arc::new(tokio::task::block_in_place(|| Archive::from_files(files))?);
    memory.archive = Some((backup.id.clone(), Arc::clone(&archive)));
    Ok(archive)
}

fn owner(record: &Record<'_>, stored: &Stored, archive: &Archive) -> Owner {
    let source = match set_of(record, stored) {
        Some(set) => json!(set),
        None if record.is_standby() => json!(record.restore.metadata.name),
        None => json!(archive.namespaces()),
    };
    let series = json!([
        stored.backup.repository,
        source,
        record.restore.spec.namespace_mapping
    ]);
    Owner {
        uid: record.uid(),
        series: format!("{:.32}", crate::names::hash(&[&series.to_string()])),
    }
}

/// The backup's set. For a backup by hand, that of the schedule that the restore follows.
fn set_of(Record { restore, .. }: &Record<'_>, stored: &Stored) -> Option<String> {
    let followed = [
        &restore.spec.backup_schedule,
        &restore.status.backup_schedule,
    ]
    .into_iter()
    .find(|it| !it.is_empty());
    let followed = followed.map(|it| {
        if it.contains('/') {
            it.clone()
        } else {
            sets::name(&namespace_of(restore), it)
        }
    });
    stored.backup.set.clone().or(followed)
}

/// Restoring activation data is an activation, whether or not the spec says so.
fn takes_over(record: &Record<'_>, plan: &Plan<'_>) -> bool {
    let spec = &record.restore.spec;
    !record.is_passive() && (spec.activate || (plan.has_activation_data && plan.overlaps_source()))
}

/// An activation needs the backup set, and a standby must not stop the cluster that has it.
async fn check_set(
    record: &mut Record<'_>,
    stored: &Stored,
    plan: &Plan<'_>,
    jobs: &[Job],
) -> Result<(), Halt> {
    let (Some(set), repository) = (&set_of(record, stored), &stored.backup.repository) else {
        if record.is_passive() && plan.has_originals {
            return Err(Error::Refused(format!(
                "this cluster wrote backup {}, {STOPS_ORIGINALS}",
                stored.name
            ))
            .into());
        }
        return Ok(());
    };
    if record.is_passive()
        && plan.overlaps_source()
        && takeover::state(record, repository, set).await?.is_ours
    {
        return Err(Error::Refused(format!(
            "this cluster writes backup set {set}, {STOPS_ORIGINALS}"
        ))
        .into());
    }
    // This also pauses a schedule of that name here, which a copy in other namespaces must not do.
    if plan.overlaps_source() || takes_over(record, plan) {
        record.restore.status.backup_schedule =
            set.rsplit('/').next().unwrap_or_default().to_owned();
    }
    if takes_over(record, plan) && !record.restore.spec.dry_run {
        takeover::ensure(record, repository, set, jobs).await?;
    }
    Ok(())
}

/// Fills the volumes, and then writes the objects.
async fn write(
    record: &mut Record<'_>,
    stored: &Stored,
    plan: &Plan<'_>,
    jobs: &[Job],
    memory: &mut Memory,
) -> Result<(), Halt> {
    let (is_dry, status) = (record.restore.spec.dry_run, &mut record.restore.status);
    if status.backup_path != stored.backup.id {
        status.stage = Stage::Volumes;
        if status.status == Outcome::Enabled {
            status.status = Outcome::InProgress;
        }
        status.backup_path.clone_from(&stored.backup.id);
        status.backup_name.clone_from(&stored.name);
        report::volumes(status, &stored.backup, &plan.volumes, &[]);
    }
    if !is_dry {
        if status.volumes_from != stored.backup.id
            && let writers @ [_, ..] = &plan.writers().await?[..]
        {
            return Err(Error::Refused(format!(
                "backup {} would overwrite volumes that are in use ({}); stop those to continue, or delete this restore to keep their data",
                stored.name, some_of(writers)
            )).into());
        }
        volumes::fill(record, &stored.backup, &plan.volumes, jobs).await?;
        stop(record, plan, memory).await?;
        plan.rehearse().boxed().await?;
        record.restore.status.committed = !record.is_passive();
        let status = &mut record.restore.status;
        status.stage = Stage::Applications;
        if status.status != Outcome::EnabledWithErrors {
            (status.status, status.reason) =
                (Outcome::InProgress, "writing the objects".to_owned());
        }
        record.save().await?;
    }
    let objects = plan.write().await?;
    let status = &mut record.restore.status;
    status.backup_timestamp = Some(stored.time());
    report::volumes(status, &stored.backup, &plan.volumes, &objects);
    report::objects(status, objects);
    Ok(())
}

/// Halts while a pod uses a claim that will be replaced.
async fn stop(record: &Record<'_>, plan: &Plan<'_>, memory: &mut Memory) -> Result<(), Halt> {
    let (pods, limit) = (plan.stop().await?, record.site.options.stop_timeout);
    if pods.is_empty() {
        memory.stopping_since = None;
        return Ok(());
    }
    let text = format!(
        "these pods use a claim that must be replaced: {}",
        some_of(&pods)
    );
    if memory
        .stopping_since
        .get_or_insert_with(Instant::now)
        .elapsed()
        > limit
    {
        return Err(Error::Refused(format!(
            "after {limit:?} (--stop-timeout), {text}; stop them"
        ))
        .into());
    }
    // Each attempt reads the cluster anew.
    tokio::time::sleep(RETRY_AFTER).await;
    Err(Halt::Waiting(text))
}

/// Starts the workloads and calls the hook. Returns what went wrong.
async fn start(record: &mut Record<'_>, request: Request<'_>) -> Result<Vec<String>, Halt> {
    // A StatefulSet would create an empty volume in the place of a missing claim.
    if let Some(volume) = record
        .restore
        .status
        .volumes
        .iter()
        .find(|it| it.status == Outcome::Failed)
    {
        return Err(Error::Refused(format!(
            "claim {} is not restored, so the workloads stay stopped: {}",
            volume.persistent_volume_claim, volume.reason
        ))
        .into());
    }
    record.restore.status.applied = true;
    record.save().await?;
    let (site, plan) = (record.site, Plan::make(request).await?);
    release_volumes(&site.cluster, &record.uid(), request.driver).await?;
    let mut failures = volumes::apply_classes(record, &plan.volumes).await?;
    let stopped = plan.start().await?;
    if !stopped.is_empty() {
        failures.extend(
            request
                .spec
                .post_failover
                .iter()
                .map(|_| "postFailover was not called".to_owned()),
        );
        return Ok([failures, stopped].concat());
    }
    let moved = Moved {
        site: site.place().map(|it| it.domain).unwrap_or_default(),
        action: "restore".to_owned(),
        schedule: record.restore.status.backup_schedule.clone(),
        namespace: namespace_of(&record.restore),
        namespaces: plan.namespaces().to_vec(),
    };
    let called = hook::call(&site.options, request.spec.post_failover.as_ref(), &moved).await;
    failures.extend(
        called
            .err()
            .map(|it| format!("postFailover has failed, so move the traffic yourself: {it}")),
    );
    Ok(failures)
}

/// Tidies up after a restore that has ended or was deleted. Its objects and their volumes stay.
pub async fn release(record: &Record<'_>) -> Result<(), Halt> {
    let (site, status) = (record.site, &record.restore.status);
    if !status.committed && status.backup_timestamp.is_none() && status.stage != Stage::Applications
    {
        undo_stop(&site.cluster, &record.uid(), record.tenant().as_deref()).await?;
    }
    if let Some(job) = record.jobs().await?.iter().find(|it| it.ended_ms.is_none()) {
        jobs::cancel(&site.storage, job, record.reason("ended")).await?;
        return Err(Halt::Waiting(described(job)));
    }
    if !status.applied {
        release_volumes(&site.cluster, &record.uid(), &site.options.driver_name).await?;
    }
    Ok(volumes::sweep(record, &[]).await?)
}
