//! Which nodes hold a volume, and which nodes there are.

use crate::arguments::{Add, AddReplica, Remove, RemoveReplica};
use crate::client::{Client, segment, with_reason};
use crate::commands::volumes::Described;
use crate::failure::Failure;
use crate::output;
use isthmus_api::client::Method;
use isthmus_api::{ApiError, NodeRemoved, ReplicaState, size};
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
    let path = format!("/v1/volumes/{}/replicas", segment(name));
    let wanted = isthmus_api::AddReplica {
        node: node.clone(),
        reason: reason.clone(),
    };
    let volume: Described = client.change(Method::POST, &path, Some(&wanted))?;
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
    mut volume: Described,
    node: &str,
    timeout: Duration,
) -> Result<(), Failure> {
    let begun = Instant::now();
    let path = format!("/v1/volumes/{}", segment(&volume.name));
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
        volume = client.get(&path)?;
    }
}

/// `remove replica volume NAME --node …`, `remove node NAME`.
pub fn remove(client: &Client, what: &Remove) -> Result<(), Failure> {
    match what {
        Remove::Replica {
            of: RemoveReplica::Volume { name, node, reason },
        } => {
            let path = format!("/v1/volumes/{}/replicas/{}", segment(name), segment(node));
            let path = with_reason(path, reason);
            let volume: Described = client.change(Method::DELETE, &path, None::<&()>)?;
            output::print(&volume, |_| {
                format!("Volume {name} no longer has a replica on {node}\n")
            })
        }
        Remove::Node { name, reason } => {
            let path = with_reason(format!("/v1/nodes/{}", segment(name)), reason);
            let gone: NodeRemoved = client.change(Method::DELETE, &path, None::<&()>)?;
            output::print(&gone, |gone| {
                format!("Node {} is no longer a member\n", gone.name)
            })
        }
    }
}
