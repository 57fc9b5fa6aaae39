//! Where a volume is used: moving its primary, publishing it to a node, and ending its attachments.

use crate::arguments::{Detach, Move, Publish, Unpublish};
use crate::client::Client;
use crate::failure::Failure;
use crate::output;
use isthmus_api::{
    ApiError, DetachVolume, DomainRelocate, PublishVolume, Relocate, UnpublishVolume, Volume,
    endpoints,
};
use std::time::{Duration, Instant};

const POLL_PERIOD: Duration = Duration::from_millis(100);

/// `relocate volume NAME --to …`, `relocate clusterdomain NAME`.
pub fn relocate(client: &Client, what: &Move) -> Result<(), Failure> {
    match what {
        Move::Volume {
            name,
            to,
            wait,
            timeout,
            reason,
        } => {
            let wanted = Relocate {
                to: to.clone(),
                reason: reason.clone(),
            };
            relocate_volume(client, name, &wanted, wait.then_some(*timeout))
        }
        Move::Protection(wanted) => super::protections::relocate(client, wanted),
        Move::ClusterDomain { name, to, reason } => {
            let wanted = DomainRelocate {
                to: to.clone(),
                reason: reason.clone(),
            };
            relocate_domain(client, name, &wanted)
        }
    }
}

fn relocate_volume(
    client: &Client,
    name: &str,
    wanted: &Relocate,
    wait: Option<Duration>,
) -> Result<(), Failure> {
    let begun = Instant::now();
    let mut volume = client.call(&endpoints::relocate_volume(name, wanted))?;
    let Some(goal) = volume.relocating.as_ref().map(|move_| move_.to.clone()) else {
        return output::print(&volume, |volume| {
            let primary = volume.primary.as_deref().unwrap_or(&wanted.to);
            format!("Volume {name} is served by {primary}\n")
        });
    };
    let Some(timeout) = wait else {
        return output::print(&volume, |_| {
            format!("Volume {name} is being moved to {goal}\n")
        });
    };
    while volume.primary.as_deref() != Some(goal.as_str()) || !is_open(&volume) {
        if begun.elapsed() >= timeout || volume.relocating.is_none() {
            let error = ApiError::new(format!("volume {name} is not served by {goal}"));
            let error = match volume.reason.is_empty() {
                true => error,
                false => error.because(volume.reason.clone()),
            };
            let next = format!("domain-ctl explain volume {name}");
            return Err(Failure::Refused(error.next(next)));
        }
        std::thread::sleep(POLL_PERIOD);
        volume = client.call(&endpoints::get_volume(name))?;
    }
    output::print(&volume, |_| format!("Volume {name} is served by {goal}\n"))
}

fn is_open(volume: &Volume) -> bool {
    matches!(
        volume.service,
        isthmus_api::ServiceState::Serving | isthmus_api::ServiceState::Frozen
    )
}

fn relocate_domain(client: &Client, name: &str, wanted: &DomainRelocate) -> Result<(), Failure> {
    let answer = client.call(&endpoints::relocate_domain(name, wanted))?;
    output::print(&answer, |answer| {
        if answer.moving.is_empty() && answer.refused.is_empty() {
            return format!("No volume is served in cluster domain {name}\n");
        }
        let moving = answer.moving.iter();
        moving
            .map(|volume| format!("Volume {volume} is being moved\n"))
            .collect()
    })?;
    if answer.refused.is_empty() {
        return Ok(());
    }
    let refused: Vec<String> = answer
        .refused
        .iter()
        .map(|(volume, reason)| format!("{volume} ({reason})"))
        .collect();
    Err(Failure::Refused(
        ApiError::new(format!("not all volumes of {name} can be moved"))
            .because(refused.join(", "))
            .next("bring their replicas in sync, then repeat the command"),
    ))
}

/// `publish volume NAME --node …`.
pub fn publish(client: &Client, what: &Publish) -> Result<(), Failure> {
    let Publish::Volume {
        name,
        node,
        read_only,
    } = what;
    let wanted = PublishVolume {
        node: node.clone(),
        read_only: *read_only,
        shared: false,
        owner: None,
    };
    let volume = client.call(&endpoints::publish_volume(name, &wanted))?;
    output::print(&volume, |_| {
        format!("Volume {name} is published to {node}\n")
    })
}

/// `unpublish volume NAME --node …`.
pub fn unpublish(client: &Client, what: &Unpublish) -> Result<(), Failure> {
    let Unpublish::Volume { name, node } = what;
    let wanted = UnpublishVolume { node: node.clone() };
    let volume = client.call(&endpoints::unpublish_volume(name, &wanted))?;
    output::print(&volume, |_| {
        format!("Volume {name} is not published to {node}\n")
    })
}

/// `detach volume NAME --node …`.
pub fn detach(client: &Client, what: &Detach) -> Result<(), Failure> {
    let Detach::Volume { name, node, force } = what;
    let mut volume = client.call(&endpoints::get_volume(name))?;
    let attachments = &volume.attachments;
    if let Some(attachment) = attachments.iter().find(|it| it.node == *node) {
        let wanted = DetachVolume {
            id: attachment.id.clone(),
            force: *force,
        };
        volume = client.call(&endpoints::detach_volume(name, &wanted))?;
    } else if let Some(other) = attachments.iter().find(|it| !it.shared) {
        let error = format!("volume {name} is attached at {}, not at {node}", other.node);
        return Err(Failure::Refused(
            ApiError::new(error).next("name that node with --node"),
        ));
    }
    output::print(&volume, |_| {
        format!("Volume {name} is not attached at {node}\n")
    })
}
