//! The audit trail, and what nodes have seen.

use crate::arguments::Events;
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

/// The headers of [`rows`].
pub const HEADERS: [&str; 5] = ["REVISION", "TIME", "WHO", "WHAT", "REASON"];

/// `get events [--since TIME] [--follow]`.
pub fn get(client: &Client, wanted: &Events) -> Result<(), Failure> {
    let mut list = client.call(&endpoints::list_events(&EventsQuery::default()))?;
    if let Some(revision) = list.broken_at {
        output::complain(&format!(
            "warning: the audit trail is broken: the event of revision {revision} does not \
             match its digest, or an earlier event is missing"
        ));
    }
    // Before the filter, or `--follow` would ask for the whole trail again and again.
    let mut last = list.items.last().map_or(0, |it| it.revision);
    // By the cluster's clock, which has stamped the events.
    let since_ms = wanted.since.map(|it| it.first_ms(list.observed.at_ms));
    if let Some(since_ms) = since_ms {
        warn_of_dropped(&list, since_ms);
        keep_since(&mut list, since_ms);
    }
    if !wanted.follow {
        return output::print(&list, |list| {
            if list.items.is_empty() && list.links.is_empty() && list.seen.is_empty() {
                return NOTHING_FOUND.to_owned();
            }
            table::render(&HEADERS, &rows(list))
        });
    }
    let mut last_link_ms = 0;
    let mut shown = VecDeque::new();
    let (mut items, mut links, mut seen) = (list.items, list.links, list.seen);
    loop {
        for event in &items {
            output::print_one(event, || row(event).join("  ") + "\n")?;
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
            Ok(mut list) => {
                last = list.items.last().map_or(last, |it| it.revision);
                keep_since(&mut list, since_ms.unwrap_or(0));
                (list.items, list.links, list.seen)
            }
            Err(failure) => {
                output::complain(&failure.to_string());
                (Vec::new(), Vec::new(), Vec::new())
            }
        };
    }
}

/// Keeps the events that are about this node.
pub fn keep_of_node(list: &mut EventList, node: &str) {
    let is_between_names = |it: char| !it.is_ascii_alphanumeric() && !"._-".contains(it);
    list.items
        .retain(|it| it.what.split(is_between_names).any(|word| word == node));
    list.links.retain(|it| it.from == node || it.to == node);
    list.seen.retain(|it| match it.kind {
        SeenKind::NodeDown | SeenKind::NodeBack => it.subject == node,
        _ => it.subject == node || it.from == node,
    });
}

fn keep_since(list: &mut EventList, since_ms: u64) {
    list.items.retain(|it| it.at_ms >= since_ms);
    list.links.retain(|it| it.change.at_ms >= since_ms);
    list.seen.retain(|it| it.at_ms >= since_ms);
}

/// Warns if the audit trail has dropped events that may be from after that time.
fn warn_of_dropped(list: &EventList, since_ms: u64) {
    // Refusals are kept apart, and may be older than the trail.
    let oldest = list
        .items
        .iter()
        .find(|it| it.revision >= list.complete_from);
    if let Some(oldest) = oldest.filter(|it| list.complete_from > 0 && it.at_ms >= since_ms) {
        output::complain(&format!(
            "warning: the audit trail only reaches back to {}; it is full, and older events were dropped",
            timestamp::to_the_second(oldest.at_ms)
        ));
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
pub fn rows(list: &EventList) -> Vec<Vec<String>> {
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
        | SeenKind::VolumeUnprotected
        | SeenKind::Other => String::new(),
        SeenKind::IoFrozen => format!(" at {}", timestamp::to_the_second(event.since_ms)),
        SeenKind::NodeBack
        | SeenKind::IoThawed
        | SeenKind::IoGivenUp
        | SeenKind::VolumeProtected => {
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
