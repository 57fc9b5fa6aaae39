//! Removes the locks of jobs that were cancelled or have failed.
//!
//! A worker removes its own lock, unless it is killed or its keys are revoked first. This cluster's next job ignores such a lock, but other
//! clusters would wait until it expires.

use crate::far::turn;
use crate::node::Node;
use crate::repositories::opening;
use crate::repositories::writers::JobNames;
use crate::seams::Pool;
use isthmus_catalog::{Catalog, JobId, JobOutcome};
use isthmus_mutation::Mutation;
use isthmus_repository::Error;
use isthmus_runtime::{Instant, Task, sleep};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Before each try. The worker has usually removed its lock by then.
const PAUSE: Duration = Duration::from_secs(60);
/// The locks have expired after so many tries.
const TRIES: u32 = 30;

/// This node's removals, by repository.
#[derive(Default)]
pub struct LeftLocks(BTreeMap<String, Removal>);

#[derive(Default)]
struct Removal {
    /// The last job that was seen to end without success.
    job: Option<JobId>,
    due: Option<Instant>,
    task: Option<Task<()>>,
}

impl LeftLocks {
    /// Notes the jobs that have ended, and starts the removals that are due.
    pub fn follow(&mut self, own: &Arc<Node>, catalog: &Catalog) {
        let ended = catalog.jobs.iter().filter_map(|(id, job)| {
            let name = job.repository()?;
            let is_unfinished = job.end.as_ref()?.outcome != JobOutcome::Succeeded;
            (is_unfinished && catalog.repositories.contains_key(name)).then_some((name, id))
        });
        for (name, job) in BTreeMap::from_iter(ended) {
            let removal = self.0.entry(name.to_owned()).or_default();
            if removal.job.replace(job) != Some(job) {
                removal.due.get_or_insert(Instant::now() + PAUSE);
            }
        }
        self.0
            .retain(|name, _| catalog.repositories.contains_key(name));
        for (name, removal) in &mut self.0 {
            if removal.due.take_if(|it| *it <= Instant::now()).is_some() {
                let work = keep_trying(Arc::clone(own), name.clone());
                removal.task = own.spawn(Pool::Jobs, work).ok();
            }
        }
    }
}

/// One node tries at a time. The others stand by, in case it goes away.
async fn keep_trying(own: Arc<Node>, name: String) {
    for _ in 0..TRIES {
        if turn::is_own(&own) && !Mutation::KeepLeftLocks.is_on() {
            match remove(&own, &name).await {
                Ok(()) => return,
                Err(error) => {
                    tracing::info!(repository = name, %error, "can't look for the locks of ended jobs")
                }
            }
        }
        sleep(PAUSE).await;
    }
}

async fn remove(own: &Arc<Node>, name: &str) -> Result<(), Error> {
    let catalog = own.kvdb.catalog();
    let Some(record) = catalog.repositories.get(name) else {
        return Ok(());
    };
    let names = JobNames::new(&catalog, &record.settings);
    let repository = opening::open(own, name, &record.settings).await?;
    (repository.remove_locks(|owner| names.has_ended(&catalog, owner))).await
}
