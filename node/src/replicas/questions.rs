//! The host's questions to kvdb.

use super::host_loop::HostLoop;
use super::inputs::Input;
use crate::api::access::now_ms;
use crate::clock;
use crate::metrics::events;
use crate::store::Store;
use isthmus_catalog::{Answer, Catalog, Cause, Command};
use isthmus_engine::{Proposal, VolumeId};
use isthmus_host::Overwritten;
use std::time::{Duration, Instant};

/// How long kvdb may take to confirm the catalog.
const CONFIRM_WITHIN: Duration = Duration::from_secs(1);

impl HostLoop {
    pub(super) fn propose(&self, volume: VolumeId, proposal: Proposal) {
        let me = self.host.me();
        let command = self.host.command_for(volume, &proposal);
        let cause = Cause {
            who: me.node.to_string(),
            why: String::new(),
            at_ms: now_ms(),
        };
        let (kvdb, inputs) = (self.kvdb.clone(), self.inputs.clone());
        self.runtime.spawn(async move {
            let begun = Instant::now();
            let answer = kvdb.propose(command, cause).await;
            events::note_commit(begun.elapsed(), answer.is_ok());
            let done = match answer {
                Ok(Answer::Refused(refusal)) => {
                    tracing::debug!(%volume, %refusal, "kvdb refused");
                    false
                }
                Ok(_) => true,
                Err(error) => {
                    tracing::debug!(%volume, %error, "kvdb could not be asked");
                    false
                }
            };
            inputs.send(Input::Answer { volume, done });
        });
    }

    /// Tells kvdb what the replicas here hold.
    pub(super) fn note_marks(&self, command: Command) {
        let cause = Cause {
            who: self.catalog.node_name(self.host.me().node),
            why: "what the replicas hold was compared".to_owned(),
            at_ms: now_ms(),
        };
        let kvdb = self.kvdb.clone();
        self.runtime.spawn(async move {
            if let Err(error) = kvdb.propose(command, cause).await {
                tracing::debug!(%error, "no marks were made");
            }
        });
    }

    /// Has it kept in the audit trail. What the replica says of it is gone with the process.
    pub(super) fn note_overwritten(&self, volume: VolumeId, overwritten: &Overwritten) {
        let node = self.host.me().node;
        let command = Command::NoteOverwritten {
            volume,
            node,
            writes: overwritten.writes(),
            acknowledged_writes: overwritten.acknowledged,
            bytes: overwritten.bytes,
        };
        let cause = Cause {
            who: self.catalog.node_name(node),
            why: "the in-sync side counts".to_owned(),
            at_ms: now_ms(),
        };
        let kvdb = self.kvdb.clone();
        self.runtime.spawn(async move {
            match kvdb.propose(command, cause).await {
                Ok(Answer::Refused(refusal)) => {
                    tracing::warn!(%volume, %refusal, "what was overwritten is not in the audit trail");
                }
                Ok(_) => {}
                Err(error) => {
                    tracing::warn!(%volume, %error, "what was overwritten is not in the audit trail");
                }
            }
        });
    }

    /// One linearizable read for all volumes; at most one at a time.
    pub(super) fn confirm(&mut self) {
        if std::mem::replace(&mut self.confirming, true) {
            self.confirm_again = true;
            return;
        }
        let (detour, inputs) = (self.detour.clone(), self.inputs.clone());
        let begun = clock::now();
        self.runtime.spawn(async move {
            let catalog = detour.confirm(CONFIRM_WITHIN).await;
            inputs.send(Input::Confirmed { begun, catalog });
        });
    }
}

/// Whether kvdb has noted this start of the node.
pub fn knows_this_start(catalog: &Catalog, store: &Store) -> bool {
    let known = catalog.nodes.get(&store.node);
    known.is_some_and(|node| {
        node.incarnation == Some(store.incarnation) && node.starts == store.starts
    })
}
