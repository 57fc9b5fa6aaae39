//! Whether the caller's thread itself waits for a durable write.
//!
//! A short write that comes alone, write after write, is a client that waits for each: then there is nothing else to do meanwhile, and waiting
//! in the call saves the notification and a turn of the event loop. The wait is bounded, because the device may hang. On a device that answers slowly, or as soon as
//! writes come together, the thread has better things to do.

use std::time::Duration;

/// Longer writes are not short.
pub(crate) const LONE_BYTES_MAX: usize = 16 << 10;
/// Lone writes in a row, from which on the next one is waited for.
const STREAK_MIN: u32 = 4;
/// A write that took longer was slow.
const SLOW: Duration = Duration::from_micros(600);
/// The device is slow if most of so many writes were. A single slow one has only met a checkpoint.
const JUDGED: u32 = u16::BITS;
/// Lone writes that are not waited for after a slow one on a slow device; doubled as long as the next one is slow, too.
const PAUSE_MIN: u32 = 32;
const PAUSE_MAX: u32 = 8192;

/// What is known of the last durable writes.
pub(crate) struct Lone {
    streak: u32,
    /// Lone writes until one is waited for again.
    pause: u32,
    pause_next: u32,
    /// A bit for each of the last writes that were waited for: whether it was slow.
    slow: u16,
}

impl Lone {
    pub(crate) fn new() -> Lone {
        Lone {
            streak: 0,
            pause: 0,
            pause_next: PAUSE_MIN,
            slow: 0,
        }
    }

    /// Several writes are under way at a time, or a long one.
    pub(crate) fn crowd(&mut self) {
        self.streak = 0;
    }

    /// A short write comes alone: whether to wait for it.
    pub(crate) fn is_to_be_waited_for(&mut self) -> bool {
        self.streak = self.streak.saturating_add(1);
        if self.streak <= STREAK_MIN {
            return false;
        }
        let pausing = self.pause > 0;
        self.pause = self.pause.saturating_sub(1);
        !pausing
    }

    /// Whether the last writes came alone, and the device is quick.
    pub(crate) fn is_steady(&self) -> bool {
        self.streak > STREAK_MIN && !self.is_slow()
    }

    fn is_slow(&self) -> bool {
        self.slow.count_ones() > JUDGED / 2
    }

    /// So long was waited for one.
    pub(crate) fn took(&mut self, time: Duration) {
        self.slow = self.slow << 1 | u16::from(time > SLOW);
        if time <= SLOW || !self.is_slow() {
            self.pause_next = PAUSE_MIN;
            return;
        }
        self.pause = self.pause_next;
        self.pause_next = (self.pause_next * 2).min(PAUSE_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many lone writes pass by until one is waited for.
    fn passed(lone: &mut Lone) -> u32 {
        (0..)
            .find(|_| lone.is_to_be_waited_for())
            .expect("sooner or later")
    }

    #[test]
    fn only_lone_writes_in_a_row_are_waited_for() {
        let mut lone = Lone::new();
        assert_eq!(passed(&mut lone), STREAK_MIN);
        for _ in 0..100 {
            lone.took(SLOW);
            assert_eq!(passed(&mut lone), 0);
        }
        lone.crowd();
        assert_eq!(passed(&mut lone), STREAK_MIN);
    }

    #[test]
    fn a_quick_device_is_waited_for_although_some_writes_are_slow() {
        let mut lone = Lone::new();
        passed(&mut lone);
        for write in 0..100 {
            lone.took(if write % 3 == 0 { SLOW * 50 } else { SLOW });
            assert!(lone.is_steady());
            assert_eq!(passed(&mut lone), 0);
        }
    }

    #[test]
    fn a_slow_device_is_waited_for_less_and_less() {
        let mut lone = Lone::new();
        passed(&mut lone);
        for _ in 0..JUDGED / 2 {
            lone.took(SLOW * 2);
            assert_eq!(passed(&mut lone), 0);
        }
        let mut pause = PAUSE_MIN;
        for _ in 0..20 {
            lone.took(SLOW * 2);
            assert!(!lone.is_steady());
            assert_eq!(passed(&mut lone), pause);
            pause = (pause * 2).min(PAUSE_MAX);
        }
        lone.took(SLOW / 2);
        assert_eq!(passed(&mut lone), 0);
        lone.took(SLOW * 2);
        assert_eq!(passed(&mut lone), PAUSE_MIN);
    }
}
