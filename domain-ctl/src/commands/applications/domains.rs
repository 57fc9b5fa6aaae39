//! Cluster domains, seen and changed through a Kubernetes cluster's operator.

use super::changes;
use super::place::{Place, refused, tell, usage};
use crate::arguments::Change;
use crate::commands::NOTHING_FOUND;
use crate::commands::domains::exactly_one;
use crate::failure::Failure;
use crate::output;
use isthmus_resources::cluster::{self, word};
use isthmus_resources::domains::{DomainInfo, UpdateSpec, UpdateState};
use isthmus_resources::kind::Kind;
use isthmus_resources::{Cluster, ClusterDomainUpdate, ClusterDomainsStatus, Error};
use kube::api::PostParams;

/// The status that the cluster's operator keeps, once it has reached the storage.
pub async fn status(cluster: &Cluster) -> Result<Option<ClusterDomainsStatus>, Error> {
    Ok(cluster::list(&cluster.all()).await?.into_iter().next())
}

/// How the domain of this name stands.
pub fn info<'a>(status: &'a ClusterDomainsStatus, domain: &str) -> Option<&'a DomainInfo> {
    status
        .status
        .cluster_domain_infos
        .iter()
        .find(|it| it.name == domain)
}

/// `activate clusterdomain NAME | --all`.
pub async fn activate(
    place: &Place,
    domain: Option<&str>,
    all: bool,
    how: &Change,
) -> Result<(), Failure> {
    match (domain, all) {
        (None, false) => Err(exactly_one("activate")),
        (Some(_), true) => Err(usage("give either a cluster domain name or --all")),
        _ => update(place, domain, true, how).await,
    }
}

/// `deactivate clusterdomain NAME`.
pub async fn deactivate(place: &Place, domain: Option<&str>, how: &Change) -> Result<(), Failure> {
    let domain = domain.ok_or_else(|| exactly_one("deactivate"))?;
    update(place, Some(domain), false, how).await
}

/// Creates an update for this domain, or for each inactive one.
async fn update(
    place: &Place,
    domain: Option<&str>,
    active: bool,
    how: &Change,
) -> Result<(), Failure> {
    if !how.reason.is_empty() {
        return Err(usage(
            "a ClusterDomainUpdate has no reason: leave out --reason or --kubeconfig",
        ));
    }
    let cluster = place.open().await?;
    let status = status(&cluster).await?.ok_or_else(|| {
        refused("could not find any configured cluster domains: check that isthmus-operator runs and reaches the storage")
    })?;
    let mut chosen = status.status.cluster_domain_infos;
    chosen.retain(|it| {
        let is_off = matches!(it.state.as_str(), "Inactive" | "Deactivating");
        domain.map_or(is_off, |name| it.name == name)
    });
    match (domain, chosen.is_empty()) {
        (Some(name), true) => {
            return Err(refused(format!("provided cluster domain {name} not found")));
        }
        (None, true) => output::tell(NOTHING_FOUND),
        (_, false) => {}
    }
    let verb = if active { "activate" } else { "deactivate" };
    for (index, DomainInfo { name, .. }) in chosen.iter().enumerate() {
        let mut update = ClusterDomainUpdate::named("");
        update.spec = UpdateSpec {
            clusterdomain: name.clone(),
            active,
        };
        update.metadata.name = how.name.as_ref().map(|name| match chosen.len() {
            1 => name.clone(),
            _ => format!("{name}-{index}"),
        });
        update.metadata.generate_name = how.name.is_none().then(|| format!("{verb}-"));
        let mut update = cluster
            .all()
            .create(&PostParams::default(), &update)
            .await?;
        tell(&format!(
            "Cluster Domain {verb} operation started successfully for {name}"
        ));
        if how.wait {
            update = wait(&cluster, &update, how).await?;
            tell(&format!("Cluster Domain {name} updated successfully"));
            tell(&format!("Cluster Domain {name} {verb}d successfully"));
        }
        output::print(&update, |_| String::new())?;
    }
    Ok(())
}

async fn wait(
    cluster: &Cluster,
    created: &ClusterDomainUpdate,
    how: &Change,
) -> Result<ClusterDomainUpdate, Failure> {
    output::tell(if created.spec.active {
        "Activating.."
    } else {
        "Deactivating.."
    });
    let mut told = UpdateState::Initial;
    let is_over = |seen: &ClusterDomainUpdate| {
        if seen.status.status != told {
            told = seen.status.status;
            output::tell(&format!("..{}", word(told)));
        }
        matches!(told, UpdateState::Successful | UpdateState::Failed)
    };
    let last = changes::wait(cluster, created, how.timeout, is_over).await;
    output::tell("\n");
    match last? {
        last if last.status.status == UpdateState::Successful => Ok(last),
        last => Err(Failure::Plain(format!(
            "Failed to update ClusterDomain, Reason : {}",
            last.status.reason
        ))),
    }
}
