//! An operator's requests about protections.

use super::shared::{self, command};
use crate::access::{ClusterAccess, ImageAnswer, ImageQuestion};
use crate::context::{Api, earlier};
use crate::errors::HttpError;
use crate::gather;
use crate::handler::{Call, Handler, Reply};
use crate::snapshots::restores;
use futures_util::{StreamExt, stream};
use isthmus_advice::facts::Facts;
use isthmus_advice::far::{plan, roles, view};
use isthmus_advice::snapshots::of_volume;
use isthmus_api::{
    ApiError, Protection, ProtectionDeleted, ProtectionList, ProtectionPlan, RoleChange, SyncBegun,
    endpoints,
};
use isthmus_catalog::{FarCommand, Keep, Membership, ProtectionCommand, RelocationRequest};
use isthmus_engine::{SnapshotId, VolumeId};
use isthmusd_data_path::clock::now_ms;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// The data that a reverse sets aside is counted for this long at most.
const COUNT_WITHIN: Duration = Duration::from_secs(3);
const COUNTED_AT_ONCE: usize = 8;

impl Handler for endpoints::list_protections {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let facts = gather::facts_of_nodes(api.cluster.as_ref()).await;
        Ok(ProtectionList {
            items: view::protections(&facts),
            observed: facts.observed(),
        })
    }
}

impl Handler for endpoints::get_protection {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        // Callers follow a change of the role by this, so an old answer would mislead them.
        shared::catalog(&api).await?;
        shown(&api, &self.name).await
    }
}

impl Handler for endpoints::create_protection {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (mut wanted, catalog) = (self.body, shared::catalog(&api).await?);
        if earlier(&catalog, call.id).is_none() {
            let keep = plan::take_keep_rules(&mut wanted.plan, Keep::default());
            let plan = plan::protection(&catalog, wanted.plan, None, now_ms())?;
            let volumes = plan::first_volumes(&catalog, &wanted.name, &plan)?;
            let create = ProtectionCommand::Create {
                id: shared::random()?,
                peer: wanted.peer,
                plan,
                volumes,
            };
            let create = match keep {
                Some(keep) => FarCommand::Keep(wanted.name.clone(), Some(create), keep),
                None => FarCommand::Protection(wanted.name.clone(), create),
            };
            shared::commit(&api, &call, call.cause(&wanted.reason)?, create).await?;
        }
        shown(&api, &wanted.name).await
    }
}

impl Handler for endpoints::change_protection {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (name, catalog) = (self.name, shared::catalog(&api).await?);
        let (record, mut wanted) = (catalog.protection(&name)?, self.body.plan);
        let keep = plan::take_keep_rules(&mut wanted, record.details.options.keep);
        // Keep rules alone can also be set at the receiver.
        let changes_plan = wanted != ProtectionPlan::default();
        let change = ProtectionCommand::Change {
            chooses_volumes: wanted.selector.is_some() || !wanted.volumes.is_empty(),
            plan: plan::protection(&catalog, wanted, Some(&record.plan), now_ms())?,
        };
        let change = match keep {
            Some(keep) => FarCommand::Keep(name.clone(), changes_plan.then_some(change), keep),
            None => FarCommand::Protection(name.clone(), change),
        };
        shared::commit(&api, &call, call.cause(&self.body.reason)?, change).await?;
        shown(&api, &name).await
    }
}

impl Handler for endpoints::delete_protection {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let delete = match self.query.delete_copies {
            true => ProtectionCommand::DeleteWithCopies,
            false => ProtectionCommand::Delete {
                force: self.query.force,
            },
        };
        command(&api, (&call, &self.query.reason), &self.name, delete).await?;
        Ok(ProtectionDeleted { name: self.name })
    }
}

impl Handler for endpoints::sync_protection {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        command(
            &api,
            (&call, &self.body.reason),
            &self.name,
            ProtectionCommand::Sync,
        )
        .await?;
        let number = shared::catalog(&api)
            .await?
            .protection(&self.name)?
            .wanted_number;
        Ok(SyncBegun { number })
    }
}

impl Handler for endpoints::suspend_protection {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let wish = ProtectionCommand::Suspend(true);
        command(&api, (&call, &self.body.reason), &self.name, wish).await?;
        shown(&api, &self.name).await
    }
}

impl Handler for endpoints::resume_protection {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let wish = ProtectionCommand::Suspend(false);
        command(&api, (&call, &self.body.reason), &self.name, wish).await?;
        shown(&api, &self.name).await
    }
}

impl Handler for endpoints::fail_over_protection {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (name, wanted, catalog) = (self.name, self.body, shared::catalog(&api).await?);
        if earlier(&catalog, call.id).is_some() {
            return Ok(RoleChange::default());
        }
        let change = roles::failover(&catalog, &name, wanted.point, now_ms())?;
        let (record, point) = (
            catalog.protection(&name)?,
            catalog.failover_point(&name, wanted.point)?,
        );
        if let Some(point) = point {
            roles::check_replicas(
                &gather::facts_of_nodes(api.cluster.as_ref()).await,
                &name,
                point,
            )?;
        }
        if let Some(point) = point.filter(|it| !catalog.holds_point(record, *it)) {
            let error = ApiError::new(format!(
                "protection {name} can't fail over to point {}",
                point.id.number
            ));
            let volumes = catalog.volumes_of_point(record, point);
            restores::check_space(&api.cluster, (&volumes, point.snapshot), error).await?;
        }
        if !wanted.dry_run {
            let (point, turn) = (
                point.map(|it| it.id.number).or(wanted.point),
                shared::random()?,
            );
            command(
                &api,
                (&call, &wanted.reason),
                &name,
                match wanted.accept_damage {
                    true => ProtectionCommand::FailOverWithDamage { point, turn },
                    false => ProtectionCommand::FailOver { point, turn },
                },
            )
            .await?;
        }
        Ok(RoleChange {
            dry_run: wanted.dry_run,
            ..change
        })
    }
}

impl Handler for endpoints::relocate_protection {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (wanted, catalog) = (self.body, shared::catalog(&api).await?);
        let request = RelocationRequest {
            turn: shared::random()?,
            force: wanted.force,
        };
        let wish = match wanted.cancel {
            true => Some(ProtectionCommand::CancelRelocation),
            // The catalog repeats its answer.
            false if earlier(&catalog, call.id).is_some() => {
                Some(ProtectionCommand::Relocate(request))
            }
            false => roles::relocation(&catalog, &self.name, wanted.to.as_deref(), request)?,
        };
        if let Some(wish) = wish {
            command(&api, (&call, &wanted.reason), &self.name, wish).await?;
        }
        shown(&api, &self.name).await
    }
}

impl Handler for endpoints::demote_protection {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let wish = ProtectionCommand::Demote(RelocationRequest {
            turn: shared::random()?,
            force: self.body.force,
        });
        command(&api, (&call, &self.body.reason), &self.name, wish).await?;
        shown(&api, &self.name).await
    }
}

impl Handler for endpoints::reverse_protection {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (name, catalog) = (self.name, shared::catalog(&api).await?);
        let mut change = RoleChange::default();
        if earlier(&catalog, call.id).is_none() {
            change = RoleChange {
                dry_run: self.body.dry_run,
                ..roles::reverse(&catalog, &name, now_ms())?
            };
            roles::check_readers(&gather::facts_of_nodes(api.cluster.as_ref()).await, &name)?;
            let counted = timeout(COUNT_WITHIN, diverged_bytes(api.cluster.as_ref(), &name));
            change.diverged_bytes = counted.await.ok().flatten();
        }
        if !self.body.dry_run {
            command(
                &api,
                (&call, &self.body.reason),
                &name,
                ProtectionCommand::Reverse,
            )
            .await?;
            change.kept_snapshot = shared::catalog(&api)
                .await?
                .protection(&name)?
                .kept_snapshot
                .clone();
        }
        Ok(change)
    }
}

impl Handler for endpoints::confirm_protection {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        command(
            &api,
            (&call, &self.body.reason),
            &self.name,
            ProtectionCommand::Confirm,
        )
        .await?;
        shown(&api, &self.name).await
    }
}

async fn shown(api: &Api, name: &str) -> Result<Protection, HttpError> {
    let facts = gather::facts_of_nodes(api.cluster.as_ref()).await;
    Ok(view::protection(
        &facts,
        name,
        facts.catalog.protection(name)?,
    ))
}

/// The data written since the common point. A block that was written both before and after the newest snapshot counts twice.
async fn diverged_bytes(cluster: &dyn ClusterAccess, name: &str) -> Option<u64> {
    let facts = &gather::facts(cluster).await;
    let record = facts.catalog.protection(name).ok()?;
    let common = facts.catalog.common_point(record)?.snapshot;
    let each = Vec::from_iter(
        record
            .volumes(Membership::Current)
            .map(|id| written_since(cluster, facts, id, common)),
    );
    let counts: Vec<_> = stream::iter(each)
        .buffer_unordered(COUNTED_AT_ONCE)
        .collect()
        .await;
    counts.into_iter().sum()
}

async fn written_since(
    cluster: &dyn ClusterAccess,
    facts: &Facts,
    volume: VolumeId,
    common: SnapshotId,
) -> Option<u64> {
    let (catalog, record) = (&facts.catalog, facts.catalog.volumes.get(&volume)?);
    // After a restart, the last writes are only in the journal until a primary commits them again.
    let mut reports = (record.in_sync.iter()).filter_map(|it| facts.runtime(it.node, volume));
    if reports.any(|it| it.last_seq > it.committed_seq) {
        return None;
    }
    let sizes = of_volume::sizes(facts, volume, record);
    if !catalog
        .snapshots
        .get(&common)?
        .members
        .contains_key(&volume)
    {
        return sizes.used;
    }
    let to = (catalog
        .snapshots
        .of(volume)
        .filter(|(_, it)| it.is_ready())
        .map(|it| it.0))
    .next_back()?;
    let node = (record.in_sync.iter().map(|it| it.node))
        .find(|it| facts.runtime(*it, volume).is_some())?;
    let (mut bytes, mut next) = (sizes.exclusive?, (to != common).then_some(0));
    while let Some(offset) = next {
        let question = ImageQuestion::Changes {
            volume,
            to,
            from: Some(common),
            offset,
        };
        let ImageAnswer::Changes {
            ranges,
            next: after,
        } = cluster.about_images(node, question).await?
        else {
            return None;
        };
        (bytes, next) = (
            bytes + ranges.iter().map(|it| it.length).sum::<u64>(),
            after,
        );
    }
    Some(bytes)
}
