//! Which volumes a drill is of, and which snapshot of them.

use super::run::Run;
use crate::arguments::Drill;
use crate::client::Client;
use crate::commands::{labels, snapshots};
use crate::failure::Failure;
use isthmus_api::{
    ApiError, CopyKind, CreateSnapshot, ObservedSnapshot, Snapshot, SnapshotState, Volume,
    VolumeList, VolumeQuery, endpoints,
};

/// The volumes, and the snapshot if there is one. Nothing was changed yet.
pub struct Choice {
    volumes: Vec<Volume>,
    snapshot: Option<Snapshot>,
    now_ms: u64,
}

/// What is cloned.
pub struct Point {
    /// The originals.
    pub volumes: Vec<Volume>,
    /// The snapshot's name.
    pub snapshot: String,
    /// When it was taken, in ms since 1970.
    pub created_ms: u64,
    /// When the drill began, by the same cluster's clock.
    pub now_ms: u64,
    /// Whether this drill took it.
    pub is_own: bool,
}

/// What the command line means. Without a snapshot's name, the newest is used.
pub fn choose(client: &Client, wanted: &Drill, snapshot: Option<&str>) -> Result<Choice, Failure> {
    let VolumeList { items, observed } = client.call(&endpoints::list_volumes())?;
    let refused = |error: String, next: &str| Failure::Refused(ApiError::new(error).next(next));
    if !observed.confirmed {
        let error = "can't list the volumes: no majority of kvdb's voters answers".to_owned();
        return Err(refused(error, "see domain-ctl status"));
    }
    let is_unknown = |name: &&String| items.iter().all(|volume| volume.name != **name);
    if let Some(name) = wanted.volume.iter().find(is_unknown) {
        let error = format!("volume {name} not found");
        return Err(refused(error, "see domain-ctl get volumes"));
    }
    let named = snapshot.map(|name| ready(client, name));
    let named = named.transpose()?;
    let mut volumes = items;
    let selectors = Vec::from_iter(wanted.selector.iter().filter_map(|it| it.parse().ok()));
    volumes.retain(|volume| match (&*wanted.volume, &*selectors, &named) {
        ([], [], Some(snapshot)) => covers(snapshot, volume),
        ([], selector, _) => labels::selects(selector, &volume.labels) && Run::of(volume).is_none(),
        (names, ..) => names.contains(&volume.name),
    });
    if volumes.is_empty() {
        let error = "there is no such volume to drill".to_owned();
        return Err(refused(error, "see domain-ctl get volumes"));
    }
    if let Some(snapshot) = &named
        && let Some(Volume { name, .. }) = volumes.iter().find(|it| !covers(snapshot, it))
    {
        let error = format!("snapshot {} does not cover volume {name}", snapshot.name);
        let next = format!("see domain-ctl get snapshots --volume {name}");
        return Err(refused(error, &next));
    }
    Ok(Choice {
        snapshot: named.map_or_else(|| newest(client, &volumes), |it| Ok(Some(it)))?,
        volumes,
        now_ms: observed.at_ms,
    })
}

impl Choice {
    /// Takes a snapshot if none was found.
    pub fn settle(self, client: &Client, run: &Run) -> Result<Point, Failure> {
        let is_own = self.snapshot.is_none();
        let (snapshot, created_ms) = match self.snapshot {
            Some(snapshot) => (snapshot.name, snapshot.created_ms),
            None => {
                let wanted = CreateSnapshot {
                    name: run.to_string(),
                    volumes: self.volumes.iter().map(|it| it.name.clone()).collect(),
                    reason: "drill".to_owned(),
                };
                let made = client.call(&endpoints::create_snapshot(&wanted))?;
                if made.state != SnapshotState::Ready {
                    snapshots::until_ready(client, &wanted.name)?;
                }
                (wanted.name, made.created_ms)
            }
        };
        Ok(Point {
            volumes: self.volumes,
            snapshot,
            created_ms,
            now_ms: self.now_ms,
            is_own,
        })
    }
}

fn ready(client: &Client, name: &str) -> Result<Snapshot, Failure> {
    let ObservedSnapshot { snapshot, .. } = client.call(&endpoints::get_snapshot(name))?;
    if snapshot.state == SnapshotState::Ready {
        return Ok(snapshot);
    }
    let error = ApiError::new(format!("snapshot {name} is not ready"));
    Err(Failure::Refused(
        error.because(snapshot.reason).next(snapshot.next),
    ))
}

/// Another drill's may go at any moment, also a scheduled one's. One from before a site's failed drill could not clear that failure.
fn newest(client: &Client, volumes: &[Volume]) -> Result<Option<Snapshot>, Failure> {
    let request = endpoints::list_snapshots(&VolumeQuery::new(Some(&volumes[0].name)));
    let mut all = client.call(&request)?.items.into_iter();
    let proofs = volumes.iter().flat_map(|it| &it.proofs);
    let of_sites = proofs.filter(|it| it.copy.kind == CopyKind::Site);
    let failed_ms = of_sites.filter_map(|it| it.failed_ms).max();
    Ok(all.rfind(|snapshot| {
        snapshot.state == SnapshotState::Ready
            && Some(snapshot.created_ms) > failed_ms
            && Run::named(&snapshot.name).is_none()
            && !snapshot.name.starts_with("drill-job-")
            && volumes.iter().all(|volume| covers(snapshot, volume))
    }))
}

/// By id: a deleted volume may have had the same name.
fn covers(snapshot: &Snapshot, volume: &Volume) -> bool {
    snapshot.volumes.iter().any(|it| it.id == volume.id)
}
