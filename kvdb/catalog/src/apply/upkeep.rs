//! The cluster's settings, lost nodes, and nodes in maintenance (decision 79).

use super::Outcome;
use crate::answer::{Answer, Refusal};
use crate::command::{Cause, UpkeepCommand};
use crate::record::{Catalog, FailoverPolicy, Purpose};
use isthmus_engine::{NodeId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};

impl Catalog {
    /// Whether an operator has announced that the node may go down.
    #[must_use]
    pub fn is_in_maintenance(&self, node: NodeId) -> bool {
        self.upkeep.maintenance.contains_key(&node)
    }

    /// Whether a rebuild may begin if the node is gone.
    #[must_use]
    pub fn may_rebuild(&self, node: NodeId) -> bool {
        let mut volumes = self.volumes.iter();
        self.upkeep.rebuild_after_seconds.is_some()
            && self.in_active_domain(node)
            && !self.is_in_maintenance(node)
            && !self.upkeep.spared.contains(&node)
            && (self.jobs.moving_off(node)).is_none_or(|(_, it)| it.purpose.is_partial())
            && self.volumes.replicas_on(node) > 0
            && volumes.any(|(id, it)| it.replicas.contains(&node) && self.is_worth_moving(*id))
    }

    pub(super) fn on_upkeep(
        &mut self,
        command: &UpkeepCommand,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        Ok(match command {
            UpkeepCommand::Configure {
                rebuild_after_seconds,
                overcommit_percent_max,
                disk_bytes,
            }
            | UpkeepCommand::ConfigureWithFailover {
                rebuild_after_seconds,
                overcommit_percent_max,
                disk_bytes,
                ..
            } => {
                let mut news = self.configure(*rebuild_after_seconds, *overcommit_percent_max);
                if let UpkeepCommand::ConfigureWithFailover { failover, .. } = command {
                    news.extend(self.set_failover_policy(*failover));
                }
                if !news.is_empty() {
                    self.note_disks(disk_bytes);
                }
                audited(&news)
            }
            UpkeepCommand::Rebuild(node) if self.may_rebuild(*node) => {
                let outcome = self.begin_moves(*node, Purpose::Rebuild, cause)?;
                self.upkeep.lost.insert(*node);
                outcome
            }
            UpkeepCommand::Returned(node) if self.upkeep.lost.contains(node) => {
                self.node_mut(*node)?.is_evacuated = false;
                let mut news = vec![format!("node {} is back", self.node_name(*node))];
                news.extend(self.stop_rebuild(*node, cause));
                self.upkeep.lost.remove(node);
                self.upkeep.spared.remove(node);
                audited(&news)
            }
            UpkeepCommand::Rebuild(_) | UpkeepCommand::Returned(_) => Outcome::done(false),
            UpkeepCommand::Rebalance(plan) => self.begin_rebalance(plan, cause)?,
            UpkeepCommand::BeginMaintenance {
                nodes,
                until_ms,
                primaries,
            } => self.begin_maintenance(nodes, *until_ms, primaries, cause)?,
            UpkeepCommand::PermitStop {
                node,
                beside,
                until_ms,
                primaries,
            } => self.permit_stop(*node, beside, *until_ms, primaries, cause)?,
            UpkeepCommand::ExtendStopPermit(node, until_ms) => {
                self.extend_stop_permit(*node, *until_ms)
            }
            UpkeepCommand::EndMaintenance(nodes) => {
                self.end_maintenance(|node, _| nodes.contains(&node))
            }
            UpkeepCommand::ExpireMaintenance(by_ms) => {
                self.end_maintenance(|_, until_ms| until_ms <= *by_ms)
            }
            UpkeepCommand::Evict { node, volumes } => {
                self.evict_primaries(*node, volumes, cause.at_ms)
            }
            UpkeepCommand::Repair { node, volumes } => self.repair(*node, volumes, cause)?,
            UpkeepCommand::AcknowledgeLosses(losses) => self.acknowledge_losses(losses),
            UpkeepCommand::NoteDisks(disk_bytes) => Outcome::done(self.note_disks(disk_bytes)),
            UpkeepCommand::NoteUsage { at_ms, sites } => self.note_usage(*at_ms, sites),
        })
    }

    /// Returns the changes, in words.
    fn configure(&mut self, seconds: Option<u32>, percent: Option<u32>) -> Vec<String> {
        let mut news = Vec::new();
        let time = self.time_in_words(seconds.unwrap_or(0).into());
        for (setting, wanted, name, words) in [
            (
                &mut self.upkeep.rebuild_after_seconds,
                seconds,
                "rebuild_after",
                time,
            ),
            (
                &mut self.upkeep.overcommit_percent_max,
                percent,
                "overcommit_limit",
                format!("{} %", percent.unwrap_or(0)),
            ),
        ] {
            if let Some(value) = wanted.filter(|it| *it != setting.unwrap_or(0)) {
                *setting = (value > 0).then_some(value);
                news.push(match value {
                    0 => format!("turned {name} off"),
                    _ => format!("set {name} to {words}"),
                });
            }
        }
        news
    }

    /// Returns the change, in words.
    fn set_failover_policy(&mut self, policy: Option<FailoverPolicy>) -> Option<String> {
        if std::mem::replace(&mut self.upkeep.failover, policy) == policy {
            return None;
        }
        Some(match policy {
            None => "left the failover policy to the nodes' configuration".to_owned(),
            Some(it) if !it.is_automatic => "set the failover policy to manual".to_owned(),
            Some(it) => format!(
                "set the failover policy to automatic after {}, with {} activation",
                self.time_in_words(it.after_ms / 1000),
                if it.auto_activate {
                    "automatic"
                } else {
                    "manual"
                }
            ),
        })
    }

    pub(super) fn begin_maintenance(
        &mut self,
        nodes: &BTreeSet<NodeId>,
        until_ms: u64,
        primaries: &BTreeMap<VolumeId, NodeId>,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        if let Some(node) = nodes.iter().find(|it| !self.nodes.contains_key(it)) {
            return Err(Refusal::UnknownNode(*node));
        }
        let time = self.time_in_words(until_ms.saturating_sub(cause.at_ms) / 1000);
        let mut news = Vec::new();
        for node in nodes {
            self.upkeep.maintenance.insert(*node, until_ms);
            self.stop_permits.remove(node);
            news.push(format!(
                "node {} is in maintenance for {time}",
                self.node_name(*node)
            ));
            news.extend(self.stop_rebuild(*node, cause));
        }
        for (volume, to) in primaries {
            let primary = self.live_volume(*volume).ok().and_then(|it| it.primary);
            // A primary that can no longer move stays, and is reported as an obstacle.
            if primary.is_some_and(|it| nodes.contains(&it.node))
                && let Ok(Outcome::Audited(_, what)) = self.relocate(*volume, *to, cause.at_ms)
            {
                news.push(what);
            }
        }
        Ok(audited(&news))
    }

    pub(super) fn end_maintenance(&mut self, ends: impl Fn(NodeId, u64) -> bool) -> Outcome {
        let ended = self
            .upkeep
            .maintenance
            .iter()
            .filter(|(node, until_ms)| ends(**node, **until_ms));
        let news =
            Vec::from_iter(ended.map(|(node, _)| {
                format!("ended the maintenance of node {}", self.node_name(*node))
            }));
        self.upkeep
            .maintenance
            .retain(|node, until_ms| !ends(*node, *until_ms));
        (self.stop_permits).retain(|node, _| self.upkeep.maintenance.contains_key(node));
        audited(&news)
    }
}

fn audited(news: &[String]) -> Outcome {
    match news {
        [] => Outcome::done(false),
        _ => Outcome::Audited(Answer::Done, news.join("; ")),
    }
}
