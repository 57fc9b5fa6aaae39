//! Cluster pairs: checking their health again and again, and following the actions at their other end.

use crate::events::{self, Severity};
use crate::site::{Site, namespace_of};
use crate::workers::{self, Complaint, Task, Watched, subject};
use crate::{actions, domains};
use isthmus_resources::cluster::{edit_status, word};
use isthmus_resources::pair::{PairConfig, PairState, PairStatus};
use isthmus_resources::{Action, Cluster, ClusterPair, Error};
use kube::ResourceExt;
use kube::api::ListParams;
use std::sync::Arc;
use std::time::Duration;

/// A pair that takes longer than this to answer is not ready.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

/// Looks after one pair for as long as it exists.
pub async fn keep(site: Arc<Site>, mut watched: Watched<ClusterPair>) {
    let mut follower: Option<(PairConfig, Task)> = None;
    let mut complaint = Complaint::default();
    loop {
        let pair = watched.latest();
        let remote = Cluster::of_pair(&pair).await;
        follower.take_if(|(config, _)| *config != pair.spec.config);
        if let (None, Ok(remote)) = (&follower, &remote) {
            let task = Task::spawn(follow_actions(
                Arc::clone(&site),
                pair.clone(),
                remote.clone(),
            ));
            follower = Some((pair.spec.config.clone(), task));
        }
        let status = examine(&site, &pair, remote).await;
        complaint.note(&subject(&pair), report(&site, &pair, &status).await);
        watched.changed_within(site.options.check_interval).await;
    }
}

async fn follow_actions(site: Arc<Site>, pair: ClusterPair, remote: Cluster) {
    let follow =
        |action| actions::follow_remote(Arc::clone(&site), pair.name_any(), remote.clone(), action);
    workers::keep(remote.within(&namespace_of(&pair)), follow).await;
}

async fn examine(site: &Site, pair: &ClusterPair, remote: Result<Cluster, Error>) -> PairStatus {
    let checked = async { check(site, &remote?, &namespace_of(pair)).await };
    let (scheduler_status, reason) = match tokio::time::timeout(ANSWER_WITHIN, checked).await {
        Ok(Ok(None)) => (PairState::Ready, String::new()),
        Ok(Ok(Some(flaw))) => (PairState::Degraded, flaw),
        Ok(Err(error)) if error.code() == Some(401) => (
            PairState::Error,
            "the other cluster refuses the credentials; generate the pair again there".to_owned(),
        ),
        Ok(Err(error)) => (PairState::Error, error.to_string()),
        Err(_) => (
            PairState::Error,
            format!("the other cluster did not answer within {ANSWER_WITHIN:?}"),
        ),
    };
    let mut status = PairStatus {
        storage_status: PairState::NotProvided,
        scheduler_status,
        remote_storage_id: String::new(),
        reason,
    };
    if pair.spec.options.contains_key("token") {
        status.storage_status = PairState::Error;
        if status.reason.is_empty() {
            status.reason = "spec.options asks for a second storage cluster, but Isthmus pairs Kubernetes clusters over one; remove it".to_owned();
        }
    }
    status
}

/// What would keep a failover from working although the other cluster answers.
async fn check(site: &Site, remote: &Cluster, namespace: &str) -> Result<Option<String>, Error> {
    // Anybody may read /version. This also shows whether the credentials are still good.
    let one = ListParams::default().limit(1);
    match remote
        .within::<Action>(namespace)
        .list(&one)
        .await
        .map_err(Error::from)
    {
        Err(error) if error.code() == Some(404) => {
            return Ok(Some(
                "the operator is not installed in the other cluster; install it there".to_owned(),
            ));
        }
        listed => listed?,
    };
    let (Some(here), Some(there)) = (site.place(), domains::place_of(remote).await?) else {
        return Ok(None);
    };
    Ok(if here.storage != there.storage {
        Some("the other cluster uses another storage cluster; point both operators' --api at the same one".to_owned())
    } else if here.domain == there.domain {
        Some(format!(
            "both ends are in cluster domain {}; generate the pair in the other site's cluster, and check each operator's --api or --domain",
            here.domain
        ))
    } else {
        None
    })
}

async fn report(site: &Site, pair: &ClusterPair, status: &PairStatus) -> Result<(), Error> {
    let api = site.cluster.within::<ClusterPair>(&namespace_of(pair));
    let mut before = PairStatus::default();
    edit_status(&api, &pair.name_any(), |pair| {
        before = std::mem::replace(&mut pair.status, status.clone())
    })
    .await?;
    for (before, now) in [
        (before.storage_status, status.storage_status),
        (before.scheduler_status, status.scheduler_status),
    ] {
        let (severity, text) = match now {
            _ if now == before => continue,
            PairState::NotProvided => (
                Severity::Normal,
                "Skipping storage pairing since no storage options provided",
            ),
            PairState::Ready => (Severity::Normal, "Scheduler successfully paired"),
            _ => (Severity::Warning, status.reason.as_str()),
        };
        events::record(&site.cluster, pair, severity, &word(now), text).await;
    }
    Ok(())
}
