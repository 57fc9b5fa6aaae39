//! Keeps one task running for each thing that the catalog gives this node to do.
//!
//! Invariant: a job's task runs only while this node's catalog names the node as its worker, under the task's fencing number.

use crate::node::Node;
use crate::seams::{Observer, Pool};
use crate::{backups, drills, far, housekeeping};
use isthmus_catalog::{Catalog, JobId, JobStage};
use isthmus_engine::NodeId;
use isthmus_mutation::Mutation;
use isthmus_runtime::{Task, spawn};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The work of one task. A job comes with its fencing number.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Duty {
    /// Polls the peer with this name.
    Poll(String),
    /// Inspects the far points, and finds out whose turn it is.
    Inspect,
    /// Receives a far point.
    Receive((JobId, u64)),
    /// Works on a job in a repository.
    Repository((JobId, u64)),
    /// Drills a site or a far copy.
    Drill((JobId, u64)),
}

/// Runs until it is dropped, which ends all tasks. A node goes on serving when its kvdb has stopped, and other nodes then get the tasks.
pub async fn run(own: Arc<Node>, observer: Arc<dyn Observer>) {
    tokio::join!(follow(&own, &observer), housekeeping::run(&own));
}

/// Starts a task when the catalog first has its duty, and cancels it when the duty goes.
async fn follow(own: &Arc<Node>, observer: &Arc<dyn Observer>) {
    let (mut tasks, mut newest) = (BTreeMap::new(), Some(own.kvdb.catalog()));
    while let Some(catalog) = newest {
        let mut before = std::mem::take(&mut tasks);
        for duty in duties(&catalog, own.id) {
            let task = before.remove(&duty);
            if let Some(task) = task.or_else(|| start(own, observer, &catalog, &duty)) {
                tasks.insert(duty, task);
            }
        }
        drop(before);
        newest = own.kvdb.changed(&catalog).await;
    }
}

fn duties(catalog: &Catalog, me: NodeId) -> Vec<Duty> {
    let ours = (catalog.jobs.running()).filter(|(_, it)| it.worker == Some(me));
    let jobs = ours.filter_map(|(id, job)| {
        if job.fence > 2 && Mutation::AbandonResumedJobs.is_on() {
            return None;
        }
        if job.protection().is_some() {
            return (job.stage == JobStage::Writing).then_some(Duty::Receive((id, job.fence)));
        }
        if job.drill().is_some() && job.repository().is_none() {
            return Some(Duty::Drill((id, job.fence)));
        }
        let is_undone = job.cancelled_by.is_some()
            || (job.intake()).is_some_and(|it| it.failure.is_some() || it.is_finished);
        (job.repository().is_some() && !is_undone).then_some(Duty::Repository((id, job.fence)))
    });
    let peers = catalog.far.peers.keys().cloned().map(Duty::Poll);
    let has_far_copies = !(catalog.far.peers.is_empty() && catalog.far.protections.is_empty());
    peers
        .chain(has_far_copies.then_some(Duty::Inspect))
        .chain(jobs)
        .collect()
}

fn start(
    own: &Arc<Node>,
    observer: &Arc<dyn Observer>,
    catalog: &Catalog,
    duty: &Duty,
) -> Option<Task<()>> {
    Some(match duty {
        Duty::Poll(peer) => spawn(far::polling::run(
            Arc::clone(own),
            Arc::clone(observer),
            peer.clone(),
        )),
        Duty::Inspect => {
            let own = Arc::clone(own);
            spawn(async move {
                tokio::join!(far::turn::watch(&own), far::inspection::run(&own));
            })
        }
        Duty::Receive(job) => far::receiving::start(own, observer, *job),
        Duty::Drill(job) => {
            let drill = catalog.jobs.get(job.0)?.drill()?;
            let work = || drills::run(Arc::clone(own), *job, drill.clone());
            (own.spawn(Pool::Jobs, work())).unwrap_or_else(|_| spawn(work()))
        }
        Duty::Repository((id, _)) => backups::job::start(own, *id, catalog.jobs.get(*id)?),
    })
}
