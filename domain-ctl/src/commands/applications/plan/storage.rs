//! The storage cluster's own plan for a deactivation, if its admin API answers soon.

use crate::arguments::Arguments;
use crate::client::Client;
use crate::failure::Failure;
use isthmus_api::{DomainChange, DomainChanged, VolumeList, endpoints};
use std::sync::mpsc;
use std::time::Duration;

const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// What the storage says.
pub struct Answer {
    /// Its steps, and why it would refuse. None if no deactivation was asked about.
    pub deactivation: Option<DomainChanged>,
    /// All its volumes.
    pub volumes: VolumeList,
}

/// Asks the storage cluster of this name.
///
/// # Errors
/// Why there is no answer.
pub fn ask(
    arguments: &Arguments,
    cluster: &str,
    deactivating: Option<&str>,
) -> Result<Answer, String> {
    let why = |failure: Failure| match failure {
        Failure::Refused(error) => error.error,
        other => other.to_string().trim_start_matches("error: ").to_owned(),
    };
    let client = Client::new(arguments).map_err(why)?;
    let (cluster, domain) = (cluster.to_owned(), deactivating.map(str::to_owned));
    let (sender, receiver) = mpsc::channel();
    // The client blocks, and tries for longer than a plan may wait.
    std::thread::spawn(move || {
        sender
            .send(answer(&client, &cluster, domain.as_deref()).map_err(why))
            .is_ok()
    });
    (receiver.recv_timeout(ANSWER_WITHIN))
        .unwrap_or_else(|_| Err("the admin API does not answer".to_owned()))
}

fn answer(client: &Client, cluster: &str, deactivating: Option<&str>) -> Result<Answer, Failure> {
    let status = client.call(&endpoints::list_domains())?;
    if status.name != cluster {
        return Err(Failure::Plain(format!(
            "the admin API belongs to storage cluster {}, not to {cluster}",
            status.name
        )));
    }
    let change = DomainChange {
        dry_run: true,
        ..DomainChange::default()
    };
    let deactivation =
        deactivating.map(|domain| client.call(&endpoints::deactivate_domain(domain, &change)));
    Ok(Answer {
        deactivation: deactivation.transpose()?,
        volumes: client.call(&endpoints::list_volumes())?,
    })
}
