//! An exclusive device's part in a hand-over (decision 85).
//!
//! A resend of unflushed writes could undo the other machine's writes. So the device writes through until it has read that it is the only
//! holder. The primary announces a hand-over by closing the device's connection.

use super::admin::Admin;
use super::local::Record;
use isthmus_api::Durability;
use isthmus_attach::requests::Requests;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

/// How often the volume is read during a hand-over, or while the API does not answer.
const POLL_EVERY: Duration = Duration::from_secs(2);
/// The same while the other machine waits for this device's flush.
const POLL_EVERY_FLUSHING: Duration = Duration::from_millis(100);

/// Runs until the attachment ends. `connects` gets a message for each new connection.
pub fn follow(admin: &Admin, record: &Record, requests: &Requests, connects: &Receiver<()>) {
    loop {
        let woken = match reconcile(admin, record, requests) {
            Some(pause) => connects.recv_timeout(pause),
            None => connects.recv().map_err(RecvTimeoutError::from),
        };
        if woken == Err(RecvTimeoutError::Disconnected) {
            return;
        }
    }
}

/// Returns when to look again; none to wait for the next connection.
fn reconcile(admin: &Admin, record: &Record, requests: &Requests) -> Option<Duration> {
    let Some(volume) = admin.confirmed_volume(&record.volume) else {
        return Some(POLL_EVERY);
    };
    if !volume.attachments.contains(&record.attachment) {
        return None;
    }
    let is_alone = volume.attachments.len() == 1;
    // With durability `acknowledged`, a hand-over begins without a confirmation.
    requests.write_through(!is_alone || volume.durability == Durability::Acknowledged);
    let unconfirmed = volume.ownership.and_then(|it| it.unconfirmed);
    if let Some(id) = unconfirmed.filter(|it| *it != record.attachment.id) {
        if requests.may_resend() {
            return Some(POLL_EVERY_FLUSHING);
        }
        if let Err(error) = admin.confirm_hand_over(&record.volume, &id) {
            tracing::warn!(%error, "could not confirm the hand-over");
        }
    }
    (!is_alone).then_some(POLL_EVERY)
}
