//! Beginning a restore. The catalog refuses one of a volume that is published or attached; only the primary knows of other clients.

use super::holdings;
use crate::access::{ClusterAccess, DECIDED_WITHIN};
use crate::context::{Api, earlier, propose};
use crate::errors::HttpError;
use crate::handler::{Call, Handler, Reply};
use crate::{gather, room};
use isthmus_advice::snapshots::{names, restoring};
use isthmus_api::{ApiError, endpoints};
use isthmus_catalog::Refusal;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A client that has just ended counts until its primary has seen the connection close.
const LEAVES_WITHIN: Duration = Duration::from_millis(500);
const LOOK_PERIOD: Duration = Duration::from_millis(20);

impl Handler for endpoints::restore_volume {
    async fn handle<A: ClusterAccess>(self, api: Arc<Api<A>>, call: Call) -> Reply<Self> {
        let Self { name, body: wanted } = self;
        let (catalog, volume) = api.confirmed_volume(&name).await?;
        let cause = call.cause(&wanted.reason)?;
        let cluster = api.cluster.as_ref();
        if earlier(&catalog, call.id).is_none() {
            let snapshot = names::snapshot_of(&catalog, volume, &wanted.snapshot)?;
            let error = ApiError::new(format!("volume {name} was not restored"));
            room::for_snapshot(cluster, &catalog, &[volume].into(), error.error.clone()).await?;
            holdings::check_held(&api.cluster, &catalog, (volume, snapshot), error.clone()).await?;
            if !wanted.force {
                check_unused(cluster, &name, error).await?;
            }
            let command = restoring::command(&catalog, (volume, snapshot), wanted.force);
            propose(&api, call.id, cause, command).await?;
        }
        let catalog = cluster.confirmed(DECIDED_WITHIN).await?;
        let begun = restoring::begun(&catalog, volume, wanted.snapshot)
            .ok_or(Refusal::UnknownVolume(volume))?;
        Ok(begun)
    }
}

async fn check_unused(
    cluster: &impl ClusterAccess,
    name: &str,
    error: ApiError,
) -> Result<(), HttpError> {
    let begun = Instant::now();
    loop {
        let facts = gather::facts_of_volume(cluster, name).await;
        let Some(user) = restoring::user(&facts, name)? else {
            return Ok(());
        };
        if !user.may_leave || begun.elapsed() >= LEAVES_WITHIN {
            return Err(HttpError::conflict(
                error.because(user.reason).next(user.next),
            ));
        }
        sleep(LOOK_PERIOD).await;
    }
}
