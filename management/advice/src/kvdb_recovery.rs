//! Plans for when kvdb has lost its majority for good: saving the catalog, and going on without the other nodes.

use crate::facts::Facts;
use crate::rejection::Rejection;
use isthmus_api::{ApiError, KvdbSnapshot, RecoverKvdb, Recovery};
use isthmus_catalog::apply::Differences;
use isthmus_catalog::{Catalog, DomainRole, Lineage};
use isthmus_engine::NodeId;
use std::sync::Arc;

/// The catalog as a file.
///
/// # Errors
/// The node has no catalog yet, or it is too large.
pub fn save(catalog: &Catalog, confirmed: bool, now_ms: u64) -> Result<KvdbSnapshot, Rejection> {
    if catalog.cluster_id == 0 {
        return Err(nothing_held());
    }
    let bytes = catalog.encode().ok();
    let bytes = bytes.filter(|bytes| bytes.len() <= KvdbSnapshot::CATALOG_BYTES_MAX);
    let Some(bytes) = bytes else {
        return Err(Rejection::conflict(ApiError::new(
            "the catalog is too large to be saved",
        )));
    };
    let count = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    let (text, crc32) = KvdbSnapshot::sealed(&bytes);
    Ok(KvdbSnapshot {
        format: KvdbSnapshot::FORMAT.to_owned(),
        cluster: catalog.cluster_name.clone(),
        cluster_id: format!("{:016x}", catalog.cluster_id),
        generation: catalog.lineage.to_string(),
        revision: catalog.revision,
        taken_ms: now_ms,
        nodes: count(catalog.nodes.len()),
        volumes: count(catalog.volumes.len()),
        confirmed,
        crc32,
        catalog: text,
    })
}

/// Plans a forced generation after `before`. Also returns the saved catalog that it begins with, if the request has one.
///
/// # Errors
/// It is not needed, not confirmed, or not possible at this node.
pub fn plan(
    facts: &Facts,
    cluster_id: u64,
    before: &Lineage,
    wanted: &RecoverKvdb,
) -> Result<(Recovery, Option<Arc<Catalog>>), Rejection> {
    let held = Arc::clone(&facts.whole_catalog);
    let saved = match &wanted.snapshot {
        None if held.cluster_id == 0 => return Err(nothing_held()),
        None => None,
        Some(snapshot) => Some(Arc::new(read(snapshot)?)),
    };
    let (begins_with, differences) = match &saved {
        Some(saved) => Catalog::clone(saved).restored_over(&held, cluster_id, before)?,
        None => (Catalog::clone(&held), Differences::default()),
    };
    let survivor = survivor(facts, &begins_with)?;
    if facts.confirmed && saved.is_none() {
        let error = ApiError::new("kvdb has a majority: there is nothing to recover")
            .because(format!("the voters {} agree", voters(facts)))
            .next("domain-ctl deactivate clusterdomain NAME deactivates a lost site");
        return Err(Rejection::conflict(error));
    }
    let others = begins_with
        .nodes
        .iter()
        .filter(|(id, _)| **id != facts.this_node);
    let (answering, silent): (Vec<_>, Vec<_>) = others.partition(|(id, _)| facts.answers(**id));
    let names = |nodes: Vec<(&NodeId, &isthmus_catalog::NodeRecord)>| -> Vec<String> {
        nodes.iter().map(|(_, node)| node.name.clone()).collect()
    };
    let recovery = Recovery {
        node: survivor.0,
        domain: survivor.1,
        from: before.to_string(),
        generation: None,
        revision: saved.as_ref().unwrap_or(&held).revision,
        volumes: u32::try_from(begins_with.volumes.len()).unwrap_or(u32::MAX),
        answering: names(answering),
        silent: names(silent),
        kept: differences.kept,
        lost: differences.lost,
        unknown_data: begins_with.fate_of_unknown_data().to_owned(),
    };
    if wanted.dry_run {
        return Ok((recovery, saved));
    }
    if !wanted.others_are_off {
        let error =
            ApiError::new("other nodes may still serve, and what they acknowledge would be lost")
                .because(format!("not known to be off: {}", others_named(&recovery)))
                .next(
                    "preview with --dry-run; make sure that they are off, then confirm with \
                --others-are-off",
                );
        return Err(Rejection::conflict(error));
    }
    if before.0.len() >= Lineage::MAX {
        return Err(Rejection::conflict(ApiError::new(format!(
            "a cluster allows at most {} forced generations: create a new cluster and copy the \
             volumes",
            Lineage::MAX
        ))));
    }
    Ok((recovery, saved))
}

/// This node and its domain, if it is one that can go on alone.
fn survivor(facts: &Facts, begins_with: &Catalog) -> Result<(String, String), Rejection> {
    let node = begins_with.nodes.get(&facts.this_node);
    let domain = node.and_then(|node| begins_with.domains.get(&node.domain));
    match (node, domain) {
        (Some(node), Some(domain))
            if domain.role == DomainRole::Data && !begins_with.is_diskless(facts.this_node) =>
        {
            Ok((node.name.clone(), domain.name.clone()))
        }
        // Another node may do it.
        _ => Err(Rejection::unavailable(
            ApiError::new(
                "this node holds no replicas: only a node that does can force a new generation",
            )
            .next("point --api at a surviving data node"),
        )),
    }
}

fn read(snapshot: &KvdbSnapshot) -> Result<Catalog, Rejection> {
    let wrong = |why: String| Rejection::field("snapshot", why);
    let bytes = snapshot.bytes().map_err(wrong)?;
    Catalog::decode(&bytes).map_err(|error| wrong(error.to_string()))
}

fn voters(facts: &Facts) -> String {
    let names: Vec<String> = (facts.kvdb.voters.iter())
        .map(|id| facts.node_name(NodeId(*id)))
        .collect();
    names.join(", ")
}

fn others_named(recovery: &Recovery) -> String {
    let others: Vec<&str> = (recovery.answering.iter().chain(&recovery.silent))
        .map(String::as_str)
        .collect();
    others.join(", ")
}

fn nothing_held() -> Rejection {
    Rejection::unavailable(
        ApiError::new("this node has no kvdb data yet")
            .next("wait until it has joined the cluster, or ask another node"),
    )
}
