//! Takes a rotation of the certificate authority from step to step (decision 46). The nodes do each step's work themselves.
//!
//! ```text
//! Trusting ──(all trust both, the key is handed out, the pause is over)──▶ Reissuing ──(all show new certificates)──▶ Retiring ──▶ Done
//!    └──(an operator)──▶ Cancelled
//! ```
//!
//! A step ends only when *every* node says that it has done its part, absent ones too. So any two nodes accept each other at all times.

use crate::controller::{Controller, Detail, Findings, View};
use crate::report::{Reports, RotationReport};
use crate::time::passed_ms;
use isthmus_catalog::{AccessCommand, Catalog, Command, Rotation, RotationStep};
use isthmus_engine::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;

const PERIOD: Duration = Duration::from_millis(500);
const KEY_FIELD: &str = "Key: ";
const PAUSE_FIELD: &str = "Pause-Until-Ms: ";

/// What a rotation is to do. The catalog keeps it as PEM with explanatory lines before it (RFC 7468, 5.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Plan<'a> {
    /// Names the new authority's key; none if the cluster does not get it.
    pub key: Option<&'a str>,
    /// No certificate is reissued before this time, in ms since 1970.
    pub pause_until_ms: u64,
    /// The new authority's certificates, as PEM.
    pub certificates: &'a str,
}

impl<'a> Plan<'a> {
    /// That of this rotation.
    pub fn of(rotation: &'a Rotation) -> Plan<'a> {
        let text = rotation.authority.as_str();
        let (head, certificates) = text.split_at(text.find("-----").unwrap_or(0));
        let field = |name: &str| head.lines().find_map(|line| line.strip_prefix(name));
        let pause_until_ms = field(PAUSE_FIELD).and_then(|it| it.parse().ok());
        Plan {
            key: field(KEY_FIELD),
            pause_until_ms: pause_until_ms.unwrap_or(0),
            certificates,
        }
    }

    /// As the catalog keeps it.
    pub fn text(&self) -> String {
        let key = self.key.map(|key| format!("{KEY_FIELD}{key}\n"));
        let (key, until_ms) = (key.unwrap_or_default(), self.pause_until_ms);
        format!("{key}{PAUSE_FIELD}{until_ms}\n{}", self.certificates)
    }
}

/// Why a step waits for a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// It does not answer.
    Silent,
    /// It does not trust the new authority.
    Trust,
    /// It has the old key, and not the new one.
    Key,
    /// No node has the new key.
    KeyLost,
    /// Its certificate is from the old authority.
    Certificate,
    /// It has not given up the old authority.
    Retirement,
}

/// Ends each step once all nodes have done their part.
#[derive(Debug)]
pub struct Rotator;

impl Controller for Rotator {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        under_way(catalog).map(|_| Detail::Nodes)
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let mut findings = Findings::again_after(PERIOD);
        let Some(rotation) = under_way(view.catalog) else {
            return findings;
        };
        let (to, why) = match rotation.step {
            RotationStep::Trusting => (RotationStep::Reissuing, "all nodes trust both authorities"),
            RotationStep::Reissuing => (RotationStep::Retiring, "all nodes have new certificates"),
            RotationStep::Retiring => (RotationStep::Done, "no node trusts the old authority"),
            RotationStep::Done | RotationStep::Cancelled => return findings,
        };
        let now_ms = passed_ms(view.catalog, view.reports).unwrap_or(view.now_ms);
        if pause_left(rotation, now_ms).is_zero() && waits(view.catalog, view.reports).is_empty() {
            let number = rotation.number;
            let command = Command::Access(AccessCommand::AdvanceRotation { number, to });
            findings.commands.push((command, why.to_owned()));
        }
        findings
    }
}

/// The rotation that has begun and not ended.
pub fn under_way(catalog: &Catalog) -> Option<&Rotation> {
    let rotation = catalog.access.rotation.as_ref();
    rotation.filter(|it| !matches!(it.step, RotationStep::Done | RotationStep::Cancelled))
}

/// How long clients still have to learn the new authority.
pub fn pause_left(rotation: &Rotation, now_ms: u64) -> Duration {
    if rotation.step != RotationStep::Trusting {
        return Duration::ZERO;
    }
    Duration::from_millis(Plan::of(rotation).pause_until_ms.saturating_sub(now_ms))
}

/// The nodes that have not finished the present step.
pub fn waits(catalog: &Catalog, reports: &Reports) -> BTreeMap<NodeId, Wait> {
    let Some(rotation) = under_way(catalog) else {
        return BTreeMap::new();
    };
    let done = |node: &NodeId| {
        let said = reports.get(node)?.rotation;
        Some(
            said.filter(|it| it.number == rotation.number)
                .unwrap_or_default(),
        )
    };
    let all = || catalog.nodes.keys();
    let is_key_lost = Plan::of(rotation).key.is_some()
        && all().all(|node| done(node).is_some_and(|it| it.trusts && !it.has_key));
    // Where an operator does the signing, the rotation can be cancelled until that has worked once.
    let is_untried = Plan::of(rotation).key.is_none()
        && all().all(|node| done(node).is_some_and(|it| it.trusts && !it.is_reissued));
    let wait = |done: Option<RotationReport>| match (done, rotation.step) {
        (None, _) => Some(Wait::Silent),
        (Some(it), _) if !it.trusts => Some(Wait::Trust),
        (Some(_), RotationStep::Trusting) if is_key_lost => Some(Wait::KeyLost),
        (Some(_), RotationStep::Trusting) if is_untried => Some(Wait::Certificate),
        (Some(it), RotationStep::Trusting) => (it.needs_key && !it.has_key).then_some(Wait::Key),
        (Some(it), _) if !it.is_reissued => Some(Wait::Certificate),
        (Some(it), RotationStep::Retiring) if !it.has_retired => Some(Wait::Retirement),
        (Some(_), _) => None,
    };
    let waiting = all().filter_map(|node| Some((*node, wait(done(node))?)));
    waiting.collect()
}
