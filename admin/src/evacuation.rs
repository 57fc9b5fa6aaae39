//! Moving all replicas off a node (decision 47). Each request takes the next steps; what is under way is in the catalog.
//!
//! ```text
//! Waiting ──Replace──▶ Copying ──in sync──▶ Switching ──Relocate, Remove──▶ Done
//!                      ▲     │
//!                      └─────┘ its target failed, and another node takes it
//! ```
//!
//! The old replica goes only in a commit that finds its successor in the in-sync set. A clone reads its origin on the same node, so it
//! follows it there once that is in sync, and leaves the old node before it. Modules: [`targets`], [`families`], [`plan`] (all pure).

use crate::access::{ClusterAccess, DECIDED_WITHIN};
use crate::context::{Api, operator, propose};
use crate::errors::HttpError;
use crate::handler::{Call, Handler, IdCheck, Reply};
use crate::{gather, input};
use axum::http::{HeaderMap, StatusCode};
use isthmus_advice::evacuation::families;
use isthmus_advice::evacuation::plan::{self, Step};
use isthmus_advice::facts::{Facts, node_named};
use isthmus_advice::rejection::Unavailable;
use isthmus_api::{ApiError, Evacuation, MoveState, endpoints};
use isthmus_catalog::{Cause, Command, Level, ReplicaCommand, VolumeCommand};
use isthmus_engine::{NodeId, VolumeId};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// How long a request waits for a primary to move. After that, the next request goes on.
const MOVED_WITHIN: Duration = Duration::from_secs(1);
const LOOK_PERIOD: Duration = Duration::from_millis(5);
const STARTED_WITHIN: Duration = Duration::from_secs(3);
const START_LOOK_PERIOD: Duration = Duration::from_millis(100);

impl Handler for endpoints::evacuate_node {
    const ID: IdCheck = IdCheck::Never;

    async fn handle<A: ClusterAccess>(self, api: Arc<Api<A>>, call: Call) -> Reply<Self> {
        let Self { name, body: wanted } = self;
        let why = match input::reason(&wanted.reason)? {
            reason if reason.is_empty() => format!("evacuate node {name}"),
            reason => reason,
        };
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let node = node_named(&catalog, &name)?;
        if catalog.level == Level::FIRST && catalog.volumes.replicas_on(node) > 0 {
            let error = ApiError::new(format!("node {name} can't be evacuated yet"))
                .because("the cluster is still at level 1")
                .next("run domain-ctl upgrade finish, or use add replica and remove replica");
            let status = StatusCode::CONFLICT;
            return Err(HttpError { status, error });
        }
        let facts = families::facts(settled(api.cluster.as_ref()).await);
        if !facts.confirmed {
            return Err(Unavailable("it has just lost its leader".to_owned()).into());
        }
        let (mut moves, mut steps) = (Vec::new(), JoinSet::new());
        for (place, planned) in plan::moves(&facts, node).into_iter().enumerate() {
            if let Some(step) = planned.step.filter(|_| !wanted.dry_run) {
                let (api, cause) = (Arc::clone(&api), operator(&call.headers, why.clone()));
                steps.spawn(
                    async move { (place, take(&api, cause, planned.volume, node, step).await) },
                );
            }
            moves.push(planned.shown);
        }
        for (place, outcome) in steps.join_all().await {
            match outcome {
                Ok(state) => moves[place].state = state,
                Err(refused) => moves[place].reason = refused.error.to_string(),
            }
        }
        Ok(Evacuation {
            node: name,
            moves,
            observed: facts.observed(),
        })
    }
}

/// The facts, once kvdb has noted the start of each node that answers: a target has often been started just before.
async fn settled(cluster: &impl ClusterAccess) -> Facts {
    let begun = Instant::now();
    loop {
        let facts = gather::facts(cluster).await;
        let is_starting = |node: &NodeId| facts.answers(*node) && !facts.is_registered(*node);
        if !facts.catalog.nodes.keys().any(is_starting) || begun.elapsed() >= STARTED_WITHIN {
            return facts;
        }
        sleep(START_LOOK_PERIOD).await;
    }
}

/// Takes one step for the replica on `old`. Gives the state that it leads to.
async fn take<A: ClusterAccess>(
    api: &Api<A>,
    cause: Cause,
    volume: VolumeId,
    old: NodeId,
    step: Step,
) -> Result<MoveState, HttpError> {
    let commit = async |command| {
        let id = api.request_id(&HeaderMap::new())?;
        propose(api, id, cause.clone(), command).await
    };
    // kvdb refuses this unless `stays` is in the set when it is applied.
    let removal = |node, stays: Option<NodeId>| {
        Command::Replica(ReplicaCommand::Remove {
            volume,
            node,
            answering: stays.into_iter().collect(),
        })
    };
    let replacement = |new| Command::Replica(ReplicaCommand::Replace { volume, old, new });
    match step {
        Step::Begin(new) => {
            commit(replacement(new)).await?;
            Ok(MoveState::Copying)
        }
        Step::Abandon {
            target,
            stays,
            other,
        } => {
            commit(removal(target, stays)).await?;
            commit(replacement(other)).await?;
            Ok(MoveState::Copying)
        }
        Step::Withdraw { target, stays } => {
            commit(removal(target, stays)).await?;
            Ok(MoveState::Waiting)
        }
        Step::HandOver { to, has_clients } => {
            commit(Command::Volume(VolumeCommand::Relocate { volume, to })).await?;
            // Clients are refused at the old node until its replica is gone; then it forwards them. So that is not left to the next request.
            if !has_moved(api.cluster.as_ref(), volume, to).await {
                return Ok(MoveState::Switching);
            }
            commit(removal(old, Some(to))).await?;
            if !has_clients {
                // If this fails, the move ends by time.
                let _ = commit(Command::Volume(VolumeCommand::EndRelocation { volume, to })).await;
            }
            Ok(MoveState::Done)
        }
        Step::Finish(new) => {
            commit(removal(old, Some(new))).await?;
            Ok(MoveState::Done)
        }
    }
}

async fn has_moved(cluster: &impl ClusterAccess, volume: VolumeId, to: NodeId) -> bool {
    let begun = Instant::now();
    while begun.elapsed() < MOVED_WITHIN {
        let catalog = cluster.local();
        if (catalog.volumes.get(&volume)).is_some_and(|it| plan::is_served_by(it, to)) {
            return true;
        }
        sleep(LOOK_PERIOD).await;
    }
    false
}
