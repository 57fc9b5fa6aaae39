//! The controller's part in freezing file systems for a snapshot. The nodes' part is [`crate::node::freezer`].
//!
//! A controller can't call a node service, so it sets the label [`labels::FREEZE`] to a token. The node freezes, and answers with the same
//! token in [`labels::FROZEN`]. It thaws when the request is removed, or after [`LEASE`]. So a snapshot was taken frozen if both labels are
//! still there afterwards, less than a lease after the request.

use crate::cluster::Cluster;
use crate::{labels, names, waiting};
use isthmus_api::Volume;
use std::collections::BTreeSet;
use std::time::{Duration, Instant, SystemTime};
use tonic::Status;
use tracing::warn;

/// How long a node keeps a file system frozen for a controller that has gone silent.
pub const LEASE: Duration = Duration::from_secs(25);
/// The part of the lease that the controller relies on.
const TRUSTED_FOR: Duration = Duration::from_secs(22);
const FROZEN_WITHIN: Duration = Duration::from_secs(15);

/// Whether the token is a request for the volume's present publication. Labels travel to far copies and backups, where they must not count.
pub fn is_current(token: &str, volume: &Volume) -> bool {
    volume
        .published
        .iter()
        .any(|it| token.starts_with(&format!("{}-", it.since_ms)))
}

/// Requests that are under way. Dropping this withdraws them.
pub struct Freeze<'a> {
    cluster: &'a Cluster,
    begun: Instant,
    /// Each volume, and its token unless no node could have it mounted for writing.
    requests: Vec<(&'a str, Option<String>)>,
}

impl<'a> Freeze<'a> {
    /// Waits until all volumes are frozen.
    pub fn begin(cluster: &'a Cluster, volumes: &BTreeSet<&'a str>) -> Result<Freeze<'a>, Status> {
        let nonce = names::hash(&format!("{:?} {}", SystemTime::now(), std::process::id()));
        let mut freeze = Freeze {
            cluster,
            begun: Instant::now(),
            requests: Vec::new(),
        };
        for name in volumes {
            let token = writer_since_ms(&cluster.volume_confirmed(name)?)
                .map(|since_ms| format!("{since_ms}-{nonce:.16}"));
            freeze.requests.push((name, token.clone()));
            if let Some(token) = &token {
                cluster.label(name, [(labels::FREEZE, Some(token.as_str()))])?;
            }
        }
        match waiting::until(FROZEN_WITHIN, || freeze.first_unfrozen(), Option::is_none)? {
            None => Ok(freeze),
            // With this code, the snapshotter lets the user delete the VolumeSnapshot.
            Some(volume) => Err(Status::failed_precondition(format!(
                "no snapshot was taken, because volume {} was not frozen within {FROZEN_WITHIN:?}; see the driver's log on node {}, or use a class without freeze",
                volume.name,
                volume.published.first().map_or("(none)", |it| &it.node)
            ))),
        }
    }

    /// Thaws the volumes. It fails unless they were frozen all the time.
    pub fn end(self) -> Result<(), Status> {
        match self.first_unfrozen()?.is_none() && self.begun.elapsed() < TRUSTED_FOR {
            true => Ok(()),
            false => Err(Status::aborted(
                "a file system was thawed or mounted before the snapshot was ready; try again",
            )),
        }
    }

    fn first_unfrozen(&self) -> Result<Option<Volume>, Status> {
        for (name, token) in &self.requests {
            let volume = self.cluster.volume_confirmed(name)?;
            let is_frozen = match token {
                Some(token) => {
                    is_current(token, &volume)
                        && [labels::FREEZE, labels::FROZEN]
                            .iter()
                            .all(|key| volume.labels.get(*key) == Some(token))
                }
                None => writer_since_ms(&volume).is_none(),
            };
            if !is_frozen {
                return Ok(Some(volume));
            }
        }
        Ok(None)
    }
}

impl Drop for Freeze<'_> {
    fn drop(&mut self) {
        for (volume, _) in self.requests.iter().filter(|it| it.1.is_some()) {
            if let Err(trouble) = self
                .cluster
                .label(volume, [(labels::FREEZE, None), (labels::FROZEN, None)])
            {
                warn!(volume, reason = %trouble, "can't ask the node to thaw: it does so after {LEASE:?}");
            }
        }
    }
}

fn writer_since_ms(volume: &Volume) -> Option<u64> {
    volume
        .published
        .iter()
        .find(|it| !it.read_only)
        .map(|it| it.since_ms)
}
