//! An application with both a synchronous and an asynchronous pair.
//!
//! Its asynchronous schedule is also kept at the synchronous destination, marked with [`marks::FOLLOWS`]. Of the two, only the one at the
//! site with the running application starts migrations. Both use one protection, because the sites share their storage cluster.

use crate::site::{Site, namespace_of, static_copy};
use isthmus_resources::cluster::{edit, list};
use isthmus_resources::kind::Kind;
use isthmus_resources::policy::Policy;
use isthmus_resources::{
    Cluster, ClusterPair, Error, MigrationSchedule, NamespacedSchedulePolicy, marks,
};
use kube::ResourceExt;
use kube::api::PostParams;
use kube::core::NamespaceResourceScope;

const STANDING_BY: &str = "stands by until the applications fail over to this site";
const ELSEWHERE: &str = "paused while the applications run at the synchronous pair's site, whose copy of this schedule protects them";
pub const INACTIVE: &str = "paused while this site's cluster domain is inactive";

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
            let policy_name = isthmus_resources::times::name(&schedule.name_any(), "standby");
            put(
                &there,
                &near,
                &policy_name,
                |it: &mut NamespacedSchedulePolicy| it.policy = policy.clone(),
            )
            .await?;
            put(&there, &near, &pair.name_any(), |it: &mut ClusterPair| {
                it.spec.config = pair.spec.config.clone();
            })
            .await?;
            put(
                &there,
                &near,
                &schedule.name_any(),
                |it: &mut MigrationSchedule| {
                    it.spec = schedule.spec.clone();
                    it.spec.schedule_policy_name.clone_from(&policy_name);
                },
            )
            .await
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

/// Creates or updates an object that follows `near`. One that somebody else made stays as it is.
async fn put<K>(
    cluster: &Cluster,
    near: &MigrationSchedule,
    name: &str,
    describe: impl Fn(&mut K),
) -> Result<(), Error>
where
    K: Kind<Scope = NamespaceResourceScope>,
{
    let api = cluster.within::<K>(&namespace_of(near));
    match api.get_opt(name).await? {
        Some(found) if marks::get(&found, marks::FOLLOWS).is_some() => {
            edit(&api, name, describe).await.map(drop)
        }
        Some(_) => Err(Error::Refused(format!(
            "its destination has another {} named {name}; delete that",
            K::kind(&())
        ))),
        None => {
            let mut object = K::named(name);
            marks::set(&mut object, marks::FOLLOWS, near.name_any());
            describe(&mut object);
            api.create(&PostParams::default(), &object).await?;
            Ok(())
        }
    }
}
