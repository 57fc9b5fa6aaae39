//! Handlers that give a machine the right to use a volume as a block device, and end that right.

use crate::access::DECIDED_WITHIN;
use crate::context::{Api, propose};
use crate::errors::HttpError;
use crate::gather;
use crate::handler::{Call, Handler, Reply};
use crate::modify::shown;
use crate::places::until_primary_has_acted;
use isthmus_advice::facts::node_named;
use isthmus_advice::ownership::{self, Claim, in_use};
use isthmus_api::{ApiError, endpoints};
use isthmus_catalog::{Answer, AttachmentId, Command, Level, Refusal, VolumeCommand, VolumeRecord};
use isthmus_engine::NodeId;
use std::sync::Arc;

impl Handler for endpoints::attach_volume {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let Self { name, body: wanted } = self;
        let (catalog, _) = api.confirmed_volume(&name).await?;
        if catalog.level == Level::FIRST {
            let error =
                ApiError::new("volumes can't be attached until the cluster's upgrade is finished");
            return Err(HttpError::conflict(
                error.next("see domain-ctl upgrade status"),
            ));
        }
        if wanted.force && wanted.hand_over {
            return Err(HttpError::field(
                "hand_over",
                "it can't be combined with force",
            ));
        }
        if wanted.keeps.is_some() && !wanted.force {
            return Err(HttpError::field("keeps", "it needs force"));
        }
        let replaces = wanted.replaces.iter().map(|text| parse("replaces", text));
        let claim = Claim {
            wanted: &wanted,
            node: node_named(&catalog, &wanted.node)?,
            replaces: replaces.collect::<Result<_, _>>()?,
            keeps: (wanted.keeps.as_ref().map(|text| parse("keeps", text))).transpose()?,
        };
        let facts = gather::facts_of_volume(api.cluster.as_ref(), &name).await;
        let command = Command::Volume(ownership::attachment(&facts, &name, &claim)?);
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
                if claim.keeps.is_some() {
                    // No new connection will prove that the evicted ones are closed.
                    until_primary_has_acted(&api, &name).await;
                }
                shown(&api, &name).await
            }
        }
    }
}

impl Handler for endpoints::confirm_hand_over {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (_, volume) = api.confirmed_volume(&self.name).await?;
        let attachment = parse("id", &self.body.id)?;
        let command = Command::Volume(VolumeCommand::ConfirmHandOver { volume, attachment });
        propose(&api, call.id, call.cause("")?, command).await?;
        shown(&api, &self.name).await
    }
}

impl Handler for endpoints::detach_volume {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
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

fn taken(volume: &str, nodes: &[String]) -> HttpError {
    let error = ApiError::new(format!("volume {volume} is attached at {}", nodes.join(", ")))
        .because("two uncoordinated machines would corrupt it")
        .next(format!(
            "unmount it and run isthmusd detach {volume} there. If that machine is lost, take the volume over with \
             isthmusd attach {volume} --force, or free it with domain-ctl detach volume {volume} --node {} --force. \
             For a live migration, add --hand-over. For a cluster file system, attach it with --shared on every machine",
            nodes.first().map_or("NAME", String::as_str)
        ));
    HttpError::conflict(error)
}
