//! What the admin API's handlers for far copies need of this node. Errors are texts for people, and the request's time limit bounds each call.

use super::client::{PeerClient, purpose};
use crate::node::Node;
use crate::repositories::peers;
use crate::transfers::reading::ImageReader;
use isthmus_advice::far::wire::{ImageRequest, PairRequest};
use isthmus_api::endpoint::Endpoint;
use isthmus_api::{PeerToken, endpoints};
use isthmus_catalog::{ExportJob, Pairing, SealedSecret};
use isthmus_transfer::digests::{Digests, digests};
use serde::de::IgnoredAny;
use std::sync::Arc;

/// Encrypts the token for the peer with this cluster id, under a key that each active data site has.
pub async fn seal(own: &Arc<Node>, peer: u64, token: String) -> Result<SealedSecret, String> {
    let key = peers::shared_key(own).await?;
    key.seal(&purpose(peer), token.into_bytes())
        .map_err(|it| it.to_string())
}

/// Pairs with the cluster that has issued the token.
pub async fn pair(own: &Node, token: PeerToken, request: PairRequest) -> Result<(), String> {
    let paired = async {
        let client = PeerClient::new(
            own,
            token.cluster_id,
            token.addresses,
            &token.authority,
            token.secret.0,
        )?;
        client
            .call::<IgnoredAny>(endpoints::peering_pair::PATH, &request)
            .await
    };
    paired
        .await
        .map(drop)
        .map_err(|it| format!("at the other cluster: {it}"))
}

/// A page of the hashes of an image in this cluster.
pub async fn own_digests(
    own: &Arc<Node>,
    image: ExportJob,
    offset: u64,
) -> Result<Digests, String> {
    let image = ImageReader::of(own, image.volume, image.snapshot);
    digests(&image, offset).await.map_err(|it| it.to_string())
}

/// The same from a peer.
pub async fn peer_digests(
    own: &Arc<Node>,
    peer: Pairing,
    request: ImageRequest,
) -> Result<Digests, String> {
    let asked = super::relay::call(own, &peer, endpoints::peering_digests::PATH, &request);
    asked.await.map_err(|it| format!("at the peer: {it}"))
}
