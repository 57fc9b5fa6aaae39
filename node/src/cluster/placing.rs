//! What a node is asked about a new replica: before, whether it has room; afterwards, whether it has made it. While all is well, neither
//! answer takes time in the number of volumes. Before a planned step, it is also asked whether its disk works.

use crate::diagnosis;
use crate::own_state::OwnState;
use crate::store::space;
use bytes::Bytes;
use isthmus_advice::reports::can_serve;
use isthmus_api::NodeProblem;
use isthmus_engine::{NodeId, VolumeId};
use isthmusd_admin::access::{Objections, Question};
use isthmusd_data_path::pages::Span;
use isthmusd_data_path::peers::SERVICE_PLACING;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{sleep, timeout};

const ROOM_WITHIN: Duration = Duration::from_secs(1);
/// A node that is silent holds a snapshot up for no longer.
const SPACE_WITHIN: Duration = Duration::from_millis(300);
const MADE_WITHIN: Duration = Duration::from_secs(3);
/// Between two looks at a replica that is being made.
const LOOK_PAUSE: Duration = Duration::from_millis(2);
/// Only at every so many looks the node goes through all its replicas, for one that has failed.
const LOOKS_PER_SEARCH: u32 = 32;

/// Asks these nodes at once.
pub async fn ask(own: &Arc<OwnState>, nodes: BTreeSet<NodeId>, question: Question) -> Objections {
    let mut asked = JoinSet::new();
    for node in nodes {
        let own = Arc::clone(own);
        asked.spawn(async move {
            if node == own.store.node {
                return Some((node, objections(own, question).await?));
            }
            let request = serde_json::to_vec(&question).ok()?.into();
            let answer = own
                .outlet
                .call(node, SERVICE_PLACING, request, within(question));
            Some((node, serde_json::from_slice(&answer.await.ok()?).ok()?))
        });
    }
    let mut answers = Objections::new();
    while let Some(joined) = asked.join_next().await {
        answers.extend(joined.ok().flatten());
    }
    answers
}

/// Answers a peer; none where the question makes no sense, or the answer is not known in time.
pub async fn answer(own: Arc<OwnState>, request: &[u8]) -> Option<Bytes> {
    let found = objections(own, serde_json::from_slice(request).ok()?).await?;
    serde_json::to_vec(&found).ok().map(Bytes::from)
}

fn within(question: Question) -> Duration {
    match question {
        Question::Room => ROOM_WITHIN,
        Question::Made(_) => MADE_WITHIN,
        Question::Space => SPACE_WITHIN,
        Question::Disk => isthmus_host::DISK_HANGS_AFTER + SPACE_WITHIN,
    }
}

async fn objections(own: Arc<OwnState>, question: Question) -> Option<Vec<NodeProblem>> {
    let finding = async {
        match question {
            Question::Room => spawn_blocking(move || shortages(&own)).await.ok(),
            Question::Space => spawn_blocking(move || Vec::from_iter(fullness(&own)))
                .await
                .ok(),
            Question::Disk => {
                own.probe.refresh().await;
                Some(Vec::from_iter(own.disk_problem(None)))
            }
            Question::Made(volume) => Some(Vec::from_iter(unmade(&own, volume).await)),
        }
    };
    timeout(within(question), finding).await.ok()?
}

fn shortages(own: &OwnState) -> Vec<NodeProblem> {
    own.needs.measure();
    // A disk that has stopped answering gets no more threads to hold.
    let space = own.space.now().and_then(|_| space::ask(&own.data_dir).ok());
    own.needs.shortages(space)
}

fn fullness(own: &OwnState) -> Option<NodeProblem> {
    let space = own
        .space
        .now()
        .and_then(|_| space::ask(&own.data_dir).ok())?;
    diagnosis::space(&own.name, space.free_bytes)
        .or_else(|| diagnosis::nearly_full(&own.name, space.total_bytes, space.free_bytes))
}

/// Returns once the replica is there, or has failed.
async fn unmade(own: &OwnState, volume: VolumeId) -> Option<NodeProblem> {
    let before = volume.0.checked_sub(1).map(VolumeId);
    loop {
        let mut closed = 0;
        for _ in 0..LOOKS_PER_SEARCH {
            let is_elsewhere = (own.kvdb.catalog().volumes.get(&volume))
                .is_some_and(|record| !record.replicas.contains(&own.store.node));
            let page = own.data_path.figures(before, 1).await;
            if is_elsewhere || page.rows.iter().any(|row| row.status.volume == volume) {
                return None;
            }
            closed = page.closed;
            sleep(LOOK_PAUSE).await;
        }
        if closed > 0 {
            let mut all = own.runtime(Span::of(volume)).await.volumes.into_iter();
            if let Some(failed) = all.find(|it| it.volume == volume.0 && !can_serve(it)) {
                return Some(diagnosis::unmade(&own.name, failed.reason));
            }
        }
    }
}
