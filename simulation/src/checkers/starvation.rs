//! While a volume's members are healthy and connected, its requests complete, whatever other volumes do (I15).
//!
//! Why it must hold: volumes share a journal and a link. Without this rule, a frozen or busy volume could stop its neighbours for good, and
//! no check of the data would notice. The oldest request is watched, so a deep queue on a narrow link is no violation while it moves.

use isthmus_engine::VolumeId;
use std::collections::BTreeMap;
use std::time::Duration;

/// Long enough for a new session, a promotion and a checkpoint, one after the other.
const STARVED_AFTER: Duration = Duration::from_secs(10);

/// The oldest request of each healthy volume.
#[derive(Debug, Default)]
pub struct Starvation {
    /// Its number, and since when it has been the oldest while all was well, in nanoseconds.
    oldest: BTreeMap<VolumeId, (u64, u64)>,
}

impl Starvation {
    /// A request was answered. One that is ahead of the watched request belongs to a closed connection, and shows that the queue moves.
    pub fn answered(&mut self, volume: VolumeId, request: u64) {
        if self.oldest.get(&volume).is_some_and(|it| request < it.0) {
            self.oldest.remove(&volume);
        }
    }

    /// `request`: the number of the volume's oldest open request; none if there is none, or a member is unwell.
    ///
    /// # Errors
    /// When the same request has been the oldest for too long.
    pub fn looks(
        &mut self,
        now: u64,
        volume: VolumeId,
        request: Option<u64>,
    ) -> Result<(), String> {
        let Some(request) = request else {
            self.oldest.remove(&volume);
            return Ok(());
        };
        let oldest = self.oldest.entry(volume).or_insert((request, now));
        if oldest.0 != request {
            *oldest = (request, now);
        }
        match Duration::from_nanos(now - oldest.1) > STARVED_AFTER {
            true => Err(format!(
                "a request of {volume} was not answered for {STARVED_AFTER:?} while its members were healthy and connected"
            )),
            false => Ok(()),
        }
    }
}
