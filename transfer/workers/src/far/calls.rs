//! What the admin API's handlers for far copies need of this node.

use super::client::{PeerClient, purpose};
use crate::own_state::OwnState;
use crate::repositories::peers;
use crate::transfers::reading::ImageReader;
use isthmus_advice::far::wire::{ImageRequest, PairRequest};
use isthmus_api::endpoint::Endpoint;
use isthmus_api::{PeerToken, endpoints};
use isthmus_catalog::{ExportJob, Pairing, SealedSecret};
use isthmus_transfer::digests::{Digests, digests};
use isthmusd_admin::peering::{Peering, Pending};
use serde::de::IgnoredAny;
use std::sync::Arc;

/// This node, for those handlers.
pub struct Calls(pub Arc<OwnState>);

impl Peering for Calls {
    fn seal(&self, peer: u64, token: String) -> Pending<'_, SealedSecret> {
        Box::pin(async move {
            let key = peers::shared_key(&self.0).await?;
            key.seal(&purpose(peer), token.into_bytes())
                .map_err(|it| it.to_string())
        })
    }

    fn pair(&self, token: PeerToken, request: PairRequest) -> Pending<'_, ()> {
        Box::pin(async move {
            let paired = async {
                let client = PeerClient::new(token.addresses, &token.authority, token.secret.0)?;
                client
                    .call::<IgnoredAny>(endpoints::peering_pair::PATH, &request)
                    .await
            };
            paired
                .await
                .map(drop)
                .map_err(|it| format!("at the other cluster: {it}"))
        })
    }

    fn own_digests(&self, image: ExportJob, offset: u64) -> Pending<'_, Digests> {
        Box::pin(async move {
            let image = ImageReader::of(&self.0, image.volume, image.snapshot);
            digests(&image, offset).await.map_err(|it| it.to_string())
        })
    }

    fn peer_digests(&self, peer: Pairing, request: ImageRequest) -> Pending<'_, Digests> {
        Box::pin(async move {
            let asked = async {
                PeerClient::of(&self.0, &peer)
                    .await?
                    .call(endpoints::peering_digests::PATH, &request)
                    .await
            };
            asked.await.map_err(|it| format!("at the peer: {it}"))
        })
    }
}
