//! The NBD clients that have a volume open.

use crate::client::Client;
use crate::commands::NOTHING_FOUND;
use crate::failure::Failure;
use crate::{output, table, timestamp};
use isthmus_api::{NbdClient, VolumeQuery, endpoints};
use std::collections::BTreeSet;

const HEADERS: [&str; 7] = [
    "VOLUME", "NODE", "VIA", "ADDRESS", "HOLDER", "SHARED", "SINCE",
];

/// `get clients [--volume NAME]`.
pub fn get(client: &Client, volume: Option<&str>) -> Result<(), Failure> {
    let list = client.call(&endpoints::list_clients(&VolumeQuery::new(volume)))?;
    output::print(&list, |list| match list.items.as_slice() {
        [] => NOTHING_FOUND.to_owned(),
        items => table::render(&HEADERS, &items.iter().map(row).collect::<Vec<_>>()),
    })?;
    if list.omitted > 0 {
        let more = list.omitted;
        output::complain(&format!("warning: {more} more are not shown: use --volume"));
    }
    if !list.unknown_at.is_empty() {
        output::complain(&format!(
            "warning: clients connected to {} are not shown: no answer, or an older version",
            list.unknown_at.join(", ")
        ));
    }
    Ok(())
}

/// Names the volumes whose clients are connected to one of these nodes, which are about to stop.
pub fn warn_of_entry<'a>(client: &Client, nodes: impl Iterator<Item = &'a str>) {
    if !output::is_for_people() {
        return;
    }
    // The command has succeeded, with or without this warning.
    let Ok(list) = client.call(&endpoints::list_clients(&VolumeQuery::default())) else {
        return;
    };
    for node in nodes {
        let entering = list
            .items
            .iter()
            .filter(|it| it.via.as_ref().unwrap_or(&it.node) == node);
        let volumes = Vec::from_iter(BTreeSet::from_iter(entering.map(|it| it.volume.as_str())));
        if !volumes.is_empty() {
            output::complain(&format!(
                "warning: clients of {} still connect through {node}. One that knows no other address, such as QEMU, has no disk while {node} is stopped: see domain-ctl get clients",
                volumes.join(", ")
            ));
        }
    }
}

fn row(client: &NbdClient) -> Vec<String> {
    vec![
        match &client.snapshot {
            Some(snapshot) => format!("{}@{snapshot}", client.volume),
            None => client.volume.clone(),
        },
        client.node.clone(),
        client.via.as_deref().unwrap_or("-").to_owned(),
        client.address.clone(),
        client.holder.as_deref().unwrap_or("(plain)").to_owned(),
        if client.shared { "yes" } else { "no" }.to_owned(),
        timestamp::to_the_second(client.since_ms),
    ]
}
