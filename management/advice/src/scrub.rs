//! The answer to a request to scrub a volume.

use crate::rejection::Rejection;
use isthmus_api::{ApiError, ReplicaScrub, ScrubBegun, ScrubOutcome};

/// Puts each node's outcome into words.
///
/// # Errors
/// If no replica is being scrubbed. If no node answered, the client may try another node, which may reach them.
pub fn begun(volume: &str, outcomes: Vec<(String, ScrubOutcome)>) -> Result<ScrubBegun, Rejection> {
    let replicas = outcomes.into_iter().map(|(node, outcome)| ReplicaScrub {
        reason: obstacle(volume, &node, outcome).unwrap_or_default(),
        node,
        outcome,
    });
    let (volume, replicas) = (volume.to_owned(), Vec::from_iter(replicas));
    if replicas.iter().any(|it| it.reason.is_empty()) {
        return Ok(ScrubBegun { volume, replicas });
    }
    let reasons = Vec::from_iter(replicas.iter().map(|it| it.reason.as_str()));
    let error = ApiError::new(format!("no replica of volume {volume} can be scrubbed"))
        .because(reasons.join("; "));
    let mut outcomes = replicas.iter().map(|it| it.outcome);
    Err(match outcomes.all(|it| it == ScrubOutcome::Unreachable) {
        true => Rejection::unavailable(error),
        false => Rejection::conflict(error),
    })
}

fn obstacle(volume: &str, node: &str, outcome: ScrubOutcome) -> Option<String> {
    Some(match outcome {
        ScrubOutcome::Started | ScrubOutcome::AlreadyRunning => return None,
        ScrubOutcome::Disabled => format!(
            "the scrub is turned off on {node}: set scrub.mib_per_second above 0 in its configuration, and restart it"
        ),
        ScrubOutcome::Unable => format!(
            "the replica on {node} is not open, or its disk has a fault: see domain-ctl explain volume {volume}"
        ),
        ScrubOutcome::Unreachable => format!("{node} does not answer: try again once it is back"),
        ScrubOutcome::TooOld => {
            format!("{node} is too old to start a scrub on request: upgrade it")
        }
    })
}
