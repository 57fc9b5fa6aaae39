//! A data node's part in far copies (decision 74).
//!
//! Reading order: `client` (requests to a peer), `polling` (hears the peer, and begins transfers), `receiving` (the worker of a transfer),
//! `pace` (its rate limit and progress), `calls` (what the admin API asks for).

pub mod calls;
mod client;
mod pace;
mod polling;
mod receiving;

use crate::own_state::OwnState;
use crate::tasks;
use isthmus_catalog::{Catalog, JobId, JobStage};
use isthmusd_admin::access::ClusterAccess;
use std::sync::Arc;
use tokio::task::JoinSet;

/// Runs until it is dropped, which ends all tasks.
pub async fn run(own: Arc<OwnState>, cluster: Arc<dyn ClusterAccess>) {
    let peers = |catalog: &Catalog| Vec::from_iter(catalog.far.peers.keys().cloned());
    let poll = |_: &Catalog, name: &String| {
        Some(JoinSet::from_iter([polling::run(
            Arc::clone(&own),
            Arc::clone(&cluster),
            name.clone(),
        )]))
    };
    let transfers = |catalog: &Catalog| {
        let ours = catalog.jobs.running().filter(|(_, it)| {
            it.protection().is_some()
                && it.worker == Some(own.store.node)
                && it.stage == JobStage::Writing
        });
        Vec::from_iter(ours.map(|(id, job)| (id, job.fence)))
    };
    let receive = |_: &Catalog, job: &(JobId, u64)| {
        let (work, mut task) = (receiving::run(Arc::clone(&own), *job), JoinSet::new());
        // Without threads of a lower priority, it still has to be done.
        match crate::repositories::runtime::for_jobs() {
            Ok(handle) => task.spawn_on(work, &handle),
            Err(_) => task.spawn(work),
        };
        Some(task)
    };
    tokio::join!(
        tasks::follow(&own, peers, poll),
        tasks::follow(&own, transfers, receive)
    );
}
