//! The volumes' part of a migration to another storage cluster.
//!
//! ```text
//! read the objects > store them there > preExecRule > cut the point > postExecRule > list the point there > wait until it has arrived
//! ```
//!
//! The objects are applied only afterwards, so the destination never has objects that are newer than its volumes.

use super::{quiescing, save};
use crate::far::{peers, points, protection};
use crate::schedules;
use crate::site::{Site, namespace_of, static_copy};
use crate::workers::{LOOK_EVERY, subject};
use isthmus_api::{Protection, ProtectionRequest, endpoints};
use isthmus_applications::Selection;
use isthmus_applications::claims::Claim;
use isthmus_applications::copy::{Capture, Direction, Route};
use isthmus_applications::points::Store;
use isthmus_resources::cluster::edit_status;
use isthmus_resources::migration::{MigrationState, VolumeInfo};
use isthmus_resources::schedule::Point;
use isthmus_resources::{Error, Migration, MigrationSchedule, marks, times};
use kube::ResourceExt;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The application may be locked meanwhile.
const CUT_WITHIN: Duration = Duration::from_secs(60);

/// Sends the volumes to the storage cluster with this ID. Returns the objects that belong to them.
pub async fn send(
    site: &Arc<Site>,
    migration: &mut Migration,
    route: &Route,
    selection: &Selection,
    storage: &str,
) -> Result<Capture, Error> {
    let capture = Capture::read(route, selection)
        .await?
        .for_other_storage(&selection.driver);
    if route.direction == Direction::Back {
        // The failback relocates the volumes itself.
        return Ok(capture);
    }
    let schedule = schedule(site, migration).await?;
    let copy = static_copy(&route.to, &schedule).await?;
    let copy = copy.ok_or_else(|| {
        Error::Passing("the destination has no static copy of the schedule yet".to_owned())
    })?;
    let peer = peers::find(site, storage).await?;
    let claims = capture.claims(selection);
    let volumes = points::volumes(&claims);
    if peer.unreachable_since_ms.is_some() && !volumes.is_empty() {
        return Err(Error::Passing(peer.problems.join("; ")));
    }
    let paces = schedules::policy(site, &schedule).await?.1;
    let interval_seconds = paces
        .iter()
        .map(|it| it.rhythm.gap_seconds())
        .min()
        .unwrap_or_default();
    let total = |it: &Protection| it.last_transfer.map_or(0, |it| it.total_bytes);
    let (name, sent_before) = match volumes.is_empty() {
        true => (String::new(), 0),
        false => {
            let found =
                protection::ensure(site, &schedule, &peer.name, &volumes, interval_seconds).await?;
            (found.name.clone(), total(&found))
        }
    };
    let stored = Store::open(&route.to, &copy).await?.add(&capture).await?;
    note_volumes(migration, &claims, MigrationState::InProgress, "");
    save(site, migration).await?;

    let reason = subject(migration);
    let (cut, before) = quiescing::around(
        site,
        migration,
        selection,
        cut(site, &name, volumes.len(), reason),
    )
    .await?;
    let point = Point {
        number: cut.number,
        timestamp: cut.timestamp,
        ..stored
    };
    let arrived = before
        .as_ref()
        .and_then(|it| it.far_point)
        .map_or(0, |it| it.number.cast_signed());
    let copies = route.to.within::<MigrationSchedule>(&namespace_of(&copy));
    edit_status(&copies, &copy.name_any(), |it| {
        if it.status.application_activated {
            return;
        }
        let far = it.status.far.get_or_insert_default();
        far.switch_to(&name);
        far.interval_seconds = interval_seconds;
        points::add(far, point.clone(), arrived);
    })
    .await?;

    if before.is_some() {
        let after = await_arrival(site, migration, &claims, &name, point.number).await?;
        migration
            .status
            .summary
            .get_or_insert_default()
            .total_bytes_migrated = total(&after).saturating_sub(sent_before).cast_signed();
    }
    // The destination's operator would see that only at its next check, and a dry run may follow at once.
    edit_status(&copies, &copy.name_any(), |it| {
        if let Some(far) = it
            .status
            .far
            .as_mut()
            .filter(|far| far.points.contains(&point))
        {
            far.usable = Some(point.clone());
            if far.arrived.last().is_some_and(|it| *it < point.number) {
                far.arrived.push(point.number);
            }
        }
    })
    .await?;
    note_volumes(
        migration,
        &claims,
        MigrationState::Successful,
        &format!("The destination has point {}", point.number),
    );
    Ok(capture)
}

async fn schedule(site: &Site, migration: &Migration) -> Result<MigrationSchedule, Error> {
    let name =
        marks::get(migration, marks::SCHEDULE_NAME).or(marks::get(migration, marks::LAST_MILE));
    match name {
        _ if migration.spec.start_applications => Err(Error::Refused("far copies take no clients, so startApplications can't work; remove it, and perform a failover".to_owned())),
        Some(name) => Ok(site.cluster.within(&namespace_of(migration)).get(name).await?),
        None => Err(Error::Refused("an asynchronous pair needs a MigrationSchedule, which keeps the points; create one".to_owned())),
    }
}

/// Returns the new point, and the protection at that time. An application without volumes has none.
async fn cut(
    site: &Site,
    name: &str,
    volumes: usize,
    reason: String,
) -> Result<(Point, Option<Protection>), Error> {
    if volumes == 0 {
        return Ok((
            Point {
                timestamp: times::now(),
                ..Point::default()
            },
            None,
        ));
    }
    let number = site
        .storage
        .call(endpoints::sync_protection(
            name,
            &ProtectionRequest { reason },
        ))
        .await?
        .number;
    let deadline = Instant::now() + CUT_WITHIN;
    loop {
        let protection = protection::get(site, name).await?;
        let told = || protection::told(&protection);
        match protection.points.iter().find(|it| it.number >= number) {
            Some(point) if point.volumes as usize == volumes => {
                return Ok((points::bare(point), Some(protection.clone())));
            }
            Some(_) => {
                return Err(Error::Refused(format!(
                    "the point lacks some volumes: {}",
                    told()
                )));
            }
            None if Instant::now() > deadline => {
                return Err(Error::Refused(format!(
                    "no point was taken within {CUT_WITHIN:?}: {}",
                    told()
                )));
            }
            None => tokio::time::sleep(LOOK_EVERY / 4).await,
        }
    }
}

/// A first copy may take days, so only a transfer that stands still is given up.
async fn await_arrival(
    site: &Site,
    migration: &mut Migration,
    claims: &[Claim],
    name: &str,
    number: i64,
) -> Result<Protection, Error> {
    let (begun, limit) = (Instant::now(), site.options.sync_timeout);
    let (mut told, mut least_behind, mut moved) = (String::new(), None, begun);
    loop {
        let looked = async {
            quiescing::check_not_suspended(site, migration).await?;
            protection::get(site, name).await
        };
        match looked.await {
            Ok(now)
                if now
                    .far_point
                    .is_some_and(|it| it.number.cast_signed() >= number) =>
            {
                return Ok(now);
            }
            Ok(now) if !now.serves => return Err(Error::Refused(protection::told(&now))),
            Ok(now) => {
                // A transfer that starts over again and again does not count as progress.
                let behind = now
                    .transfer
                    .as_ref()
                    .and_then(|it| Some((it.point.number, std::cmp::Reverse(it.behind_bytes?))));
                if behind > least_behind {
                    (least_behind, moved) = (behind, Instant::now());
                }
                if told != protection::told(&now) {
                    told = protection::told(&now);
                    note_volumes(migration, claims, MigrationState::InProgress, &told);
                    // The status only shows the progress.
                    drop(save(site, migration).await);
                }
            }
            Err(error) if error.is_passing() => told = error.to_string(),
            Err(error) => return Err(error),
        }
        if moved.elapsed() > limit {
            return Err(Error::Refused(format!(
                "point {number} made no progress for {limit:?} (the operator's --sync-timeout): {told}"
            )));
        }
        tokio::time::sleep((begun.elapsed() / 4).clamp(LOOK_EVERY, LOOK_EVERY * 20)).await;
    }
}

fn note_volumes(migration: &mut Migration, claims: &[Claim], status: MigrationState, reason: &str) {
    let info = |claim: &Claim| VolumeInfo {
        persistent_volume_claim: claim.name.clone(),
        namespace: claim.namespace.clone(),
        volume: claim.persistent_volume.clone(),
        status,
        bytes_total: 0,
        reason: reason.to_owned(),
    };
    migration.status.volumes = claims.iter().map(info).collect();
}
