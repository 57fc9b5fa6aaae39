//! A deactivation waits a moment for survivors that are busy or have just started, before it counts them as lost.

use crate::access::ClusterAccess;
use crate::gather;
use isthmus_advice::facts::Facts;
use isthmus_engine::DomainId;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// For a node that is silent.
const SILENCE_AWAITED: Duration = Duration::from_secs(2);
/// For one that answers, and whose start kvdb has yet to note.
const START_AWAITED: Duration = Duration::from_secs(4);
const LOOK_PERIOD: Duration = Duration::from_millis(100);

/// The facts to deactivate the domain by.
pub async fn awaited<A: ClusterAccess>(cluster: &A, mut facts: Facts, domain: DomainId) -> Facts {
    let begun = Instant::now();
    while begun.elapsed() < patience(&facts, domain) {
        sleep(LOOK_PERIOD).await;
        let again = gather::facts(cluster).await;
        if again.confirmed {
            facts = again;
        }
    }
    facts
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
