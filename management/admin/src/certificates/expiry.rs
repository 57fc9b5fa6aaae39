//! The cluster's certificates and the rotation of their authority, from what the nodes say: pure.

use crate::certificates::key_id::key_id;
use crate::certificates::warnings;
use isthmus_advice::causes;
use isthmus_advice::facts::Facts;
use isthmus_advice::observation::reports;
use isthmus_advice::problems::{answering, distrust, said};
use isthmus_api::expiry::{
    CertificateList, CertificateStatus, Rotation, RotationStep, RotationWait,
};
use isthmus_catalog::{self as stored, CredentialKind};
use isthmus_control::rotation::{Plan, Wait, pause_left, waits};
use isthmus_engine::NodeId;
use isthmus_transport::Certificate;
use std::collections::BTreeSet;

/// All certificates.
pub fn list(facts: &Facts) -> CertificateList {
    let mut items = Vec::from_iter(facts.catalog.nodes.keys().map(|id| of_node(facts, *id)));
    let mut authorities = Vec::from_iter(answering(facts).flat_map(|(_, it)| &it.authorities));
    authorities.sort_by_key(|(_, it)| (it.expires_ms, &it.id, !it.expiring));
    authorities.dedup_by_key(|(_, it)| it.id.clone());
    items.extend(authorities.into_iter().map(|(key, it)| CertificateStatus {
        signers: signers(facts, key),
        ..it.clone()
    }));
    items.extend(warnings::clients(
        &facts.catalog.access,
        facts.agreed_ms() / 1000,
    ));
    CertificateList {
        items,
        rotation: facts
            .catalog
            .access
            .rotation
            .as_ref()
            .map(|it| rotation(facts, it)),
        observed: facts.observed(),
    }
}

/// The nodes that had this key when they answered last.
fn signers(facts: &Facts, key: &str) -> Vec<String> {
    let holders = facts.observations.iter().filter(|(_, seen)| {
        let said = seen
            .runtime
            .as_ref()
            .and_then(|it| it.certificates.as_ref());
        said.is_some_and(|it| it.held_keys.iter().any(|held| held == key))
    });
    holders.map(|(id, _)| facts.node_name(*id)).collect()
}

fn of_node(facts: &Facts, node: NodeId) -> CertificateStatus {
    let (name, seen) = (facts.node_name(node), facts.observations.get(&node));
    let last = seen.and_then(|it| it.runtime.as_ref()?.certificates.as_ref());
    let mut status = last.map(|it| it.own.clone()).unwrap_or_default();
    if let Some(key) = last.and_then(|it| it.issuer_keys.first()) {
        status.signers = signers(facts, key);
    }
    status.renews_ms = status.renews_ms.filter(|_| !status.signers.is_empty());
    if !facts.answers(node) {
        (status.reason, status.next) = silence(facts, node);
    } else if last.is_none() {
        status.reason = "its version neither reports nor renews its certificate".to_owned();
        status.next = format!("upgrade {name}");
    } else if let Some(problem) = distrust(facts, node) {
        (status.reason, status.next) = (problem.reason, problem.next);
    }
    CertificateStatus { name, ..status }
}

fn silence(facts: &Facts, node: NodeId) -> (String, String) {
    let name = facts.node_name(node);
    match facts
        .observations
        .get(&node)
        .and_then(|it| it.obstacle.clone())
        .or_else(|| causes::of_silence(facts, node))
    {
        Some(problem) => (problem.reason, problem.next),
        None => (
            "it does not answer".to_owned(),
            format!("start {name}, or if it is lost for good: domain-ctl remove node {name}"),
        ),
    }
}

/// How a rotation stands.
pub fn rotation(facts: &Facts, record: &stored::Rotation) -> Rotation {
    let (plan, catalog) = (Plan::of(record), &facts.catalog);
    let waits = waits(catalog, &reports(catalog, &facts.observations));
    let certificates = Certificate::all_in(plan.certificates.as_bytes()).unwrap_or_default();
    let signer = certificates
        .iter()
        .find(|it| Some(&*key_id(it)) == plan.key);
    Rotation {
        number: record.number,
        step: match record.step {
            stored::RotationStep::Trusting => RotationStep::Trusting,
            stored::RotationStep::Reissuing => RotationStep::Reissuing,
            stored::RotationStep::Retiring => RotationStep::Retiring,
            stored::RotationStep::Done => RotationStep::Done,
            stored::RotationStep::Cancelled => RotationStep::Cancelled,
        },
        since_ms: record.since_ms,
        authority: signer
            .or(certificates.first())
            .map(warnings::name_of)
            .unwrap_or_default(),
        signers: plan.key.map(|key| signers(facts, key)).unwrap_or_default(),
        pause_seconds_left: pause_left(record, facts.agreed_ms())
            .as_millis()
            .div_ceil(1000) as u64,
        nodes: catalog.nodes.len() as u32,
        waits_for: waits
            .into_iter()
            .map(|(node, why)| wait(facts, plan, node, why))
            .collect(),
        clients: nbd_clients(facts),
    }
}

/// Why a rotation waits for a node, in words.
pub fn wait(facts: &Facts, plan: Plan<'_>, node: NodeId, why: Wait) -> RotationWait {
    let (name, said) = (facts.node_name(node), said(facts, node));
    let plain = |reason: &str| (reason.to_owned(), String::new());
    let (mut reason, mut next) = match why {
        Wait::Silent => silence(facts, node),
        Wait::Trust => plain("it does not trust the new authority yet"),
        Wait::Key => plain("it does not have the new key yet"),
        Wait::KeyLost => (
            "no node has the new key".to_owned(),
            "run domain-ctl rotate authority --cancel, and begin again".to_owned(),
        ),
        Wait::Certificate if plan.key.is_none() => (
            "its certificate is from the old authority".to_owned(),
            format!(
                "have the new authority sign one for {name}, and replace its file once clients trust that authority"
            ),
        ),
        Wait::Certificate => plain("it does not have its new certificate yet"),
        Wait::Retirement => plain("it still trusts the old authority"),
    };
    match said.map(|it| (&it.rotation, &it.own)) {
        Some((Some(done), _)) if !done.reason.is_empty() => reason += &format!(": {}", done.reason),
        Some((None, own)) if !own.reason.is_empty() && !own.expiring => {
            (reason, next) = (own.reason.clone(), own.next.clone());
        }
        Some(_) | None => {}
    }
    RotationWait {
        node: name,
        reason,
        next,
    }
}

/// Who may open volumes over TLS. They verify the nodes with a file of their own, which no node can update.
pub fn nbd_clients(facts: &Facts) -> Vec<String> {
    let now_ms = facts.agreed_ms();
    let valid = facts.catalog.access.credentials.values().filter(|it| {
        it.kind == CredentialKind::Certificate && it.revoked_ms.is_none() && it.expires_ms > now_ms
    });
    let holders = valid
        .filter(|it| !it.volumes.is_empty())
        .map(|it| it.holder.clone());
    Vec::from_iter(holders.collect::<BTreeSet<_>>())
}
