//! The host's questions to kvdb.

use super::host_loop::HostLoop;
use super::inputs::Input;
use super::proposals::Topic;
use crate::clock;
use crate::clock::now_ms;
use crate::counters;
use isthmus_catalog::{Answer, Cause, Command, ReplicaCommand};
use isthmus_engine::VolumeId;
use isthmus_host::Overwritten;
use std::time::{Duration, Instant};

/// How long kvdb may take to confirm the catalog.
const CONFIRM_WITHIN: Duration = Duration::from_secs(1);
/// Each primary asks for confirmations at times of its own, and each confirmation is handed to all of them. So the more there are, the longer
/// a read waits for others to ask: [`CONFIRM_PAUSE`] for so many.
const PRIMARIES_PER_PAUSE: usize = 32;
const CONFIRM_PAUSE: Duration = Duration::from_millis(1);
/// But never longer than this part of a lease.
const PAUSES_PER_LEASE: u32 = 8;

impl HostLoop {
    pub(super) fn propose(&self, topic: Topic, command: Command) {
        let me = self.host.me();
        let cause = Cause {
            who: me.node.to_string(),
            why: match topic {
                Topic::Attachment(_) => {
                    "its site is inactive, the volume was idle, and another client opened it"
                        .to_owned()
                }
                Topic::Configuration(_) | Topic::Images(_) => String::new(),
            },
            at_ms: now_ms(),
        };
        let (kvdb, inputs) = (self.kvdb.clone(), self.inputs.clone());
        self.runtime.spawn(async move {
            let begun = Instant::now();
            let answer = kvdb.propose_boxed(command, cause).await;
            counters::note_commit(begun.elapsed(), answer.is_ok());
            let done = match answer {
                Ok(Answer::Refused(refusal)) => {
                    tracing::debug!(?topic, %refusal, "kvdb refused");
                    false
                }
                Ok(_) => true,
                Err(error) => {
                    tracing::debug!(?topic, %error, "could not query kvdb");
                    false
                }
            };
            inputs.send(Input::Answer { topic, done });
        });
    }

    /// Tells kvdb what the replicas here hold.
    pub(super) fn note_marks(&self, command: Command) {
        let cause = Cause {
            who: self.catalog.node_name(self.host.me().node),
            why: "compared the replicas' contents".to_owned(),
            at_ms: now_ms(),
        };
        let kvdb = self.kvdb.clone();
        self.runtime.spawn(async move {
            if let Err(error) = kvdb.propose_boxed(command, cause).await {
                tracing::debug!(%error, "no marks were made");
            }
        });
    }

    /// Has it kept in the audit trail. What the replica says of it is gone with the process.
    pub(super) fn note_overwritten(&self, volume: VolumeId, overwritten: &Overwritten) {
        let node = self.host.me().node;
        let command = Command::Replica(ReplicaCommand::NoteOverwritten {
            volume,
            node,
            writes: overwritten.writes(),
            acknowledged_writes: overwritten.acknowledged,
            bytes: overwritten.bytes,
        });
        let cause = Cause {
            who: self.catalog.node_name(node),
            why: "the in-sync side counts".to_owned(),
            at_ms: now_ms(),
        };
        let kvdb = self.kvdb.clone();
        self.runtime.spawn(async move {
            match kvdb.propose_boxed(command, cause).await {
                Ok(Answer::Refused(refusal)) => {
                    tracing::warn!(%volume, %refusal, "could not record the overwritten writes in the audit trail");
                }
                Ok(_) => {}
                Err(error) => {
                    tracing::warn!(%volume, %error, "could not record the overwritten writes in the audit trail");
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
        let pauses = u32::try_from(self.host.ticking() / PRIMARIES_PER_PAUSE).unwrap_or(u32::MAX);
        let pause = (CONFIRM_PAUSE * pauses).min(self.host.lease() / PAUSES_PER_LEASE);
        self.runtime.spawn(async move {
            if !pause.is_zero() {
                tokio::time::sleep(pause).await;
            }
            let begun = clock::now();
            let catalog = detour.confirm_boxed(CONFIRM_WITHIN).await;
            inputs.send(Input::Confirmed { begun, catalog });
        });
    }
}
