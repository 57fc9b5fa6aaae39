//! Cluster domains and their updates as the API shows them.

use crate::facts::Facts;
use crate::rejection::Rejection;
use crate::{causes, replicas};
use isthmus_api::{
    ClusterDomain, ClusterDomainUpdate, ClusterDomainUpdateList, ClusterDomainsStatus, DomainRole,
    DomainState, SyncStatus, UpdateAction, UpdateStatus,
};
use isthmus_catalog::{Catalog, DomainRecord, DomainUpdate};
use isthmus_engine::DomainId;

/// All cluster domains, as the answering node sees them.
pub fn status(facts: &Facts) -> ClusterDomainsStatus {
    let local = facts.catalog.nodes.get(&facts.this_node);
    ClusterDomainsStatus {
        name: facts.catalog.cluster_name.clone(),
        local_domain: local.map_or_else(String::new, |node| facts.domain_name(node.domain)),
        domains: list(facts),
        created_ms: facts
            .catalog
            .domains
            .values()
            .map(|domain| domain.created_ms)
            .min()
            .unwrap_or(0),
        observed: facts.observed(),
    }
}

/// All cluster domains in the order of their ids.
pub fn list(facts: &Facts) -> Vec<ClusterDomain> {
    facts
        .catalog
        .domains
        .iter()
        .map(|(id, record)| domain(facts, *id, record))
        .collect()
}

/// One cluster domain.
pub fn domain(facts: &Facts, id: DomainId, record: &DomainRecord) -> ClusterDomain {
    let sync_status =
        (record.role == isthmus_catalog::DomainRole::Data).then(|| sync_status(facts, id, record));
    let (reason, next) = explanation(facts, id, record, sync_status);
    ClusterDomain {
        name: record.name.clone(),
        role: role(record.role),
        state: state(record.state),
        since_ms: record.since_ms,
        sync_status,
        nodes: facts
            .nodes_of(id)
            .map(|(_, node)| node.name.clone())
            .collect(),
        reason,
        next,
    }
}

/// How the domain's replicas stand, all volumes together. An inactive domain is never in sync: the others go on without it.
fn sync_status(facts: &Facts, id: DomainId, record: &DomainRecord) -> SyncStatus {
    if !facts.confirmed {
        return SyncStatus::SyncStatusUnknown;
    }
    if record.state != isthmus_catalog::DomainState::Active {
        return SyncStatus::NotInSync;
    }
    let states = facts.catalog.volumes.iter().flat_map(|(volume, record)| {
        let here = record.replicas.iter().filter(|node| {
            facts
                .catalog
                .nodes
                .get(node)
                .is_some_and(|node| node.domain == id)
        });
        here.map(|node| replicas::sync_status(&replicas::state(facts, *volume, record, *node)))
    });
    replicas::summary(states)
}

/// What to do about an active domain some of whose nodes do not answer.
fn when_silent(facts: &Facts, id: DomainId, record: &DomainRecord) -> String {
    let elsewhere = &facts.kvdb.of_other_cluster;
    if (facts.nodes_of(id)).any(|(node, _)| elsewhere.contains(&node.0)) {
        return "it is running in another cluster with the same id: decide which one to keep"
            .to_owned();
    }
    if let Some(cure) = causes::cure(facts, facts.nodes_of(id).map(|(node, _)| node)) {
        return cure;
    }
    let serves = |(node, _)| !facts.answers(node) && !facts.catalog.is_diskless(node);
    let is_lost = facts.nodes_of(id).any(serves);
    match record.role {
        // Without a majority nothing can be deactivated: kvdb's own line says what to do.
        isthmus_catalog::DomainRole::Data if is_lost && facts.confirmed => format!(
            "start it, or if the site is lost: domain-ctl deactivate clusterdomain {} --wait",
            record.name
        ),
        isthmus_catalog::DomainRole::Data | isthmus_catalog::DomainRole::Witness => {
            "start it".to_owned()
        }
    }
}

fn explanation(
    facts: &Facts,
    id: DomainId,
    record: &DomainRecord,
    sync: Option<SyncStatus>,
) -> (String, String) {
    use isthmus_catalog::DomainState as State;
    let silent: Vec<&str> = facts
        .nodes_of(id)
        .filter(|(node, _)| !facts.answers(*node))
        .map(|(_, node)| node.name.as_str())
        .collect();
    let update = facts
        .catalog
        .updates
        .iter()
        .rev()
        .find(|update| update.domain == id);
    let detail = update.map_or_else(String::new, |update| self::update(facts, update).detail);
    let name = &record.name;
    match record.state {
        State::Deactivating if has_failed(facts, id) => (
            format!("its deactivation failed: {detail}"),
            format!("domain-ctl deactivate clusterdomain {name} --wait, or activate it"),
        ),
        State::Deactivating | State::Activating => (detail, String::new()),
        State::Inactive => (
            "it was deactivated: it serves nothing".to_owned(),
            format!("when it is back: domain-ctl activate clusterdomain {name} --wait"),
        ),
        State::Active if !silent.is_empty() => (
            format!("does not answer: {}", silent.join(", ")),
            when_silent(facts, id, record),
        ),
        State::Active => match sync {
            Some(SyncStatus::NotInSync) => (
                "some of its replicas lack writes".to_owned(),
                "domain-ctl get volumes".to_owned(),
            ),
            Some(SyncStatus::SyncStatusUnknown) if !facts.confirmed => (
                "no majority of kvdb's voters confirms its in-sync sets".to_owned(),
                "domain-ctl kvdb status".to_owned(),
            ),
            Some(SyncStatus::SyncStatusUnknown) if any_unproven(facts) => (
                "some volumes are waiting for you to choose a replica".to_owned(),
                "domain-ctl recover volume --all --from NODE keeps that node's replicas".to_owned(),
            ),
            Some(SyncStatus::SyncStatusUnknown) => (
                "no reachable node knows the state of its replicas".to_owned(),
                "domain-ctl get nodes".to_owned(),
            ),
            None | Some(SyncStatus::InSync | SyncStatus::SyncInProgress) => {
                (String::new(), String::new())
            }
        },
    }
}

fn any_unproven(facts: &Facts) -> bool {
    let mut volumes = facts.catalog.volumes.keys();
    volumes.any(|id| facts.catalog.is_unproven(*id))
}

/// Whether a domain's last update was given up. A deactivation that was leaves it as it is: serving nothing.
pub fn has_failed(facts: &Facts, id: DomainId) -> bool {
    let mut updates = facts.catalog.updates.iter().rev();
    let last = updates.find(|update| update.domain == id);
    last.is_some_and(|update| matches!(update.status, isthmus_catalog::UpdateStatus::Failed(_)))
}

/// All updates, oldest first.
pub fn updates(facts: &Facts) -> ClusterDomainUpdateList {
    let items = facts
        .catalog
        .updates
        .iter()
        .map(|item| update(facts, item))
        .collect();
    ClusterDomainUpdateList {
        items,
        observed: facts.observed(),
    }
}

fn update(facts: &Facts, record: &DomainUpdate) -> ClusterDomainUpdate {
    let runtimes = facts
        .observations
        .values()
        .filter(|observation| observation.answers);
    let waiting = runtimes
        .filter_map(|observation| observation.runtime.as_ref())
        .flat_map(|runtime| &runtime.updates_waiting)
        .find(|(name, _)| *name == record.name);
    let (status, reason) = match &record.status {
        isthmus_catalog::UpdateStatus::Pending => (UpdateStatus::Pending, String::new()),
        isthmus_catalog::UpdateStatus::InProgress => (UpdateStatus::InProgress, String::new()),
        isthmus_catalog::UpdateStatus::Successful => (UpdateStatus::Successful, String::new()),
        isthmus_catalog::UpdateStatus::Failed(reason) => (UpdateStatus::Failed, reason.clone()),
    };
    ClusterDomainUpdate {
        name: record.name.clone(),
        cluster_domain: facts.domain_name(record.domain),
        action: match record.action {
            isthmus_catalog::UpdateAction::Activate => UpdateAction::Activate,
            isthmus_catalog::UpdateAction::Deactivate => UpdateAction::Deactivate,
        },
        detail: match (status, waiting) {
            (UpdateStatus::InProgress, Some((_, waits))) => waits.clone(),
            _ => record.detail.clone(),
        },
        status,
        reason,
        created_ms: record.created_ms,
    }
}

/// The catalog's role in the API's words.
pub fn role(role: isthmus_catalog::DomainRole) -> DomainRole {
    match role {
        isthmus_catalog::DomainRole::Data => DomainRole::Data,
        isthmus_catalog::DomainRole::Witness => DomainRole::Witness,
    }
}

/// The catalog's state in the API's words.
pub fn state(state: isthmus_catalog::DomainState) -> DomainState {
    match state {
        isthmus_catalog::DomainState::Active => DomainState::Active,
        isthmus_catalog::DomainState::Deactivating => DomainState::Deactivating,
        isthmus_catalog::DomainState::Inactive => DomainState::Inactive,
        isthmus_catalog::DomainState::Activating => DomainState::Activating,
    }
}

/// The domain of that name.
///
/// # Errors
/// 404 when there is none.
pub fn find(catalog: &Catalog, name: &str) -> Result<DomainId, Rejection> {
    let found = catalog
        .domains
        .iter()
        .find(|(_, record)| record.name == name);
    found
        .map(|(id, _)| *id)
        .ok_or_else(|| Rejection::not_found(format!("provided cluster domain {name} not found")))
}
