//! `create migrations` and `delete migrations`, and what schedules share with them.

use super::place::{Place, refused, tell, usage};
use super::{changes, names};
use crate::arguments::applications::{Chosen, NewMigration};
use crate::commands::NOTHING_FOUND;
use crate::failure::Failure;
use crate::output;
use isthmus_resources::cluster::{self, word};
use isthmus_resources::kind::Kind;
use isthmus_resources::migration::{MigrationSpec, MigrationState};
use isthmus_resources::{Cluster, Migration};
use kube::api::{DeleteParams, PostParams};
use kube::{Api, ResourceExt};
use std::time::Duration;

/// `create migrations NAME`.
pub async fn create(place: &Place, new: &NewMigration) -> Result<(), Failure> {
    let name = names::only(&new.names, "migration")?;
    let pair = (new.pair.as_ref())
        .ok_or_else(|| usage("ClusterPair name needs to be provided for migration"))?;
    if new.namespaces.is_empty() {
        return Err(usage("need to provide atleast one namespace to migrate"));
    }
    new.namespaces
        .iter()
        .try_for_each(|it| names::check_namespace(it))?;

    let mut migration = Migration::named(name);
    migration.spec = MigrationSpec {
        cluster_pair: pair.clone(),
        namespaces: new.namespaces.clone(),
        include_resources: new.include_resources,
        include_volumes: new.include_volumes,
        start_applications: new.start_applications,
        pre_exec_rule: new.pre_exec_rule.clone().unwrap_or_default(),
        post_exec_rule: new.post_exec_rule.clone().unwrap_or_default(),
        ..MigrationSpec::default()
    };
    let cluster = place.open().await?;
    let migrations = cluster.within(&place.namespace);
    let created = migrations
        .create(&PostParams::default(), &migration)
        .await?;
    if new.start_applications {
        output::complain(
            "warning: the copies start at the destination while the source's applications still run on the same volumes; \
             --startApplications=false leaves them stopped",
        );
    }
    match new.wait {
        true => wait(&cluster, &created, new.timeout).await,
        false => output::print(&created, |_| {
            format!("Migration {name} created successfully\n")
        }),
    }
}

async fn wait(cluster: &Cluster, created: &Migration, timeout: Duration) -> Result<(), Failure> {
    let line = |stage: &str, status: &str| format!("{stage}\t\t{status:<20}\n");
    output::tell(&line("STAGE", "STATUS"));
    let mut told = line("", "");
    let is_over = |seen: &Migration| {
        let now = line(&word(seen.status.stage), &word(seen.status.status));
        if now != told {
            output::tell(&now);
            told = now;
        }
        seen.status.status.is_over()
    };
    let last = changes::wait(cluster, created, timeout, is_over).await?;
    let (name, status) = (last.name_any(), &last.status);
    let verdict = match status.status {
        MigrationState::Successful => "completed successfully",
        MigrationState::PartialSuccess => "completed only in part",
        _ => "failed",
    };
    output::print(&last, |_| format!("Migration {name} {verdict}\n"))?;
    if status.status == MigrationState::Successful {
        return Ok(());
    }
    let failed = status
        .resources
        .iter()
        .filter(|it| it.status == MigrationState::Failed);
    let failed =
        failed.map(|it| format!("\n{} {}/{}: {}", it.kind, it.namespace, it.name, it.reason));
    let reason = match status.reason.as_str() {
        "" => "not everything was copied",
        reason => reason,
    };
    Err(refused(format!("{reason}{}", failed.collect::<String>())))
}

/// `delete migrations NAME.. | -c PAIR`.
pub async fn delete(place: &Place, chosen: &Chosen) -> Result<(), Failure> {
    if chosen.pair.is_none() && chosen.names.is_empty() {
        return Err(usage(
            "at least one argument needs to be provided for migration name",
        ));
    }
    let migrations: Api<Migration> = place.open().await?.within(&place.namespace);
    delete_all(
        &migrations,
        choose(&migrations, chosen, |it| &it.spec).await?,
    )
    .await
}

/// The objects that were named, as far as they use the pair; without names, all that use it. Says so if there are none.
pub async fn choose<K: Kind>(
    api: &Api<K>,
    chosen: &Chosen,
    spec: fn(&K) -> &MigrationSpec,
) -> Result<Vec<K>, Failure> {
    let mut objects = Vec::new();
    for name in &chosen.names {
        names::check(name)?;
        objects.push(api.get(name).await?);
    }
    if let Some(pair) = &chosen.pair {
        if chosen.names.is_empty() {
            objects = cluster::list(api).await?;
        }
        objects.retain(|it| spec(it).cluster_pair == *pair);
    }
    if objects.is_empty() {
        output::tell(NOTHING_FOUND);
    }
    Ok(objects)
}

/// Deletes each, and says so.
pub async fn delete_all<K: Kind>(api: &Api<K>, objects: Vec<K>) -> Result<(), Failure> {
    for name in objects.iter().map(ResourceExt::name_any) {
        api.delete(&name, &DeleteParams::default()).await?;
        tell(&format!("{} {name} deleted successfully", K::kind(&())));
    }
    Ok(())
}
