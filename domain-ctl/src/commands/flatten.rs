//! `flatten volume`: makes a clone independent of its origin.

use super::jobs;
use crate::arguments::Flatten;
use crate::client::Client;
use crate::failure::Failure;
use crate::output;
use isthmus_api::{FlattenVolume, JobState, endpoints};

/// `flatten volume NAME [--wait]`.
pub fn run(client: &Client, what: Flatten) -> Result<(), Failure> {
    let Flatten::Volume {
        name,
        wait,
        timeout,
        force,
        reason,
    } = what;
    let wanted = FlattenVolume { force, reason };
    let mut shown = client.call(&endpoints::flatten_volume(&name, &wanted))?;
    if wait && shown.job.ended_ms.is_none() {
        shown = jobs::follow(client, &shown.job.id, Some("Flattening"), timeout)?;
    }
    if wait || shown.job.ended_ms.is_some() {
        jobs::check_end(&shown.job, JobState::Succeeded)?;
    }
    output::print(&shown, |shown| match shown.job.ended_ms {
        Some(_) => format!("Volume {name} flattened successfully\n"),
        None => format!(
            "Volume {name} is being flattened\n{}\n",
            jobs::going_on(&shown.job.id)
        ),
    })
}
