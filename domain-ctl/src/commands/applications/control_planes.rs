//! `deactivate hostedcluster` and `delete hostedcluster`: stopping a hosted control plane, and removing its old copy.

use super::names;
use super::place::{Place, tell};
use crate::arguments::applications::Hosted;
use crate::commands::protections::agree;
use crate::failure::Failure;
use crate::output;
use isthmus_api::text::visible;
use isthmus_applications::control_planes::{HostedCluster, Removal};

/// Pauses it, and then stops its workloads.
pub async fn deactivate(place: &Place, wanted: &Hosted) -> Result<(), Failure> {
    names::check(&wanted.name)?;
    let cluster = place.open().await?;
    let hosted = HostedCluster::new(&cluster, &place.namespace, &wanted.name);
    let steps = hosted.plan_stop().await?;
    for step in &steps {
        if !wanted.dry_run {
            step.apply(&cluster).await?;
        }
        tell(&step.to_string());
    }
    output::print(&steps, |_| outcome(place, wanted, "deactivated"))
}

/// Removes a stopped copy, once the user has agreed.
pub async fn delete(place: &Place, wanted: &Hosted, yes: bool) -> Result<(), Failure> {
    names::check(&wanted.name)?;
    let cluster = place.open().await?;
    let hosted = HostedCluster::new(&cluster, &place.namespace, &wanted.name);
    let removal = hosted.plan_removal().await?;
    agree(
        &preview(cluster.server(), &removal),
        "Go on only if another cluster runs this control plane. Delete this copy?",
        !yes && !wanted.dry_run,
    )?;
    if !wanted.dry_run {
        hosted.remove().await?;
    }
    output::print(&removal, |_| outcome(place, wanted, "deleted"))
}

fn preview(server: &str, removal: &Removal) -> String {
    let mut lines = vec![format!("In the cluster at {server}:")];
    lines.extend(
        (removal.kept_volumes.iter())
            .map(|it| format!("  keep persistentvolume {it}, with the reclaim policy Retain")),
    );
    lines.extend(
        (removal.objects.iter()).map(|it| format!("  delete {it}, without its finalizers")),
    );
    lines.push(format!(
        "  delete namespace {}, with all its other objects",
        removal.namespace
    ));
    lines.iter().map(|it| visible(it) + "\n").collect()
}

fn outcome(place: &Place, wanted: &Hosted, done: &str) -> String {
    match wanted.dry_run {
        true => "Dry run: nothing was changed\n".to_owned(),
        false => format!(
            "HostedCluster {}/{} {done} successfully\n",
            place.namespace, wanted.name
        ),
    }
}
