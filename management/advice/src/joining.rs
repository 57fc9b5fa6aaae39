//! Plans join tokens and their use (decision 92).

use crate::facts::Facts;
use crate::rejection::Rejection;
use isthmus_api::{
    ApiError, JoinCluster, JoinRights, JoinedMember, JoinedSite, KUBERNETES_LABEL, NodeRole,
};
use isthmus_catalog::{self as stored, Catalog, DomainRole};

/// A token's rights as the catalog keeps them.
///
/// # Errors
/// If the site is unknown, or does not take this role.
pub fn stored_rights(
    catalog: &Catalog,
    wanted: &JoinRights,
) -> Result<stored::JoinRights, Rejection> {
    let is_witness = wanted.role == NodeRole::Witness;
    let fitting =
        || (catalog.domains.iter()).filter(|it| (it.1.role == DomainRole::Witness) == is_witness);
    let Some((&domain, _)) = fitting().find(|it| it.1.name == wanted.site) else {
        let names = Vec::from_iter(fitting().map(|it| it.1.name.as_str()));
        let why = format!(
            "{:?} is not a site for {} nodes; this cluster has {}",
            format!("{:.63}", wanted.site),
            wanted.role.as_str(),
            if names.is_empty() {
                "none".to_owned()
            } else {
                names.join(", ")
            }
        );
        return Err(Rejection::field("site", why));
    };
    Ok(stored::JoinRights {
        domain,
        is_diskless: wanted.role == NodeRole::Diskless,
        uses_left: wanted.uses_left,
    })
}

/// The same as the API shows them.
pub fn shown_rights(catalog: &Catalog, rights: &stored::JoinRights) -> Option<JoinRights> {
    let domain = catalog.domains.get(&rights.domain)?;
    Some(JoinRights {
        site: domain.name.clone(),
        role: match (domain.role, rights.is_diskless) {
            (DomainRole::Witness, _) => NodeRole::Witness,
            (DomainRole::Data, true) => NodeRole::Diskless,
            (DomainRole::Data, false) => NodeRole::Data,
        },
        uses_left: rights.uses_left,
    })
}

/// Checks what the catalog's command does not.
///
/// # Errors
/// If the addresses don't fit the role, or the site's data nodes run in another Kubernetes cluster.
pub fn check(
    catalog: &Catalog,
    rights: &JoinRights,
    wanted: &JoinCluster,
) -> Result<(), Rejection> {
    if wanted.nbd_address.is_none() != (rights.role == NodeRole::Witness) {
        return Err(Rejection::field(
            "nbd_address",
            "every node but a witness has one",
        ));
    }
    let is_worker = |it: &stored::NodeRecord| it.name == wanted.name && it.is_diskless;
    if rights.role == NodeRole::Data && catalog.nodes.values().any(is_worker) {
        let error = ApiError::new(format!(
            "the cluster already has a diskless node {}",
            wanted.name
        ));
        return Err(Rejection::conflict(error.next(
            "move its volumes away and remove it first; in Kubernetes, drain its machine",
        )));
    }
    let own = wanted.labels.get(KUBERNETES_LABEL);
    let foreign = catalog.nodes.values().find(|it| {
        let theirs = it.labels.get(KUBERNETES_LABEL);
        !it.is_diskless
            && catalog
                .domains
                .get(&it.domain)
                .is_some_and(|it| it.name == rights.site)
            && own.zip(theirs).is_some_and(|(own, theirs)| own != theirs)
    });
    match foreign.filter(|_| rights.role == NodeRole::Data && !wanted.share_site) {
        None => Ok(()),
        Some(node) => Err(Rejection::conflict(
            ApiError::new(format!("another Kubernetes cluster already uses the site name {}", rights.site))
                .because(format!("it runs node {}, and nothing can fail over within one site", node.name))
                .next("use this cluster's own site and a token for it; if both clusters are at one site, or this one replaces the other, set nodes.join.shareSite=true"),
        )),
    }
}

/// The cluster domains.
pub fn sites(catalog: &Catalog) -> Vec<JoinedSite> {
    let all = catalog.domains.iter().map(|(id, it)| JoinedSite {
        id: id.0,
        name: it.name.clone(),
        is_witness: it.role == DomainRole::Witness,
    });
    all.collect()
}

/// The nodes that a new one contacts first.
pub fn members(facts: &Facts) -> Vec<JoinedMember> {
    let nodes = facts.catalog.nodes.iter();
    let started = nodes.filter(|(_, it)| !it.is_diskless && it.incarnation.is_some());
    let all = started.map(|(id, it)| JoinedMember {
        id: id.0,
        name: it.name.clone(),
        site: facts.domain_name(it.domain),
        peer_address: it.peer_address.clone(),
        api_address: it.api_address.clone(),
        nbd_address: it.nbd_address.clone(),
        answers: facts.answers(*id),
    });
    all.collect()
}
