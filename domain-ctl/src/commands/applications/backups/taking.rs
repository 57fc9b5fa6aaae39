//! Creating application backups and their schedules, and suspending and resuming schedules.

use super::waiting::{self, Progress};
use crate::arguments::applications::backups::{
    ChosenSchedules, Content, NewBackup, NewBackupSchedule,
};
use crate::commands::NOTHING_FOUND;
use crate::commands::applications::place::{Place, refused, tell, usage};
use crate::commands::applications::{changes, names, schedules};
use crate::failure::Failure;
use crate::output;
use isthmus_api::text::visible;
use isthmus_resources::backup::BackupSpec;
use isthmus_resources::backup_schedule::TAKE_OVER;
use isthmus_resources::kind::Kind;
use isthmus_resources::{
    ApplicationBackup, ApplicationBackupSchedule as Schedule, Cluster, cluster, marks,
};
use kube::api::PostParams;
use kube::{Api, ResourceExt};
use std::time::Duration;

const TAKEOVER_WITHIN: Duration = Duration::from_secs(180);

/// `create applicationbackups NAME`.
pub async fn create_backup(place: &Place, new: &NewBackup) -> Result<(), Failure> {
    let mut backup =
        ApplicationBackup::named(names::only(&new.object.named.names, "applicationbackup")?);
    let cluster = place.open().await?;
    backup.spec = spec(
        &cluster,
        &new.content,
        "need to provide BackupLocation to use for backup",
    )
    .await?;
    let created = cluster
        .within(&place.namespace)
        .create(&PostParams::default(), &backup)
        .await?;
    if !new.object.wait {
        return waiting::created(&created, "started");
    }
    waiting::follow(&cluster, &created, new.object.timeout, |it| Progress {
        stage: it.status.stage,
        status: it.status.status,
        reason: &it.status.reason,
        is_passive: false,
    })
    .await
}

/// `create applicationbackupschedules NAME`.
pub async fn create_schedule(place: &Place, new: &NewBackupSchedule) -> Result<(), Failure> {
    let mut schedule =
        Schedule::named(names::only(&new.named.names, "applicationbackup schedule")?);
    let cluster = place.open().await?;
    let missing = "BackupLocation name needs to be provided for applicationbackup schedule";
    schedule.spec.template.spec = spec(&cluster, &new.content, missing).await?;
    if let Some(cron) = &new.cron {
        schedule.spec.cron.clone_from(cron);
    } else {
        schedules::need_policy(&cluster, &place.namespace, &new.policy).await?;
        schedule.spec.schedule_policy_name.clone_from(&new.policy);
    }
    (schedule.spec.ttl, schedule.spec.suspend) = (new.ttl.clone().unwrap_or_default(), new.suspend);
    let created = cluster
        .within(&place.namespace)
        .create(&PostParams::default(), &schedule)
        .await?;
    waiting::created(&created, "created")
}

async fn spec(
    cluster: &Cluster,
    content: &Content,
    without_location: &str,
) -> Result<BackupSpec, Failure> {
    if content.namespaces.is_empty() {
        return Err(usage("need to provide atleast one namespace to backup"));
    }
    let mut named = content.namespaces.iter().filter(|it| *it != "*");
    named.try_for_each(|it| names::check_namespace(it))?;
    Ok(BackupSpec {
        backup_location: content
            .location
            .clone()
            .ok_or_else(|| usage(without_location))?,
        namespaces: content.namespaces.clone(),
        selectors: content.selectors.iter().cloned().collect(),
        resource_types: schedules::kinds(cluster, &content.resource_types).await?,
        pre_exec_rule: content.pre_exec_rule.clone().unwrap_or_default(),
        post_exec_rule: content.post_exec_rule.clone().unwrap_or_default(),
        ..BackupSpec::default()
    })
}

/// `suspend` or `resume applicationbackupschedules NAME.. | -b LOCATION`.
pub async fn set_suspended(
    place: &Place,
    chosen: &ChosenSchedules,
    suspend: bool,
    take_over: bool,
) -> Result<(), Failure> {
    let (api, schedules) = choose(place, chosen).await?;
    for name in schedules.iter().map(ResourceExt::name_any) {
        let request = jiff::Timestamp::now().to_string();
        let edited = cluster::edit(&api, &name, |it| {
            it.spec.suspend = suspend;
            if take_over {
                let value = format!("{}/{request}", it.uid().unwrap_or_default());
                marks::set(it, TAKE_OVER, value);
            }
        })
        .await?;
        if take_over {
            let is_answered = |it: &Schedule| {
                it.status
                    .takeover
                    .as_ref()
                    .is_some_and(|it| it.request == request)
            };
            let status = changes::wait(&place.open().await?, &edited, TAKEOVER_WITHIN, is_answered)
                .await?
                .status;
            if !status.takeover.is_some_and(|it| it.succeeded) {
                return Err(refused(format!(
                    "the backups of {name} were not taken over: {}",
                    visible(&status.reason)
                )));
            }
        }
        let done = if suspend { "suspended" } else { "resumed" };
        tell(&format!(
            "ApplicationBackupSchedule {name} {done} successfully"
        ));
    }
    Ok(())
}

/// The named schedules that use the location; without names, all that use it. Says so if there are none.
pub async fn choose(
    place: &Place,
    chosen: &ChosenSchedules,
) -> Result<(Api<Schedule>, Vec<Schedule>), Failure> {
    let api = place.open().await?.within::<Schedule>(&place.namespace);
    let mut schedules = match (&chosen.named.names[..], &chosen.location) {
        ([], None) => {
            return Err(usage(
                "at least one argument needs to be provided for applicationbackup schedule name if backupLocation isn't provided",
            ));
        }
        ([], Some(_)) => cluster::list(&api).await?,
        _ => Vec::new(),
    };
    for name in &chosen.named.names {
        names::check(name)?;
        schedules.push(api.get(name).await?);
    }
    schedules.retain(|it| uses(it, chosen.location.as_deref()));
    if schedules.is_empty() {
        output::tell(NOTHING_FOUND);
    }
    Ok((api, schedules))
}

/// Whether the schedule writes to this location, if one is given.
pub fn uses(schedule: &Schedule, location: Option<&str>) -> bool {
    location.is_none_or(|it| it == schedule.spec.template.spec.backup_location)
}
