//! The nodes that remain after a planned step. Their disks are probed first.
//! A deactivation waits a moment for survivors that are busy or have just started, before it counts them as lost.

use crate::access::{ClusterAccess, Question};
use crate::gather;
use isthmus_advice::facts::Facts;
use isthmus_engine::{DomainId, NodeId};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// For a node that is silent.
const SILENCE_AWAITED: Duration = Duration::from_secs(2);
/// For one that answers, and whose start kvdb has yet to note.
const START_AWAITED: Duration = Duration::from_secs(4);
const LOOK_PERIOD: Duration = Duration::from_millis(100);

/// The facts to deactivate the domain by.
pub async fn awaited(cluster: &dyn ClusterAccess, mut facts: Facts, domain: DomainId) -> Facts {
    let begun = Instant::now();
    while begun.elapsed() < patience(&facts, domain) {
        sleep(LOOK_PERIOD).await;
        let again = gather::facts(cluster).await;
        if again.confirmed {
            facts = again;
        }
    }
    let catalog = std::sync::Arc::clone(&facts.catalog);
    probed(cluster, facts, |node| {
        catalog.domain_of(node) != Some(domain)
    })
    .await
}

/// The facts, once each answering node that `remains` has tried a durable write (decision 83).
pub async fn probed(
    cluster: &dyn ClusterAccess,
    facts: Facts,
    remains: impl Fn(NodeId) -> bool,
) -> Facts {
    let mut nodes = facts.answering();
    nodes.retain(|it| remains(*it) && !facts.catalog.is_diskless(*it));
    let (begun, asked) = (Instant::now(), nodes.len());
    let answers = cluster.objections(nodes, Question::Disk).await;
    let sound = answers.values().filter(|it| it.is_empty()).count();
    // Asking again would make a failover wait for its silent nodes twice.
    match sound == asked && begun.elapsed() < LOOK_PERIOD {
        true => facts,
        false => gather::facts(cluster).await,
    }
}

fn patience(facts: &Facts, domain: DomainId) -> Duration {
    let plan = facts.plan_deactivation(domain);
    if !plan.is_ok_and(|plan| !plan.lost.is_empty() || plan.stops_kvdb.is_some()) {
        return Duration::ZERO;
    }
    let nodes = facts.catalog.nodes.iter();
    let missing = nodes.filter(|(id, node)| node.domain != domain && !facts.is_registered(**id));
    let waits = missing.map(|(id, _)| match facts.answers(*id) {
        true => START_AWAITED,
        false => SILENCE_AWAITED,
    });
    waits.max().unwrap_or_default()
}
