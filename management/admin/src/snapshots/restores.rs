//! Beginning a restore. The catalog refuses one of a volume that is published or attached; only the primary knows of other clients.

use super::holdings;
use crate::access::{ClusterAccess, DECIDED_WITHIN, ImageAnswer, ImageQuestion};
use crate::context::{Api, earlier, propose};
use crate::errors::HttpError;
use crate::handler::{Call, Handler, Reply};
use crate::{gather, modify, room};
use isthmus_advice::snapshots::{names, restore_space, restoring};
use isthmus_api::{ApiError, endpoints};
use isthmus_catalog::{Catalog, Command, Refusal, SnapshotCommand};
use isthmus_engine::{SnapshotId, VolumeId};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// A client that has just ended counts until its primary has seen the connection close.
const LEAVES_WITHIN: Duration = Duration::from_millis(500);
const LOOK_PERIOD: Duration = Duration::from_millis(20);

impl Handler for endpoints::restore_volume {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let Self { name, body: wanted } = self;
        let (catalog, volume) = api.confirmed_volume(&name).await?;
        let cause = call.cause(&wanted.reason)?;
        let cluster = api.cluster.as_ref();
        if earlier(&catalog, call.id).is_none() {
            let snapshot = names::snapshot_of(&catalog, volume, &wanted.snapshot)?;
            let error = ApiError::new(format!("volume {name} was not restored"));
            check(
                &api,
                &catalog,
                (&[volume].into(), snapshot),
                wanted.force,
                error,
            )
            .await?;
            let command = restoring::command(&catalog, (volume, snapshot), wanted.force);
            propose(&api, call.id, cause, command).await?;
        }
        let catalog = cluster.confirmed(DECIDED_WITHIN).await?;
        let begun = restoring::begun(&catalog, volume, wanted.snapshot)
            .ok_or(Refusal::UnknownVolume(volume))?;
        Ok(begun)
    }
}

impl Handler for endpoints::restore_group {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let Self { name, body: wanted } = self;
        let cause = call.cause(&wanted.reason)?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let (snapshot, volumes) = restoring::group(&catalog, &name, &wanted.volumes)?;
        if earlier(&catalog, call.id).is_none() {
            let error = ApiError::new(format!("no volume of snapshot {name} was restored"));
            check(&api, &catalog, (&volumes, snapshot), wanted.force, error).await?;
            let command =
                restoring::group_command(&catalog, volumes.clone(), snapshot, wanted.force);
            propose(&api, call.id, cause, command).await?;
        }
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let gone = || HttpError::not_found("the restore's volumes were deleted meanwhile");
        restoring::group_begun(&catalog, &volumes, name).ok_or_else(gone)
    }
}

impl Handler for endpoints::accept_half_restore {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (_, volume) = api.confirmed_volume(&self.name).await?;
        let command = Command::Snapshot(SnapshotCommand::AcceptHalfRestore { volume });
        propose(&api, call.id, call.cause(&self.body.reason)?, command).await?;
        modify::shown(&api, &self.name).await
    }
}

/// Refuses a restore that the nodes' replicas, disks or clients stand against.
async fn check(
    api: &Api,
    catalog: &Catalog,
    (volumes, snapshot): (&BTreeSet<VolumeId>, SnapshotId),
    force: bool,
    error: ApiError,
) -> Result<(), HttpError> {
    let cluster = api.cluster.as_ref();
    // A running restore that gets another target takes no snapshot.
    let mut starting = volumes.clone();
    starting.retain(|id| {
        catalog
            .volumes
            .get(id)
            .is_some_and(|it| it.restore.is_none())
    });
    room::for_snapshot(cluster, catalog, &starting, error.error.clone()).await?;
    for volume in volumes {
        holdings::check_held(&api.cluster, catalog, (*volume, snapshot), error.clone()).await?;
    }
    check_space(&api.cluster, (volumes, snapshot), error.clone()).await?;
    for volume in volumes.iter().filter(|_| !force) {
        let name = names::volume_name(catalog, *volume);
        let error = match volumes.len() {
            1 => error.clone(),
            _ => ApiError::new(format!("{}, because volume {name} is in use", error.error)),
        };
        check_unused(cluster, &name, error).await?;
    }
    Ok(())
}

/// The replicas count only if the volumes' whole sizes would not fit. If none answers, the restore may block, and can be cancelled.
pub async fn check_space(
    cluster: &Arc<dyn ClusterAccess>,
    (volumes, snapshot): (&BTreeSet<VolumeId>, SnapshotId),
    error: ApiError,
) -> Result<(), HttpError> {
    let facts = gather::facts(cluster.as_ref()).await;
    let targets = restore_space::targets(&facts, volumes, snapshot);
    if restore_space::shortfall(&facts, volumes, &restore_space::bounds(&facts, &targets)).is_none()
    {
        return Ok(());
    }
    let mut asked = JoinSet::new();
    for (volume, to) in targets {
        let members = facts.whole_catalog.volumes[&volume]
            .in_sync
            .iter()
            .map(|it| it.node);
        let members = Vec::from_iter(members.filter(|node| facts.answers(*node)));
        let cluster = Arc::clone(cluster);
        asked.spawn(async move {
            for node in members {
                let answer = cluster.about_images(node, ImageQuestion::RestoreBytes { volume, to });
                if let Some(ImageAnswer::RestoreBytes(bytes)) = answer.await {
                    return Some((volume, bytes));
                }
            }
            None
        });
    }
    let writes = asked.join_all().await.into_iter().flatten().collect();
    let Some((reason, node)) = restore_space::shortfall(&facts, volumes, &writes) else {
        return Ok(());
    };
    let next = format!(
        "delete snapshots or make room on the disk of {}; or use a clone, which needs no space: domain-ctl create volume NEW --from-snapshot {}",
        facts.node_name(node),
        facts.whole_catalog.snapshot_name(snapshot)
    );
    Err(HttpError::conflict(error.because(reason).next(next)))
}

/// Refuses to overwrite a volume that has clients.
pub async fn check_unused(
    cluster: &dyn ClusterAccess,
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
