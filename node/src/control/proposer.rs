//! What a node asks of kvdb by itself: each wish once, with its name and reason for the audit trail.

use isthmus_advice::rejection::Unavailable;
use isthmus_catalog::{Answer, Catalog, Cause, ClusterCommand, Command, DomainCommand, RequestId};
use isthmusd_admin::access::ClusterAccess;
use isthmusd_data_path::clock::now_ms;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Asks, and counts what it has asked.
pub struct Proposer {
    cluster: Arc<dyn ClusterAccess>,
    client: u64,
    requests: AtomicU64,
}

impl Proposer {
    /// One that is called `client`: a random number of this process, used for nothing else.
    pub fn new(cluster: Arc<dyn ClusterAccess>, client: u64) -> Proposer {
        Proposer {
            cluster,
            client,
            requests: AtomicU64::new(0),
        }
    }

    /// Has a command applied, by the name that this node has in the catalog.
    /// If that fails, its controller finds it again.
    pub async fn propose(&self, catalog: &Catalog, why: &str, command: Command) {
        let id = RequestId {
            client: self.client,
            number: self.requests.fetch_add(1, Ordering::Relaxed) + 1,
        };
        let cause = Cause {
            who: catalog.node_name(self.cluster.this_node()),
            why: why.to_owned(),
            at_ms: now_ms(),
        };
        let answer = self.cluster.propose(id, cause, command.clone()).await;
        log(&command, why, answer);
    }
}

fn log(command: &Command, why: &str, answer: Result<Answer, Unavailable>) {
    use tracing::{debug, info, warn};
    match command {
        Command::Domain(DomainCommand::EndUpdate { update, end }) => match answer {
            Ok(Answer::Refused(refusal)) => warn!(update, %refusal, "domain update step refused"),
            Ok(_) => info!(update, ?end, "domain update ends"),
            Err(unavailable) => info!(update, %unavailable, "retrying a domain update step"),
        },
        Command::Cluster(ClusterCommand::RaiseLevel { .. }) => match answer {
            Ok(Answer::Refused(refusal)) => warn!(%refusal, "cluster level unchanged"),
            Ok(_) => info!("cluster level raised: {why}"),
            Err(unavailable) => info!(%unavailable, "will check the cluster level again"),
        },
        // A schedule may run each second, and keeps its own list of runs.
        Command::Schedule(_) if matches!(answer, Ok(Answer::Done)) => debug!(?command, why, "done"),
        _ => match answer {
            Ok(Answer::Refused(refusal)) => {
                warn!(?command, %refusal, "kvdb refused its leader's proposal")
            }
            Ok(_) => info!(?command, why, "done by kvdb's leader"),
            Err(unavailable) => info!(?command, %unavailable, "not committed; will check again"),
        },
    }
}
