//! When a quickstart cluster is ready: all nodes answer each other, kvdb's votes are where they belong, the volumes are there.

use crate::quickstart::Volume;
use anyhow::{Context, bail};
use isthmus_api::client::{Client, Options, Route};
use isthmus_api::endpoint::Request;
use isthmus_api::{CreateVolume, DomainState, Durability, NewVolume, OnPeerLoss, endpoints};
use std::time::{Duration, Instant};

/// The pause between two tries.
pub const POLL_PERIOD: Duration = Duration::from_millis(50);
const SILENCE_MAX: Duration = Duration::from_secs(6);

/// Waits until the cluster at these API addresses is ready, and makes the volumes that are missing.
///
/// # Errors
/// One line: what is not ready after `within`, or why a volume can't be made.
pub fn make(addresses: &[String], volumes: &[Volume], within: Duration) -> anyhow::Result<()> {
    let end = Instant::now() + within;
    for address in addresses {
        while let Err(missing) = is_ready(address) {
            if Instant::now() >= end {
                bail!(
                    "the cluster is not ready after {} s: {missing:#}",
                    within.as_secs()
                );
            }
            std::thread::sleep(POLL_PERIOD);
        }
    }
    let address = addresses.first().context("there is no node")?;
    let there = read(address, &endpoints::list_volumes())?;
    for volume in volumes
        .iter()
        .filter(|volume| !there.items.iter().any(|item| item.name == volume.name))
    {
        create(address, volume)?;
    }
    Ok(())
}

fn is_ready(address: &str) -> anyhow::Result<()> {
    let status = read(address, &endpoints::get_status())?;
    if !status.observed.confirmed {
        bail!("kvdb has no majority yet");
    }
    if status.domains.is_empty() || !status.nodes_silent.is_empty() {
        bail!("no response yet from {}", status.nodes_silent.join(", "));
    }
    let all_active = status
        .domains
        .iter()
        .all(|domain| domain.state == DomainState::Active);
    if all_active && status.kvdb.voters.len() < status.domains.len() {
        bail!(
            "kvdb's votes are not spread yet: {}",
            status.kvdb.voters.join(", ")
        );
    }
    Ok(())
}

/// A client of this node alone: each has to be ready.
fn client(address: &str) -> anyhow::Result<Client> {
    let options = Options {
        program: "isthmusd",
        caller: "quickstart".to_owned(),
        silence_max: SILENCE_MAX,
    };
    Client::new(&[address.to_owned()], options).map_err(anyhow::Error::msg)
}

/// Asks one node for a change.
///
/// # Errors
/// One line: the node's refusal, or why it does not answer.
pub fn change<T: serde::de::DeserializeOwned>(
    address: &str,
    request: &Request<T>,
) -> anyhow::Result<T> {
    match client(address)?.call(Route::InTurn, request) {
        Ok(answer) => Ok(answer.parse()?),
        Err(error) => match error.refusal() {
            Some(refusal) => bail!("{}", refusal.error),
            None => Err(error.into()),
        },
    }
}

/// Reads from one node.
///
/// # Errors
/// One line: the node's refusal, or why it does not answer.
pub fn read<T: serde::de::DeserializeOwned>(
    address: &str,
    request: &Request<T>,
) -> anyhow::Result<T> {
    let path = &request.path;
    match client(address)?.call(Route::InTurn, request) {
        Ok(answer) => Ok(answer.parse()?),
        Err(error) => match error.refusal() {
            Some(refusal) => bail!("{address}{path}: HTTP status {}", refusal.status),
            None => Err(error.into()),
        },
    }
}

fn create(address: &str, volume: &Volume) -> anyhow::Result<()> {
    let wanted = CreateVolume {
        disk_selector: None,
        name: volume.name.clone(),
        bytes: volume.bytes,
        block_bytes: 512,
        on_peer_loss: OnPeerLoss::default(),
        durability: Durability::default(),
        preferred_domain: None,
        replicas_per_domain: 1,
        reason: String::new(),
    };
    let request = endpoints::create_volume(&NewVolume::Empty(wanted));
    let Err(error) = client(address)?.call(Route::InTurn, &request) else {
        return Ok(());
    };
    match error.refusal() {
        Some(refusal) => bail!("can't create volume {}: {}", volume.name, refusal.error),
        None => Err(error.into()),
    }
}
