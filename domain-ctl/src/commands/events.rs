//! The audit trail, and what nodes have seen.

use crate::client::Client;
use crate::commands::NOTHING_FOUND;
use crate::failure::Failure;
use crate::{output, table, timestamp};
use isthmus_api::{Event, EventList, EventsQuery, LinkEvent, SeenEvent, SeenKind, endpoints};
use std::collections::VecDeque;
use std::time::Duration;

/// How often `--follow` asks.
const PERIOD: Duration = Duration::from_secs(1);
/// Seen events that `--follow` remembers: those of many answers. Their times can't tell what is new, since each node has its own clock.
const SHOWN_MAX: usize = 4096;

/// `get events [--follow]`.
pub fn get(client: &Client, follow: bool) -> Result<(), Failure> {
    let list = client.call(&endpoints::list_events(&EventsQuery::default()))?;
    if let Some(revision) = list.broken_at {
        output::complain(&format!(
            "warning: the audit trail is broken: the event of revision {revision} does not \
             match its digest, or an earlier event is missing"
        ));
    }
    if !follow {
        return output::print(&list, |list| {
            if list.items.is_empty() && list.links.is_empty() && list.seen.is_empty() {
                return NOTHING_FOUND.to_owned();
            }
            table::render(&["REVISION", "TIME", "WHO", "WHAT", "REASON"], &rows(list))
        });
    }
    let (mut last, mut last_link_ms) = (0, 0);
    let mut shown = VecDeque::new();
    let (mut items, mut links, mut seen) = (list.items, list.links, list.seen);
    loop {
        for event in &items {
            output::print_one(event, || row(event).join("  ") + "\n")?;
            last = event.revision;
        }
        for event in links
            .iter()
            .filter(|event| event.change.at_ms > last_link_ms)
        {
            output::print_one(event, || row_of_link(event).join("  ") + "\n")?;
        }
        let newest_ms = links.iter().map(|event| event.change.at_ms).max();
        last_link_ms = newest_ms.unwrap_or(0).max(last_link_ms);
        for event in seen {
            if !shown.contains(&event) {
                output::print_one(&event, || row_of_seen(&event).join("  ") + "\n")?;
                shown.push_front(event);
            }
        }
        shown.truncate(SHOWN_MAX);
        if !output::is_heard() {
            return Ok(());
        }
        std::thread::sleep(PERIOD);
        // A moment without an answer is no reason to stop following: what comes meanwhile is shown later.
        let request = endpoints::list_events(&EventsQuery { after: Some(last) });
        (items, links, seen) = match client.call(&request) {
            Ok(list) => (list.items, list.links, list.seen),
            Err(failure) => {
                output::complain(&failure.to_string());
                (Vec::new(), Vec::new(), Vec::new())
            }
        };
    }
}

fn row(event: &Event) -> Vec<String> {
    vec![
        event.revision.to_string(),
        timestamp::to_the_second(event.at_ms),
        event.who.clone(),
        event.what.clone(),
        event.why.clone(),
    ]
}

/// What kvdb keeps in its order, and between it what nodes have seen, by time.
fn rows(list: &EventList) -> Vec<Vec<String>> {
    let links = list
        .links
        .iter()
        .map(|it| (it.change.at_ms, row_of_link(it)));
    let others = list.seen.iter().map(|it| (it.at_ms, row_of_seen(it)));
    let mut seen: Vec<_> = links.chain(others).collect();
    seen.sort_by_key(|(at_ms, _)| *at_ms);
    let mut seen = seen.into_iter().peekable();
    let mut rows = Vec::new();
    for event in &list.items {
        while let Some((_, row)) = seen.next_if(|(at_ms, _)| *at_ms < event.at_ms) {
            rows.push(row);
        }
        rows.push(row(event));
    }
    rows.extend(seen.map(|(_, row)| row));
    rows
}

/// A link's change has no revision: it is measured, not agreed on.
fn row_of_link(event: &LinkEvent) -> Vec<String> {
    vec![
        "-".to_owned(),
        timestamp::to_the_second(event.change.at_ms),
        event.from.clone(),
        format!("the link to {} is {:?}", event.to, event.change.state),
        event.change.reason.clone(),
    ]
}

fn row_of_seen(event: &SeenEvent) -> Vec<String> {
    let lasted = Duration::from_millis(event.at_ms.saturating_sub(event.since_ms));
    let when = match event.kind {
        SeenKind::NodeDown
        | SeenKind::CertificateChanged
        | SeenKind::CertificateWarning
        | SeenKind::TokenExpiring
        | SeenKind::PathFault
        | SeenKind::Other => String::new(),
        SeenKind::IoFrozen => format!(" at {}", timestamp::to_the_second(event.since_ms)),
        SeenKind::NodeBack | SeenKind::IoThawed | SeenKind::IoGivenUp => {
            format!(" after {:.1} s", lasted.as_secs_f64())
        }
    };
    vec![
        "-".to_owned(),
        timestamp::to_the_second(event.at_ms),
        event.from.clone(),
        event.kind.words(&event.subject) + &when,
        event.reason.clone(),
    ]
}
