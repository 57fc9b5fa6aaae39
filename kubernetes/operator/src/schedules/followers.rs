//! Copies of an application's backup schedules at its destination. They stand by until it fails over.

use super::policy_named;
use crate::far::standby::put;
use crate::names::check_name;
use crate::site::{Site, namespace_of};
use isthmus_applications::archive;
use isthmus_resources::cluster::list;
use isthmus_resources::kind::Kind;
use isthmus_resources::{
    ApplicationBackupSchedule as Schedule, BackupLocation, Cluster, Error, MigrationSchedule,
    NamespacedSchedulePolicy, marks, times,
};
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::ResourceExt;
use kube::api::DeleteParams;
use std::collections::BTreeSet;

/// Keeps a follower at the destination for each backup schedule of these namespaces, and deletes the other followers.
pub async fn renew(
    site: &Site,
    moving: &MigrationSchedule,
    namespaces: &[String],
    destination: &Cluster,
) -> Result<(), Error> {
    let mut homes = BTreeSet::from_iter(namespaces.iter().cloned());
    homes.insert(namespace_of(moving));
    let mut schedules = match list(&site.cluster.all::<Schedule>()).await {
        // Backups are not installed.
        Err(error) if matches!(error.code(), Some(403 | 404)) => return Ok(()),
        listed => listed?,
    };
    schedules.retain(|it| {
        let own = namespace_of(it);
        homes.contains(&own)
            && may_move(site, moving, &own)
            && it.spec.template.spec.cluster_resources.is_none()
            && !marks::is_set(it, marks::SKIP)
    });
    let mut wanted = BTreeSet::new();
    for schedule in &schedules {
        let name = (namespace_of(schedule), schedule.name_any());
        let backed_up = match archive::namespaces(&site.cluster, &schedule.spec.template.spec).await
        {
            // Its own status says what is wrong.
            Err(Error::Refused(_)) => {
                wanted.insert(name);
                continue;
            }
            found => found?,
        };
        if backed_up.iter().all(|it| namespaces.contains(it))
            && site.check_namespaces(&name.0, &backed_up).is_ok()
        {
            let about = format!(
                "the backups of ApplicationBackupSchedule {}/{} would not follow a failover",
                name.0, name.1
            );
            let copied = copy(site, schedule, backed_up, &key(moving), destination).await;
            copied.map_err(|it| it.about(about))?;
            wanted.insert(name);
        }
    }
    let api = match may_move(site, moving, "") {
        true => destination.all::<Schedule>(),
        false => destination.within(&namespace_of(moving)),
    };
    let followers = match list(&api).await {
        Err(error) if matches!(error.code(), Some(403 | 404)) => Vec::new(),
        listed => listed?,
    };
    for follower in followers {
        let name = (namespace_of(&follower), follower.name_any());
        if marks::get(&follower, marks::FOLLOWS) == Some(&key(moving)) && !wanted.contains(&name) {
            let api = destination.within::<Schedule>(&name.0);
            // Its backups stay.
            api.delete(&name.1, &DeleteParams::orphan()).await?;
        }
    }
    Ok(())
}

/// Copies a schedule with its policy and its location. An object that the destination's users have made there stays as it is.
async fn copy(
    site: &Site,
    schedule: &Schedule,
    namespaces: Vec<String>,
    followed: &str,
    destination: &Cluster,
) -> Result<(), Error> {
    let (own, mut spec) = (namespace_of(schedule), schedule.spec.clone());
    // The first migration creates the namespace.
    if destination
        .all::<Namespace>()
        .get_opt(&own)
        .await?
        .is_none()
    {
        return Ok(());
    }
    let name = &spec.template.spec.backup_location;
    check_name("backupLocation", name)?;
    let mut location = site
        .cluster
        .within::<BackupLocation>(&own)
        .get(name)
        .await?
        .location;
    if !location.secret_config.is_empty() {
        check_name("secretConfig", &location.secret_config)?;
        let secret = site
            .cluster
            .within::<Secret>(&own)
            .get(&location.secret_config)
            .await?;
        let mut blank = Secret::default();
        blank.metadata.name = secret.metadata.name;
        let describe = |it: &mut Secret| it.data.clone_from(&secret.data);
        put(&destination.within(&own), blank, followed, describe).await?;
    }
    location.sync = false;
    let describe = |it: &mut BackupLocation| it.location = location.clone();
    put(
        &destination.within(&own),
        BackupLocation::named(name),
        followed,
        describe,
    )
    .await?;
    if spec.cron.is_empty() {
        let (policy, _) = policy_named(site, &own, &spec.schedule_policy_name).await?;
        spec.schedule_policy_name = times::name(&schedule.name_any(), "backups-standby");
        let blank = NamespacedSchedulePolicy::named(&spec.schedule_policy_name);
        let describe = |it: &mut NamespacedSchedulePolicy| it.policy = policy.clone();
        put(&destination.within(&own), blank, followed, describe).await?;
    }
    spec.template.spec.namespaces = namespaces;
    spec.template.spec.namespace_selector.clear();
    let describe = |it: &mut Schedule| it.spec = spec.clone();
    let blank = Schedule::named(&schedule.name_any());
    put(&destination.within(&own), blank, followed, describe)
        .await
        .map(drop)
}

/// A tenant's pair may lead anywhere, so it gets no other namespace's keys.
pub fn may_move(site: &Site, moving: &MigrationSchedule, namespace: &str) -> bool {
    site.check_namespaces(&namespace_of(moving), &[namespace.to_owned()])
        .is_ok()
}

/// The value of [`marks::FOLLOWS`] on a schedule's followers.
pub fn key(schedule: &MigrationSchedule) -> String {
    format!("{}/{}", namespace_of(schedule), schedule.name_any())
}
