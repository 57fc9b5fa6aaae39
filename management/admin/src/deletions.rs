//! Deleting volumes, and bringing them back or erasing them while they are kept.

use crate::access::{ClusterAccess, DECIDED_WITHIN};
use crate::context::{Api, earlier, propose};
use crate::errors::HttpError;
use crate::gather;
use crate::handler::{Call, Handler, Reply};
use isthmus_advice::deleted::{self, gone, idle_epoch};
use isthmus_advice::facts::Facts;
use isthmus_advice::far::unproven;
use isthmus_api::{VolumeDeleted, endpoints};
use isthmus_catalog::{Answer, Command, Level, VolumeCommand};
use isthmus_engine::VolumeId;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A year, as for `deletion.keep_hours`.
const KEEP_SECONDS_MAX: u64 = 365 * 86_400;
const SETTLES_WITHIN: Duration = Duration::from_secs(1);
const LOOK_PERIOD: Duration = Duration::from_millis(10);

impl Handler for endpoints::delete_volume {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let Self { name, query } = self;
        let cause = call.cause(&query.reason)?;
        if query.keep_seconds > Some(KEEP_SECONDS_MAX) {
            return Err(HttpError::field(
                "keep_seconds",
                "a deleted volume is kept for a year at most",
            ));
        }
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let Some((volume, _)) = catalog.volumes.named(&name) else {
            // An earlier try of this very request may have deleted it, and its answer was lost on the way.
            return match earlier(&catalog, call.id) {
                Some(Answer::Done) => Ok(VolumeDeleted {
                    name,
                    ..VolumeDeleted::default()
                }),
                _ => Err(HttpError::not_found(format!("volume {name} not found"))),
            };
        };
        let facts = settled(api.cluster.as_ref(), volume, &name).await;
        unproven::check_deletion(&facts, volume)?;
        let idle = idle_epoch(&facts, volume);
        let usual = (catalog.level > Level::FIRST).then(|| api.cluster.keep_deleted().as_secs());
        let kept_seconds = query.keep_seconds.or(usual).filter(|seconds| *seconds > 0);
        let command = match kept_seconds {
            None => VolumeCommand::Delete { volume, idle },
            Some(seconds) => VolumeCommand::Discard {
                volume,
                idle,
                keep_ms: seconds * 1000,
            },
        };
        propose(&api, call.id, cause, Command::Volume(command)).await?;
        Ok(gone(&catalog, volume, name, kept_seconds))
    }
}

impl Handler for endpoints::list_deleted_volumes {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let (catalog, observed) = gather::catalog(api.cluster.as_ref()).await;
        Ok(deleted::list(&catalog, observed))
    }
}

impl Handler for endpoints::undelete_volume {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let cause = call.cause(&self.body.reason)?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let is_retry = earlier(&catalog, call.id).is_some();
        let (answer, command) = deleted::undeletion(&catalog, &self.id, self.body.name, is_retry)?;
        propose(&api, call.id, cause, command).await?;
        Ok(answer)
    }
}

impl Handler for endpoints::erase_volume {
    const QUERY: &str = "reason";

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let cause = call.cause(&self.query.reason)?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let (volume, name) =
            deleted::find(&catalog, &self.id, earlier(&catalog, call.id).is_some())?;
        let command = VolumeCommand::Purge {
            volumes: [volume].into(),
        };
        propose(&api, call.id, cause, Command::Volume(command)).await?;
        Ok(gone(&catalog, volume, name, None))
    }
}

/// The facts, once a primary without clients has opened the volume or let go of it: an idle volume gets one for each snapshot.
async fn settled(cluster: &dyn ClusterAccess, volume: VolumeId, name: &str) -> Facts {
    let begun = Instant::now();
    loop {
        let facts = gather::facts_of_volume(cluster, name).await;
        let primary = facts.catalog.volumes.get(&volume).and_then(|it| it.primary);
        let said = primary.and_then(|it| facts.runtime(it.node, volume));
        let is_passing =
            said.is_some_and(|it| it.clients == 0) && idle_epoch(&facts, volume).is_none();
        if !is_passing || begun.elapsed() >= SETTLES_WITHIN {
            return facts;
        }
        sleep(LOOK_PERIOD).await;
    }
}
