//! `acknowledge loss`.

use crate::arguments::cluster::Acknowledge;
use crate::client::Client;
use crate::failure::Failure;
use crate::output;
use isthmus_api::{AcknowledgeLosses, endpoints};

/// `acknowledge loss VOLUME... | --all`.
pub fn acknowledge(client: &Client, what: Acknowledge) -> Result<(), Failure> {
    let Acknowledge::Loss {
        volumes, reason, ..
    } = what;
    let done = client.call(&endpoints::acknowledge_losses(&AcknowledgeLosses {
        volumes,
        reason,
    }))?;
    output::print(&done, |it| match it.volumes.is_empty() {
        true => "There is no loss to acknowledge\n".to_owned(),
        false => format!(
            "Acknowledged the lost writes of {}\n",
            it.volumes.join(", ")
        ),
    })
}
