//! Deleting a snapshot. Its space comes back in the background.

use crate::access::DECIDED_WITHIN;
use crate::context::{Api, earlier, propose};
use crate::handler::{Call, Handler, Reply};
use isthmus_advice::snapshots::{holds, names};
use isthmus_api::{SnapshotDeleted, endpoints};
use isthmus_catalog::{Command, SnapshotCommand};
use std::sync::Arc;

impl Handler for endpoints::delete_snapshot {
    const QUERY: &str = "reason";

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let Self { name, query } = self;
        let cause = call.cause(&query.reason)?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let (mut volumes, mut clones, mut overridden) = (Vec::new(), Vec::new(), Vec::new());
        // An earlier try of this very request may have deleted it, and its answer was lost on the way.
        if earlier(&catalog, call.id).is_none() {
            let (snapshot, record) = names::snapshot_named(&catalog, &name)?;
            for volume in record.members.keys() {
                match names::clones(&catalog, *volume, Some(snapshot)) {
                    keeping if keeping.is_empty() => {
                        volumes.push(names::volume_name(&catalog, *volume))
                    }
                    keeping => clones.extend(keeping),
                }
            }
            overridden = holds::shown(&catalog, snapshot, record);
            let command = match query.force && !overridden.is_empty() {
                true => SnapshotCommand::DeleteHeld { name: name.clone() },
                false => SnapshotCommand::Delete { name: name.clone() },
            };
            propose(&api, call.id, cause, Command::Snapshot(command)).await?;
        }
        Ok(SnapshotDeleted {
            name,
            volumes,
            clones,
            holds: overridden,
        })
    }
}
