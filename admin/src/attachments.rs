//! Handlers that give a machine the right to use a volume as a block device, and end that right.
//!
//! The catalog keeps attachments apart. What is checked here is a courtesy to clients that it does not know.

use crate::access::{ClusterAccess, DECIDED_WITHIN};
use crate::context::{Api, propose};
use crate::errors::HttpError;
use crate::gather;
use crate::handler::{Call, Handler, Reply};
use crate::modify::shown;
use isthmus_advice::facts::{Facts, node_named};
use isthmus_api::{ApiError, endpoints};
use isthmus_catalog::{
    Answer, Attachment, AttachmentId, Command, Level, Refusal, VolumeCommand, VolumeRecord,
};
use isthmus_engine::{NodeId, VolumeId};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Handler for endpoints::attach_volume {
    async fn handle<A: ClusterAccess>(self, api: Arc<Api<A>>, call: Call) -> Reply<Self> {
        let Self { name, body: wanted } = self;
        let (catalog, _) = api.confirmed_volume(&name).await?;
        if catalog.level == Level::FIRST {
            let error =
                ApiError::new("volumes can't be attached until the cluster's upgrade is finished");
            return Err(HttpError::conflict(
                error.next("see domain-ctl upgrade status"),
            ));
        }
        let node = node_named(&catalog, &wanted.node)?;
        let named = wanted.replaces.iter().map(|text| parse("replaces", text));
        let named: BTreeSet<AttachmentId> = named.collect::<Result<_, _>>()?;
        let facts = gather::facts_of_volume(api.cluster.as_ref(), &name).await;
        let (volume, record) = facts.volume_named(&name)?;
        let goes_along = |old: &Attachment| old.shared && wanted.shared;
        let in_the_way = record
            .attachments
            .iter()
            .filter(|(holder, old)| **holder != node && !goes_along(old));
        let (ending, staying): (Vec<AttachmentId>, Vec<AttachmentId>) = in_the_way
            .map(|(_, old)| old.id)
            .partition(|id| wanted.force || named.contains(id));
        // Otherwise the catalog has the better words.
        let is_free = staying.is_empty() && record.published.is_none();
        let expects_others = wanted.shared && record.attachments.values().all(goes_along);
        if is_free
            && !wanted.force
            && !expects_others
            && let Some(error) = in_use(&facts, volume, record)
        {
            return Err(HttpError::conflict(error.next(
                "disconnect them first; if all are designed to share a disk, attach it with --shared",
            )));
        }
        let command = Command::Volume(VolumeCommand::Attach {
            volume,
            node,
            shared: wanted.shared,
            read_only: wanted.read_only,
            replaces: ending.into_iter().collect(),
        });
        let cause = call.cause("")?;
        match api.cluster.propose(call.id, cause, command).await? {
            Answer::Refused(Refusal::Attached { volume, nodes }) => Err(taken(&volume, &nodes)),
            Answer::Refused(Refusal::Published { volume, node }) => {
                let error = ApiError::new(format!("volume {volume} is published to {node}"));
                Err(HttpError::conflict(error.next(format!(
                    "stop what uses it there, then run domain-ctl unpublish volume {volume} --node {node}"
                ))))
            }
            Answer::Refused(refusal) => Err(refusal.into()),
            _ => {
                // The caller takes its id from the answer, so that must not come from an older catalog.
                api.cluster.confirmed(DECIDED_WITHIN).await?;
                shown(&api, &name).await
            }
        }
    }
}

impl Handler for endpoints::detach_volume {
    async fn handle<A: ClusterAccess>(self, api: Arc<Api<A>>, call: Call) -> Reply<Self> {
        let (_, volume) = api.confirmed_volume(&self.name).await?;
        let attachment = parse("id", &self.body.id)?;
        if !self.body.force {
            let facts = gather::facts_of_volume(api.cluster.as_ref(), &self.name).await;
            let (_, record) = facts.volume_named(&self.name)?;
            if let Some(holder) = holder(record, attachment)
                && let Some(error) = in_use(&facts, volume, record)
            {
                return Err(HttpError::conflict(error.next(format!(
                    "unmount and detach it at {}; if that machine is lost or does not use it, add --force",
                    facts.node_name(holder)
                ))));
            }
        }
        let command = Command::Volume(VolumeCommand::Detach { volume, attachment });
        propose(&api, call.id, call.cause("")?, command).await?;
        shown(&api, &self.name).await
    }
}

fn holder(record: &VolumeRecord, id: AttachmentId) -> Option<NodeId> {
    let found = record.attachments.iter().find(|(_, it)| it.id == id);
    found.map(|(node, _)| *node)
}

fn parse(field: &str, text: &str) -> Result<AttachmentId, HttpError> {
    AttachmentId::parse(text)
        .ok_or_else(|| HttpError::field(field, "use the id of one of the volume's attachments"))
}

/// That the volume's primary has clients. One that has just left is counted for a moment.
fn in_use(facts: &Facts, volume: VolumeId, record: &VolumeRecord) -> Option<ApiError> {
    let primary = record.primary?.node;
    (facts.runtime(primary, volume)?.clients > 0).then(|| {
        ApiError::new(format!("volume {} is in use", record.name))
            .because(format!(
                "it has NBD clients at {}",
                facts.node_name(primary)
            ))
            .after(1)
    })
}

fn taken(volume: &str, nodes: &[String]) -> HttpError {
    let error = ApiError::new(format!("volume {volume} is attached at {}", nodes.join(", ")))
        .because("two uncoordinated machines would corrupt it")
        .next(format!(
            "unmount it and run isthmusd detach {volume} there. If that machine is lost, take the volume over with \
             isthmusd attach {volume} --force, or free it with domain-ctl detach volume {volume} --node {} --force. \
             For a cluster file system, attach it with --shared on every machine",
            nodes.first().map_or("NAME", String::as_str)
        ));
    HttpError::conflict(error)
}
