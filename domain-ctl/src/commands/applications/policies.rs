//! `create schedulepolicy` and `delete schedulepolicy`.

use super::names;
use super::place::{Place, found, refused, tell, usage};
use crate::arguments::applications::NewPolicy;
use crate::failure::Failure;
use isthmus_resources::kind::Kind;
use isthmus_resources::policy::{Daily, Interval, Monthly, Policy, Weekly};
use isthmus_resources::{
    ApplicationBackupSchedule, MigrationSchedule, NamespacedSchedulePolicy, SchedulePolicy, cluster,
};
use kube::ResourceExt;
use kube::api::{DeleteParams, PostParams};
use std::collections::BTreeMap;

/// The minutes between runs where nobody names them.
pub const MINUTES_DEFAULT: i64 = 30;

/// A policy that runs every so many minutes. It is not validated.
pub fn every(name: &str, interval_minutes: i64) -> SchedulePolicy {
    let mut object = SchedulePolicy::named(name);
    object.policy.interval = Some(Interval {
        interval_minutes,
        retain: 10,
        options: BTreeMap::new(),
    });
    object
}

/// `create schedulepolicy NAME`.
pub async fn create(place: &Place, new: &NewPolicy) -> Result<(), Failure> {
    let name = names::only(&new.names, "schedule policy")?;
    let mut object = SchedulePolicy::named(name);
    object.policy = policy(new).map_err(usage)?;
    let policies = place.open().await?.all();
    policies.create(&PostParams::default(), &object).await?;
    tell(&format!("Schedule policy {name} created successfully"));
    Ok(())
}

fn policy(new: &NewPolicy) -> Result<Policy, String> {
    if new.retain.is_some_and(|retain| retain <= 0) {
        return Err(
            "need to provide a valid value for retain. It should be a positive integer".to_owned(),
        );
    }
    let given = [
        ("--interval-minutes", new.interval_minutes.is_some()),
        ("--time", new.time.is_some()),
        ("--day-of-week", new.day_of_week.is_some()),
        ("--date-of-month", new.date_of_month.is_some()),
        (
            "--force-full-snapshot-day",
            new.force_full_snapshot_day.is_some(),
        ),
    ];
    let time = new.time.as_deref().unwrap_or("12:00AM").to_owned();
    let day = |day: &Option<String>, default| day.as_deref().unwrap_or(default).to_lowercase();
    let retain = |default| new.retain.unwrap_or(default);
    let (mut policy, options) = (Policy::default(), BTreeMap::new());
    let (which, allowed) = match new.policy_type.to_lowercase().as_str() {
        "interval" => {
            let interval_minutes = new.interval_minutes.unwrap_or(MINUTES_DEFAULT);
            policy.interval = Some(Interval {
                interval_minutes,
                retain: retain(10),
                options,
            });
            ("an Interval", "--interval-minutes and --retain")
        }
        "daily" => {
            let full = day(&new.force_full_snapshot_day, "Monday");
            let weekly = Weekly {
                day: full.clone(),
                time: "1:00AM".to_owned(),
                ..Weekly::default()
            };
            weekly.pace().map_err(|_| {
                format!("invalid day of the week ({full}) in policy.daily.forceFullSnapshotDay")
            })?;
            policy.daily = Some(Daily {
                time,
                retain: retain(30),
                options,
                force_full_snapshot_day: full,
            });
            ("a Daily", "--time, --retain and --force-full-snapshot-day")
        }
        "weekly" => {
            let day = day(&new.day_of_week, "Sunday");
            policy.weekly = Some(Weekly {
                day,
                time,
                retain: retain(7),
                options,
            });
            ("a Weekly", "--time, --day-of-week and --retain")
        }
        "monthly" => {
            let date = new.date_of_month.unwrap_or(1);
            policy.monthly = Some(Monthly {
                date,
                time,
                retain: retain(12),
                options,
            });
            ("a Monthly", "--time, --date-of-month and --retain")
        }
        _ => {
            return Err("need to provide a valid schedule policy type. Valid schedule types are Interval, Daily, Weekly and Monthly".to_owned());
        }
    };
    if given
        .iter()
        .any(|(flag, is_given)| *is_given && !allowed.contains(flag))
    {
        return Err(format!(
            "for {which} SchedulePolicy you can only provide values for {allowed} flags"
        ));
    }
    policy.paces()?;
    Ok(policy)
}

/// `delete schedulepolicy NAME..`.
pub async fn delete(place: &Place, wanted: &[String]) -> Result<(), Failure> {
    if wanted.is_empty() {
        return Err(usage(
            "at least one argument needs to be provided for schedule policy name",
        ));
    }
    wanted.iter().try_for_each(|name| names::check(name))?;
    let cluster = place.open().await?;
    let policies = cluster.all::<SchedulePolicy>();
    let schedules = cluster::list(&cluster.all::<MigrationSchedule>()).await?;
    let backups = match cluster::list(&cluster.all::<ApplicationBackupSchedule>()).await {
        // The definitions or the user's rights may be those of an earlier version.
        Err(error) if matches!(error.code(), Some(403 | 404)) => Vec::new(),
        listed => listed?,
    };
    for name in wanted {
        policies.get(name).await?;
        let migrating = schedules.iter().filter(|it| it.policy_name() == name);
        let backing_up = backups
            .iter()
            .filter(|it| it.spec.schedule_policy_name == *name);
        for (title, schedules) in [
            (
                "Migration",
                Vec::from_iter(migrating.map(|it| (it.namespace(), it.name_any()))),
            ),
            (
                "Application Backup",
                Vec::from_iter(backing_up.map(|it| (it.namespace(), it.name_any()))),
            ),
        ] {
            let mut users = Vec::new();
            for (namespace, schedule) in schedules {
                let namespace = namespace.unwrap_or_default();
                let own = cluster.within::<NamespacedSchedulePolicy>(&namespace);
                if found(own.get(name).await)?.is_none() {
                    users.push(format!("{namespace}/{schedule}"));
                }
            }
            if !users.is_empty() {
                return Err(refused(format!(
                    "cannot delete the schedule policy {name}.\nThe resource is linked to -> {title} Schedules : {}",
                    users.join(" , ")
                )));
            }
        }
        policies.delete(name, &DeleteParams::default()).await?;
        tell(&format!("Schedule policy {name} deleted successfully"));
    }
    Ok(())
}
