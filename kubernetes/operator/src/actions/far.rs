//! The storage's part of an action between two storage clusters. The protection's roles take the place of the fence: at most one end serves,
//! unless the source can't be reached.

use super::course;
use super::job::Job;
use crate::far::{peers, points, protection};
use crate::site::{namespace_of, static_copy};
use isthmus_api::ProtectionRole::{HandedOver, Receiver, Relocating, Source, Superseded};
use isthmus_api::{
    FailOverProtection, Protection, ProtectionRequest, RelocateProtection, ReverseProtection,
    endpoints,
};
use isthmus_applications::claims::{self, Claim};
use isthmus_applications::copy::{self, Direction, Route, Stamp};
use isthmus_applications::points::Store;
use isthmus_resources::action::FarProgress;
use isthmus_resources::schedule::FarStatus;
use isthmus_resources::{Error, MigrationSchedule, times};
use kube::ResourceExt;
use tokio::sync::OnceCell;

/// At the source: whether a failover goes on without its last writes. A link that was down at the validation may be back.
pub async fn is_source_lost(job: &Job<'_>) -> bool {
    let can_relocate = async |far: &FarProgress| {
        let now = protection::get(job.site, &far.protection).await?;
        Ok::<_, Error>(now.serves && peers::is_reached(job.site, now.peer.as_ref()).await?)
    };
    match &job.progress.far {
        Some(far) if job.progress.source_is_down && far.point.is_none() => {
            !can_relocate(far).await.unwrap_or(false)
        }
        _ => job.progress.source_is_down,
    }
}

/// Failover: makes the destination serve. That is a relocation, unless the source's storage is lost or a point was asked for.
pub async fn take_over(job: &Job<'_>, far: &FarProgress) -> Result<(), Error> {
    // The last migration may have found the application's first volume.
    let far = &FarProgress {
        protection: listed(job).await?.1.protection,
        ..far.clone()
    };
    protection::check_own(&job.schedule, &far.protection)?;
    if far.protection.is_empty() {
        return Ok(());
    }
    job.record
        .commit(|action| {
            course::progress_mut(action)
                .far
                .get_or_insert_default()
                .protection
                .clone_from(&far.protection)
        })
        .await?;
    let taken = job.wait(job.sync_timeout(), || async {
        let now = protection::get(job.site, &far.protection).await?;
        match now.role {
            _ if now.serves => return Ok(Vec::new()),
            Receiver
                if far.point.is_some()
                    || !peers::is_reached(job.site, now.peer.as_ref()).await? =>
            {
                go_back(job, &now, far.point).await?
            }
            // The source's pods may still run if its operator is silent.
            Receiver => {
                ask(
                    job,
                    &now,
                    job.progress.without_source || job.progress.source_is_down,
                )
                .await?
            }
            Relocating => relocate(job, &now.name, Wish::Cancel).await?,
            HandedOver if !peers::is_reached(job.site, now.peer.as_ref()).await? => {
                fail_over(job, &now.name, None).await?
            }
            Superseded => return Err(Error::Refused(protection::told(&now))),
            _ => {}
        }
        Ok(vec![protection::told(&now)])
    });
    let taken = taken.await;
    if taken.as_ref().is_err_and(|it| !it.is_passing()) {
        // A request that stays would close the source's volumes some time later.
        drop(relocate(job, &far.protection, Wish::Cancel).await);
    }
    taken
}

/// Fails over to a point. That is on record first: there is no way back to the source then, and the objects must follow.
async fn go_back(job: &Job<'_>, protection: &Protection, number: Option<i64>) -> Result<(), Error> {
    let point = points::usable(&listed(job).await?.1, Some(protection), number)?;
    let note = format!(
        "the applications went back to {point}; a failback keeps the source's later writes as a snapshot"
    );
    job.record
        .commit(|action| {
            let progress = course::progress_mut(action);
            progress.source_is_down = true;
            progress.far.get_or_insert_default().point = Some(point.number);
            progress
                .warnings
                .retain(|it| !it.starts_with("the applications went back"));
            progress.warnings.push(note.clone());
        })
        .await?;
    fail_over(job, &protection.name, Some(point.number.unsigned_abs())).await
}

async fn fail_over(job: &Job<'_>, name: &str, point: Option<u64>) -> Result<(), Error> {
    let wish = FailOverProtection {
        accept_damage: false,
        point,
        dry_run: false,
        reason: job.cause(),
    };
    job.site
        .storage
        .call(endpoints::fail_over_protection(name, &wish))
        .await
        .map(drop)
}

/// Failover without a last migration: applies the objects of the point, whose migration may have ended halfway.
pub async fn restore_objects(job: &Job<'_>) -> Result<(), Error> {
    let record = job.record.update(|_| {}).await?;
    let progress = record
        .as_ref()
        .map_or_else(|| job.progress.clone(), course::progress);
    if progress.keeps_copies || !(progress.without_source || progress.source_is_down) {
        return Ok(());
    }
    let ((copy, far), mut number) = (listed(job).await?, progress.far.and_then(|it| it.point));
    let is_relocated = number.is_none();
    // An earlier action, or somebody's command, may have failed the storage over.
    if is_relocated && let Some(protection) = protection::find(job.site, &far.protection).await? {
        number = protection
            .points
            .iter()
            .rfind(|it| it.received_ms.is_some())
            .map(|it| it.number.cast_signed());
    }
    let Some(point) = far
        .points
        .iter()
        .rfind(|it| number.is_none_or(|number| it.number <= number))
    else {
        return Ok(());
    };
    if is_relocated {
        warn(job, format!("the objects are those of {point}")).await?;
    }
    let restored = async {
        let mut selection = job.selection()?;
        // The migration of a later point may have left objects that did not exist at this one.
        selection.spec.purge_deleted_resources |=
            far.points.last() != Some(point) && job.record.action.spec.point().is_some();
        let here = job.destination.clone();
        let route = Route {
            from: here.clone(),
            to: here,
            to_admin: None,
            direction: Direction::Forward,
        };
        let stamp = Stamp {
            migration: job.record.action.name_any(),
            namespace: namespace_of(&copy),
            time: times::now(),
        };
        let changes = Store::open(&job.destination, &copy)
            .await?
            .load(point)
            .await?
            .copy(&route, &selection, Some(&stamp))
            .await?;
        let failed = Vec::from_iter(
            changes
                .iter()
                .filter_map(|it| Some(format!("{}: {}", it.object, it.error.as_ref()?))),
        );
        match failed.is_empty() {
            true => Ok(()),
            false => Err(Error::Refused(crate::events::some_of(&failed))),
        }
    };
    match restored.await {
        // The source is lost, so the applications start with what there is.
        Err(error) if !error.is_passing() => {
            warn(
                job,
                format!("some objects may be older than the volumes: {error}"),
            )
            .await
        }
        restored => restored,
    }
}

/// Failback: makes the source a receiver that has caught up, while the applications still run at the destination.
pub async fn follow(job: &Job<'_>, far: &FarProgress) -> Result<(), Error> {
    if far.protection.is_empty() {
        return Ok(());
    }
    let (storage, name, probe) = (&job.site.storage, &far.protection, OnceCell::new());
    job.wait(job.sync_timeout(), || async {
        let now = protection::get(job.site, name).await?;
        match now.role {
            Receiver if now.caught_up => return Ok(Vec::new()),
            Superseded => reverse(job, name).await?,
            // It may just not have heard of the failover. Only a new point that arrives proves that the peer follows this end.
            Source if now.serves => {
                let sync = || {
                    storage.call(endpoints::sync_protection(
                        name,
                        &ProtectionRequest {
                            reason: job.cause(),
                        },
                    ))
                };
                let number = match probe.get_or_try_init(sync).await {
                    Err(Error::Refused(why)) => return Ok(vec![why]),
                    begun => begun?.number,
                };
                if now.has_delivered(number) {
                    return Ok(Vec::new());
                }
            }
            _ => {}
        }
        Ok(vec![protection::told(&now)])
    })
    .await
}

/// Failback: refuses a claim at the source whose volume would stay closed, because the destination's points lack it.
pub async fn check_claims(job: &Job<'_>, far: &FarProgress, claims: &[Claim]) -> Result<(), Error> {
    let Some(protection) = protection::find(job.site, &far.protection).await? else {
        return Ok(());
    };
    let there = points::volumes(&claims::list(&job.destination, &job.selection()?).await?);
    let is_left_out = |it: &&Claim| {
        protection.former_volumes.contains(&it.handle)
            || (protection.volumes.contains(&it.handle) && !there.contains(&it.handle))
    };
    for claim in claims.iter().filter(is_left_out) {
        if !copy::is_replaced_by_failback(&job.site.cluster, &job.destination, claim).await? {
            let Claim {
                namespace,
                name,
                handle,
                ..
            } = claim;
            return Err(Error::Refused(format!(
                "the destination does not use volume {handle}, so it stays unavailable at the source; delete claim {namespace}/{name} there. To keep its data, take a snapshot of the volume and clone that"
            )));
        }
    }
    Ok(())
}

/// Failback: waits until the protection has every volume that is claimed at the destination.
pub async fn await_coverage(job: &Job<'_>) -> Result<(), Error> {
    let claimed = points::volumes(&claims::list(&job.destination, &job.selection()?).await?);
    job.wait(job.stop_timeout(), || async {
        let (copy, far) = listed(job).await?;
        let lacking = claimed.iter().filter(|it| !far.covered.contains(it));
        Ok(lacking
            .map(|it| {
                format!(
                    "the destination's operator has not protected volume {it} ({})",
                    copy.status.reason
                )
            })
            .collect())
    })
    .await
}

/// Makes this site's storage serve, without loss. The other end refuses while one of the volumes is published there.
pub async fn fetch(job: &Job<'_>, far: &FarProgress) -> Result<(), Error> {
    if far.protection.is_empty() {
        return Ok(());
    }
    job.wait(job.sync_timeout(), || async {
        let now = protection::get(job.site, &far.protection).await?;
        match now.role {
            _ if now.serves => return Ok(Vec::new()),
            Receiver => ask(job, &now, false).await?,
            Relocating => relocate(job, &now.name, Wish::Cancel).await?,
            Superseded => return Err(Error::Refused(protection::told(&now))),
            _ => {}
        }
        Ok(vec![protection::told(&now)])
    })
    .await
}

/// Undoing a failback, at the source: makes the destination's storage serve again.
pub async fn give_back(job: &Job<'_>, far: &FarProgress) -> Result<(), Error> {
    if far.protection.is_empty() {
        return Ok(());
    }
    job.wait(job.sync_timeout(), || async {
        let now = protection::get(job.site, &far.protection).await?;
        match (now.role, now.peer_role) {
            (Receiver, Some(Source)) if now.relocation_requested => {
                relocate(job, &now.name, Wish::Cancel).await?
            }
            (Receiver | Superseded, Some(Source)) | (HandedOver, _) => return Ok(Vec::new()),
            (Source, _) => relocate(job, &now.name, Wish::Relocate { force: false }).await?,
            _ => {}
        }
        Ok(vec![protection::told(&now)])
    })
    .await
}

enum Wish {
    Relocate { force: bool },
    Cancel,
}

async fn ask(job: &Job<'_>, receiver: &Protection, force: bool) -> Result<(), Error> {
    match !receiver.relocation_requested && receiver.peer_role == Some(Source) {
        true => relocate(job, &receiver.name, Wish::Relocate { force }).await,
        false => Ok(()),
    }
}

/// A refusal is a reason to look again: the roles change meanwhile, and volumes are still being detached.
async fn relocate(job: &Job<'_>, name: &str, wish: Wish) -> Result<(), Error> {
    let (force, cancel) = (
        matches!(wish, Wish::Relocate { force: true }),
        matches!(wish, Wish::Cancel),
    );
    let request = endpoints::relocate_protection(
        name,
        &RelocateProtection {
            force,
            cancel,
            to: None,
            reason: job.cause(),
        },
    );
    job.site
        .storage
        .call(request)
        .await
        .map(drop)
        .map_err(|error| Error::Passing(error.to_string()))
}

async fn reverse(job: &Job<'_>, name: &str) -> Result<(), Error> {
    let request = endpoints::reverse_protection(
        name,
        &ReverseProtection {
            dry_run: false,
            reason: job.cause(),
        },
    );
    match job
        .site
        .storage
        .call(request)
        .await
        .map_err(|error| Error::Passing(error.to_string()))?
        .kept_snapshot
    {
        Some(snapshot) => {
            warn(
                job,
                format!("the writes that only the source had are kept as snapshot {snapshot}"),
            )
            .await
        }
        None => Ok(()),
    }
}

async fn warn(job: &Job<'_>, text: String) -> Result<(), Error> {
    job.record
        .commit(|action| {
            let warnings = &mut course::progress_mut(action).warnings;
            if !warnings.contains(&text) {
                warnings.push(text.clone());
            }
        })
        .await
}

/// The static copy as it is now, and its points.
async fn listed(job: &Job<'_>) -> Result<(MigrationSchedule, FarStatus), Error> {
    let copy = static_copy(&job.destination, &job.schedule).await?;
    let point = job.record.action.spec.point();
    let listed = copy.and_then(|it| Some((it.status.far.as_ref()?.for_point(point), it)));
    let listed = listed.map(|(far, copy)| (copy, far));
    listed.ok_or_else(|| {
        Error::Refused("the destination's static copy of the schedule was deleted".to_owned())
    })
}
