use crate::cluster::{formed, report};
use isthmus_catalog::{AccessCommand, Catalog, Command, Level};
use isthmus_control::time::Agreement;
use isthmus_control::{Controller, Reports, View};
use isthmus_engine::{NodeId, Time};
use std::time::Duration;

pub const NOW: u64 = 1_800_000_000_000;
const HOUR: u64 = 3_600_000;
const YEAR: u64 = 365 * 24 * HOUR;

/// The one command of a look, if there is any.
pub fn decided(
    mut controller: impl Controller,
    catalog: &Catalog,
    reports: &Reports,
) -> Option<AccessCommand> {
    let view = View {
        catalog,
        voters: &[].into(),
        roster: None,
        reports,
        now: Time(0),
        now_ms: 0,
    };
    match controller.look(&view).commands.pop()?.0 {
        Command::Access(command) => Some(command),
        other => panic!("{other:?}"),
    }
}

#[test]
fn no_single_clock_decides_the_time() {
    let (long, briefly) = (Duration::from_secs(86_400), Duration::from_secs(1));
    for (agreed_ms, clocks, uptime, expected) in [
        (0, &[NOW, NOW + 9 * YEAR, 40][..], long, Some(NOW)),
        (NOW - HOUR, &[NOW + 9 * YEAR, NOW], long, Some(NOW)),
        (NOW, &[NOW + 9 * YEAR], long, None),
        (NOW, &[NOW + 9 * YEAR, 40], long, None),
        (NOW, &[NOW, 40, 40], long, None),
        (NOW, &[NOW, NOW - YEAR], long, None),
        // Clocks that ran ahead were corrected.
        (NOW + YEAR, &[NOW, NOW, NOW + YEAR], long, Some(NOW)),
        (NOW - HOUR / 2, &[NOW, NOW, 40], long, None),
        (NOW - HOUR / 2, &[NOW, NOW, 40], briefly, Some(NOW)),
        (NOW - HOUR / 2, &[NOW, NOW, NOW], briefly, None),
    ] {
        let mut catalog = formed();
        catalog.access.agreed_ms = agreed_ms;
        let reports = (1..).zip(clocks).map(|(node, clock)| {
            let mut said = report(node);
            (said.clock_ms, said.uptime) = (Some(*clock), uptime);
            (NodeId(node), said)
        });
        let expected = expected.map(|at_ms| AccessCommand::AgreeOnTime { at_ms });
        let found = decided(Agreement, &catalog, &reports.collect());
        assert_eq!(found, expected, "{agreed_ms} {clocks:?}");
    }
}

#[test]
fn a_cluster_that_may_have_older_nodes_agrees_on_no_time() {
    let catalog = formed();
    assert_eq!(
        (catalog.level, Agreement.needs(&catalog)),
        (Level::FIRST, None)
    );
}
