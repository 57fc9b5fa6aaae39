//! The static copy: the destination's record of a schedule, which lets it fail over without the source.

use crate::site::{Site, namespace_of};
use isthmus_applications::Selection;
use isthmus_resources::cluster::{edit, edit_status};
use isthmus_resources::kind::Kind;
use isthmus_resources::migration::MigrationState;
use isthmus_resources::{Cluster, Error, MigrationSchedule, marks};
use k8s_openapi::api::core::v1::Namespace;
use kube::ResourceExt;
use kube::api::{ObjectMeta, PostParams};

/// Creates or updates the copy. A suspended schedule creates none.
pub async fn renew(
    site: &Site,
    schedule: &MigrationSchedule,
    destination: &Cluster,
) -> Result<(), Error> {
    let (name, namespace) = (schedule.name_any(), namespace_of(schedule));
    let api = destination.within::<MigrationSchedule>(&namespace);
    let existing = api.get_opt(&name).await?;
    if existing.as_ref().is_some_and(|it| !it.is_static_copy()) {
        return Err(Error::Refused(
            "a non static-copy migrationSchedule with the same name and namespace found in the remote cluster".to_owned(),
        ));
    }
    if existing
        .as_ref()
        .map_or(schedule.spec.suspend, |it| it.status.application_activated)
    {
        // While the applications run there, the copy describes what was moved.
        return Ok(());
    }
    let spec = &schedule.spec.template.spec;
    let selected = match spec.namespace_selectors.is_empty() {
        true => Vec::new(),
        false => {
            Selection::resolve(&site.cluster, spec, &site.options.driver_name)
                .await?
                .namespaces
        }
    };
    let describe = |copy: &mut MigrationSchedule| describe(site, schedule, &selected, copy);
    let Some(existing) = existing else {
        create_namespace(destination, &namespace).await?;
        let mut copy = MigrationSchedule::named(&name);
        describe(&mut copy);
        api.create(&PostParams::default(), &copy).await?;
        return Ok(());
    };
    edit(&api, &name, describe).await?;
    if !existing.status.failed_over.is_empty() {
        // `deactivate migrations` has ended the failover by hand.
        let forget = |copy: &mut MigrationSchedule| {
            if !copy.status.application_activated {
                copy.status.failed_over.clear();
            }
        };
        edit_status(&api, &name, forget).await?;
    }
    Ok(())
}

fn describe(
    site: &Site,
    schedule: &MigrationSchedule,
    selected: &[String],
    copy: &mut MigrationSchedule,
) {
    copy.spec = schedule.spec.clone();
    copy.spec.suspend = true;
    marks::set(copy, marks::STATIC_COPY, "true");
    match selected {
        [] => marks::remove(copy, marks::NAMESPACES),
        selected => marks::set(copy, marks::NAMESPACES, selected.join(",")),
    }
    if let Some(place) = site.place() {
        marks::set(copy, marks::SOURCE_DOMAIN, place.domain);
        marks::set(copy, marks::SOURCE_STORAGE, place.storage);
    }
    let runs = schedule.status.items.values().flatten();
    let copied = runs.filter(|run| {
        matches!(
            run.status,
            MigrationState::Successful | MigrationState::PartialSuccess
        )
    });
    if let Some(time) = copied.filter_map(|run| run.finish_timestamp).max() {
        marks::set(copy, marks::COPIED, time.to_string());
    }
}

async fn create_namespace(cluster: &Cluster, name: &str) -> Result<(), Error> {
    let api = cluster.all::<Namespace>();
    if api.get_opt(name).await?.is_none() {
        let namespace = Namespace {
            metadata: ObjectMeta {
                name: Some(name.to_owned()),
                ..ObjectMeta::default()
            },
            ..Namespace::default()
        };
        api.create(&PostParams::default(), &namespace).await?;
    }
    Ok(())
}
