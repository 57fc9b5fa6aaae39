//! Migration schedules.
//!
//! Each round notes how the runs ended ([`runs`]), looks at the destination, suspends the schedule if the applications
//! have moved there, renews the destination's [`copy`] and [`followers`], and starts the run that is due.

mod copy;
pub mod followers;
pub mod runs;

use crate::controller::{Next, Reconciler};
use crate::events::{self, Severity};
use crate::far::{points, standby};
use crate::site::{Site, namespace_of, static_copy};
use crate::workers::RETRY_AFTER;
use crate::{domains, hook, leftovers};
use isthmus_resources::cluster::{edit, edit_status};
use isthmus_resources::policy::{Pace, Policy};
use isthmus_resources::{
    Error, Migration, MigrationSchedule, NamespacedSchedulePolicy, SchedulePolicy, marks,
};
use kube::ResourceExt;
use std::sync::Arc;

const ACTIVE_THERE: &str =
    "Suspending migration schedule since migrated apps on remote cluster are active";
const INACTIVE_HERE: &str = "Suspending migration schedule since local clusterdomain is inactive";
const WHILE_ACTIVE_THERE: &str = "suspended while the applications are activated at the destination; fail back, or run `domain-ctl deactivate migrations` there and resume it";
const WHILE_INACTIVE_HERE: &str =
    "suspended while this site's cluster domain is inactive; activate it, and resume the schedule";

/// Looks after one schedule, or one static copy.
pub struct Worker {
    site: Arc<Site>,
    /// The trouble that the last event was about.
    reported: String,
}

impl Worker {
    pub fn new(site: Arc<Site>, schedule: &MigrationSchedule) -> Worker {
        let reported = schedule.status.reason.clone();
        Worker { site, reported }
    }
}

impl Reconciler for Worker {
    type Object = MigrationSchedule;

    async fn reconcile(&mut self, schedule: MigrationSchedule) -> Result<Next, Error> {
        let site = &self.site;
        let outcome = match schedule.is_static_copy() {
            true => points::tend(site, &schedule).await.map(|()| None),
            false => round(site, schedule.clone()).await,
        };
        let limit = match outcome.is_err() || runs::is_busy(&schedule) {
            true => RETRY_AFTER,
            false => site.options.check_interval,
        };
        // A hook that can't run should be known before the failover that needs it.
        let outcome = outcome.and_then(|paused| {
            hook::check(&site.options, schedule.spec.post_failover.as_ref()).map(|()| paused)
        });
        let (trouble, reason) = match outcome {
            Ok(paused) => (String::new(), paused.unwrap_or_default().to_owned()),
            Err(error) => (error.to_string(), error.to_string()),
        };
        let api = site
            .cluster
            .within::<MigrationSchedule>(&namespace_of(&schedule));
        let name = schedule.name_any();
        edit_status(&api, &name, |it| it.status.reason.clone_from(&reason)).await?;
        if trouble != self.reported && !trouble.is_empty() {
            let cluster = &site.cluster;
            events::record(cluster, &schedule, Severity::Warning, "Failed", &trouble).await;
        }
        self.reported = trouble;
        Ok(match self.reported.is_empty() {
            true => Next::within(limit),
            // Our own write wakes this up, too. A trouble whose text varies must not make it spin.
            false => Next::Between(RETRY_AFTER, limit),
        })
    }
}

/// Returns why the schedule can't be resumed, if that is so.
async fn round(site: &Site, schedule: MigrationSchedule) -> Result<Option<&'static str>, Error> {
    let (mut schedule, mut paused) = (runs::follow(site, &schedule).await?, None);
    let far = standby::far_pair(site, &schedule).await?;
    if site.is_inactive() && far.is_none() {
        paused = Some(WHILE_INACTIVE_HERE);
        schedule = suspend(site, schedule, INACTIVE_HERE).await?;
    }
    let policy = policy(site, &schedule).await;
    if let Ok((_, paces)) = &policy {
        schedule = runs::prune(site, &schedule, paces).await?;
    }
    // A failover from the other site must not suspend it here, because the failback would resume it only there.
    if far.is_some()
        && let Some(why) = standby::elsewhere(site, &schedule).await?
    {
        return Ok(Some(why));
    }
    let destination = site.destination(&schedule).await?;
    let copy = static_copy(&destination, &schedule).await?;
    // Backups must know that without the destination.
    if let Some(copy) = copy
        .as_ref()
        .filter(|it| it.status.failed_over != schedule.status.failed_over)
    {
        let api = site.cluster.within(&namespace_of(&schedule));
        let note =
            |it: &mut MigrationSchedule| it.status.failed_over.clone_from(&copy.status.failed_over);
        schedule = edit_status(&api, &schedule.name_any(), note).await?;
    }
    if let Some(copy) = copy.as_ref().filter(|it| it.status.application_activated) {
        if schedule.spec.auto_suspend || !copy.status.failed_over.is_empty() {
            paused = Some(WHILE_ACTIVE_THERE);
            if !schedule.spec.suspend {
                // So that nobody sees it suspended without the reason.
                let api = site
                    .cluster
                    .within::<MigrationSchedule>(&namespace_of(&schedule));
                edit_status(&api, &schedule.name_any(), |it| {
                    WHILE_ACTIVE_THERE.clone_into(&mut it.status.reason)
                })
                .await?;
            }
            schedule = suspend(site, schedule, ACTIVE_THERE).await?;
        }
        leftovers::stop(site, &schedule, &destination).await?;
    }
    if site.is_inactive() && paused.is_none() {
        return Ok(Some(standby::INACTIVE));
    }
    copy::renew(site, &schedule, &destination).await?;
    // The other site may be down, which must not hold up this schedule's runs.
    let followed = match (&far, &policy, paused) {
        (Some(pair), Ok((policy, _)), None) => standby::renew(site, &schedule, pair, policy).await,
        _ => Ok(()),
    };
    let followed = match copy.filter(|it| !it.status.application_activated) {
        Some(copy) => {
            followed.and(followers::renew(site, &schedule, &copy.namespaces(), &destination).await)
        }
        None => followed,
    };
    if schedule.spec.suspend {
        return followed.map(|()| paused);
    }
    if marks::get(&schedule, marks::STOPPED_BY).is_some() {
        // Somebody resumed it. If they suspend it again, a failback must leave that alone.
        let api = site
            .cluster
            .within::<MigrationSchedule>(&namespace_of(&schedule));
        let unmark = |it: &mut MigrationSchedule| {
            if !it.spec.suspend {
                marks::remove(it, marks::STOPPED_BY);
            }
        };
        edit(&api, &schedule.name_any(), unmark).await?;
    }
    runs::start_due(site, &schedule, &policy?.1).await?;
    followed.map(|()| None)
}

/// The schedule's policy, and its paces.
pub async fn policy(
    site: &Site,
    schedule: &MigrationSchedule,
) -> Result<(Policy, Vec<Pace>), Error> {
    policy_named(site, &namespace_of(schedule), schedule.policy_name()).await
}

/// The namespace's policy of this name, or else the cluster's.
pub async fn policy_named(
    site: &Site,
    namespace: &str,
    name: &str,
) -> Result<(Policy, Vec<Pace>), Error> {
    let namespaced = site.cluster.within::<NamespacedSchedulePolicy>(namespace);
    let policy = match namespaced.get_opt(name).await? {
        Some(found) => found.policy,
        None => site.cluster.all::<SchedulePolicy>().get(name).await?.policy,
    };
    match policy.paces() {
        Ok(paces) if paces.is_empty() => Err(Error::Refused(format!(
            "schedule policy {name} is empty; set interval, daily, weekly or monthly under `policy`"
        ))),
        paces => Ok((policy, paces.map_err(Error::Refused)?)),
    }
}

/// Suspends a schedule until a failback, or a person, resumes it.
pub async fn suspend(
    site: &Site,
    schedule: MigrationSchedule,
    why: &str,
) -> Result<MigrationSchedule, Error> {
    let api = site
        .cluster
        .within::<MigrationSchedule>(&namespace_of(&schedule));
    let mut was_running = false;
    let suspended = edit(&api, &schedule.name_any(), |it| {
        was_running = !std::mem::replace(&mut it.spec.suspend, true);
        if was_running {
            marks::set(it, marks::STOPPED_BY, "isthmus-operator");
        }
    })
    .await?;
    if was_running {
        events::record(
            &site.cluster,
            &suspended,
            Severity::Warning,
            "Suspended",
            why,
        )
        .await;
    }
    Ok(suspended)
}

/// Undoes [`suspend`]. A schedule that a person suspended stays so.
pub async fn resume(site: &Site, schedule: &MigrationSchedule) -> Result<(), Error> {
    // The schedule would suspend itself again if the last report still showed its domain inactive.
    drop(domains::report(site).await);
    let api = site
        .cluster
        .within::<MigrationSchedule>(&namespace_of(schedule));
    edit(&api, &schedule.name_any(), |it| {
        if marks::get(it, marks::STOPPED_BY).is_some() {
            marks::remove(it, marks::STOPPED_BY);
            it.spec.suspend = false;
        }
    })
    .await?;
    Ok(())
}

/// Whether one of a schedule's migrations is under way.
pub async fn is_busy(site: &Site, schedule: &MigrationSchedule) -> Result<bool, Error> {
    let api = site
        .cluster
        .within::<MigrationSchedule>(&namespace_of(schedule));
    let migrations = site.cluster.within::<Migration>(&namespace_of(schedule));
    let listed = api.get(&schedule.name_any()).await?.status.items;
    for run in listed
        .values()
        .flatten()
        .filter(|run| !run.status.is_over())
    {
        let migration = migrations.get_opt(&run.name).await?;
        // One that is in its rules copies nothing once the schedule is suspended.
        if !migration.is_some_and(|it| it.status.stage.is_rule()) {
            return Ok(true);
        }
    }
    Ok(false)
}
