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
const OWN_PERIOD: Duration = Duration::from_secs(2);
const SHARED_PERIOD: Duration = Duration::from_secs(5);
/// Each request for a permit asks all nodes, so a drained machine asks less often.
const DRAINED_PERIOD: Duration = Duration::from_secs(20);
/// A node whose port has been closed for this long is not running, so there is nothing to protect.
const DOWN_AFTER: Duration = Duration::from_secs(15);

struct Agent<'a> {
    placement: &'a Placement,
    release: Release,
    storage: Storage,
}

/// What only saves work or measures time.
#[derive(Default)]
struct Memory {
    closed_since: Option<Instant>,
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
        let is_guarded = match is_cordoned && (is_down || memory.drained_at.is_some()) {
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
        if is_refused || pod.metadata.deletion_timestamp.is_some() {
            return Ok(());
        }

        let is_drain_due = is_cordoned
            && memory
                .drained_at
                .is_none_or(|it| it.elapsed() >= DRAINED_PERIOD);
        if is_drain_due {
            memory.drained_at = self.may_stop(pod, false, memory).await?.then(Instant::now);
        }
        if is_outdated {
            if let Some(why) = self.why_not_updated(&pods, newest.as_ref()).await? {
                memory
                    .warning
                    .show(release, pod, "UpdateBlocked", &why)
                    .await;
            } else if memory.drained_at.is_some_and(|_| is_drain_due)
                || self.may_stop(pod, true, memory).await?
            {
                tracing::info!(pod = pod.name_any(), "replacing the outdated pod");
                release.delete(pod).await?;
            }
        } else if !is_cordoned
            && !memory.has_no_permit
            && is_guarded
            && newest.is_some()
            && release::is_ready(pod)
        {
            let reason = "its pod is up to date, and its machine is not cordoned".to_owned();
            self.storage
                .call(endpoints::end_stop_permit(
                    &self.own_name().await?,
                    &ReasonQuery { reason },
                ))
                .await?;
            memory.has_no_permit = true;
            memory.warning.clear();
        }
        Ok(())
    }

    /// Asks for a permit, and reports a refusal on the node's pod.
    async fn may_stop(
        &self,
        pod: &Pod,
        is_restart: bool,
        memory: &mut Memory,
    ) -> Result<bool, Error> {
        let (reason, event, force) = match is_restart {
            true => (
                "its pod is updated",
                "UpdateBlocked",
                "To update it anyway, delete this pod",
            ),
            false => (
                "its machine is cordoned",
                "DrainBlocked",
                "To drain anyway, add --disable-eviction",
            ),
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
            Ok(permit) if permit.obstacles.is_empty() => return Ok(permit.may_stop),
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
        Ok(false)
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
            .find(|it| it.name == name && it.domain == placement.site)
        else {
            return Err(Error::Refused(format!(
                "node {name} is not at {}",
                placement.site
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
