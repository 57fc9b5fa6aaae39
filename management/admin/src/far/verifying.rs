//! Compares a point at both ends, one page for each request. Nothing is changed, so the caller keeps the position.

use super::shared::{self, refusal};
use crate::context::Api;
use crate::handler::{Call, Handler, IdCheck, Reply};
use isthmus_advice::far::wire::ImageRequest;
use isthmus_advice::far::{transfer, view};
use isthmus_advice::snapshots::names::volume_name;
use isthmus_advice::streams::image_bytes;
use isthmus_api::{VerifiedPart, VerifyCursor, endpoints};
use isthmus_catalog::ProtectionCommand;
use isthmus_transfer::digests::differing;
use isthmusd_workers::far::calls;
use std::sync::Arc;

impl Handler for endpoints::verify_protection {
    const ID: IdCheck = IdCheck::Never;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (name, catalog) = (self.name, shared::catalog(&api).await?);
        let (record, peering) = (catalog.protection(&name)?, shared::peering(&api, &catalog)?);
        let headline = format!("protection {name} can't be verified");
        let refuse = |why: &str| refusal(&headline)(why.to_owned());
        let (_, peer) = catalog
            .far
            .peer_with_id(record.peer)
            .ok_or_else(|| refuse("its peer was removed"))?;
        let point = match self.body.cursor {
            None => catalog.common_point(record),
            Some(cursor) => catalog
                .points(record)
                .rfind(|it| it.id.number == cursor.point),
        };
        let point = point.ok_or_else(|| {
            refuse("the two clusters have no common point now; sync the protection, and try again")
        })?;
        shared::command(
            &api,
            (&call, ""),
            &name,
            ProtectionCommand::Verify(point.id),
        )
        .await?;

        let members = catalog.snapshots[&point.snapshot].members.keys();
        let volumes =
            Vec::from_iter(members.map(|it| (*it, image_bytes(&catalog, point.snapshot, *it))));
        let VerifyCursor {
            volume: place,
            offset,
            ..
        } = self.body.cursor.unwrap_or_default();
        let (volume, bytes) = *volumes
            .get(place as usize)
            .ok_or_else(|| refuse("the point has fewer volumes"))?;
        let image = transfer::image_name(&catalog, point, volume);
        let request = ImageRequest {
            protection: name.clone(),
            image,
            offset,
            base: None,
            ranges: None,
        };
        let (own, _) = transfer::source(&catalog, &request)?;
        let pages = tokio::try_join!(
            calls::own_digests(peering, own, offset),
            calls::peer_digests(peering, peer.pairing.clone(), request)
        );
        let (ours, theirs) = pages.map_err(refusal(&headline))?;
        let changes =
            differing(&ours, &theirs, offset, bytes).map_err(|it| refuse(&it.to_string()))?;

        let sum = |count: usize| volumes[..count].iter().map(|it| it.1).sum::<u64>();
        let cursor = |volume: u32, offset| VerifyCursor {
            point: point.id.number,
            volume,
            offset,
        };
        let has_more = place as usize + 1 < volumes.len();
        Ok(VerifiedPart {
            point: view::point(&catalog, record, point),
            volume: volume_name(&catalog, volume),
            differing: changes
                .ranges
                .iter()
                .map(|it| [it.offset, it.length])
                .collect(),
            done_bytes: sum(place as usize) + changes.next.unwrap_or(bytes),
            total_bytes: sum(volumes.len()),
            next: (changes.next.map(|it| cursor(place, it)))
                .or(has_more.then(|| cursor(place + 1, 0))),
        })
    }
}
