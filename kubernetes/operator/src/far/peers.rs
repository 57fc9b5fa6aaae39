//! The storage half of a pair: whether the other Kubernetes cluster has its own storage cluster, and pairing with that.

use crate::domains;
use crate::site::Site;
use isthmus_api::{CreatePeer, Peer, PeerToken, endpoints};
use isthmus_resources::pair::TOKEN;
use isthmus_resources::{Cluster, ClusterPair, Error};

/// The ID of the storage cluster at the pair's other end; none if it is this site's.
pub async fn other_storage(
    site: &Site,
    pair: &ClusterPair,
    remote: &Cluster,
) -> Result<Option<String>, Error> {
    let there = match domains::place_of(remote).await {
        Err(error) if matches!(error.code(), Some(403 | 404)) => None,
        there => there?,
    };
    match (site.place(), there) {
        (Some(here), Some(there)) if here.shares_storage_with(&there) => Ok(None),
        (Some(_), Some(there)) if there.storage_id.is_empty() => Err(Error::Refused(
            "the other cluster uses another storage cluster, and does not report its ID; update its operator, or point both operators' --api at the same one".to_owned(),
        )),
        (Some(_), Some(there)) => Ok(Some(there.storage_id)),
        _ if pair.is_far() => Err(Error::Passing("an operator has not reported its storage cluster yet; check that both run".to_owned())),
        _ => Ok(None),
    }
}

/// The peer with this cluster ID.
pub async fn find(site: &Site, id: &str) -> Result<Peer, Error> {
    look(site, id).await?.ok_or_else(|| {
        Error::Refused(format!(
            "the other cluster uses another storage cluster ({id}), which is not a peer of this one; generate the pair with --mode async-dr, or point both operators' --api at the same one"
        ))
    })
}

/// The same, after pairing with the token in the pair's options if that is needed.
pub async fn ensure(site: &Site, pair: &ClusterPair, id: &str) -> Result<Peer, Error> {
    let (None, Some(token)) = (look(site, id).await?, pair.spec.options.get(TOKEN)) else {
        return find(site, id).await;
    };
    let issuer = PeerToken::decode(token)
        .map_err(|why| Error::Refused(format!("spec.options.token: {why}")))?;
    if format!("{:016x}", issuer.cluster_id) != id {
        return Err(Error::Refused(
            "spec.options.token is not from the other cluster's storage; generate the pair again, with --api pointing there".to_owned(),
        ));
    }
    let wanted = CreatePeer {
        name: format!("far-{id}"),
        token: isthmus_api::Secret(token.clone()),
        reason: crate::workers::subject(pair),
        ..CreatePeer::default()
    };
    site.storage.call(endpoints::create_peer(&wanted)).await
}

/// Whether the storage reaches the peer of this name.
pub async fn is_reached(site: &Site, name: Option<&String>) -> Result<bool, Error> {
    let peers = site.storage.confirmed(endpoints::list_peers()).await?.items;
    Ok(peers
        .iter()
        .any(|it| Some(&it.name) == name && it.unreachable_since_ms.is_none()))
}

async fn look(site: &Site, id: &str) -> Result<Option<Peer>, Error> {
    let peers = site.storage.confirmed(endpoints::list_peers()).await?.items;
    Ok(peers.into_iter().find(|it| it.cluster_id == id))
}
