//! The storage's steps for an asynchronous pair, from what the destination's operator has put on the static copy.

use super::sheet::Part;
use isthmus_applications::claims::Claim;
use isthmus_resources::schedule::FarStatus;

/// One step on the protection, and the volumes that it has.
pub fn step(far: &FarStatus, claims: &[Claim], (change, detail): (&str, &str), mut part: Part<'_>) {
    if !far.protection.is_empty() {
        part.add(change, &format!("protection {}", far.protection), detail);
    }
    let verb = if change == "clone" { change } else { "move" };
    for claim in claims {
        part.add(
            verb,
            &format!("volume {}", claim.handle),
            &format!("claim {}/{}", claim.namespace, claim.name),
        );
    }
}
