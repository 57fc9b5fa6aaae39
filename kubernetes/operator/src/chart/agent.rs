//! `isthmus-operator agent`: lets rollouts and drains stop this machine's node when the storage cluster permits it.
//!
//! ```text
//! guarded ──its pod is outdated──▶ permit to restart ──▶ the pod is deleted ──the next one is ready──▶ the permit ends
//!    └──────its machine is cordoned──▶ permit to stop ──▶ the guard is lifted ──uncordoned, and guarded──▶ the permit ends
//! ```
//!
//! It is a DaemonSet of its own, so it outlasts both a drain and a node's pod that can't start. It keeps no state.

use super::release::{self, AGENTS, DATA_LABEL, NODES, Placement, Release, Warning};
use super::tokens::Issuer;
use super::{devices, founding, guard, members, revisions};
use crate::storage::Storage;
use crate::workers::Complaint;
use isthmus_api::{NodeRole, ReasonQuery, RequestStopPermit, endpoints};
use isthmus_resources::Error;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::ResourceExt;
use serde_json::json;
use std::io::ErrorKind;
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tokio::time::sleep;

const API: &str = "127.0.0.1:9440";
const FORCE_DRAIN: &str = "To drain anyway, add --disable-eviction";
const OWN_PERIOD: Duration = Duration::from_secs(2);
const SHARED_PERIOD: Duration = Duration::from_secs(5);
/// Each request for a permit asks all nodes, so a drained machine asks less often.
const DRAINED_PERIOD: Duration = Duration::from_secs(20);
/// A node whose port has been closed for this long is not running, so replacing its pod stops nothing.
const DOWN_AFTER: Duration = Duration::from_secs(15);
/// A node that runs for this long without being ready gets an event.
const READY_WITHIN: Duration = Duration::from_secs(30);

struct Agent<'a> {
    placement: &'a Placement,
    release: Release,
    storage: Storage,
}

/// The storage cluster's answer to a request for a permit.
#[derive(PartialEq, Eq)]
enum Stop {
    Allowed,
    /// Its primaries are still moving away.
    Soon,
    Refused,
}

/// State that only saves work or measures time.
#[derive(Default)]
struct Memory {
    closed_since: Option<Instant>,
    unready_since: Option<Instant>,
    /// When the guard was last lifted under a permit.
    drained_at: Option<Instant>,
    has_no_permit: bool,
    warning: Warning,
}

/// Runs until SIGTERM.
pub fn run(placement: &Placement) -> anyhow::Result<()> {
    release::until_terminated(async {
        let agent = Agent {
            placement,
            release: Release::open(&placement.namespace).await?,
            storage: Storage::new(&[format!("http://{API}")]).map_err(anyhow::Error::msg)?,
        };
        tokio::join!(agent.keep_own(), agent.keep_shared());
        Ok(())
    })
    .map(drop)
}

impl Agent<'_> {
    async fn keep_own(&self) {
        let (mut memory, mut complaint) = (Memory::default(), Complaint::default());
        while !self.placement.is_diskless() {
            complaint.note("this machine's node", self.own_turn(&mut memory).await);
            sleep(OWN_PERIOD).await;
        }
    }

    async fn keep_shared(&self) {
        let mut complaint = Complaint::default();
        loop {
            complaint.note("tokens, workers and device pods", self.shared_turn().await);
            sleep(SHARED_PERIOD).await;
        }
    }

    async fn own_turn(&self, memory: &mut Memory) -> Result<(), Error> {
        let (release, name) = (&self.release, &self.placement.machine);
        let (machine, agent, pods) = (
            self.machine().await?,
            self.own_pod().await?,
            release.pods(NODES).await?,
        );
        let is_refused = TcpStream::connect(API)
            .await
            .is_err_and(|it| it.kind() == ErrorKind::ConnectionRefused);
        memory.closed_since = is_refused.then(|| memory.closed_since.unwrap_or_else(Instant::now));
        let is_down = memory
            .closed_since
            .is_some_and(|it| it.elapsed() >= DOWN_AFTER);
        let is_cordoned = release::is_cordoned(&machine);
        memory.drained_at.take_if(|_| !is_cordoned);
        let has_no_node = is_down && !founding::is_installed(&machine);
        let is_guarded = match is_cordoned && (has_no_node || memory.drained_at.is_some()) {
            true => guard::lift(release, name).await.map(|()| false)?,
            false => guard::ensure(release, &agent).await?,
        };

        let Some(pod) = pods.iter().find(|it| release::machine_of(it) == name) else {
            return Ok(());
        };
        let newest = revisions::newest(release, NODES).await?;
        let is_outdated = revisions::is_outdated(pod, newest.as_ref());
        if is_outdated && is_down {
            return release.delete(pod).await;
        }
        if is_down && is_guarded && is_cordoned {
            let why = format!(
                "this node does not run, and may have the only in-sync replica of a volume: see domain-ctl status. {FORCE_DRAIN}"
            );
            memory
                .warning
                .show(release, pod, "DrainBlocked", &why)
                .await;
        }
        if is_refused || pod.metadata.deletion_timestamp.is_some() {
            memory.unready_since = None;
            return Ok(());
        }
        if !is_cordoned && !is_outdated {
            self.explain_unready(pod, memory).await;
        }

        let is_drain_due = is_cordoned
            && memory
                .drained_at
                .is_none_or(|it| it.elapsed() >= DRAINED_PERIOD);
        if is_drain_due {
            let stop = self.ask(pod, false, memory).await?;
            memory.drained_at = (stop == Stop::Allowed).then(Instant::now);
        }
        if is_outdated {
            let stop = match self.why_not_updated(&pods, newest.as_ref()).await? {
                Some(why) => {
                    memory
                        .warning
                        .show(release, pod, "UpdateBlocked", &why)
                        .await;
                    Stop::Refused
                }
                None if is_drain_due && memory.drained_at.is_some() => Stop::Allowed,
                None => self.ask(pod, true, memory).await?,
            };
            match stop {
                Stop::Allowed => {
                    tracing::info!(pod = pod.name_any(), "replacing the outdated pod");
                    return release.delete(pod).await;
                }
                Stop::Soon => return Ok(()),
                // Two nodes that kept their permits from a drain would wait for each other.
                Stop::Refused => {}
            }
        }
        let is_in_service = !is_cordoned && is_guarded && release::is_ready(pod);
        if is_in_service && newest.is_some() && !memory.has_no_permit {
            let reason = "its pod runs, and its machine is not cordoned".to_owned();
            let name = self.own_name().await?;
            self.storage
                .call(endpoints::end_stop_permit(&name, &ReasonQuery { reason }))
                .await?;
            memory.has_no_permit = true;
            if !is_outdated {
                memory.warning.clear();
            }
        }
        Ok(())
    }

    /// The readiness probe's own event gives no reason.
    async fn explain_unready(&self, pod: &Pod, memory: &mut Memory) {
        let since = memory.unready_since.unwrap_or_else(Instant::now);
        memory.unready_since = (!release::is_ready(pod)).then_some(since);
        if memory
            .unready_since
            .is_some_and(|it| it.elapsed() >= READY_WITHIN)
            && let Err(error) = self.storage.call(endpoints::get_readiness()).await
        {
            memory
                .warning
                .show(&self.release, pod, "NodeNotReady", &error.to_string())
                .await;
        }
    }

    /// Asks for a permit, and reports a refusal on the node's pod.
    async fn ask(&self, pod: &Pod, is_restart: bool, memory: &mut Memory) -> Result<Stop, Error> {
        let (reason, event, force) = match is_restart {
            true => (
                "its pod is updated",
                "UpdateBlocked",
                "To update it anyway, delete this pod",
            ),
            false => ("its machine is cordoned", "DrainBlocked", FORCE_DRAIN),
        };
        memory.has_no_permit = false;
        let (name, reason) = (self.own_name().await?, reason.to_owned());
        let why = match self
            .storage
            .call(endpoints::request_stop_permit(
                &name,
                &RequestStopPermit { is_restart, reason },
            ))
            .await
        {
            Ok(permit) if permit.may_stop => return Ok(Stop::Allowed),
            Ok(permit) if permit.obstacles.is_empty() => return Ok(Stop::Soon),
            Ok(permit) => crate::events::some_of(&permit.obstacles),
            Err(error) => error.to_string(),
        };
        memory
            .warning
            .show(
                &self.release,
                pod,
                event,
                &format!("node {name} can't stop yet: {why}. {force}"),
            )
            .await;
        Ok(Stop::Refused)
    }

    /// A rollout ends at the first node that it breaks.
    async fn why_not_updated(
        &self,
        pods: &[Pod],
        newest: Option<&String>,
    ) -> Result<Option<String>, Error> {
        let site = self.storage.first_domain().await?;
        if site != self.placement.site {
            return Ok(Some(format!(
                "this node is at {site}, and can't move to another site: set nodes.site={site} again"
            )));
        }
        for pod in pods
            .iter()
            .filter(|it| !revisions::is_outdated(it, newest) && !release::is_ready(it))
        {
            let machine = self
                .release
                .cluster
                .all::<Node>()
                .get_opt(release::machine_of(pod))
                .await?;
            let mut conditions = machine
                .iter()
                .flat_map(|it| &it.status)
                .flat_map(|it| &it.conditions)
                .flatten();
            if conditions.any(|it| it.type_ == "Ready" && it.status == "True") {
                return Ok(Some(format!(
                    "the update waits until pod {} is ready",
                    pod.name_any()
                )));
            }
        }
        Ok(None)
    }

    async fn shared_turn(&self) -> Result<(), Error> {
        let (release, storage, placement) = (&self.release, &self.storage, self.placement);
        let nodes = storage.confirmed(endpoints::list_nodes()).await?.items;
        let (name, cluster_id) = (self.own_name().await?, release.cluster_id().await?);
        let (machine, agent) = (self.machine().await?, &self.own_pod().await?);
        let Some(own) = nodes
            .iter()
            .find(|it| members::is_node_of(placement, &name, it))
        else {
            let Placement { role, site, .. } = placement;
            return Err(Error::Refused(format!(
                "node {name} is no {role} node at {site}"
            )));
        };
        members::label(storage, own, &cluster_id, &machine).await?;
        let issuer = Issuer {
            release,
            storage,
            placement,
            agent,
        };
        if !placement.is_diskless() {
            self.mark_as_data_machine(&machine).await?;
            issuer.invite_data_machines(&machine).await?;
        }
        // One agent is enough for the rest. Two at once would do no harm.
        let mut peers = nodes
            .iter()
            .filter(|it| it.role == own.role && it.answers && members::is_ours(it, &cluster_id));
        if peers.next().is_some_and(|it| it.id < own.id) {
            return Ok(());
        }
        let machines = release.machines().await?;
        guard::sweep(release, placement, &machines).await?;
        if own.role == NodeRole::Witness {
            return Ok(());
        }
        let renewed = issuer.renew_for_workers().await;
        let updated = devices::update(release, &machines).await;
        renewed
            .and(updated)
            .and(members::reconcile(storage, placement, &cluster_id, &nodes, &machines).await)
    }

    /// With the label, dropping a machine from `nodes.machines` does not stop its node.
    async fn mark_as_data_machine(&self, machine: &Node) -> Result<(), Error> {
        let name = &self.placement.machine;
        if self.placement.machines.contains(name) && !machine.labels().contains_key(DATA_LABEL) {
            self.release
                .mark(name, json!({"labels": {DATA_LABEL: "true"}}))
                .await?;
        }
        if !founding::is_installed(machine) {
            founding::report_installed(&self.release, name, 0).await?;
        }
        Ok(())
    }

    async fn machine(&self) -> Result<Node, Error> {
        Ok(self
            .release
            .cluster
            .all()
            .get(&self.placement.machine)
            .await?)
    }

    async fn own_pod(&self) -> Result<Pod, Error> {
        let mut agents = self.release.pods(AGENTS).await?.into_iter();
        (agents.find(|it| release::machine_of(it) == self.placement.machine))
            .ok_or_else(|| Error::Passing("this agent's pod is gone".to_owned()))
    }

    async fn own_name(&self) -> Result<String, Error> {
        let name = self.storage.call(endpoints::whoami()).await?.node;
        name.ok_or_else(|| Error::Passing("this machine's node has not joined yet".to_owned()))
    }
}
