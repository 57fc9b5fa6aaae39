//! `maintenance node|machine`: succeeds once the nodes can be stopped.

use super::waiting::{self, Look};
use crate::arguments::cluster::Maintain;
use crate::client::Client;
use crate::failure::Failure;
use crate::{output, timestamp};
use isthmus_api::{ApiError, ChangeMaintenance, Maintenance, endpoints};
use std::time::Duration;

/// The cluster gives up a relocation after this long.
const MOVED_WITHIN: Duration = Duration::from_secs(60);

/// `maintenance node|machine NAME [--for DURATION | --end]`.
pub fn run(client: &Client, what: Maintain) -> Result<(), Failure> {
    let machine = matches!(what, Maintain::Machine(_));
    let (Maintain::Node(wanted) | Maintain::Machine(wanted)) = what;
    let name = &wanted.name;
    let mut list = client.call(&endpoints::change_maintenance(&ChangeMaintenance {
        name: name.clone(),
        machine,
        seconds: if wanted.end { 0 } else { wanted.seconds },
        reason: wanted.reason,
    }))?;
    if wanted.end {
        return output::print(&list, |_| format!("The maintenance of {name} has ended\n"));
    }
    let moved = waiting::follow("", MOVED_WITHIN, || {
        list = client.call(&endpoints::list_maintenance())?;
        list.items
            .retain(|it| name == if machine { &it.machine } else { &it.node });
        Ok(
            match list.observed.confirmed && list.items.iter().all(|it| it.moving == 0) {
                true => Look::Over(()),
                false => Look::UnderWay(None),
            },
        )
    })?;
    if list.items.is_empty() {
        return Err(Failure::Plain(format!(
            "the maintenance of {name} has ended already: repeat the command with a longer --for"
        )));
    }
    let mut obstacles = Vec::from_iter(
        list.items
            .iter()
            .flat_map(|it| &it.obstacles)
            .map(String::as_str),
    );
    obstacles.extend(
        moved
            .is_none()
            .then_some("its primaries have not all moved: see domain-ctl status"),
    );
    if !obstacles.is_empty() {
        let error = ApiError::new(format!(
            "{name} is in maintenance, but stopping it would interrupt service"
        ));
        let next = "repeat the command to check again, or with --end to end the maintenance";
        return Err(Failure::Refused(
            error.because(obstacles.join("; ")).next(next),
        ));
    }
    super::clients::warn_of_entry(client, list.items.iter().map(|it| it.node.as_str()));
    output::print(&list, |list| {
        let lines = String::from_iter(list.items.iter().map(line));
        format!("{lines}You can stop {name} now. Afterwards, run the command with --end.\n")
    })
}

/// A node's line, also for `status`.
pub fn line(it: &Maintenance) -> String {
    format!(
        "Node {} is in maintenance until {}\n",
        it.node,
        timestamp::to_the_second(it.until_ms)
    )
}
