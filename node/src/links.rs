//! The links to the other nodes: each is probed once a second (a healthy one of many less often), by a call that goes the way of all others, and judged by what the last probes say.
//!
//! A link that is too slow is reported: its state, with the reason and since when, here, in the API and in the metrics, and one line in the log
//! when it changes. What else is done about it the configuration says (`docs/decisions/0022-latency-fence.md`): `refuse-new` is up to whoever
//! is asked to create a volume (`api/links.rs`); for `degrade` the data path is told here which peers' links are too slow.
//!
//! Those probes are small. Every few seconds, `paths` also sends full-size packets over TCP and UDP, and `symptom` names what fails.
//!
//! Modules: `window` (what the last probes say), `fence` (for how long replicas stay out), `history`, `admission` (first of all).

mod admission;
mod fence;
mod history;
mod paths;
mod symptom;
mod window;

pub use paths::answer;
pub use window::Limits;

use crate::series;
use bytes::Bytes;
use fence::Fence;
use history::History;
use isthmus_api::{KeptOut, LinkAction, LinkChange, LinkRuntime, LinkState, PathFault, SeenKind};
use isthmus_catalog::Level;
use isthmus_engine::NodeId;
use isthmus_kvdb::{Kvdb, to_beat};
use isthmus_transport::FEW_PEERS;
use isthmusd_data_path::clock::now_ms;
use isthmusd_data_path::counters;
use isthmusd_data_path::peers::Known;
use isthmusd_data_path::peers::{Outlet, SERVICE_PROBE};
use isthmusd_data_path::serve::DataPath;
use parking_lot::Mutex;
use paths::{Findings, Paths};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::AbortHandle;
use tokio::time::MissedTickBehavior;
use window::Window;

/// How often a link is probed; for so long, too, an answer is waited for.
const PERIOD: Duration = Duration::from_secs(1);
/// How often the paths of a healthy link are probed.
const PATHS_PERIOD: Duration = Duration::from_secs(10);

/// A node with many peers probes about so many healthy links each second.
const PROBES_PER_PERIOD: usize = 2;

/// What is done about links that are too slow.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Actions {
    /// What.
    pub action: LinkAction,
    /// For how long a link has to be good again before replicas behind it come back.
    pub hold_down: Duration,
}

/// What is known of a link.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LinkFigures {
    /// What it is like.
    pub state: LinkState,
    /// Why it is not good.
    pub reason: String,
    /// Since when, in ms since 1970.
    pub since_ms: u64,
    /// The round trips of the last 60 s.
    pub median: Option<Duration>,
    /// Their 99th percentile.
    pub percentile_99: Option<Duration>,
    /// Probes in that time.
    pub probes: usize,
    /// Of these, not answered.
    pub lost: usize,
    /// Probes since the node was started.
    pub probes_total: u64,
    /// Of these, not answered.
    pub lost_total: u64,
    /// When the last one was answered or given up, in ms since 1970.
    pub observed_at_ms: u64,
    /// Why replicas behind it stay out of the in-sync sets, if they do.
    pub kept_out: Option<KeptOut>,
    /// Its past.
    pub history: History,
    /// What the probes with full-size packets have found.
    pub fault: Option<PathFault>,
}

impl LinkFigures {
    /// Whether the peer answers.
    pub fn is_up(&self) -> bool {
        matches!(self.state, LinkState::Good | LinkState::LatencyExceeded)
    }

    /// For how long it has to stay good before replicas behind it come back; 0 while none stay out, none while it is not good.
    pub fn hold_down_seconds_left(&self) -> Option<u64> {
        let Some(kept_out) = &self.kept_out else {
            return Some(0);
        };
        kept_out.seconds_left(now_ms())
    }

    /// Whether it is too slow.
    pub fn is_exceeded(&self) -> bool {
        self.state == LinkState::LatencyExceeded
    }
}

/// All links of this node. Clones are the same.
#[derive(Clone)]
pub struct Links {
    /// This node's name.
    name: Arc<str>,
    kvdb: Kvdb,
    outlet: Outlet,
    probed: Arc<Mutex<BTreeMap<NodeId, Link>>>,
    limits: Limits,
    actions: Arc<Actions>,
    data_path: Arc<dyn DataPath>,
}

/// One of them.
struct Link {
    figures: LinkFigures,
    /// Whether volumes may have replicas behind it, in another data domain.
    across: bool,
    /// Who probes it.
    probing: AbortHandle,
}

/// A link that is being probed: what one task alone looks at.
struct Probed {
    name: String,
    peer: NodeId,
    window: Window,
    fence: Fence,
}

fn microseconds(took: Duration) -> u64 {
    u64::try_from(took.as_micros()).unwrap_or(u64::MAX)
}

impl Links {
    /// No links yet. The data path is told whose are too slow.
    pub fn new(
        name: &str,
        kvdb: &Kvdb,
        outlet: &Outlet,
        limits: Limits,
        actions: Actions,
        data_path: Arc<dyn DataPath>,
    ) -> Links {
        Links {
            name: name.into(),
            kvdb: kvdb.clone(),
            outlet: outlet.clone(),
            probed: Arc::default(),
            limits,
            actions: Arc::new(actions),
            data_path,
        }
    }

    /// Probes the links to these nodes from now on, and to no others. Needs a running tokio runtime.
    pub fn probe_these(&self, nodes: &Known) {
        let mut probed = self.probed.lock();
        let mut was_slow = false;
        probed.retain(|peer, link| {
            let stays = nodes.contains_key(peer);
            if !stays {
                link.probing.abort();
                was_slow |= link.figures.kept_out.is_some();
            }
            stays
        });
        if was_slow {
            self.tell_slow(&probed);
        }
        for (peer, neighbour) in nodes {
            let link = probed.entry(*peer).or_insert_with(|| {
                let begun = Probed {
                    name: neighbour.name.clone(),
                    peer: *peer,
                    window: Window::new(self.limits),
                    fence: Fence::default(),
                };
                Link {
                    figures: LinkFigures::default(),
                    across: neighbour.across,
                    probing: tokio::spawn(self.clone().probe(begun)).abort_handle(),
                }
            });
            link.across = neighbour.across;
        }
    }

    /// To be called under the lock: the data path hears what came last, last.
    fn tell_slow(&self, probed: &BTreeMap<NodeId, Link>) {
        let slow = probed
            .iter()
            .filter(|(_, link)| link.figures.kept_out.is_some());
        self.data_path
            .slow_peers(slow.map(|(peer, _)| *peer).collect());
    }

    /// What is done about links that are too slow.
    pub fn action(&self) -> LinkAction {
        self.actions.action
    }

    /// What is known of each.
    pub fn list(&self) -> Vec<(NodeId, LinkFigures)> {
        let links = self.probed.lock();
        links
            .iter()
            .map(|(peer, link)| (*peer, link.figures.clone()))
            .collect()
    }

    /// The same of those behind which volumes may have replicas.
    fn across(&self) -> Vec<(NodeId, LinkFigures)> {
        let links = self.probed.lock();
        let across = links.iter().filter(|(_, link)| link.across);
        across
            .map(|(peer, link)| (*peer, link.figures.clone()))
            .collect()
    }

    /// The same, as a node says it.
    pub fn runtime(&self, outlet: &Outlet) -> Vec<LinkRuntime> {
        let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let spacing = self.spacing();
        let links = self.list().into_iter().map(|(peer, figures)| LinkRuntime {
            peer: peer.0,
            state: figures.state,
            reason: figures.reason,
            since_ms: figures.since_ms,
            p50_us: figures.median.map(microseconds),
            p99_us: figures.percentile_99.map(microseconds),
            probes: count(figures.probes),
            lost: count(figures.lost),
            transport_us: outlet
                .transport()
                .and_then(|transport| transport.round_trip(peer))
                .map(microseconds),
            observed_at_ms: figures.observed_at_ms,
            max_rtt_us: microseconds(self.limits.round_trip_max),
            action: self.actions.action,
            kept_out: figures.kept_out,
            history: figures.history.last_points(spacing),
            changes: figures.history.changes(),
            fault: figures.fault,
        });
        links.collect()
    }

    async fn probe(self, probed: Probed) {
        let (name, peer) = (probed.name.clone(), probed.peer);
        tokio::join!(
            self.probe_round_trips(probed),
            self.probe_paths(peer, &name)
        );
    }

    async fn probe_paths(&self, peer: NodeId, name: &str) {
        let mut findings = Findings::default();
        loop {
            // Links are known before the transport has started.
            let Some(paths) = self.paths(peer) else {
                tokio::time::sleep(PERIOD).await;
                continue;
            };
            // A probe is a handshake, and must not crowd out those of many sessions that are just starting.
            if self.spacing() > 1 && paths.transport.connected(peer).is_none() {
                tokio::time::sleep(PERIOD * (self.spacing() + peer.0 % self.spacing())).await;
            }
            let fault = findings.probe(&paths, &self.name, name).await;
            self.note_fault(peer, fault);

            findings.pause(&paths, PATHS_PERIOD * self.spacing()).await;
        }
    }

    fn paths(&self, peer: NodeId) -> Option<Paths> {
        let round_trip = self.probed.lock().get(&peer)?.figures.percentile_99;
        Some(Paths {
            transport: Arc::clone(self.outlet.transport()?),
            peer,
            may_ask: self.kvdb.catalog().level >= Level::THIRD,
            round_trip: round_trip.unwrap_or_default(),
        })
    }

    fn note_fault(&self, peer: NodeId, fault: Option<PathFault>) {
        let mut links = self.probed.lock();
        let Some(link) = links.get_mut(&peer).filter(|it| it.figures.fault != fault) else {
            return;
        };
        match &fault {
            Some(fault) => tracing::warn!(%peer, next = fault.next, "{}", fault.reason),
            None => tracing::info!(%peer, "the network fault on the link to a peer has ended"),
        }
        link.figures.fault = fault;
    }

    async fn probe_round_trips(&self, mut probed: Probed) {
        let peer = probed.peer;
        let begun = Instant::now();
        let mut period = tokio::time::interval(PERIOD);
        period.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            period.tick().await;
            let sent = Instant::now();
            let answer = self
                .outlet
                .call(peer, SERVICE_PROBE, Bytes::new(), PERIOD)
                .await;
            let took = answer.ok().map(|_| sent.elapsed());
            self.note(&mut probed, sent.duration_since(begun), took);
            if probed.window.is_calm() && !probed.fence.keeps_out() && self.rest(peer).await {
                probed.window.interrupt();
                period.reset_immediately();
            }
        }
    }

    /// The periods between two probes of a healthy link.
    fn spacing(&self) -> u32 {
        match self.probed.lock().len() {
            ..=FEW_PEERS => 1,
            peers => u32::try_from(peers / PROBES_PER_PERIOD).unwrap_or(u32::MAX),
        }
    }

    /// With many peers, waits for this link's next turn or the end of its session. Returns whether there are that many.
    async fn rest(&self, peer: NodeId) -> bool {
        let spacing = self.spacing();
        let Some(transport) = self.outlet.transport().filter(|_| spacing > 1) else {
            return false;
        };
        let session = transport.connected(peer);
        for _ in 0..spacing {
            tokio::time::sleep(to_beat(PERIOD)).await;
            if transport.connected(peer) != session {
                break;
            }
        }
        true
    }

    fn note(&self, probed: &mut Probed, at: Duration, took: Option<Duration>) {
        let Probed {
            name,
            peer,
            window,
            fence,
        } = probed;
        let (before, _) = window.state();
        let changed = window.note(at, took);
        let (state, reason) = window.state();
        if changed {
            match state {
                LinkState::Good => tracing::info!(%peer, "the link to a peer is good"),
                LinkState::Down | LinkState::LatencyExceeded | LinkState::Unknown => {
                    tracing::warn!(%peer, ?state, reason, "the link to a peer is unhealthy");
                }
            }
        }
        match SeenKind::of_link(before, state) {
            Some(kind @ SeenKind::NodeDown) => {
                counters::note_event(series::NODE_DOWN);
                tracing::warn!(%peer, "{}", kind.words(name));
            }
            Some(kind) => {
                counters::note_event(series::NODE_BACK);
                tracing::info!(%peer, "{}", kind.words(name));
            }
            None => {}
        }
        let (probes, lost) = window.counts();
        let now_ms = now_ms();
        let mut links = self.probed.lock();
        // It may just have been given up.
        let Some(link) = links.get_mut(peer) else {
            return;
        };
        if self.actions.action == LinkAction::Degrade && link.across {
            *fence = fence.after(at, state, self.actions.hold_down);
        }
        let figures = &mut link.figures;
        figures.state = state;
        figures.reason = reason.to_owned();
        figures.median = window.percentile(50);
        figures.percentile_99 = window.percentile(99);
        (figures.probes, figures.lost) = (probes, lost);
        figures.probes_total += 1;
        figures.lost_total += u64::from(took.is_none());
        figures.observed_at_ms = now_ms;
        if changed {
            figures.since_ms = now_ms;
            figures.history.changed(LinkChange {
                at_ms: now_ms,
                state,
                reason: reason.to_owned(),
            });
        }
        figures.history.look(at, window);
        if self.keep_out(figures, *fence, now_ms) {
            tracing::warn!(%peer, kept_out = fence.keeps_out(), "replicas behind a link that is, or was, too slow");
            self.tell_slow(&links);
        }
    }

    /// Notes what the fence says. Returns whether replicas begin or end to stay out.
    fn keep_out(&self, figures: &mut LinkFigures, fence: Fence, now_ms: u64) -> bool {
        let before = figures.kept_out.is_some();
        let hold_down_seconds = self.actions.hold_down.as_secs();
        if !fence.keeps_out() {
            if before {
                figures.history.changed(LinkChange {
                    at_ms: now_ms,
                    state: figures.state,
                    reason: format!(
                        "good for {hold_down_seconds} s: replicas behind it may rejoin"
                    ),
                });
            }
            figures.kept_out = None;
            return before;
        }
        let kept_out = figures.kept_out.get_or_insert_with(|| KeptOut {
            since_ms: now_ms,
            reason: figures.reason.clone(),
            good_since_ms: None,
            hold_down_seconds,
        });
        kept_out.good_since_ms = match fence {
            Fence::Open | Fence::Shut => None,
            Fence::HeldDown { since, seen } if since == seen => Some(now_ms),
            Fence::HeldDown { .. } => kept_out.good_since_ms.or(Some(now_ms)),
        };
        !before
    }
}
