//! Cluster pairs: checking their health again and again, and following the actions at their other end.

use crate::controller::{self, Next, Reconciler};
use crate::events::{self, Severity};
use crate::far::peers;
use crate::site::{Site, namespace_of};
use crate::workers::Task;
use crate::{actions, domains};
use isthmus_resources::cluster::{edit_status, word};
use isthmus_resources::pair::{PairConfig, PairState, PairStatus, TOKEN};
use isthmus_resources::{Action, Cluster, ClusterPair, Error};
use kube::ResourceExt;
use kube::api::ListParams;
use std::sync::Arc;
use std::time::Duration;

/// A pair that takes longer than this to answer is not ready.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

/// Looks after one pair.
pub struct Worker {
    site: Arc<Site>,
    /// Follows the actions in the cluster that this configuration leads to.
    follower: Option<(PairConfig, Task)>,
}

impl Worker {
    pub const fn new(site: Arc<Site>, _: &ClusterPair) -> Worker {
        Worker {
            site,
            follower: None,
        }
    }
}

impl Reconciler for Worker {
    type Object = ClusterPair;

    async fn reconcile(&mut self, pair: ClusterPair) -> Result<Next, Error> {
        let (site, remote) = (&self.site, Cluster::of_pair(&pair).await);
        self.follower.take_if(|it| it.0 != pair.spec.config);
        if let (None, Ok(remote)) = (&self.follower, &remote) {
            let follow = follow_actions(Arc::clone(site), pair.clone(), remote.clone());
            self.follower = Some((pair.spec.config.clone(), Task::spawn(follow)));
        }
        report(site, &pair, &examine(site, &pair, remote).await).await?;
        Ok(Next::within(site.options.check_interval))
    }
}

async fn follow_actions(site: Arc<Site>, pair: ClusterPair, remote: Cluster) {
    let (cluster, name) = (remote.clone(), pair.name_any());
    let new =
        move |_: &Action| actions::Worker::remote(Arc::clone(&site), name.clone(), cluster.clone());
    controller::run(&remote, Some(&namespace_of(&pair)), new).await;
}

async fn examine(site: &Site, pair: &ClusterPair, remote: Result<Cluster, Error>) -> PairStatus {
    // While the other cluster is down, its storage stays the one that it had.
    let mut far = Some(pair.status.remote_storage_id.clone()).filter(|it| !it.is_empty());
    let checked = async { check(site, pair, &remote?, &mut far).await };
    let (mut scheduler_status, mut reason) = match tokio::time::timeout(ANSWER_WITHIN, checked)
        .await
    {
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
    let (storage_status, flaw) = match &far {
        Some(id) => match peers::ensure(site, pair, id).await {
            Ok(peer) if peer.problems.is_empty() => (PairState::Ready, String::new()),
            Ok(peer) => (PairState::Degraded, peer.problems.join("; ")),
            Err(error) => (PairState::Error, error.to_string()),
        },
        None if pair.spec.options.contains_key(TOKEN) => (
            PairState::Error,
            "spec.options asks for a second storage cluster, but both Kubernetes clusters use the same; remove it".to_owned(),
        ),
        None => (PairState::NotProvided, String::new()),
    };
    if reason.is_empty() {
        if far.is_some() && storage_status == PairState::Error {
            scheduler_status = PairState::Degraded;
        }
        reason = flaw;
    }
    PairStatus {
        storage_status,
        scheduler_status,
        remote_storage_id: far.unwrap_or_default(),
        reason,
    }
}

/// What would keep a failover from working although the other cluster answers. `far` gets the ID of its own storage cluster.
async fn check(
    site: &Site,
    pair: &ClusterPair,
    remote: &Cluster,
    far: &mut Option<String>,
) -> Result<Option<String>, Error> {
    // Anybody may read /version. This also shows whether the credentials are still good.
    let one = ListParams::default().limit(1);
    match remote
        .within::<Action>(&namespace_of(pair))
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
    *far = match peers::other_storage(site, pair, remote).await {
        Err(Error::Refused(flaw) | Error::Passing(flaw)) => return Ok(Some(flaw)),
        found => found?,
    };
    let (Some(here), Some(there)) = (site.place(), domains::place_of(remote).await?) else {
        return Ok(None);
    };
    Ok(if far.is_none() && here.domain == there.domain {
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
    for (before, now, paired) in [
        (
            before.storage_status,
            status.storage_status,
            "Storage successfully paired",
        ),
        (
            before.scheduler_status,
            status.scheduler_status,
            "Scheduler successfully paired",
        ),
    ] {
        let (severity, text) = match now {
            _ if now == before => continue,
            PairState::NotProvided => (
                Severity::Normal,
                "Skipping storage pairing since no storage options provided",
            ),
            PairState::Ready => (Severity::Normal, paired),
            _ => (Severity::Warning, status.reason.as_str()),
        };
        events::record(&site.cluster, pair, severity, &word(now), text).await;
    }
    Ok(())
}
