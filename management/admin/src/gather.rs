//! Gathers the facts that an answer is made from.

use crate::access::{ClusterAccess, SHOWN_WITHIN};
use isthmus_advice::facts::Facts;
use isthmus_api::Observed;
use isthmus_catalog::Catalog;
use isthmusd_data_path::clock::now_ms;
use isthmusd_data_path::pages::Span;
use std::sync::Arc;

/// What can be known now: confirmed where a majority answers, else what this node knows.
pub async fn facts(cluster: &dyn ClusterAccess) -> Facts {
    facts_within(cluster, Span::ALL).await
}

/// The same without what nodes say of their replicas.
pub async fn facts_of_nodes(cluster: &dyn ClusterAccess) -> Facts {
    facts_within(cluster, Span::NONE).await
}

/// The same with the replicas of one volume only.
pub async fn facts_of_volume(cluster: &dyn ClusterAccess, name: &str) -> Facts {
    let id = |catalog: &Catalog| catalog.volumes.named(name).map(|(id, _)| id);
    let known = id(&cluster.local());
    let mut facts = facts_within(cluster, known.map_or(Span::NONE, Span::of)).await;
    if let Some(volume) = id(&facts.catalog).filter(|id| known != Some(*id)) {
        // This node had not heard of it yet.
        facts.observations = cluster.observe_some(Span::of(volume)).await;
    }
    facts
}

async fn facts_within(cluster: &dyn ClusterAccess, span: Span) -> Facts {
    let ((catalog, Observed { confirmed, .. }), observations) =
        tokio::join!(catalog(cluster), cluster.observe_some(span));
    let whole_catalog = Arc::clone(&catalog);
    let has_deleted = catalog.volumes.deleted().len() > 0;
    let catalog = match has_deleted {
        false => catalog,
        true => Arc::new(catalog.without_deleted()),
    };
    Facts {
        catalog,
        whole_catalog,
        confirmed,
        observations,
        kvdb: cluster.kvdb(),
        this_node: cluster.this_node(),
        now_ms: now_ms(),
    }
}

/// The catalog alone: confirmed if a majority answers, else this node's.
pub async fn catalog(cluster: &dyn ClusterAccess) -> (Arc<Catalog>, Observed) {
    let confirmed = cluster.confirmed(SHOWN_WITHIN).await.ok();
    let observed = Observed {
        at_ms: now_ms(),
        confirmed: confirmed.is_some(),
    };
    (confirmed.unwrap_or_else(|| cluster.local()), observed)
}
