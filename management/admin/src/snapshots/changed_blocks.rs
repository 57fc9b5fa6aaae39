//! What differs between two snapshots. Any replica that has both can say, so pages may come from different ones.

use super::holdings::{ARRIVES_WITHIN, LOOK_PERIOD};
use crate::access::{ClusterAccess, DECIDED_WITHIN, ImageAnswer, ImageQuestion};
use crate::context::Api;
use crate::errors::HttpError;
use crate::handler::{Call, Handler, Reply};
use isthmus_advice::snapshots::names;
use isthmus_api::{ApiError, ChangedBlocks, ChangedRange, Observed, endpoints};
use isthmus_catalog::{Catalog, VolumeRecord};
use isthmus_engine::BLOCK_BYTES;
use isthmusd_data_path::clock::now_ms;
use std::sync::Arc;
use tokio::time::{Instant, sleep};

impl Handler for endpoints::get_changed_blocks {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let Self { name, query } = self;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let (volume, record) = names::volume_or_member(&catalog, &name, &query.to)?;
        let named = |name: &String| names::snapshot_of(&catalog, volume, name);
        let (to, from) = (
            named(&query.to)?,
            query.from.as_ref().map(named).transpose()?,
        );
        if from > Some(to) {
            let problem = format!("it is newer than {}: swap the two", query.to);
            return Err(HttpError::field("from", problem));
        }
        let offset = query.offset.unwrap_or(0);
        if !offset.is_multiple_of(BLOCK_BYTES) {
            return Err(HttpError::field("offset", "use a multiple of 4096"));
        }
        let member = catalog
            .snapshots
            .get(&to)
            .and_then(|it| it.members.get(&volume));
        let bytes = member.and_then(|it| it.cut).map_or(0, |cut| cut.bytes);
        let question = ImageQuestion::Changes {
            volume,
            to,
            from,
            offset,
        };
        let (ranges, next_offset) = match from == Some(to) || offset >= bytes {
            true => (Vec::new(), None),
            false => ask(api.cluster.as_ref(), &catalog, record, &question).await?,
        };
        Ok(ChangedBlocks {
            volume: name,
            from: query.from,
            to: query.to,
            from_id: from.map(|id| id.0),
            to_id: to.0,
            bytes,
            ranges,
            next_offset,
            observed: Observed {
                at_ms: now_ms(),
                confirmed: true,
            },
        })
    }
}

/// Asks the volume's nodes in active domains, the nearest first, until one can say.
async fn ask(
    cluster: &dyn ClusterAccess,
    catalog: &Catalog,
    record: &VolumeRecord,
    question: &ImageQuestion,
) -> Result<(Vec<ChangedRange>, Option<u64>), HttpError> {
    let (me, heard) = (cluster.this_node(), cluster.heard());
    let mut nodes = Vec::from_iter(record.replicas.iter().copied());
    nodes.retain(|node| catalog.in_active_domain(*node));
    nodes.sort_by_key(|node| {
        let was_silent = heard.get(node).is_some_and(|it| !it.answers);
        let is_far = catalog.domain_of(*node) != catalog.domain_of(me);
        (*node != me, was_silent, is_far)
    });
    let begun = Instant::now();
    loop {
        let mut reasons = Vec::new();
        for node in &nodes {
            let why = match cluster.about_images(*node, question.clone()).await {
                Some(ImageAnswer::Changes { ranges, next }) => return Ok((ranges, next)),
                Some(ImageAnswer::Unable(why)) => why,
                Some(ImageAnswer::Held(_) | ImageAnswer::RestoreBytes(_)) | None => {
                    "it does not answer".to_owned()
                }
            };
            reasons.push(format!("{}: {why}", catalog.node_name(*node)));
        }
        if begun.elapsed() >= ARRIVES_WITHIN {
            let name = &record.name;
            let error = ApiError::new(format!("no replica of volume {name} can list the changes"));
            let next = format!("see domain-ctl get snapshots --volume {name}");
            return Err(HttpError::conflict(
                error.because(reasons.join("; ")).next(next),
            ));
        }
        sleep(LOOK_PERIOD).await;
    }
}
