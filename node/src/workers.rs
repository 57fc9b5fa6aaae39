//! Connects the workers of backups, far copies and streams to this node. Nothing is decided here.

mod link;
mod machine;
mod threads;

use crate::store::probe::DiskProbe;
use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use isthmus_catalog::{Answer, Catalog, JobId, Request, RequestId};
use isthmus_config::Config;
use isthmus_engine::{NodeId, SnapshotId, VolumeId};
use isthmus_host::{ClientRequest, ImageRequest, ImageStatus, Outcome, OwnMark};
use isthmus_kvdb::{Kvdb, KvdbError};
use isthmusd_data_path::counters;
use isthmusd_data_path::peers::{
    Outlet, SERVICE_DATA_NODES, SERVICE_IMAGES, SERVICE_REPOSITORIES, SERVICE_TRANSFERS,
};
use isthmusd_data_path::serve::DataPath;
use isthmusd_workers::Node;
use isthmusd_workers::seams::{self, Counts, ProposeError, Seams, Service};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Volumes that the host is asked for at a time, so that its clients do not notice.
const PAGE_VOLUMES: usize = 128;

/// The workers' view of the node `id`.
pub fn connect(
    config: &Config,
    id: NodeId,
    kvdb: &Kvdb,
    outlet: &Outlet,
    data_path: &Arc<dyn DataPath>,
    probe: &Arc<DiskProbe>,
) -> Arc<Node> {
    let seams = Seams {
        kvdb: Box::new(OwnKvdb(kvdb.clone())),
        volumes: Box::new(OwnVolumes(Arc::clone(data_path))),
        sessions: Box::new(OwnSessions(outlet.clone())),
        link: Box::new(link::Link {
            authority: config.tls.authority.clone(),
        }),
        machine: Box::new(machine::OwnMachine::load(
            &config.data_dir,
            Arc::clone(probe),
        )),
    };
    Node::new(id, config.node.clone(), seams)
}

/// The workers' service with this number in a call between nodes.
pub fn service(number: u8) -> Option<Service> {
    let all = [
        Service::Images,
        Service::Transfers,
        Service::Repositories,
        Service::DataNodes,
    ];
    all.into_iter().find(|it| number_of(*it) == number)
}

fn number_of(service: Service) -> u8 {
    match service {
        Service::Images => SERVICE_IMAGES,
        Service::Transfers => SERVICE_TRANSFERS,
        Service::Repositories => SERVICE_REPOSITORIES,
        Service::DataNodes => SERVICE_DATA_NODES,
    }
}

struct OwnKvdb(Kvdb);

#[async_trait]
impl seams::Kvdb for OwnKvdb {
    fn catalog(&self) -> Arc<Catalog> {
        self.0.catalog()
    }

    async fn changed(&self, seen: &Arc<Catalog>) -> Option<Arc<Catalog>> {
        let mut news = self.0.watch();
        while Arc::ptr_eq(&news.newest(), seen) {
            news.changed().await.ok()?;
        }
        Some(news.newest())
    }

    async fn confirm(&self, within: Duration) -> Result<Arc<Catalog>, String> {
        (self.0.confirm_within(within).await).map_err(|it| it.to_string())
    }

    fn next_request(&self) -> RequestId {
        self.0.next_request()
    }

    async fn propose(&self, request: Request, within: Duration) -> Result<Answer, ProposeError> {
        let begun = Instant::now();
        let answer = self.0.propose_request(request, within).await;
        counters::note_commit(begun.elapsed(), answer.is_ok());
        answer.map_err(|error| match error {
            KvdbError::TooLarge(_) => ProposeError::TooLarge(error.to_string()),
            _ => ProposeError::Unavailable(error.to_string()),
        })
    }
}

struct OwnVolumes(Arc<dyn DataPath>);

#[async_trait]
impl seams::Volumes for OwnVolumes {
    async fn images(&self, volumes: Vec<VolumeId>) -> Vec<(VolumeId, ImageStatus)> {
        self.0.images(volumes).await
    }

    async fn ask_image(
        &self,
        volume: VolumeId,
        snapshot: SnapshotId,
        request: ImageRequest,
    ) -> Outcome {
        self.0.ask_image(volume, snapshot, request).await
    }

    fn submit_for_job(
        &self,
        volume: VolumeId,
        worker: (JobId, u64),
        request: ClientRequest,
    ) -> BoxFuture<'_, Outcome> {
        self.0.submit_for_job(volume, worker, request)
    }

    async fn mark(&self, volume: VolumeId) -> Option<OwnMark> {
        self.0.mark(volume).await
    }

    async fn counts(&self) -> BTreeMap<VolumeId, Counts> {
        let mut counts = BTreeMap::new();
        loop {
            let after = counts.keys().next_back().copied();
            let rows = self.0.figures(after, PAGE_VOLUMES).await.rows;
            for row in &rows {
                let it = &row.figures;
                let kinds = [&it.reads, &it.writes, &it.trims, &it.flushes];
                let served = kinds.iter().map(|kind| kind.latency.count()).sum();
                let records = row.status.end.0;
                counts.insert(row.status.volume, Counts { served, records });
            }
            if rows.len() < PAGE_VOLUMES {
                return counts;
            }
        }
    }
}

struct OwnSessions(Outlet);

#[async_trait]
impl seams::Sessions for OwnSessions {
    fn is_connected(&self, node: NodeId) -> bool {
        (self.0.transport()).is_some_and(|it| it.connected(node).is_some())
    }

    async fn call(
        &self,
        node: NodeId,
        service: Service,
        request: Bytes,
        within: Duration,
    ) -> Result<Bytes, String> {
        let answer = self.0.call(node, number_of(service), request, within);
        answer.await.map_err(|it| it.to_string())
    }
}
