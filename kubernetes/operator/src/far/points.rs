//! The points that a static copy lists, and which of them a failover uses.

use super::peers;
use super::protection::{self, Pace};
use crate::site::{Site, namespace_of};
use crate::workers::subject;
use isthmus_api::ProtectionRole::{HandedOver, Receiver, Relocating};
use isthmus_api::{Protection, ProtectionPoint, ProtectionRequest, endpoints};
use isthmus_applications::claims::{self, Claim};
use isthmus_resources::cluster::edit_status;
use isthmus_resources::schedule::{FarStatus, Point};
use isthmus_resources::{Error, MigrationSchedule};
use jiff::Timestamp;
use kube::ResourceExt;

/// A receiver keeps 24 points, and more by its keep rules or holds. A status must fit into one object.
const ARRIVED_MAX: usize = 256;
/// The same for an operator of 0.3 at the destination, which does not forget the points that its storage has dropped.
const UNTENDED_MAX: usize = 24;
/// The points that may still be on their way. They must not push out those that have arrived.
const UNDER_WAY_MAX: usize = 4;

/// A point of the storage, without objects.
pub fn bare(point: &ProtectionPoint) -> Point {
    let timestamp = Timestamp::from_millisecond(point.at_ms.cast_signed()).unwrap_or_default();
    Point {
        number: point.number.cast_signed(),
        timestamp,
        ..Point::default()
    }
}

/// Lists a new point, and forgets old ones. `arrived` is the number of the newest that the destination has.
pub fn add(far: &mut FarStatus, point: Point, arrived: i64) {
    let kept = if far.arrived.is_empty() {
        UNTENDED_MAX
    } else {
        ARRIVED_MAX
    };
    let points = &mut far.points;
    points.retain(|it| it.number < point.number);
    points.push(point);
    let first_under_way = points.partition_point(|it| it.number <= arrived);
    points.drain(first_under_way..first_under_way.max(points.len().saturating_sub(UNDER_WAY_MAX)));
    points.drain(..first_under_way.saturating_sub(kept));
}

/// Forgets the listed points whose objects no stored point needs, except those that may be on their way.
fn forget(listed: &mut Vec<Point>, stored: &[i64]) {
    let numbers = Vec::from_iter(listed.iter().map(|it| it.number));
    let needed = Vec::from_iter(
        stored
            .iter()
            .filter_map(|own| numbers.iter().rfind(|it| *it <= own)),
    );
    listed.retain(|it| needed.contains(&&it.number) || stored.iter().all(|own| *own < it.number));
}

/// Brings the status up to date with the storage, and returns its protection.
pub async fn observe(
    site: &Site,
    copy: &MigrationSchedule,
    far: &mut FarStatus,
) -> Result<Option<Protection>, Error> {
    protection::check_own(copy, &far.protection)?;
    let found = protection::find(site, &far.protection).await?;
    far.source_is_unreachable = match &found {
        Some(protection) => !peers::is_reached(site, protection.peer.as_ref()).await?,
        None => false,
    };
    note(far, found.as_ref());
    Ok(found)
}

fn note(far: &mut FarStatus, protection: Option<&Protection>) {
    let stored = protection.iter().flat_map(|it| &it.points);
    far.arrived = stored.map(|it| it.number.cast_signed()).collect();
    far.usable = usable(far, protection, None).ok();
    far.serves = protection.is_some_and(|it| it.serves);
    far.has_all_writes = protection.is_some_and(|it| matches!(it.role, Relocating | HandedOver));
}

/// The point with this number, or else the newest whose objects were kept, among those that the storage has.
///
/// One without objects of its own gets those of the listed point before it, if there is one.
pub fn choose(listed: &[Point], stored: &[ProtectionPoint], number: Option<i64>) -> Option<Point> {
    // A point with a flaw is chosen only by its number, or for lack of any other.
    let takes_any = number.is_some() || stored.iter().all(|it| it.flaw.is_some());
    let mut stored = stored
        .iter()
        .filter(|it| takes_any || it.flaw.is_none())
        .map(bare);
    let is_listed = |point: &Point| {
        listed
            .iter()
            .any(|it| (it.number, it.timestamp) == (point.number, point.timestamp))
    };
    let chosen = match number {
        Some(number) => stored.rfind(|it| it.number == number),
        None => stored.clone().rfind(is_listed).or(stored.next_back()),
    }?;
    let objects = listed
        .iter()
        .rfind(|it| it.number <= chosen.number)
        .cloned()
        .unwrap_or_default();
    Some(Point {
        number: chosen.number,
        timestamp: chosen.timestamp,
        ..objects
    })
}

/// The same, with the refusal if there is none. `protection` is none for an application without volumes.
pub fn usable(
    far: &FarStatus,
    protection: Option<&Protection>,
    number: Option<i64>,
) -> Result<Point, Error> {
    let point = match protection {
        Some(protection) => choose(&far.points, &protection.points, number),
        None => far
            .points
            .last()
            .filter(|_| far.protection.is_empty() && number.is_none())
            .cloned(),
    };
    point.ok_or_else(|| far.lacks(number))
}

/// The sorted names of the claims' volumes.
pub fn volumes(claims: &[Claim]) -> Vec<String> {
    let mut volumes = Vec::from_iter(claims.iter().map(|it| it.handle.clone()));
    volumes.sort();
    volumes.dedup();
    volumes
}

/// At the destination: shows on the static copy what a failover would use, and protects the applications while they run here.
pub async fn tend(site: &Site, copy: &MigrationSchedule) -> Result<(), Error> {
    let Some(far) = &copy.status.far else {
        return Ok(());
    };
    let mut seen = far.clone();
    let protection = observe(site, copy, &mut seen).await?;
    let is_earlier_gone = match &far.earlier {
        Some(earlier) => protection::find(site, &earlier.protection).await?.is_none(),
        None => false,
    };
    let covered = match copy.status.failed_over.is_empty() {
        true => Ok(Vec::new()),
        false => cover(site, copy, far, protection.as_ref()).await,
    };
    // A source that returns needs a point to catch up with, and a failback a fresh one to be short.
    let wants_point = !copy.status.failed_over.is_empty()
        && far.cut_for != copy.status.action
        && protection.as_ref().is_some_and(|it| it.serves);
    if wants_point {
        let request = ProtectionRequest {
            reason: subject(copy),
        };
        site.storage
            .call(endpoints::sync_protection(&far.protection, &request))
            .await?;
    }
    let api = site
        .cluster
        .within::<MigrationSchedule>(&namespace_of(copy));
    edit_status(&api, &copy.name_any(), |it| {
        if let Some(far) = it
            .status
            .far
            .as_mut()
            .filter(|it| it.protection == seen.protection)
        {
            note(far, protection.as_ref());
            if protection.as_ref().is_some_and(|it| it.role == Receiver) {
                forget(&mut far.points, &far.arrived);
            }
            far.earlier.take_if(|_| is_earlier_gone);
            if wants_point {
                far.cut_for.clone_from(&copy.status.action);
            }
            far.source_is_unreachable = seen.source_is_unreachable;
            far.covered = covered.as_ref().cloned().unwrap_or_default();
        }
    })
    .await?;
    covered.map(drop)
}

async fn cover(
    site: &Site,
    copy: &MigrationSchedule,
    far: &FarStatus,
    protection: Option<&Protection>,
) -> Result<Vec<String>, Error> {
    let claimed =
        volumes(&claims::list(&site.cluster, &site.selection(copy, &copy.namespaces())?).await?);
    match protection {
        _ if claimed.is_empty() => {}
        Some(protection) if protection.serves => {
            // The copy of a claim that the source has deleted has a closed volume, or none.
            let stored = site.storage.volumes().await?;
            let open = Vec::from_iter(
                claimed
                    .iter()
                    .filter(|it| stored.get(*it).is_some_and(|it| it.standby.is_none()))
                    .cloned(),
            );
            if !open.is_empty() {
                protection::adjust(site, protection, &open, far.interval_seconds, Pace::Storage)
                    .await?;
            }
        }
        Some(_) => return Ok(far.covered.clone()),
        None => {
            return Err(Error::Refused("the applications have volumes here, but no protection leads back to the source; move those with a schedule of their own".to_owned()));
        }
    }
    Ok(claimed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(number: u64) -> ProtectionPoint {
        ProtectionPoint {
            number,
            at_ms: number,
            snapshot: String::new(),
            volumes: 1,
            received_ms: None,
            flaw: None,
        }
    }

    fn listed(number: u64) -> Point {
        Point {
            objects: format!("objects {number}"),
            ..bare(&stored(number))
        }
    }

    #[test]
    fn a_failover_takes_the_newest_point_that_has_both_volumes_and_objects() {
        let (points, arrived) = ([2, 4, 6].map(listed), [1, 2, 4, 5].map(stored));
        assert_eq!(choose(&points, &arrived, None), Some(listed(4)));
        assert_eq!(
            choose(&points, &arrived, Some(5)).map(|it| (it.number, it.objects)),
            Some((5, listed(4).objects))
        );
        assert_eq!(choose(&points, &arrived, Some(6)), None);
        assert_eq!(choose(&[], &arrived, None), Some(bare(&stored(5))));
    }

    #[test]
    fn objects_are_kept_as_long_as_a_stored_point_needs_them() {
        let mut far = FarStatus::default();
        for number in 1..=100 {
            add(&mut far, listed(number * 2), number.cast_signed() * 2 - 2);
            // A keep rule retains point 5, which has the objects of point 4.
            far.arrived = vec![
                5.min(number.cast_signed() * 2 - 2),
                number.cast_signed() * 2 - 2,
            ];
            forget(&mut far.points, &far.arrived);
        }
        assert_eq!(far.points, [4, 198, 200].map(listed));
    }

    #[test]
    fn points_that_never_arrive_do_not_push_out_the_last_that_did() {
        let mut far = FarStatus::default();
        (1..=100).for_each(|number| add(&mut far, listed(number), 30));
        assert_eq!(
            Vec::from_iter(far.points.iter().map(|it| it.number)),
            Vec::from_iter((7..=30).chain(97..=100))
        );
    }
}
