//! Which nodes hold a volume, and which nodes there are.

use crate::arguments::{Add, AddReplica, Remove, RemoveReplica};
use crate::client::Client;
use crate::failure::Failure;
use crate::output;
use isthmus_api::{ApiError, ObservedVolume, ReasonQuery, ReplicaState, endpoints, size};
use std::time::{Duration, Instant};

const POLL_PERIOD: Duration = Duration::from_millis(200);

/// `add replica volume NAME --node …`.
pub fn add(client: &Client, what: &Add) -> Result<(), Failure> {
    let Add::Replica {
        of:
            AddReplica::Volume {
                name,
                node,
                wait,
                timeout,
                reason,
            },
    } = what;
    let wanted = isthmus_api::AddReplica {
        node: node.clone(),
        reason: reason.clone(),
    };
    let volume = client.call(&endpoints::add_replica(name, &wanted))?;
    if *wait {
        return wait_until_in_sync(client, volume, node, *timeout);
    }
    output::print(&volume, |_| {
        format!(
            "Volume {name} has a replica on {node}; it syncs while a client is attached or a \
             replica can serve\n"
        )
    })
}

fn wait_until_in_sync(
    client: &Client,
    mut volume: ObservedVolume,
    node: &str,
    timeout: Duration,
) -> Result<(), Failure> {
    let begun = Instant::now();
    let request = endpoints::get_volume(&volume.name);
    loop {
        let replica = volume.replicas.iter().find(|replica| replica.node == node);
        let state = replica.map(|replica| &replica.state);
        if matches!(state, Some(ReplicaState::InSync)) {
            output::show_progress("");
            return output::print(&volume, |volume| {
                format!(
                    "The replica of volume {} on {node} is in sync\n",
                    volume.name
                )
            });
        }
        if begun.elapsed() >= timeout {
            let reason = replica.map(|replica| replica.reason.clone());
            let error = ApiError::new(format!(
                "the replica of volume {} on {node} is not in sync yet",
                volume.name
            ));
            let next = format!("domain-ctl describe volume {}", volume.name);
            return Err(Failure::Refused(
                error.because(reason.unwrap_or_default()).next(next),
            ));
        }
        if let Some(ReplicaState::Resyncing {
            done_bytes,
            total_bytes,
            bytes_per_second,
            ..
        }) = state
        {
            let (done, total) = (size::format(*done_bytes), size::format(*total_bytes));
            let rate = size::format(*bytes_per_second);
            output::show_progress(&format!("{done} of {total} at {rate}/s"));
        }
        std::thread::sleep(POLL_PERIOD);
        volume = client.call(&request)?;
    }
}

/// `remove replica volume NAME --node …`, `remove node NAME`.
pub fn remove(client: &Client, what: &Remove) -> Result<(), Failure> {
    match what {
        Remove::Replica {
            of: RemoveReplica::Volume { name, node, reason },
        } => {
            let request = endpoints::remove_replica(name, node, &ReasonQuery::new(reason));
            let volume = client.call(&request)?;
            output::print(&volume, |_| {
                format!("Volume {name} no longer has a replica on {node}\n")
            })
        }
        Remove::Node { name, reason } => {
            let gone = client.call(&endpoints::remove_node(name, &ReasonQuery::new(reason)))?;
            output::print(&gone, |gone| {
                format!("Node {} is no longer a member\n", gone.name)
            })
        }
    }
}
