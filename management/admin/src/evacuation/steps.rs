//! An evacuation's steps below level 3, as the commands that version 0.2 knows.

use crate::context::{Api, propose};
use crate::errors::HttpError;
use axum::http::HeaderMap;
use isthmus_api::{MoveState, ReplicaMove};
use isthmus_catalog::{Catalog, Cause, Command, MoveStep, ReplicaCommand, VolumeCommand};
use isthmus_control::jobs::evacuation::moves::Move;
use isthmus_control::jobs::evacuation::plan::is_served_by;
use isthmus_engine::{NodeId, VolumeId};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// How long a request waits for a primary to move. After that, the next request goes on.
const MOVED_WITHIN: Duration = Duration::from_secs(1);

/// Takes the planned steps, and notes their outcome in `shown`, which has the same order.
pub async fn take_all(
    api: &Arc<Api>,
    cause: Cause,
    old: NodeId,
    planned: Vec<Move>,
    shown: &mut [ReplicaMove],
) {
    let mut tasks = JoinSet::new();
    for (place, one) in planned
        .into_iter()
        .enumerate()
        .filter(|it| !it.1.steps.is_empty())
    {
        let (api, cause) = (Arc::clone(api), cause.clone());
        tasks.spawn(async move {
            let mut outcome = Ok(MoveState::Waiting);
            for step in one.steps {
                if outcome.is_ok() {
                    outcome = take(&api, &cause, one.volume, old, step).await;
                }
            }
            (place, outcome)
        });
    }
    for (place, outcome) in tasks.join_all().await {
        match outcome {
            Ok(state) => shown[place].state = state,
            Err(refused) => shown[place].reason = refused.error.to_string(),
        }
    }
}

/// Takes one step for the replica on `old`. Gives the state that it leads to.
async fn take(
    api: &Api,
    cause: &Cause,
    volume: VolumeId,
    old: NodeId,
    step: MoveStep,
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
    match step {
        MoveStep::Begin(new) => {
            commit(Command::Replica(ReplicaCommand::Replace {
                volume,
                old,
                new,
            }))
            .await?;
            Ok(MoveState::Copying)
        }
        MoveStep::Withdraw { target, stays } => {
            commit(removal(target, stays)).await?;
            Ok(MoveState::Waiting)
        }
        MoveStep::HandOver { to, has_clients } => {
            commit(Command::Volume(VolumeCommand::Relocate { volume, to })).await?;
            // Clients are refused at the old node until its replica is gone; then it forwards them. So that is not left to the next request.
            let has_moved = move |catalog: &Catalog| {
                (catalog.volumes.get(&volume)).is_some_and(|it| is_served_by(it, to))
            };
            let catalog = api.cluster.awaited(MOVED_WITHIN, &has_moved).await;
            if !has_moved(&catalog) {
                return Ok(MoveState::Switching);
            }
            commit(removal(old, Some(to))).await?;
            if !has_clients {
                // If this fails, the move ends by time.
                let _ = commit(Command::Volume(VolumeCommand::EndRelocation { volume, to })).await;
            }
            Ok(MoveState::Done)
        }
        MoveStep::Finish(new) => {
            commit(removal(old, Some(new))).await?;
            Ok(MoveState::Done)
        }
        // Only a job plans these.
        MoveStep::Keep | MoveStep::Evict => Ok(MoveState::Waiting),
    }
}
