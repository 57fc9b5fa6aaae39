use crate::cluster::{apply, formed, report};
use isthmus_catalog::{Answer, Level, NodeTerms};
use isthmus_control::level::{Rise, by_itself_in, rise};
use isthmus_control::{Controller, Reports, View};
use isthmus_engine::{NodeId, Time};
use std::time::Duration;

/// All nodes answer, run so long, and know this level; one that knows none does not speak of it.
fn observed(uptimes: [u64; 3], levels: [Option<u16>; 3]) -> Reports {
    let nodes = uptimes.into_iter().zip(levels).zip(1..);
    let observed = nodes.map(|((uptime_seconds, level), node)| {
        let mut report = report(node);
        report.uptime = Duration::from_secs(uptime_seconds);
        report.terms = level.map(|level| NodeTerms {
            newest: Level(level),
            lease_ms: 3000,
        });
        (NodeId(node), report)
    });
    observed.collect()
}

const DAY: u64 = 24 * 3600;
const NEW: Option<u16> = Some(Level::NEWEST.0);

#[test]
fn the_level_rises_by_itself_when_all_nodes_have_run_the_new_version_for_a_day() {
    let catalog = formed();
    let all_new = observed([2 * DAY, DAY - 60, 3 * DAY], [NEW; 3]);
    assert_eq!(
        by_itself_in(&catalog, &all_new),
        Some(Duration::from_secs(60))
    );
    let long_enough = observed([2 * DAY, DAY, 3 * DAY], [NEW; 3]);
    assert_eq!(by_itself_in(&catalog, &long_enough), Some(Duration::ZERO));
    for (reports, commands) in [(&all_new, 0), (&long_enough, 1)] {
        let view = View {
            catalog: &catalog,
            voters: &[].into(),
            roster: None,
            reports,
            now: Time(0),
            now_ms: 0,
        };
        assert_eq!(Rise.look(&view).commands.len(), commands);
    }
    let one_old = observed([2 * DAY; 3], [NEW, None, NEW]);
    assert_eq!(by_itself_in(&catalog, &one_old), None);
    let mut one_silent = long_enough;
    one_silent.remove(&NodeId(3));
    assert_eq!(by_itself_in(&catalog, &one_silent), None);
}

#[test]
fn the_level_that_was_reached_does_not_rise_again() {
    let mut catalog = formed();
    let reports = observed([DAY; 3], [NEW; 3]);
    let command = rise(&catalog, &reports);
    assert_eq!(apply(&mut catalog, 100, command), Answer::Done);
    assert_eq!(catalog.level, Level::NEWEST);
    assert_eq!(by_itself_in(&catalog, &reports), None);
}
