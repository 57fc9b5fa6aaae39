//! Deleting volumes, and bringing them back or erasing them while they are kept.

use crate::arguments::{DeleteVolume, Undelete, Volumes};
use crate::client::Client;
use crate::commands::labels;
use crate::commands::listing::Kind;
use crate::commands::{several, some_of};
use crate::failure::Failure;
use crate::{output, timestamp};
use isthmus_api::{
    ApiError, DeleteVolumeQuery, DeletedVolume, ReasonQuery, UndeleteVolume, endpoints, size,
};

const DELETED: Kind<DeletedVolume> = Kind {
    headers: &["NAME", "ID", "SIZE", "DELETED", "KEPT-UNTIL"],
    name: |volume| &volume.name,
    row: |volume, _| {
        vec![
            volume.name.clone(),
            volume.id.to_string(),
            size::format(volume.bytes),
            timestamp::to_the_second(volume.deleted_ms),
            match volume.clones.as_slice() {
                _ if !volume.held_snapshots.is_empty() => format!(
                    "its snapshots are released: {}",
                    some_of(&volume.held_snapshots)
                ),
                [] => timestamp::to_the_second(volume.kept_until_ms),
                clones => format!("its clones are erased: {}", some_of(clones)),
            },
        ]
    },
    wide: &[],
    labels: None,
    missing: |name| {
        let error = ApiError::new(format!("no deleted volume {name} is kept"));
        Failure::Refused(error.next("`domain-ctl get volumes --deleted` lists the deleted volumes, and `domain-ctl get events` the erased ones"))
    },
};

/// `get volumes --deleted [NAME]`.
pub fn get(client: &Client, wanted: &Volumes) -> Result<(), Failure> {
    let names = &wanted.shown.wanted.selection.names;
    let kind = DELETED.with_labels(wanted.shown.show_labels, |it| &it.labels);
    let mut list = client.call(&endpoints::list_deleted_volumes())?;
    if let Some(name) = names
        .iter()
        .find(|name| list.items.iter().all(|it| it.name != **name))
    {
        return Err((DELETED.missing)(name));
    }
    list.items.retain(|it| {
        (names.is_empty() || names.contains(&it.name))
            && labels::selects(&wanted.selector, &it.labels)
    });
    output::print(&list, |list| kind.table(&list.items, list.observed.at_ms))
}

/// `delete volume NAME… [--now | --keep TIME]`.
pub fn delete(client: &Client, wanted: &DeleteVolume) -> Result<(), Failure> {
    if wanted.id.is_some() && wanted.which.names.len() > 1 {
        return Err(Failure::Usage(
            "--id means one deleted volume: give only its name".to_owned(),
        ));
    }
    several::delete("volumes", &wanted.which, |name| {
        delete_one(client, name, wanted)
    })
}

fn delete_one(client: &Client, name: &str, wanted: &DeleteVolume) -> Result<(), Failure> {
    let DeleteVolume {
        now,
        keep,
        id,
        reason,
        ..
    } = wanted;
    // Version 0.1 always erases at once, and knows neither deleted volumes nor the parameter.
    let now = *now && !is_released_version(client);
    let request = match to_erase(client, name, now, *id)? {
        Some(id) => endpoints::erase_volume(&id.to_string(), &ReasonQuery::new(reason)),
        None => {
            let (reason, keep_seconds) = (reason.clone(), keep.or(now.then_some(0)));
            endpoints::delete_volume(
                name,
                &DeleteVolumeQuery {
                    reason,
                    keep_seconds,
                },
            )
        }
    };
    let gone = client.call(&request)?;
    output::print(&gone, |gone| {
        format!("Volume {} deleted successfully\n", gone.name)
    })?;
    if let Some(seconds) = gone.kept_seconds {
        output::complain(&format!(
            "note: its data is kept for {}, unless the space is needed; `domain-ctl undelete volume {name}` brings it back",
            timestamp::age(seconds.saturating_mul(1000), 0)
        ));
    }
    if gone.snapshots > 0 {
        let fate = match gone.kept_seconds {
            Some(_) => "are kept as long as it is, and can still be cloned",
            None if !gone.held_snapshots.is_empty() => {
                "were erased, except those that holds or clones need"
            }
            None if gone.clones.is_empty() => "were erased with it",
            None => "were erased, except those that clones need",
        };
        output::complain(&format!(
            "note: its snapshots ({}) {fate}; the other volumes of a group keep their parts",
            gone.snapshots
        ));
    }
    if !gone.held_snapshots.is_empty() {
        output::complain(&format!(
            "note: it is not erased while these snapshots are held: {}. The holds of protections and backups end by themselves; `domain-ctl describe snapshot` shows the holders",
            some_of(&gone.held_snapshots)
        ));
    }
    if !gone.clones.is_empty() {
        output::complain(&format!(
            "note: its clones keep working, and its space is freed when the last of them is erased: {}",
            some_of(&gone.clones)
        ));
    }
    Ok(())
}

/// `undelete volume NAME [--as NEW]`.
pub fn undelete(
    client: &Client,
    Undelete::Volume {
        name,
        r#as,
        id,
        reason,
    }: Undelete,
) -> Result<(), Failure> {
    let id = find(client, &name, id)?.ok_or_else(|| (DELETED.missing)(&name))?;
    let wanted = UndeleteVolume { name: r#as, reason };
    let back = client.call(&endpoints::undelete_volume(&id.to_string(), &wanted))?;
    output::print(&back, |back| {
        format!("Volume {} undeleted successfully\n", back.name)
    })
}

fn is_released_version(client: &Client) -> bool {
    client
        .call(&endpoints::get_own_node())
        .is_ok_and(|node| node.terms.is_none())
}

/// The deleted volume that `--now` means: the one with that id, or with that name if no other volume has it.
fn to_erase(
    client: &Client,
    name: &str,
    now: bool,
    id: Option<u64>,
) -> Result<Option<u64>, Failure> {
    if !now {
        return Ok(None);
    }
    match (find(client, name, id), id) {
        (Ok(None), Some(id)) => Err((DELETED.missing)(&format!("{name} with the id {id}"))),
        (found, Some(_)) => found,
        (Ok(None), None) => Ok(None),
        (found, None) => {
            let live = client.call(&endpoints::list_volumes())?;
            // An old list may lack the volume that has the name now.
            if !live.observed.confirmed || live.items.iter().any(|it| it.name == name) {
                Ok(None)
            } else {
                found
            }
        }
    }
}

/// The id of the one deleted volume that is meant.
fn find(client: &Client, name: &str, id: Option<u64>) -> Result<Option<u64>, Failure> {
    let mut list = client.call(&endpoints::list_deleted_volumes())?;
    list.items
        .retain(|it| it.name == name && id.is_none_or(|id| it.id == id));
    if list.items.len() > 1 {
        let error = ApiError::new(format!(
            "{} deleted volumes are called {name}",
            list.items.len()
        ));
        return Err(Failure::Refused(error.next(format!(
            "choose one with --id, from `domain-ctl get volumes --deleted {name}`"
        ))));
    }
    Ok(list.items.first().map(|it| it.id))
}
