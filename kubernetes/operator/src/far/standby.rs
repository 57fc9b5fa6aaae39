//! An application with both a synchronous and an asynchronous pair.
//!
//! Its asynchronous schedule is also kept at the synchronous destination, marked with [`marks::FOLLOWS`]. Of the two, only the one at the
//! site with the running application starts migrations. Both use one protection, because the sites share their storage cluster.

use crate::site::{Site, namespace_of, static_copy};
use isthmus_resources::cluster::{edit, list};
use isthmus_resources::kind::Kind;
use isthmus_resources::policy::Policy;
use isthmus_resources::{ClusterPair, Error, MigrationSchedule, NamespacedSchedulePolicy, marks};
use kube::api::PostParams;
use kube::{Api, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;

const STANDING_BY: &str = "stands by until the applications fail over to this site";
const ELSEWHERE: &str = "paused while the applications run at the synchronous pair's site, whose copy of this schedule protects them";
pub const INACTIVE: &str = "paused while this site's cluster domain is inactive";

/// Whether the schedule's last check has found its applications in another cluster.
pub fn is_passive(schedule: &MigrationSchedule) -> bool {
    let status = &schedule.status;
    !status.failed_over.is_empty() || [STANDING_BY, ELSEWHERE].contains(&status.reason.as_str())
}

/// The schedule's pair, if that is asynchronous.
pub async fn far_pair(
    site: &Site,
    schedule: &MigrationSchedule,
) -> Result<Option<ClusterPair>, Error> {
    let pair = match schedule.spec.template.spec.cluster_pair.as_str() {
        "" => None,
        name => {
            site.cluster
                .within::<ClusterPair>(&namespace_of(schedule))
                .get_opt(name)
                .await?
        }
    };
    Ok(pair.filter(ClusterPair::is_far))
}

/// The reason to pause an asynchronous schedule, if its applications belong to the other site of the stretched cluster now.
pub async fn elsewhere(
    site: &Site,
    schedule: &MigrationSchedule,
) -> Result<Option<&'static str>, Error> {
    if let Some(name) = marks::get(schedule, marks::FOLLOWS) {
        let copy = site
            .cluster
            .within::<MigrationSchedule>(&namespace_of(schedule))
            .get_opt(name)
            .await?;
        if !copy.is_some_and(|it| it.status.application_activated) {
            return Ok(Some(STANDING_BY));
        }
    }
    for near in synchronous(site, schedule).await? {
        let has_moved =
            match async { static_copy(&site.destination(&near).await?, &near).await }.await {
                Ok(copy) => copy.is_some_and(|it| it.status.application_activated),
                // The loss of the other site must not end the far protection.
                Err(_) => marks::get(&near, marks::STOPPED_BY).is_some(),
            };
        if has_moved {
            return Ok(Some(ELSEWHERE));
        }
    }
    Ok(None)
}

/// Keeps the schedule, its pair and its policy at the destination of each synchronous schedule that moves the same namespaces.
pub async fn renew(
    site: &Site,
    schedule: &MigrationSchedule,
    pair: &ClusterPair,
    policy: &Policy,
) -> Result<(), Error> {
    for near in synchronous(site, schedule).await? {
        let renewed = async {
            let there = site.destination(&near).await?;
            let (namespace, followed) = (namespace_of(&near), near.name_any());
            let policy_name = isthmus_resources::times::name(&schedule.name_any(), "standby");
            let blank = NamespacedSchedulePolicy::named(&policy_name);
            let describe = |it: &mut NamespacedSchedulePolicy| it.policy = policy.clone();
            put_own(&there.within(&namespace), blank, &followed, describe).await?;
            let blank = ClusterPair::named(&pair.name_any());
            let describe = |it: &mut ClusterPair| it.spec.config = pair.spec.config.clone();
            put_own(&there.within(&namespace), blank, &followed, describe).await?;
            let blank = MigrationSchedule::named(&schedule.name_any());
            let describe = |it: &mut MigrationSchedule| {
                it.spec = schedule.spec.clone();
                it.spec.schedule_policy_name.clone_from(&policy_name);
            };
            put_own(&there.within(&namespace), blank, &followed, describe).await
        };
        let about = format!(
            "far protection would not follow a failover of MigrationSchedule {}",
            near.name_any()
        );
        renewed.await.map_err(|error| error.about(about))?;
    }
    Ok(())
}

/// This site's synchronous schedules that move the same namespaces, or more.
async fn synchronous(
    site: &Site,
    far: &MigrationSchedule,
) -> Result<Vec<MigrationSchedule>, Error> {
    let mut found = Vec::new();
    for near in list(&site.cluster.within::<MigrationSchedule>(&namespace_of(far))).await? {
        let [ours, theirs] = [far, &near].map(|it| &it.spec.template.spec);
        let covers = ours
            .namespaces
            .iter()
            .all(|it| theirs.namespaces.contains(it))
            && ours
                .namespace_selectors
                .iter()
                .all(|(key, value)| theirs.namespace_selectors.get(key) == Some(value));
        if covers
            && !near.is_static_copy()
            && marks::get(far, marks::FOLLOWS).is_none()
            && far_pair(site, &near).await?.is_none()
        {
            found.push(near);
        }
    }
    Ok(found)
}

/// Creates or updates an object that follows a migration schedule. Returns false for one that somebody else made, which stays as it is.
pub async fn put<K>(
    api: &Api<K>,
    mut blank: K,
    followed: &str,
    describe: impl Fn(&mut K),
) -> Result<bool, Error>
where
    K: Resource + Clone + PartialEq + Serialize + DeserializeOwned + Debug,
{
    let name = blank.name_any();
    match api.get_opt(&name).await? {
        Some(found) if marks::get(&found, marks::FOLLOWS).is_none() => return Ok(false),
        Some(_) => edit(api, &name, describe).await?,
        None => {
            marks::set(&mut blank, marks::FOLLOWS, followed);
            describe(&mut blank);
            api.create(&PostParams::default(), &blank).await?
        }
    };
    Ok(true)
}

async fn put_own<K: Kind>(
    api: &Api<K>,
    blank: K,
    followed: &str,
    describe: impl Fn(&mut K),
) -> Result<(), Error> {
    let (kind, name) = (K::kind(&()), blank.name_any());
    match put(api, blank, followed, describe).await? {
        true => Ok(()),
        false => Err(Error::Refused(format!(
            "its destination has another {kind} named {name}; delete that"
        ))),
    }
}
