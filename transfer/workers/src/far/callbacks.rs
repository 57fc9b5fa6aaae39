//! Answers the requests of a peer that can't connect to this cluster. They arrive with its state (`mailbox`), on a connection that its
//! certificate authority vouches for, so they have the rights of its token.

use super::client::PeerClient;
use super::serving;
use crate::node::Node;
use crate::seams::Response;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use futures_util::StreamExt;
use isthmus_advice::far::wire::{AnswerPart, Call};
use isthmus_catalog::Fingerprint;
use isthmus_runtime::{Instant, detach};
use serde::Deserialize;
use std::sync::Arc;
use std::time::Duration;

/// Parts double in size while they take less than this, and halve otherwise. So a slow link or a low rate limit causes no timeout.
const PART_TIME: Duration = Duration::from_millis(500);
const PART_BYTES_MIN: usize = 4 << 10;

#[derive(Default, Deserialize)]
struct Calls {
    calls: Vec<Call>,
}

/// Begins to answer the calls in a reply of the peer's node at `address`. That node repeats a call that gets no answer.
pub fn answer(
    own: &Arc<Node>,
    (client, address): (&PeerClient, &str),
    token: Fingerprint,
    reply: &[u8],
) {
    let Calls { calls } = serde_json::from_slice(reply).unwrap_or_default();
    for Call { id, path, message } in calls {
        let Ok(permit) = Arc::clone(&own.callbacks).try_acquire_owned() else {
            return;
        };
        let (own, client, address) = (Arc::clone(own), client.clone(), address.to_owned());
        detach(async move {
            let response = serving::respond(&own, token, (&path, message.as_bytes()), None).await;
            tokio::select! {
                biased;
                () = until_revoked(&own, token) => {}
                _ = post(&client, &address, id, response) => {}
            }
            drop(permit);
        });
    }
}

async fn until_revoked(own: &Node, token: Fingerprint) {
    let mut catalog = own.kvdb.catalog();
    while catalog
        .far
        .peers
        .values()
        .any(|it| it.pairing.admits == token)
        && let Some(newer) = own.kvdb.changed(&catalog).await
    {
        catalog = newer;
    }
}

async fn post(client: &PeerClient, address: &str, id: u64, mut response: Response) -> Option<()> {
    let (status, mut part_bytes) = (response.status.as_u16(), PART_BYTES_MIN);
    let part = |data: &[u8]| AnswerPart {
        id,
        status,
        data: BASE64_STANDARD.encode(data),
    };
    while let Some(piece) = response.body.next().await {
        let mut piece = piece.ok()?;
        while !piece.is_empty() {
            let (data, begun) = (piece.split_to(piece.len().min(part_bytes)), Instant::now());
            client.answer(address, &part(&data)).await.ok()?;
            part_bytes = match begun.elapsed() < PART_TIME {
                true => (data.len() * 2).clamp(part_bytes, AnswerPart::BYTES_MAX),
                false => (part_bytes / 2).max(PART_BYTES_MIN),
            };
        }
    }
    client.answer(address, &part(&[])).await.ok()
}
