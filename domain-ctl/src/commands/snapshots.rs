//! Snapshots: taking, listing, describing, deleting. Their texts are in `text`.

mod text;

pub use text::{measured, volume_lines};

use super::waiting::{self, Look};
use super::{holds, labels, several, some_of};
use crate::arguments::{self, DeleteSnapshot, Snapshots};
use crate::client::Client;
use crate::failure::Failure;
use crate::output;
use isthmus_api::{
    ApiError, CreateSnapshot, DeleteSnapshotQuery, ErrorCode, ObservedSnapshot, Progress,
    SnapshotDeleted, SnapshotList, SnapshotState, VolumeQuery, endpoints,
};
use std::time::Duration;
use text::SNAPSHOTS;

/// The cluster gives up on a snapshot well before that, if it has a leader.
const TAKEN_WITHIN: Duration = Duration::from_secs(45);

/// `create snapshot NAME --volume NAME… | -l SELECTOR`.
pub fn create(client: &Client, wanted: arguments::CreateSnapshot) -> Result<(), Failure> {
    let volumes = match wanted.selector.as_slice() {
        [] => wanted.volume,
        selector => selected(client, selector)?,
    };
    let wanted = CreateSnapshot {
        name: wanted.name,
        volumes,
        reason: wanted.reason,
    };
    let mut made = client.call(&endpoints::create_snapshot(&wanted))?;
    if made.state != SnapshotState::Ready {
        made.id = until_ready(client, &wanted.name)?;
        made.state = SnapshotState::Ready;
    }
    output::print(&made, |made| {
        format!("Snapshot {} created successfully\n", made.name)
    })
}

fn selected(
    client: &Client,
    selector: &[isthmus_notation::Selector],
) -> Result<Vec<String>, Failure> {
    let mut list = client.call(&endpoints::list_volumes())?;
    // An old list may lack a volume of the group.
    if !list.observed.confirmed {
        let error =
            ApiError::new("can't select volumes by label: no majority of kvdb's voters answers");
        return Err(Failure::Refused(error.next("see domain-ctl status")));
    }
    list.items
        .retain(|it| labels::selects(selector, &it.labels));
    if list.items.is_empty() {
        let error = ApiError::new("no volume has these labels");
        return Err(Failure::Refused(
            error.next("see domain-ctl label volume --help"),
        ));
    }
    Ok(list.items.into_iter().map(|it| it.name).collect())
}

/// Gives its id.
pub fn until_ready(client: &Client, name: &str) -> Result<u64, Failure> {
    let request = endpoints::get_snapshot(name);
    let untaken = ApiError::new(format!("snapshot {name} was not taken"));
    let mut is_said = false;
    let end = waiting::follow("Taking", TAKEN_WITHIN, || {
        let ObservedSnapshot { snapshot, observed } = match client.call(&request) {
            Err(Failure::Refused(error)) if error.code == Some(ErrorCode::NotFound) => {
                return Ok(Look::Over(Err(untaken
                    .clone()
                    .because("it was deleted meanwhile"))));
            }
            answer => answer?,
        };
        Ok(match snapshot.state {
            _ if !observed.confirmed => Look::UnderWay(None),
            SnapshotState::Ready => Look::Over(Ok(snapshot.id)),
            SnapshotState::Failed => Look::Over(Err(untaken.clone().because(snapshot.reason))),
            SnapshotState::Taking => {
                if !std::mem::replace(&mut is_said, true) {
                    output::complain(&format!("note: {}", snapshot.reason));
                }
                Look::UnderWay(None)
            }
        })
    })?;
    let late = || {
        let error = ApiError::new(format!("snapshot {name} is still not ready"));
        Err(error.next(format!("see domain-ctl describe snapshot {name}")))
    };
    end.unwrap_or_else(late).map_err(Failure::Refused)
}

/// `get snapshots [NAME] [--volume NAME] [--watch]`.
pub fn get(client: &Client, Snapshots { wanted, volume }: &Snapshots) -> Result<(), Failure> {
    let request = endpoints::list_snapshots(&VolumeQuery::new(volume.as_deref()));
    let names = &wanted.selection.names;
    if wanted.watch {
        let parts = |list: SnapshotList| (list.items, list.observed.at_ms);
        return SNAPSHOTS.follow(client, &request, names, parts);
    }
    let mut list = client.call(&request)?;
    SNAPSHOTS.select(&mut list.items, names)?;
    output::print(&list, |list| {
        SNAPSHOTS.table(&list.items, list.observed.at_ms)
            + &text::held(&list.items)
            + &text::reclaiming(&list.reclaiming)
    })
}

/// `describe snapshot NAME`.
pub fn describe(client: &Client, name: &str) -> Result<(), Failure> {
    let found = client.call(&endpoints::get_snapshot(name))?;
    output::print(&found, text::description)
}

/// The end of `describe volume`: its snapshots.
pub fn of_volume(client: &Client, name: &str) -> Result<String, Failure> {
    let list = client.call(&endpoints::list_snapshots(&VolumeQuery::new(Some(name))))?;
    Ok(text::of_volume(&list, name))
}

/// `delete snapshot NAME… [--wait]`.
pub fn delete(client: &Client, wanted: &DeleteSnapshot) -> Result<(), Failure> {
    several::delete("snapshots", &wanted.which, |name| {
        delete_one(client, name, wanted)
    })
}

fn delete_one(client: &Client, name: &str, wanted: &DeleteSnapshot) -> Result<(), Failure> {
    let query = DeleteSnapshotQuery {
        reason: wanted.reason.clone(),
        force: wanted.force,
    };
    let gone = client.call(&endpoints::delete_snapshot(name, &query))?;
    output::print(&gone, |gone| {
        format!("Snapshot {} deleted successfully\n", gone.name)
    })?;
    if !gone.holds.is_empty() {
        output::complain(&format!(
            "note: these holds were overridden: {}",
            holds::holders(&gone.holds)
        ));
    }
    if !gone.clones.is_empty() {
        output::complain(&format!(
            "note: clones need its data, so that space is freed when the last of them is erased: {}",
            some_of(&gone.clones)
        ));
    }
    if wanted.wait && !gone.volumes.is_empty() {
        until_freed(client, &gone, wanted.timeout)?;
        output::tell("Its space is free\n");
    }
    Ok(())
}

fn until_freed(client: &Client, gone: &SnapshotDeleted, timeout: Duration) -> Result<(), Failure> {
    let end = waiting::follow("Freeing space", timeout, || {
        let list = client.call(&endpoints::list_snapshots(&VolumeQuery::default()))?;
        let ours = (list.reclaiming.iter()).filter(|it| gone.volumes.contains(&it.volume));
        let slowest = ours.map(|it| it.progress).max_by_key(Progress::left_bytes);
        Ok(match slowest {
            None if list.observed.confirmed => Look::Over(()),
            slowest => Look::UnderWay(slowest.filter(|it| it.total_bytes > 0)),
        })
    })?;
    end.ok_or_else(|| {
        let error = ApiError::new(format!(
            "the space of snapshot {} is not free yet",
            gone.name
        ));
        let error = error.because("freeing it makes no progress");
        Failure::Refused(error.next("see domain-ctl get snapshots, and domain-ctl status"))
    })
}
