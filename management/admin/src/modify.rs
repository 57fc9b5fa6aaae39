//! Handlers that change what a volume is: its size, its policy, its limits, its labels.

use crate::changes::{durability, on_peer_loss};
use crate::context::{Api, propose};
use crate::errors::HttpError;
use crate::gather;
use crate::handler::{Call, Handler, Reply};
use crate::reads;
use isthmus_advice::domains::find;
use isthmus_advice::facts::node_named;
use isthmus_api::{IoLimit, ObservedVolume, endpoints};
use isthmus_catalog::{Command, VolumeCommand};
use std::sync::Arc;

impl Handler for endpoints::expand_volume {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (_, volume) = api.confirmed_volume(&self.name).await?;
        let command = Command::Volume(VolumeCommand::Expand {
            volume,
            bytes: self.body.bytes,
        });
        let cause = call.cause(&self.body.reason)?;
        propose(&api, call.id, cause, command).await?;
        shown(&api, &self.name).await
    }
}

impl Handler for endpoints::change_policy {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (catalog, volume) = api.confirmed_volume(&self.name).await?;
        let preferred_domain = match self.body.preferred_domain {
            None => None,
            Some(None) => Some(None),
            Some(Some(domain)) => Some(Some(find(&catalog, &domain)?)),
        };
        let command = Command::Volume(VolumeCommand::ChangePolicy {
            volume,
            on_peer_loss: self.body.on_peer_loss.map(on_peer_loss),
            durability: self.body.durability.map(durability),
            preferred_domain,
        });
        let cause = call.cause(&self.body.reason)?;
        propose(&api, call.id, cause, command).await?;
        shown(&api, &self.name).await
    }
}

impl Handler for endpoints::limit_volume {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let checked = |field, limit: IoLimit, value: Option<u64>| {
            let value = value.map(|it| limit.check(it)).transpose();
            value.map_err(|it| HttpError::field(field, format!("expected {it}, or 0 for none")))
        };
        let (_, volume) = api.confirmed_volume(&self.name).await?;
        let body = self.body;
        let command = Command::Volume(VolumeCommand::Limit {
            volume,
            iops: checked("iops", IoLimit::Iops, body.iops)?,
            bytes_per_second: checked(
                "bytes_per_second",
                IoLimit::Bandwidth,
                body.bytes_per_second,
            )?,
            burst_seconds: checked("burst_seconds", IoLimit::Burst, body.burst_seconds)?,
        });
        let cause = call.cause(&body.reason)?;
        propose(&api, call.id, cause, command).await?;
        shown(&api, &self.name).await
    }
}

impl Handler for endpoints::label_volume {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (_, volume) = api.confirmed_volume(&self.name).await?;
        let cause = call.cause(&self.body.reason)?;
        let command = Command::Volume(VolumeCommand::Label {
            volume,
            changes: self.body.labels,
        });
        propose(&api, call.id, cause, command).await?;
        shown(&api, &self.name).await
    }
}

/// The volume after the change.
pub(super) async fn shown(api: &Api, name: &str) -> Result<ObservedVolume, HttpError> {
    let facts = gather::facts_of_volume(api.cluster.as_ref(), name).await;
    reads::shown(&facts, name)
}

impl Handler for endpoints::mend_volume {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (catalog, volume) = api.confirmed_volume(&self.name).await?;
        let command = Command::Volume(VolumeCommand::Mend {
            volume,
            from: node_named(&catalog, &self.body.from)?,
        });
        let cause = call.cause(&self.body.reason)?;
        propose(&api, call.id, cause, command).await?;
        shown(&api, &self.name).await
    }
}
