//! The two clusters of a schedule, as far as they can be reached from the one that the command runs against.

use super::sheet::Sheet;
use crate::commands::applications::movement::Request;
use crate::commands::applications::place::found;
use crate::commands::applications::{domains, tables};
use crate::failure::Failure;
use isthmus_resources::action::ActionType;
use isthmus_resources::{Cluster, ClusterDomainsStatus, Error, MigrationSchedule, cluster, marks};
use kube::ResourceExt;
use std::time::Duration;

/// A plan is wanted most when the other site is down, so it does not wait long for it.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// A cluster that answers.
pub struct Site {
    /// The connection.
    pub cluster: Cluster,
    /// Its schedule: the original at the source, the static copy at the destination.
    pub schedule: MigrationSchedule,
}

/// At least one of them is there.
pub struct Sites {
    /// The source, if it can be looked at.
    pub source: Option<Site>,
    /// The destination, if it can be looked at.
    pub destination: Option<Site>,
    /// The schedule in the cluster that the command runs against.
    pub schedule: MigrationSchedule,
    /// The domains, as that cluster's operator saw them last.
    pub domains: Option<ClusterDomainsStatus>,
}

impl Sites {
    /// Looks for both, and notes in `sheet` what they are and what is missing.
    pub async fn find(request: &Request, sheet: &mut Sheet) -> Result<Sites, Failure> {
        let schedule = meant(request).await?;
        sheet.schedule = schedule.name_any();
        let other = tokio::time::timeout(ANSWER_WITHIN, other(request, &schedule)).await;
        let other = other.unwrap_or_else(|_| Err(Error::Unreachable("timed out".to_owned())));
        let here = Some(Site {
            cluster: request.cluster.clone(),
            schedule: schedule.clone(),
        });
        let (source, destination) = match (schedule.is_static_copy(), other) {
            (true, Ok(source)) => (Some(source), here),
            (false, Ok(destination)) => (here, Some(destination)),
            (true, Err(error)) => {
                sheet.unseen.push(format!(
                    "the source: {error}. What this plan says of it is taken from the destination's copies; \
                     if the source is up, --dry-run against it shows both"
                ));
                (None, here)
            }
            (false, Err(error)) => {
                sheet
                    .refusals
                    .push(format!("the destination can't be used: {error}"));
                (here, None)
            }
        };
        let domains = domains::status(&request.cluster).await?;
        let sites = Sites {
            source,
            destination,
            schedule,
            domains,
        };
        sites.describe(sheet).await;
        Ok(sites)
    }

    /// Whether the pair is asynchronous.
    pub fn is_far(&self) -> bool {
        self.destination
            .as_ref()
            .is_some_and(|it| it.schedule.status.far.is_some())
    }

    async fn describe(&self, sheet: &mut Sheet) {
        let copy = self.destination.as_ref().map(|it| &it.schedule);
        let marked = copy.and_then(|it| marks::get(it, marks::SOURCE_DOMAIN));
        sheet.source_domain = marked.map(str::to_owned);
        sheet.destination_domain = local_domain(self.destination.as_ref()).await;
        let last = self
            .source
            .as_ref()
            .and_then(|it| tables::last_success(&it.schedule));
        let marked = copy.and_then(|it| marks::get(it, marks::COPIED)?.parse().ok());
        sheet.last_copy = last.and_then(|run| run.finish_timestamp).max(marked);
    }
}

async fn local_domain(site: Option<&Site>) -> Option<String> {
    let status = domains::status(&site?.cluster).await.ok()??;
    Some(status.status.local_domain).filter(|it| !it.is_empty())
}

/// The schedule that was named; if a failback names a reverse schedule, the static copy that failed over.
async fn meant(request: &Request) -> Result<MigrationSchedule, Error> {
    if request.action != ActionType::Failback || request.schedule.is_static_copy() {
        return Ok(request.schedule.clone());
    }
    let all = cluster::list(
        &request
            .cluster
            .within::<MigrationSchedule>(&request.namespace),
    )
    .await?;
    let failed_over = all.into_iter().find(|it| {
        it.is_static_copy()
            && it.status.application_activated
            && it
                .namespaces()
                .iter()
                .any(|it| request.namespaces.contains(it))
    });
    Ok(failed_over.unwrap_or_else(|| request.schedule.clone()))
}

/// The cluster that holds the counterpart of `schedule`.
async fn other(request: &Request, schedule: &MigrationSchedule) -> Result<Site, Error> {
    let (namespace, name) = (&request.namespace, schedule.name_any());
    let cluster = request.paired().await.map_err(|error| match error.code() {
        Some(404) => Error::Refused(format!(
            "this cluster has no ClusterPair {namespace}/{} that leads there",
            request.schedule.spec.template.spec.cluster_pair
        )),
        _ => error,
    })?;
    let there = found(
        cluster
            .within::<MigrationSchedule>(namespace)
            .get(&name)
            .await,
    )?;
    match there.filter(|it| it.is_static_copy() != schedule.is_static_copy()) {
        Some(schedule) => Ok(Site { cluster, schedule }),
        None => Err(Error::Refused(format!(
            "{} has no {} of MigrationSchedule {namespace}/{name}",
            cluster.server(),
            if schedule.is_static_copy() {
                "original"
            } else {
                "static copy"
            }
        ))),
    }
}
