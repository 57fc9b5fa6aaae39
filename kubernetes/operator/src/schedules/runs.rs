//! A schedule's runs: starting, following and forgetting them.
//!
//! A run is listed as `Pending` before its migration is created, so a killed operator neither loses one nor starts two.

use crate::events::{self, Severity};
use crate::site::{Site, namespace_of};
use isthmus_resources::cluster::{edit_status, word};
use isthmus_resources::kind::Kind;
use isthmus_resources::migration::{MigrationStage, MigrationState};
use isthmus_resources::policy::Pace;
use isthmus_resources::schedule::Run;
use isthmus_resources::{Error, Migration, MigrationSchedule, marks, times};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use kube::api::{DeleteParams, PostParams};
use kube::{Resource, ResourceExt};
use std::collections::BTreeMap;

/// A run is late when it is overdue by the policy's interval, within these bounds.
const GRACE_SECONDS_MIN: i64 = 300;
const GRACE_SECONDS_MAX: i64 = 3600;

/// Whether another run should have succeeded since this time.
pub fn is_late(since: Timestamp, paces: &[Pace]) -> bool {
    let gaps = paces.iter().map(|it| it.rhythm.gap_seconds());
    let gap = gaps.min().unwrap_or_default();
    let overdue = times::now()
        .duration_since(since)
        .as_secs()
        .saturating_sub(gap);
    overdue > gap.clamp(GRACE_SECONDS_MIN, GRACE_SECONDS_MAX)
}

/// Whether a run has not ended.
pub fn is_busy(schedule: &MigrationSchedule) -> bool {
    schedule
        .status
        .items
        .values()
        .flatten()
        .any(|run| !run.status.is_over())
}

/// Lists the run that is due, if any. [`follow`] then creates its migration.
pub async fn start_due(
    site: &Site,
    schedule: &MigrationSchedule,
    paces: &[Pace],
) -> Result<(), Error> {
    let name = schedule.name_any();
    let api = site
        .cluster
        .within::<MigrationSchedule>(&namespace_of(schedule));
    edit_status(&api, &name, |schedule| {
        if !schedule.spec.suspend {
            add_due(&name, &mut schedule.status.items, paces);
        }
    })
    .await?;
    Ok(())
}

/// Adds the run that is due to the runs of the schedule with this name, unless one is under way.
pub fn add_due(name: &str, items: &mut BTreeMap<String, Vec<Run>>, paces: &[Pace]) {
    let (now, zone) = (times::now(), TimeZone::system());
    if items.values().flatten().any(|run| !run.status.is_over()) {
        return;
    }
    let last = |pace: &Pace| items.get(pace.rhythm.key())?.last()?.creation_timestamp;
    // The rarest first: a short interval is always due, and would use up the others' hour.
    let Some(pace) = paces
        .iter()
        .rfind(|pace| pace.rhythm.is_due(last(pace), now, &zone))
    else {
        return;
    };
    let key = pace.rhythm.key();
    items.entry(key.to_owned()).or_default().push(Run {
        name: times::name(
            name,
            &format!("{}-{}", key.to_lowercase(), times::stamp(now)),
        ),
        creation_timestamp: Some(now),
        finish_timestamp: None,
        status: MigrationState::Pending,
    });
}

/// Brings the unfinished runs up to date, and returns the newest version of the schedule.
pub async fn follow(site: &Site, schedule: &MigrationSchedule) -> Result<MigrationSchedule, Error> {
    let api = site
        .cluster
        .within::<MigrationSchedule>(&namespace_of(schedule));
    let mut schedule = api.get(&schedule.name_any()).await?;
    let mut unfinished: Vec<Run> = schedule.status.items.values().flatten().cloned().collect();
    unfinished.retain(|run| !run.status.is_over());
    for mut run in unfinished {
        advance(site, &schedule, &mut run).await?;
        schedule = edit_status(&api, &schedule.name_any(), |schedule| {
            let mut runs = schedule.status.items.values_mut().flatten();
            if let Some(listed) = runs.find(|listed| listed.name == run.name) {
                *listed = run.clone();
            }
        })
        .await?;
        let text = match run.status {
            MigrationState::Successful => {
                format!("Scheduled migration ({}) completed successfully", run.name)
            }
            state if state.is_over() => {
                format!("Scheduled migration ({}) status {}", run.name, word(state))
            }
            _ => continue,
        };
        let severity = Severity::unless(run.status == MigrationState::Successful);
        events::record(&site.cluster, &schedule, severity, &word(run.status), &text).await;
    }
    Ok(schedule)
}

async fn advance(site: &Site, schedule: &MigrationSchedule, run: &mut Run) -> Result<(), Error> {
    let migrations = site.cluster.within::<Migration>(&namespace_of(schedule));
    (run.status, run.finish_timestamp) = match migrations.get_opt(&run.name).await? {
        Some(Migration { status, .. }) if status.stage == MigrationStage::Final => {
            (status.status, status.finish_timestamp)
        }
        Some(_) => (MigrationState::InProgress, None),
        None if run.status == MigrationState::Pending && !schedule.spec.suspend => {
            let mut migration = Migration::named(&run.name);
            migration.spec = schedule.spec.template.spec.clone();
            migration
                .owner_references_mut()
                .extend(schedule.owner_ref(&()));
            marks::set(&mut migration, marks::SCHEDULE_NAME, schedule.name_any());
            migrations
                .create(&PostParams::default(), &migration)
                .await?;
            (MigrationState::InProgress, None)
        }
        // Deleting a migration cancels it.
        None => (MigrationState::Failed, Some(times::now())),
    };
    Ok(())
}

/// Deletes the runs that the policy no longer keeps, and returns the newest version of the schedule.
pub async fn prune(
    site: &Site,
    schedule: &MigrationSchedule,
    paces: &[Pace],
) -> Result<MigrationSchedule, Error> {
    let mut old: Vec<&str> = Vec::new();
    for (key, runs) in &schedule.status.items {
        let pace = paces.iter().find(|pace| pace.rhythm.key() == key);
        old.extend(surplus(runs, pace.map_or(1, |pace| pace.retain)));
    }
    let namespace = namespace_of(schedule);
    for name in &old {
        let migrations = site.cluster.within::<Migration>(&namespace);
        match migrations
            .delete(name, &DeleteParams::default())
            .await
            .map_err(Error::from)
        {
            Err(error) if error.code() != Some(404) => return Err(error),
            _ => {}
        }
    }
    let api = site.cluster.within::<MigrationSchedule>(&namespace);
    edit_status(&api, &schedule.name_any(), |schedule| {
        for runs in schedule.status.items.values_mut() {
            runs.retain(|run| !old.contains(&run.name.as_str()));
        }
    })
    .await
}

/// The finished runs before the newest `retain`, except the last successful one.
pub fn surplus(runs: &[Run], retain: usize) -> impl Iterator<Item = &str> {
    let last_success = runs
        .iter()
        .rfind(|run| run.status == MigrationState::Successful);
    let older = runs
        .iter()
        .rev()
        .filter(|run| run.status.is_over())
        .skip(retain);
    older
        .filter(move |run| Some(*run) != last_success)
        .map(|run| run.name.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;
    use MigrationState::{Failed, InProgress, Successful};

    fn dropped(states: &[MigrationState], retain: usize) -> String {
        let run = |(status, name): (&MigrationState, char)| Run {
            name: name.to_string(),
            status: *status,
            ..Run::default()
        };
        let runs: Vec<Run> = states.iter().zip('a'..).map(run).collect();
        surplus(&runs, retain).collect()
    }

    #[test]
    fn the_newest_finished_runs_and_the_last_success_are_kept() {
        assert_eq!(
            dropped(&[Successful, Successful, Successful, InProgress], 2),
            "a"
        );
        assert_eq!(
            dropped(&[Successful, Successful, Failed, Failed, Failed], 2),
            "ca"
        );
        assert_eq!(dropped(&[Failed, InProgress], 1), "");
    }
}
