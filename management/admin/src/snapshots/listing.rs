//! Handlers that show snapshots.

use super::holdings::{self, ARRIVES_WITHIN, LOOK_PERIOD};
use crate::access::ClusterAccess;
use crate::context::Api;
use crate::gather;
use crate::handler::{Call, Handler, Reply};
use isthmus_advice::facts::Facts;
use isthmus_advice::rejection::Unavailable;
use isthmus_advice::snapshots::held::Holdings;
use isthmus_advice::snapshots::{names, shown};
use isthmus_api::{ObservedSnapshot, SnapshotList, endpoints};
use isthmus_catalog::{SnapshotRecord, SnapshotState};
use isthmus_engine::{NodeId, SnapshotId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::{Instant, sleep};

/// A snapshot of this age has reached every member that will get it without a resync.
const SETTLED_MS: u64 = 5000;

impl Handler for endpoints::list_snapshots {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let facts = gather::facts(api.cluster.as_ref()).await.with_deleted();
        let catalog = &facts.catalog;
        let (chosen, mut records): (Vec<VolumeId>, Vec<_>) = match &self.query.volume {
            Some(name) => {
                let (volume, _) = facts.volume_named(name)?;
                (vec![volume], catalog.snapshots.of(volume).collect())
            }
            None => (
                catalog.volumes.keys().copied().collect(),
                catalog.snapshots.iter().map(|(id, it)| (*id, it)).collect(),
            ),
        };
        records.retain(|(_, record)| !record.is_deleted);
        let holdings = holdings(&api.cluster, &facts, &records, &chosen).await;
        let items = records.iter();
        Ok(SnapshotList {
            items: Vec::from_iter(
                items.map(|(id, it)| shown::snapshot(&facts, &holdings, *id, it)),
            ),
            reclaiming: shown::reclaiming(&facts, &holdings, &chosen),
            observed: facts.observed(),
        })
    }
}

impl Handler for endpoints::get_snapshot {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let Self { name } = self;
        let facts = gather::facts(api.cluster.as_ref()).await.with_deleted();
        let named = names::snapshot_named(&facts.catalog, &name);
        if named.is_err() && !facts.confirmed {
            let unknown =
                format!("this node knows of no snapshot {name}, but its view may be stale");
            return Err(Unavailable(unknown).into());
        }
        let (id, record) = named?;
        let holdings = holdings(&api.cluster, &facts, &[(id, record)], &[]).await;
        Ok(ObservedSnapshot {
            snapshot: shown::snapshot(&facts, &holdings, id, record),
            observed: facts.observed(),
        })
    }
}

/// What the nodes hold of these snapshots, and of the `chosen` volumes. A snapshot that is on its way to a member is waited for.
async fn holdings(
    cluster: &Arc<dyn ClusterAccess>,
    facts: &Facts,
    records: &[(SnapshotId, &SnapshotRecord)],
    chosen: &[VolumeId],
) -> Holdings {
    let members = records.iter().flat_map(|(_, it)| it.members.keys());
    let members: BTreeSet<VolumeId> = members.copied().collect();
    let mut wanted: BTreeMap<NodeId, Vec<VolumeId>> = BTreeMap::new();
    for volume in BTreeSet::from_iter(members.iter().chain(chosen).copied()) {
        let holders = facts.catalog.volumes.get(&volume).map(|it| &it.replicas);
        for node in holders
            .into_iter()
            .flatten()
            .filter(|it| facts.answers(**it))
        {
            let said = facts.runtime(*node, volume);
            if members.contains(&volume) || said.is_some_and(|it| it.images.is_some()) {
                wanted.entry(*node).or_default().push(volume);
            }
        }
    }
    let mut expected = Vec::new();
    for (id, record) in records {
        if record.state == SnapshotState::Ready
            && facts.now_ms.abs_diff(record.created_ms) < SETTLED_MS
        {
            for volume in record.members.keys() {
                let set = facts.catalog.volumes.get(volume).map(|it| &it.in_sync);
                expected.extend(set.into_iter().flatten().map(|it| (it.node, *volume, *id)));
            }
        }
    }
    let begun = Instant::now();
    loop {
        let holdings = holdings::gather(cluster, &facts.catalog, wanted.clone()).await;
        let is_late = |(node, volume, id): &(_, _, _)| holdings.lacks(*node, *volume, *id);
        if !expected.iter().any(is_late) || begun.elapsed() >= ARRIVES_WITHIN {
            return holdings;
        }
        sleep(LOOK_PERIOD).await;
    }
}
