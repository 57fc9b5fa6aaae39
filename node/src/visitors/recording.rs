//! Puts refusals into the audit trail, at a rate at which strangers can't keep kvdb busy.

use isthmus_catalog::{AccessCommand, Cause, Command, Level};
use isthmus_kvdb::Kvdb;
use isthmusd_admin::visitors::denials::Attempt;
use isthmusd_admin::visitors::judgement::Denied;
use isthmusd_data_path::clock::now_ms;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;

/// The same refusal is recorded once in this time.
const WINDOW: Duration = Duration::from_secs(60);

/// Records in a window for strangers. Known holders are counted apart, so that strangers can't crowd them out.
const STRANGERS_RECORDS_MAX: usize = 40;

const HOLDERS_RECORDS_MAX: usize = 120;

/// One visitor that is refused for one reason gets one of so many shares, so that it hides nothing else.
const SHARES: usize = 8;

/// Records what is reported at this node, until nobody can report any more.
pub async fn record(mut attempts: mpsc::Receiver<Attempt>, kvdb: Kvdb, node: String) {
    let mut window = Window::new(Instant::now());
    while let Some(attempt) = attempts.recv().await {
        if kvdb.catalog().level == Level::FIRST || !window.admits(Instant::now(), &attempt) {
            continue;
        }
        let (what, Denied { holder, from, why }) = attempt;
        let cause = Cause {
            who: format!("{} from {from}", holder.as_deref().unwrap_or("(unknown)")),
            why,
            at_ms: now_ms(),
        };
        let what = format!("{node} refused {what}");
        let command = Command::Access(AccessCommand::NoteDenial { what });
        if let Err(error) = kvdb.propose_boxed(command, cause).await {
            tracing::warn!(%error, "a refusal is missing from the audit trail");
        }
    }
}

struct Window {
    since: Instant,
    /// Of strangers, and of known holders.
    recorded: [BTreeSet<Attempt>; 2],
}

impl Window {
    fn new(since: Instant) -> Window {
        Window {
            since,
            recorded: Default::default(),
        }
    }

    fn admits(&mut self, now: Instant, attempt: &Attempt) -> bool {
        if now >= self.since + WINDOW {
            *self = Window::new(now);
        }
        let (recorded, max) = match attempt.1.holder {
            None => (&mut self.recorded[0], STRANGERS_RECORDS_MAX),
            Some(_) => (&mut self.recorded[1], HOLDERS_RECORDS_MAX),
        };
        let alike = recorded.iter().filter(|it| it.1 == attempt.1).count();
        recorded.len() < max && alike < max / SHARES && recorded.insert(attempt.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strangers_are_bounded_and_hide_no_known_holder() {
        let attempt = |path: usize, holder: Option<&str>| {
            let denied = Denied {
                holder: holder.map(str::to_owned),
                from: [127, 0, 0, (path / 100) as u8].into(),
                why: String::new(),
            };
            (path.to_string(), denied)
        };
        let now = Instant::now();
        let mut window = Window::new(now);
        let first = (0..100).filter(|path| window.admits(now, &attempt(*path, None)));
        let first = first.count();
        assert_eq!(first, STRANGERS_RECORDS_MAX / SHARES);
        let admitted = (0..1000).filter(|path| window.admits(now, &attempt(*path, None)));
        assert_eq!(first + admitted.count(), STRANGERS_RECORDS_MAX);
        assert!(window.admits(now, &attempt(0, Some("backup"))));
        assert!(!window.admits(now, &attempt(0, Some("backup"))));
        assert!(window.admits(now + WINDOW, &attempt(0, None)));
    }
}
