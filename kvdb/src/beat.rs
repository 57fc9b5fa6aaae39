//! What a process does periodically, it does at the same moments. Waking up costs an idle node more than the work that follows.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

static FIRST: LazyLock<Instant> = LazyLock::new(Instant::now);

/// How long it is until the next multiple of `period` in this process: more than nothing, and at most `period`.
#[must_use]
pub fn to_beat(period: Duration) -> Duration {
    left(FIRST.elapsed(), period)
}

fn left(elapsed: Duration, period: Duration) -> Duration {
    let over = elapsed.as_nanos().checked_rem(period.as_nanos());
    let over = over.and_then(|over| u64::try_from(over).ok());
    period - Duration::from_nanos(over.unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods_that_begin_apart_end_together_and_never_late() {
        let ms = Duration::from_millis;
        assert_eq!(left(ms(1907), ms(100)), ms(93));
        assert_eq!(left(ms(1530), ms(500)), ms(470));
        assert_eq!(left(ms(2000), ms(500)), ms(500));
    }
}
