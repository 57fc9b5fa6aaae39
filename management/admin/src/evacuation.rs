//! Moving all replicas off a node (decision 47). From level 3 on, a request begins or joins a job. Below, it takes the next [`steps`] itself.

mod steps;

use crate::access::{ClusterAccess, DECIDED_WITHIN};
use crate::context::{Api, operator, propose};
use crate::errors::HttpError;
use crate::handler::{Call, Handler, IdCheck, Reply};
use crate::{gather, input};
use isthmus_advice::evacuation;
use isthmus_advice::facts::{Facts, node_named};
use isthmus_advice::rejection::Unavailable;
use isthmus_api::{ApiError, Evacuation, ReplicaMove, endpoints};
use isthmus_catalog::{Catalog, Command, Level, NodeCommand};
use isthmus_engine::NodeId;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const STARTED_WITHIN: Duration = Duration::from_secs(3);
const START_LOOK_PERIOD: Duration = Duration::from_millis(100);
/// How long a request that has begun a job waits for its first step.
const FIRST_STEP_WITHIN: Duration = Duration::from_secs(1);
/// How long a job's last moves are reported after its end.
const REPORTED_FOR_MS: u64 = 10_000;

impl Handler for endpoints::evacuate_node {
    const ID: IdCheck = IdCheck::Never;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let Self { name, body: wanted } = self;
        let why = input::reason(&wanted.reason)?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let node = node_named(&catalog, &name)?;
        if catalog.level == Level::FIRST && catalog.volumes.replicas_on(node) > 0 {
            let error = ApiError::new(format!("node {name} can't be evacuated yet"))
                .because("the cluster is still at level 1")
                .next("run domain-ctl upgrade finish, or use add replica and remove replica");
            return Err(HttpError::conflict(error));
        }
        let mut facts = settled(api.cluster.as_ref()).await?;
        // Clients repeat this request to follow the job.
        if catalog.jobs.moving_off(node).is_none() {
            let probed = crate::survivors::probed(api.cluster.as_ref(), facts, |it| it != node);
            facts = confirmed(probed.await)?;
        }
        if wanted.whole_machine {
            facts.whole_catalog = Arc::new(facts.whole_catalog.vacated(node));
        }
        let mut planned = evacuation::moves(&facts, node);
        let (has_jobs, mut has_begun) = (facts.catalog.level >= Level::THIRD, false);
        if has_jobs
            && !wanted.dry_run
            && let Some(command) =
                evacuation::begin(&facts, node, &planned, wanted.after_job.as_deref())?
        {
            if wanted.whole_machine {
                let (cause, vacate) = (
                    operator(&call.headers, why.clone()),
                    NodeCommand::Vacate { node },
                );
                propose(
                    &api,
                    api.request_id(&Default::default())?,
                    cause,
                    Command::Node(vacate),
                )
                .await?;
            }
            let before = facts.catalog.jobs.evacuation_of(node).map(|(id, _)| id);
            propose(&api, call.id, operator(&call.headers, why.clone()), command).await?;
            let has_stepped = move |catalog: &Catalog| {
                let job = catalog
                    .jobs
                    .evacuation_of(node)
                    .filter(|it| Some(it.0) != before);
                job.is_some_and(|(_, job)| {
                    job.end.is_some()
                        || catalog
                            .volumes
                            .values()
                            .any(|it| it.successors.contains_key(&node))
                })
            };
            api.cluster.awaited(FIRST_STEP_WITHIN, &has_stepped).await;
            facts = confirmed(gather::facts(api.cluster.as_ref()).await)?;
            (planned, has_begun) = (evacuation::moves(&facts, node), true);
        }
        let mut moves =
            Vec::from_iter(planned.iter().map(|it| evacuation::shown(&facts, node, it)));
        match (wanted.dry_run, has_jobs) {
            (true, _) => {}
            (false, true) => moves.extend(newly_done(&api, &facts, node, has_begun)),
            (false, false) => {
                let why = if why.is_empty() {
                    format!("evacuate node {name}")
                } else {
                    why
                };
                steps::take_all(
                    &api,
                    operator(&call.headers, why),
                    node,
                    planned,
                    &mut moves,
                )
                .await;
            }
        }
        let job = facts.catalog.jobs.evacuation_of(node);
        let job = job.filter(|(_, job)| has_begun || job.end.is_none());
        Ok(Evacuation {
            node: name,
            moves,
            job: job.map(|(id, _)| id.to_string()),
            cancelled_job: evacuation::cancelled_job(&facts, node).map(|id| id.to_string()),
            observed: facts.observed(),
        })
    }
}

/// The job's moves that have finished since the last request. A client that polls expects each as `Done` in exactly one answer.
fn newly_done(api: &Api, facts: &Facts, node: NodeId, has_begun: bool) -> Vec<ReplicaMove> {
    let job = facts.catalog.jobs.evacuation_of(node).filter(|(_, job)| {
        (job.end.as_ref()).is_none_or(|it| facts.now_ms.saturating_sub(it.at_ms) < REPORTED_FOR_MS)
    });
    let Some((id, moved)) = job.and_then(|(id, job)| Some((id, &job.evacuation()?.moved))) else {
        return Vec::new();
    };
    let from = match api.reported_moves.lock().insert(node, (id, moved.len())) {
        Some((known, count)) if known == id => count,
        _ if has_begun => 0,
        _ => moved.len(),
    };
    moved
        .iter()
        .skip(from)
        .map(|it| evacuation::done(facts, it))
        .collect()
}

/// The facts, once kvdb has noted the start of each node that answers: a target has often been started just before.
async fn settled(cluster: &dyn ClusterAccess) -> Result<Facts, Unavailable> {
    let begun = Instant::now();
    loop {
        let facts = gather::facts(cluster).await;
        let is_starting = |node: &NodeId| facts.answers(*node) && !facts.is_registered(*node);
        if !facts.catalog.nodes.keys().any(is_starting) || begun.elapsed() >= STARTED_WITHIN {
            return confirmed(facts);
        }
        sleep(START_LOOK_PERIOD).await;
    }
}

fn confirmed(facts: Facts) -> Result<Facts, Unavailable> {
    match facts.confirmed {
        true => Ok(facts),
        false => Err(Unavailable("it has just lost its leader".to_owned())),
    }
}
