//! The latencies of the last hours or days.

use crate::arguments::Time;
use crate::client::Client;
use crate::commands::NOTHING_FOUND;
use crate::failure::Failure;
use crate::{output, table, timestamp};
use isthmus_api::{LatencyKind, LatencyQuery, LatencySeries, endpoints};

/// `get latencies [--volume NAME] [--since TIME]`.
pub fn get(client: &Client, volume: Option<String>, since: Option<Time>) -> Result<(), Failure> {
    let now_ms = jiff::Timestamp::now().as_millisecond().unsigned_abs();
    let seconds = since.map(|it| now_ms.saturating_sub(it.first_ms(now_ms)).div_ceil(1000));
    let list = client.call(&endpoints::list_latencies(&LatencyQuery {
        volume,
        seconds,
    }))?;
    output::print(&list, |list| {
        let rows = list.items.iter();
        let rows: Vec<_> = rows.filter_map(|it| row(it, list.observed.at_ms)).collect();
        match rows.is_empty() {
            true => NOTHING_FOUND.to_owned(),
            false => table::render(
                &["NODE", "TIMED", "LAST", "MEAN", "WORST", "WORST-AT", "KEPT"],
                &rows,
            ),
        }
    })
}

fn row(series: &LatencySeries, now_ms: u64) -> Option<Vec<String>> {
    let points = &series.points;
    let worst = points.iter().max_by_key(|point| point.worst_us)?;
    let count: f64 = points.iter().map(|it| f64::from(it.count)).sum();
    let sum_us = points
        .iter()
        .map(|it| f64::from(it.count) * f64::from(it.mean_us));
    let shown = |us: f64| format!("{:.2} ms", us / 1000.0);
    Some(vec![
        series.node.clone(),
        match series.kind {
            LatencyKind::Write => "writes".to_owned(),
            LatencyKind::Read => "reads".to_owned(),
            LatencyKind::Journal => "journal".to_owned(),
            LatencyKind::RoundTrip => format!("round trip to {}", series.peer.as_deref()?),
        },
        shown(points.last()?.mean_us.into()),
        shown(sum_us.sum::<f64>() / count.max(1.0)),
        shown(worst.worst_us.into()),
        timestamp::to_the_second(worst.at_ms),
        timestamp::age(now_ms, points.first()?.at_ms),
    ])
}
