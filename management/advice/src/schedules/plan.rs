//! A plan as it is asked for becomes one that the leader can carry out. The catalog checks its bounds.

use crate::drills;
use crate::rejection::Rejection;
use isthmus_api::{ApiError, schedules as api};
use isthmus_catalog::{Catalog, Keep, Level, Pace, ScheduleAction, SchedulePlan, Subjects};
use isthmus_control::schedules::{Calendar, subjects};
use isthmus_notation::Selector;

/// A year.
const EVERY_SECONDS_MAX: u32 = 366 * 86_400;

/// The plan, with the defaults filled in.
pub fn checked(
    wanted: api::SchedulePlan,
    catalog: &Catalog,
    now_ms: u64,
) -> Result<SchedulePlan, Rejection> {
    let wrong = |problem: String| Rejection::field("the schedule", problem);
    let texts = [
        Some(&wanted.time_zone),
        wanted.cron.as_ref(),
        wanted.selector.as_ref(),
    ];
    if (texts.into_iter().flatten()).any(|it| it.len() > Catalog::TEXT_BYTES_MAX) {
        return Err(wrong(format!(
            "cron, time_zone and selector have at most {} bytes each",
            Catalog::TEXT_BYTES_MAX
        )));
    }
    if wanted.space_bytes_max == Some(0) {
        return Err(wrong(
            "a space budget of 0 would keep only the newest snapshot: leave it out for no limit"
                .to_owned(),
        ));
    }
    if wanted.bytes_per_second_max.is_some() && wanted.repository.is_none() {
        return Err(wrong(
            "a rate limit is for backups: leave it out".to_owned(),
        ));
    }
    let pace = pace(wanted.every_seconds, wanted.cron)?;
    let zone = Some(wanted.time_zone.as_str()).filter(|it| !it.is_empty());
    let calendar = Calendar::new(&pace, zone.unwrap_or("UTC")).map_err(wrong)?;
    if calendar.next_after(now_ms).is_none() {
        return Err(wrong(
            "it would never run: no month has such a day".to_owned(),
        ));
    }
    let drill = (wanted.drill.as_ref()).map(|it| drills::target(catalog, it));
    let drill = drill.transpose()?;
    let subjects = match (wanted.volumes.is_empty(), wanted.selector) {
        (true, None) if drill.is_some() => Subjects::Selected(String::new()),
        (false, None) => Subjects::Named(wanted.volumes.into_iter().collect()),
        (true, Some(selector)) => Subjects::Selected(selector),
        _ => return Err(wrong("give either volumes or a selector".to_owned())),
    };
    let time_zone = calendar.zone_name().to_owned();
    if let Some(target) = drill {
        subjects::find_for_drill(catalog, &subjects, &target).map_err(wrong)?;
        let stores = wanted.action == api::ScheduleAction::Backup || wanted.repository.is_some();
        if stores || wanted.keep != api::Keep::default() || wanted.space_bytes_max.is_some() {
            return Err(wrong(
                "a drill stores nothing: leave out the keep rules, the space budget and the repository to back up to".to_owned(),
            ));
        }
        return Ok(SchedulePlan {
            pace,
            time_zone,
            subjects,
            action: ScheduleAction::Drill(target),
        });
    }
    subjects::find(catalog, &subjects).map_err(wrong)?;
    if let Subjects::Selected(selector) = &subjects
        && catalog.level < Level::THIRD
        && selector.parse().is_ok_and(|it: Selector| it.has_sets())
    {
        let error = ApiError::new("a schedule can't select with in or notin yet")
            .because("the cluster is below level 3, and a leader of version 0.2 could not run it")
            .next("install this version on all nodes, then run domain-ctl upgrade finish");
        return Err(Rejection::conflict(error));
    }
    let api::Keep {
        last,
        hourly,
        daily,
        weekly,
        monthly,
    } = wanted.keep;
    let mut keep = Keep {
        last,
        hourly,
        daily,
        weekly,
        monthly,
    };
    if keep.total() == 0 {
        keep.last = api::Keep::USUAL;
    }
    Ok(SchedulePlan {
        pace,
        time_zone,
        subjects,
        action: match (wanted.action, wanted.repository) {
            (api::ScheduleAction::Snapshot, None) => ScheduleAction::Snapshot(keep),
            (api::ScheduleAction::Drill, _) => {
                return Err(wrong("name the copy to read in `drill`".to_owned()));
            }
            (api::ScheduleAction::Backup, None) => {
                return Err(wrong("a backup needs a repository".to_owned()));
            }
            (_, Some(_)) if wanted.space_bytes_max.is_some() => {
                return Err(wrong(
                    "a space budget is for snapshots: leave it out".to_owned(),
                ));
            }
            (_, Some(repository)) => {
                catalog.repository(&repository)?;
                ScheduleAction::Backup { repository, keep }
            }
        },
    })
}

pub(crate) fn pace(every_seconds: Option<u64>, cron: Option<String>) -> Result<Pace, Rejection> {
    match (every_seconds.map(u32::try_from), cron) {
        (Some(Ok(seconds @ 1..=EVERY_SECONDS_MAX)), None) => Ok(Pace::Every { seconds }),
        (Some(_), None) => Err(Rejection::field(
            "every_seconds",
            "use a time from a second to a year",
        )),
        (None, Some(cron)) => Ok(Pace::Cron(
            Vec::from_iter(cron.split_whitespace()).join(" "),
        )),
        _ => Err(Rejection::field(
            "the schedule",
            "give either every_seconds or cron",
        )),
    }
}
