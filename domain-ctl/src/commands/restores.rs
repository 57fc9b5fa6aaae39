//! `restore volume` and `restore snapshot`: begins a restore, and follows it to its end.

use super::waiting::{self, Look};
use super::{backups, jobs, some_of};
use crate::arguments::{Restore, RestoreManner};
use crate::client::Client;
use crate::failure::Failure;
use crate::output;
use isthmus_api::{
    AcceptHalfRestore, ApiError, ErrorCode, JobState, RestoreBegun, RestoreGroup, RestoreVolume,
    endpoints,
};
use std::time::Duration;

/// `restore volume NAME --snapshot NAME | --keep-as-is`, and `restore snapshot NAME`.
pub fn run(client: &Client, what: Restore) -> Result<(), Failure> {
    match what {
        Restore::Volume {
            name, manner, from, ..
        } if from.repository.is_some() || from.backup.is_some() => {
            backups::restore(client, name, &from, &manner)
        }
        Restore::Volume { name: None, .. } => Err(Failure::Usage("name a volume".to_owned())),
        Restore::Volume {
            name: Some(name),
            snapshot: Some(snapshot),
            manner,
            ..
        } => restore_volume(client, &name, snapshot, manner),
        Restore::Volume {
            name: Some(name),
            manner,
            ..
        } => {
            let shown = client.call(&endpoints::accept_half_restore(
                &name,
                &AcceptHalfRestore {
                    reason: manner.job.reason,
                },
            ))?;
            output::print(&shown, |_| {
                format!("Volume {name} accepts clients again, with its content unchanged\n")
            })
        }
        Restore::Snapshot {
            name,
            volumes,
            manner,
        } => restore_group(client, &name, volumes, manner),
    }
}

fn restore_group(
    client: &Client,
    snapshot: &str,
    volumes: Vec<String>,
    RestoreManner { force, job }: RestoreManner,
) -> Result<(), Failure> {
    let wanted = RestoreGroup {
        volumes,
        force,
        reason: job.reason,
    };
    let begun = client.call(&endpoints::restore_group(snapshot, &wanted))?;
    let (volumes, before) = (some_of(&begun.volumes), &begun.before);
    output::tell(&format!(
        "Keeping the present content of {volumes} as snapshot {before}\n"
    ));
    if job.no_wait {
        return output::print(&begun, |_| {
            let job = jobs::going_on(&begun.job);
            format!("Volumes {volumes} are being restored to snapshot {snapshot}\n{job}\n")
        });
    }
    let error = ApiError::new(format!(
        "volumes {volumes} were not restored to snapshot {snapshot}"
    ));
    follow_job(client, &begun.job, error, job.timeout)?;
    output::print(&begun, |_| {
        format!("Volumes {volumes} restored to snapshot {snapshot} successfully\n")
    })
}

fn restore_volume(
    client: &Client,
    name: &str,
    snapshot: String,
    RestoreManner { force, job }: RestoreManner,
) -> Result<(), Failure> {
    let wanted = RestoreVolume {
        snapshot,
        force,
        reason: job.reason,
    };
    let begun = client.call(&endpoints::restore_volume(name, &wanted))?;
    let RestoreBegun {
        volume,
        snapshot,
        before,
        ..
    } = &begun;
    output::tell(&format!(
        "Keeping the present content of {volume} as snapshot {before}\n"
    ));
    if job.no_wait {
        return output::print(&begun, |_| {
            let job = begun.job.as_ref().map(|id| jobs::going_on(id) + "\n");
            format!(
                "Volume {volume} is being restored to snapshot {snapshot}; for progress: domain-ctl describe volume {volume}\n{}",
                job.unwrap_or_default()
            )
        });
    }
    follow(client, &begun, job.timeout)?;
    output::print(&begun, |_| {
        format!("Volume {volume} restored to snapshot {snapshot} successfully\n")
    })
}

fn follow_job(
    client: &Client,
    id: &str,
    not_restored: ApiError,
    timeout: Duration,
) -> Result<(), Failure> {
    let job = jobs::follow(client, id, Some("Restoring"), timeout)?.job;
    match (job.state, job.next.as_str()) {
        (JobState::Failed, "") => Err(Failure::Refused(not_restored.because(job.reason))),
        (JobState::Failed, next) => Err(Failure::Refused(
            not_restored
                .because(&job.reason)
                .next(format!("see {next}")),
        )),
        _ => jobs::check_end(&job, JobState::Succeeded),
    }
}

fn follow(client: &Client, begun: &RestoreBegun, timeout: Duration) -> Result<(), Failure> {
    let RestoreBegun {
        volume, snapshot, ..
    } = begun;
    let not_restored = ApiError::new(format!(
        "volume {volume} was not restored to snapshot {snapshot}"
    ));
    if let Some(id) = &begun.job {
        return follow_job(client, id, not_restored, timeout);
    }
    // Below level 3, only the volume shows its restore.
    let end = waiting::follow("Restoring", timeout, || {
        let now = match client.call(&endpoints::get_volume(volume)) {
            Err(Failure::Refused(error)) if error.code == Some(ErrorCode::NotFound) => {
                return Ok(Look::Over(Some("it was deleted meanwhile".to_owned())));
            }
            answer => answer?,
        };
        Ok(match (now.volume.restore, now.volume.last_restore) {
            (_, Some(last)) if last.since_ms == begun.since_ms => Look::Over(last.failure),
            (Some(restore), _) if restore.since_ms == begun.since_ms => {
                Look::UnderWay(restore.progress)
            }
            // This node may not have heard of it.
            _ if !now.observed.confirmed => Look::UnderWay(None),
            _ => Look::Over(Some("another restore has taken its place".to_owned())),
        })
    })?;
    let error = match end {
        Some(None) => return Ok(()),
        Some(Some(why)) => not_restored.because(why),
        None => ApiError::new(format!("the restore of volume {volume} makes no progress"))
            .because("it is still running, and resumes automatically"),
    };
    let next = format!("see domain-ctl explain volume {volume}");
    Err(Failure::Refused(error.next(next)))
}
