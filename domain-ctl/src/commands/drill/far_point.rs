//! The point of `drill --protection`: the newest one that has arrived. The drill holds it, because the keep rules go on meanwhile.

use super::run::Run;
use crate::client::Client;
use crate::failure::Failure;
use crate::output;
use isthmus_api::{ApiError, ChangeHold, ProtectionPoint, ProtectionRole, endpoints};

/// How often a newer point is tried, if one was pruned before it could be held.
const RETRIES_MAX: u32 = 5;

/// The newest point of a protection that this cluster receives.
pub fn newest(client: &Client, name: &str) -> Result<ProtectionPoint, Failure> {
    let mut protection = client.call(&endpoints::get_protection(name))?;
    let error = match (protection.role, protection.points.pop()) {
        (ProtectionRole::Receiver, Some(point)) => return Ok(point),
        (ProtectionRole::Receiver, None) => {
            ApiError::new(format!("no point of protection {name} has arrived yet"))
                .next(format!("see domain-ctl describe protection {name}"))
        }
        _ => ApiError::new(format!(
            "this cluster is not the receiver of protection {name}"
        ))
        .next("run the drill at the cluster that has the far copies"),
    };
    Err(Failure::Refused(error))
}

/// Holds the newest point, with the run's name as the tag.
pub fn hold(client: &Client, name: &str, run: &Run) -> Result<ProtectionPoint, Failure> {
    let change = ChangeHold {
        tag: Some(run.to_string()),
        reason: "drill".to_owned(),
    };
    let (mut point, mut retries) = (newest(client, name)?, 0);
    while let Err(failure) = client.call(&endpoints::hold_snapshot(&point.snapshot, &change)) {
        let newer = newest(client, name)?;
        if newer == point || retries == RETRIES_MAX {
            return Err(failure);
        }
        (point, retries) = (newer, retries + 1);
    }
    Ok(point)
}

/// Says so if the hold has made the snapshot outlive its point. A drill never deletes it.
pub fn note_leftover(client: &Client, name: &str, snapshot: &str) {
    if let Ok(protection) = client.call(&endpoints::get_protection(name))
        && protection.points.iter().all(|it| it.snapshot != snapshot)
        && client.call(&endpoints::get_snapshot(snapshot)).is_ok()
    {
        output::complain(&format!(
            "note: the keep rules dropped this point during the drill, and its snapshot stayed; to free its space: domain-ctl delete snapshot {snapshot}"
        ));
    }
}
