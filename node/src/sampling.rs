//! Fills the node's [`crate::history`], and gathers that of the others.
//!
//! Every ten seconds the node copies the host's counters, as it does for the metrics. Requests pay nothing for it.

use crate::latencies::{Tier, Totals};
use crate::own_state::OwnState;
use bytes::Bytes;
use isthmus_advice::timeline::{self, NodeEvent};
use isthmus_api::LatencySeries;
use isthmus_engine::{NodeId, VolumeId};
use isthmusd_data_path::clock::now_ms;
use isthmusd_data_path::pages::Span;
use isthmusd_data_path::peers::{SERVICE_EVENTS, SERVICE_LATENCIES};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

/// Volumes that the host is asked for at a time, so that its clients do not notice.
const AT_A_TIME: usize = 128;
/// A crash loses at most the events of this period, and of one more second.
const EVENTS_PERIOD: Duration = Duration::from_secs(2);
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// Nodes that are asked, and peers whose round trips are kept. Bounds an answer to a few megabytes.
const NODES_MAX: usize = 16;

/// Takes samples for as long as the node runs.
pub async fn record(own: Arc<OwnState>) {
    let mut ticks = tokio::time::interval(Duration::from_secs(Tier::TenSeconds.seconds().into()));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let volumes = totals(&own).await;
        let members = members(&own);
        let links = own.links.list().into_iter();
        let links = links.filter(|(peer, link)| link.is_up() && members.contains(peer));
        let round_trips =
            links.filter_map(|(peer, link)| Some((peer, link.history.points().last()?.p50_us?)));
        (own.history.latencies.lock()).note(now_ms() / 1000, volumes, round_trips);
    }
}

/// Copies the node's latest events to its history, for as long as it runs.
pub async fn record_events(own: Arc<OwnState>) {
    loop {
        tokio::time::sleep(EVENTS_PERIOD).await;
        let said = own.runtime(Span::NONE).await;
        let events = timeline::of_node(&own.kvdb.catalog(), &said);
        own.history.note_events(events);
    }
}

/// The events in the histories of the nodes that answer in time.
pub async fn gather_events(own: &Arc<OwnState>) -> Vec<NodeEvent> {
    let asked = members(own).into_iter().map(|node| async move {
        if node == own.store.node {
            return Some(own.history.events());
        }
        own.outlet.transport()?.connected(node)?;
        let answer = (own.outlet).call(node, SERVICE_EVENTS, Bytes::new(), ANSWER_WITHIN);
        serde_json::from_slice(&answer.await.ok()?).ok()
    });
    let answers = futures_util::future::join_all(Vec::from_iter(asked)).await;
    answers.into_iter().flatten().flatten().collect()
}

/// Answers a peer that asks for this node's events.
pub fn answer_events(own: &OwnState) -> Bytes {
    serde_json::to_vec(&own.history.events()).map_or_else(|_| Bytes::new(), Bytes::from)
}

/// The series of a volume, or else of the nodes as a whole, from all that answer in time. A node of the first release does not.
pub async fn gather(own: &Arc<OwnState>, volume: Option<VolumeId>) -> Vec<LatencySeries> {
    let catalog = own.kvdb.catalog();
    let nodes = match volume.and_then(|id| catalog.volumes.get(&id)) {
        Some(record) => record.replicas.iter().copied().collect(),
        None => members(own),
    };
    let request = volume.map_or_else(Bytes::new, |id| id.0.to_le_bytes().to_vec().into());
    let mut asked = JoinSet::new();
    for node in nodes {
        let (own, request) = (Arc::clone(own), request.clone());
        asked.spawn(async move {
            if node == own.store.node {
                return Some(of_this_node(&own, volume));
            }
            let answer = (own.outlet).call(node, SERVICE_LATENCIES, request, ANSWER_WITHIN);
            serde_json::from_slice(&answer.await.ok()?).ok()
        });
    }
    let mut all: Vec<LatencySeries> = Vec::new();
    while let Some(joined) = asked.join_next().await {
        all.extend(joined.ok().flatten().unwrap_or_default());
    }
    all.sort_by(|one, other| (&one.node, one.kind).cmp(&(&other.node, other.kind)));
    all
}

/// Answers a peer. The request is a volume's id as a little-endian u64, or empty.
pub fn answer(own: &OwnState, request: &[u8]) -> Bytes {
    let volume = (request.first_chunk()).map(|id| VolumeId(u64::from_le_bytes(*id)));
    serde_json::to_vec(&of_this_node(own, volume)).map_or_else(|_| Bytes::new(), Bytes::from)
}

fn of_this_node(own: &OwnState, volume: Option<VolumeId>) -> Vec<LatencySeries> {
    let catalog = own.kvdb.catalog();
    let name_of = |peer| Some(catalog.nodes.get(&peer)?.name.clone());
    (own.history.latencies.lock()).list(&own.name, volume, now_ms() / 1000, name_of)
}

/// The nodes that store or vote.
fn members(own: &OwnState) -> Vec<NodeId> {
    let catalog = own.kvdb.catalog();
    let nodes = catalog.nodes.iter().filter(|(_, node)| !node.is_diskless);
    nodes.map(|(id, _)| *id).take(NODES_MAX).collect()
}

async fn totals(own: &OwnState) -> BTreeMap<VolumeId, Totals> {
    let mut totals = BTreeMap::new();
    loop {
        let after = totals.keys().next_back().copied();
        let rows = own.data_path.figures(after, AT_A_TIME).await.rows;
        totals.extend((rows.iter()).map(|row| (row.status.volume, Totals::of(&row.figures))));
        if rows.len() < AT_A_TIME {
            return totals;
        }
    }
}
