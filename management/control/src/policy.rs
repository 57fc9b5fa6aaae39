//! The failover policy: which sites kvdb's leader gives up, and takes back, without an operator.
//!
//! ```text
//! nobody has heard any node of a data domain for `after` ──▶ FailOver ──▶ (as every deactivation: `domains`)
//! it was failed over so, and its nodes answer for `after` ──▶ Activate, where `auto_activate` says so
//! ```
//!
//! Nothing here is needed for safety: a failover is a deactivation like any other, refused by kvdb where a volume would lose anything, and its
//! fence is proven the same way. A new leader counts every time anew.

use crate::controller::{Controller, Detail, Findings, View};
use crate::report::ReplicaReport;
use isthmus_catalog::{
    Catalog, Command, DeactivationPlan, DomainCommand, DomainRole, DomainState, Level,
};
use isthmus_engine::{DomainId, NodeId, Time};
use isthmus_mutation::Mutation;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const PERIOD: Duration = Duration::from_millis(200);

/// What the policy says.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    /// Whether a lost data domain is deactivated without an operator.
    pub automatic: bool,
    /// For how long nobody must have heard it; and for how long it must have answered before it is activated again.
    pub after: Duration,
    /// Whether it is activated again by itself.
    pub auto_activate: bool,
}

/// Carries the policy out.
#[derive(Debug, Default)]
pub struct Sites {
    /// This node's configuration, which applies unless the catalog has a policy.
    configured: Policy,
    /// The policy that the timers were started under.
    policy: Policy,
    /// Whether an active site was silent at the last look: only then do replicas matter.
    is_one_silent: bool,
    /// Since when nobody has heard any node of a domain.
    silent: BTreeMap<DomainId, Time>,
    /// Since when enough nodes of a domain answer to hold its replicas.
    back: BTreeMap<DomainId, Time>,
    /// Why the policy does not act, by domain: so that it is said once.
    kept: BTreeMap<DomainId, String>,
}

impl Controller for Sites {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        // One more look after a change to manual resets the timers.
        (self.policy.automatic || self.policy_in(catalog).automatic).then_some(
            match self.is_one_silent {
                true => Detail::Replicas,
                false => Detail::Nodes,
            },
        )
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let policy = self.policy_in(view.catalog);
        if policy != self.policy {
            *self = Sites {
                policy,
                ..Sites::new(self.configured)
            };
        }
        if !policy.automatic {
            return Findings::again_after(PERIOD);
        }
        let has_replicas = std::mem::replace(&mut self.is_one_silent, is_one_silent(view));
        if self.is_one_silent && !has_replicas {
            return Findings::again_after(Duration::ZERO);
        }
        let mut findings = Findings::again_after(PERIOD);
        self.look_for_lost_domains(view, &mut findings);
        if self.policy.auto_activate {
            self.look_for_returned_domains(view, &mut findings);
        }
        findings
    }
}

impl Sites {
    /// One that has seen nothing yet.
    pub fn new(policy: Policy) -> Sites {
        Sites {
            configured: policy,
            policy,
            ..Sites::default()
        }
    }

    fn policy_in(&self, catalog: &Catalog) -> Policy {
        (catalog.upkeep.failover).map_or(self.configured, |it| Policy {
            automatic: it.is_automatic,
            after: Duration::from_millis(it.after_ms),
            auto_activate: it.auto_activate,
        })
    }

    fn look_for_lost_domains(&mut self, view: &View<'_>, findings: &mut Findings) {
        let (catalog, now) = (view.catalog, view.now);
        let data = catalog.domains.iter().filter(|(_, domain)| {
            domain.role == DomainRole::Data && domain.state == DomainState::Active
        });
        let lost: BTreeSet<DomainId> = data
            .filter(|(id, _)| is_lost(view, **id))
            .map(|(id, _)| *id)
            .collect();
        if !Mutation::ForgetSignsOfLife.is_on() {
            self.silent.retain(|id, _| lost.contains(id));
        }
        self.kept.retain(|id, _| lost.contains(id));
        for id in lost {
            let since = *self.silent.entry(id).or_insert(now);
            let silence = now.since(since);
            if silence < self.policy.after {
                continue;
            }
            let answering = view.answering();
            let can_serve = |node, volume| {
                view.replica(node, volume)
                    .is_none_or(ReplicaReport::can_serve)
            };
            match catalog.plan_deactivation(id, &answering, can_serve) {
                Ok(DeactivationPlan {
                    stops_kvdb: Some(refusal),
                    ..
                }) => self.keep(catalog, id, refusal.to_string(), findings),
                Ok(plan) if plan.lost.is_empty() || Mutation::FailOverWithLoss.is_on() => {
                    let command = Command::Domain(DomainCommand::FailOver {
                        domain: id,
                        answering,
                    });
                    let why = format!(
                        "failover policy: no voter has heard it for {} ms",
                        silence.as_millis()
                    );
                    findings.commands.push((command, why));
                }
                Ok(plan) => {
                    let text = format!(
                        "{} volumes would be left without an in-sync replica that is reachable \
                         and can serve",
                        plan.lost.len()
                    );
                    self.keep(catalog, id, text, findings);
                }
                Err(refusal) => self.keep(catalog, id, refusal.to_string(), findings),
            }
        }
    }

    fn keep(&mut self, catalog: &Catalog, id: DomainId, why: String, findings: &mut Findings) {
        if self.kept.get(&id) != Some(&why) {
            let name = catalog.domains.get(&id).map_or("?", |domain| &domain.name);
            findings.notes.push(format!(
                "the failover policy leaves cluster domain {name} as it is: {why}"
            ));
            self.kept.insert(id, why);
        }
    }

    fn look_for_returned_domains(&mut self, view: &View<'_>, findings: &mut Findings) {
        let (catalog, now) = (view.catalog, view.now);
        let returned: BTreeSet<DomainId> = (catalog.domains.keys())
            .filter(|id| {
                // Below level 3, an operator's `deactivate` after a failed activation is not recorded, so nothing is retried.
                let is_due = match catalog.level >= Level::THIRD {
                    true => catalog.awaits_activation_by_policy(**id),
                    false => catalog.is_failed_over_by_policy(**id),
                };
                is_due && can_hold_its_replicas(view, **id)
            })
            .copied()
            .collect();
        self.back.retain(|id, _| returned.contains(id));
        for id in returned {
            let since = *self.back.entry(id).or_insert(now);
            if now.since(since) >= self.policy.after {
                let why = "failover policy: auto_activate".to_owned();
                findings.commands.push((
                    Command::Domain(DomainCommand::Activate {
                        domain: id,
                        name: None,
                    }),
                    why,
                ));
            }
        }
    }
}

/// Whether no node of some active site answers.
fn is_one_silent(view: &View<'_>) -> bool {
    view.catalog.domains.iter().any(|(id, domain)| {
        (domain.role, domain.state) == (DomainRole::Data, DomainState::Active)
            && !nodes_of(view.catalog, *id).any(|node| view.reports.contains_key(&node))
    })
}

/// Whether it is known that nobody hears any node of the domain: all voters outside it answer, and none of them, nor any other node that
/// answers, has a session with one.
fn is_lost(view: &View<'_>, domain: DomainId) -> bool {
    let nodes: BTreeSet<NodeId> = nodes_of(view.catalog, domain).collect();
    let mut voters = view.voters.iter();
    let voters_answer =
        voters.all(|voter| nodes.contains(voter) || view.reports.contains_key(voter));
    // Who does not say what it hears, may hear it.
    let is_heard = |node: &NodeId| {
        let mut heard = view.reports.values().map(|report| &report.sessions);
        view.reports.contains_key(node)
            || heard.any(|heard| heard.as_ref().is_none_or(|heard| heard.contains(node)))
    };
    voters_answer && !nodes.is_empty() && !nodes.iter().any(is_heard)
}

/// Whether some of its nodes answer, and with them one that holds a replica of each volume that has any there: then the domain can be whole, and
/// one dead node of several keeps nobody out.
fn can_hold_its_replicas(view: &View<'_>, domain: DomainId) -> bool {
    let nodes: BTreeSet<NodeId> = nodes_of(view.catalog, domain).collect();
    let answering: BTreeSet<NodeId> = nodes.intersection(&view.answering()).copied().collect();
    let is_held = |replicas: &BTreeSet<NodeId>| {
        replicas.is_disjoint(&nodes) || !replicas.is_disjoint(&answering)
    };
    let mut volumes = view.catalog.volumes.live();
    !answering.is_empty() && volumes.all(|(_, volume)| is_held(&volume.replicas))
}

/// Those whose loss is the domain's: a diskless node alone serves nothing. (What it hears of the others counts.)
fn nodes_of(catalog: &Catalog, domain: DomainId) -> impl Iterator<Item = NodeId> {
    catalog.nodes_with_store(domain).map(|(id, _)| id)
}
