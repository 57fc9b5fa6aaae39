//! `create`, `delete`, `suspend` and `resume migrationschedules`.

use super::migrations::{choose, delete_all};
use super::place::{Place, found, refused, tell, usage};
use super::{names, policies};
use crate::arguments::applications::{Chosen, NewSchedule};
use crate::failure::Failure;
use crate::output;
use isthmus_applications::{DRIVER, Selection};
use isthmus_resources::kind::Kind;
use isthmus_resources::migration::MigrationSpec;
use isthmus_resources::policy::DEFAULT_FOR_MIGRATIONS;
use isthmus_resources::{
    Cluster, ClusterPair, Error, MigrationSchedule, NamespacedSchedulePolicy, SchedulePolicy,
    cluster,
};
use kube::api::{DeleteParams, PostParams};
use kube::{Api, ResourceExt};

/// `create migrationschedules NAME`.
pub async fn create(place: &Place, new: &NewSchedule) -> Result<(), Failure> {
    let name = names::only(&new.names, "migration schedule")?;
    let mut schedule = schedule(name, new)?;
    let mut own_policy = new.interval.map(|minutes| policies::every(name, minutes));
    let unmade =
        |why: String| format!("could not create a schedule policy with specified interval: {why}");
    if let Some(own) = &own_policy {
        own.policy.paces().map_err(|why| usage(unmade(why)))?;
    }
    let cluster = place.open().await?;
    let spec = &mut schedule.spec.template.spec;
    check_pairs_and_namespaces(&cluster, &place.namespace, new, spec).await?;
    spec.exclude_resource_types = kinds(&cluster, &new.exclude_resource_types).await?;
    let schedules: Api<MigrationSchedule> = cluster.within(&place.namespace);
    let (policies, how) = (cluster.all::<SchedulePolicy>(), PostParams::default());
    match &mut own_policy {
        Some(own) if found(schedules.get(name).await)?.is_none() => {
            // A schedule of another namespace may have the name, and a namespaced policy would hide ours.
            let namespaced = cluster.within::<NamespacedSchedulePolicy>(&place.namespace);
            if found(policies.get(name).await)?.is_some()
                || found(namespaced.get(name).await)?.is_some()
            {
                schedule.spec.schedule_policy_name = format!("{name}.{}", place.namespace);
                own.metadata.name = Some(schedule.spec.schedule_policy_name.clone());
            }
            let made = policies.create(&how, own).await;
            made.map_err(|error| refused(unmade(Error::from(error).to_string())))?;
            if let Err(error) = schedules.create(&how, &schedule).await {
                // Without an answer the schedule may exist, and need its policy.
                if matches!(error, kube::Error::Api(_)) {
                    policies
                        .delete(&own.name_any(), &DeleteParams::default())
                        .await?;
                }
                return Err(error.into());
            }
        }
        _ => {
            if own_policy.is_none() {
                need_policy(&cluster, &place.namespace, schedule.policy_name()).await?;
            }
            schedules.create(&how, &schedule).await?;
        }
    }
    output::print(&schedule, |_| {
        format!("MigrationSchedule {name} created successfully\n")
    })
}

/// The schedule that the flags describe.
fn schedule(name: &str, new: &NewSchedule) -> Result<MigrationSchedule, Failure> {
    let pair = (new.pair.as_ref())
        .ok_or_else(|| usage("ClusterPair name needs to be provided for migration schedule"))?;
    let policy = match (&new.schedule_policy_name, new.interval) {
        (Some(_), Some(_)) => {
            return Err(usage(
                "must provide only one of schedule-policy-name or interval values",
            ));
        }
        (Some(policy), None) => policy.as_str(),
        (None, Some(_)) => name,
        (None, None) => DEFAULT_FOR_MIGRATIONS,
    };
    if new.transform_spec.iter().any(|name| !name.is_empty()) {
        return Err(usage("transform specs are not supported: leave them out"));
    }
    (new.namespaces.iter().chain([&new.admin_namespace]))
        .try_for_each(|it| names::check_namespace(it))?;
    let map = |labels: &[(String, String)]| labels.iter().cloned().collect();
    let mut schedule = MigrationSchedule::named(name);
    schedule.metadata.annotations = (!new.annotations.is_empty()).then(|| map(&new.annotations));
    policy.clone_into(&mut schedule.spec.schedule_policy_name);
    schedule.spec.suspend = new.suspend;
    schedule.spec.auto_suspend = !new.disable_auto_suspend;
    schedule.spec.template.spec = MigrationSpec {
        cluster_pair: pair.clone(),
        admin_cluster_pair: new.admin_cluster_pair.clone().unwrap_or_default(),
        namespaces: new.namespaces.clone(),
        namespace_selectors: map(&new.namespace_selectors),
        include_resources: !new.exclude_resources,
        include_volumes: false,
        start_applications: new.start_applications,
        purge_deleted_resources: new.purge_deleted_resources,
        skip_service_update: new.skip_service_update,
        include_network_policy_with_cidr: new.include_network_policy_with_cidr,
        include_custom_resources: new.include_custom_resources,
        selectors: map(&new.selectors),
        exclude_selectors: map(&new.exclude_selectors),
        include_optional_resource_types: Vec::from_iter(new.include_jobs.then(|| "Job".to_owned())),
        skip_deleted_namespaces: !new.disable_skip_deleted_namespaces,
        ignore_owner_references_check: new.ignore_owner_references_check,
        pre_exec_rule: new.pre_exec_rule.clone().unwrap_or_default(),
        post_exec_rule: new.post_exec_rule.clone().unwrap_or_default(),
        ..MigrationSpec::default()
    };
    Ok(schedule)
}

async fn check_pairs_and_namespaces(
    cluster: &Cluster,
    namespace: &str,
    new: &NewSchedule,
    spec: &MigrationSpec,
) -> Result<(), Failure> {
    let admin = new.admin_namespace.as_str();
    for (namespace, pair, what) in [
        (
            admin,
            new.admin_cluster_pair.as_ref(),
            "admin cluster pair in the admin",
        ),
        (namespace, new.pair.as_ref(), "cluster pair in the given"),
    ] {
        let Some(pair) = pair else { continue };
        names::check(pair)?;
        let pair = found(cluster.within::<ClusterPair>(namespace).get(pair).await)?;
        let pair = pair.ok_or_else(|| refused(format!("unable to find the {what} namespace")))?;
        match (new.exclude_volumes, pair.is_far()) {
            (Some(false), false) => {
                return Err(usage(
                    "--exclude-volumes can only be set to true if it is a sync-dr use case or when storage options are not provided in the cluster pair",
                ));
            }
            (Some(true), true) => {
                return Err(usage(
                    "an asynchronous pair always copies the volumes: leave out --exclude-volumes, or exclude their claims",
                ));
            }
            _ => {}
        }
    }
    let mut selected = spec.namespaces.clone();
    if !spec.namespace_selectors.is_empty() {
        selected.extend(Selection::resolve(cluster, spec, DRIVER).await?.namespaces);
    }
    if selected.is_empty() {
        return Err(refused(
            "no valid namespace found based on the provided --namespaces and --namespace-selectors",
        ));
    }
    if namespace != admin && selected.iter().any(|it| it != namespace) {
        return Err(refused(
            "migration namespaces should only contain the current namespace",
        ));
    }
    Ok(())
}

/// Makes sure that a policy exists. The default one is made if it is missing.
pub async fn need_policy(cluster: &Cluster, namespace: &str, name: &str) -> Result<(), Failure> {
    names::check(name)?;
    if found(
        cluster
            .within::<NamespacedSchedulePolicy>(namespace)
            .get(name)
            .await,
    )?
    .is_some()
    {
        return Ok(());
    }
    let policies = cluster.all::<SchedulePolicy>();
    match policies.get(name).await.map_err(Error::from) {
        Err(error) if error.code() == Some(404) && name == DEFAULT_FOR_MIGRATIONS => {
            let default = policies::every(name, policies::MINUTES_DEFAULT);
            policies.create(&PostParams::default(), &default).await?;
            Ok(())
        }
        // Whoever owns only a namespace may use a policy without being allowed to read it.
        Err(error) if error.code() != Some(403) => Err(refused(format!(
            "unable to get schedulepolicy {name}: {error}"
        ))),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// The kinds that kubectl would understand by these words, such as `Deployment` by `deploy`.
pub async fn kinds(cluster: &Cluster, words: &[String]) -> Result<Vec<String>, Failure> {
    if words.is_empty() {
        return Ok(Vec::new());
    }
    let client = cluster.client();
    let mut known = client.list_core_api_resources("v1").await?.resources;
    let groups = client.list_api_groups().await?.groups;
    for version in groups.iter().filter_map(|it| it.preferred_version.as_ref()) {
        // An extension's API server that is down must not hide the other kinds.
        if let Ok(list) = client
            .list_api_group_resources(&version.group_version)
            .await
        {
            known.extend(list.resources);
        }
    }
    let kind = |word: &String| {
        let resource = known.iter().find(|it| {
            let mut names = [&it.kind, &it.name]
                .into_iter()
                .chain(it.short_names.iter().flatten());
            names.any(|name| name.eq_ignore_ascii_case(word))
        });
        let unknown = || {
            refused(format!(
                "this cluster has no resource type {word:?}: see `kubectl api-resources`"
            ))
        };
        resource.map(|it| it.kind.clone()).ok_or_else(unknown)
    };
    words.iter().map(kind).collect()
}

async fn open(
    place: &Place,
    chosen: &Chosen,
) -> Result<(Api<MigrationSchedule>, Vec<MigrationSchedule>), Failure> {
    if chosen.pair.is_none() && chosen.names.is_empty() {
        return Err(usage(
            "at least one argument needs to be provided for migration schedule name if cluster pair isn't provided",
        ));
    }
    let api: Api<MigrationSchedule> = place.open().await?.within(&place.namespace);
    let schedules = choose(&api, chosen, |it| &it.spec.template.spec).await?;
    Ok((api, schedules))
}

/// `delete migrationschedules NAME.. | -c PAIR`.
pub async fn delete(place: &Place, chosen: &Chosen) -> Result<(), Failure> {
    let (api, schedules) = open(place, chosen).await?;
    delete_all(&api, schedules).await
}

/// `suspend` or `resume migrationschedules NAME.. | -c PAIR`.
pub async fn set_suspended(place: &Place, chosen: &Chosen, suspend: bool) -> Result<(), Failure> {
    let (api, schedules) = open(place, chosen).await?;
    let (copies, schedules): (Vec<_>, Vec<_>) = schedules
        .into_iter()
        .partition(|it| !suspend && it.is_static_copy());
    if let Some(copy) = copies
        .first()
        .filter(|_| chosen.pair.is_none() || schedules.is_empty())
    {
        return Err(refused(format!(
            "MigrationSchedule {} is the destination's static copy, which never runs: resume the schedule at the source",
            copy.name_any()
        )));
    }
    for name in schedules.iter().map(ResourceExt::name_any) {
        cluster::edit(&api, &name, |it| it.spec.suspend = suspend).await?;
        let done = if suspend { "suspended" } else { "resumed" };
        tell(&format!("MigrationSchedule {name} {done} successfully"));
    }
    Ok(())
}
