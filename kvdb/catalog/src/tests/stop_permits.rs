//! Stop permits.

use super::*;
use crate::UpkeepCommand;

fn permit(node: u32, beside: &[u32]) -> Command {
    Command::from(UpkeepCommand::PermitStop {
        node: NodeId(node),
        beside: nodes(beside),
        until_ms: 1000,
        primaries: Default::default(),
    })
}

fn end(node: u32) -> Command {
    UpkeepCommand::ExtendStopPermit(NodeId(node), 0).into()
}

fn at_level_four(mut cluster: Cluster) -> Cluster {
    cluster.refused(permit(1, &[]));
    cluster.catalog.level = Level::FOURTH;
    cluster
}

#[test]
fn of_two_permits_that_were_planned_at_once_only_the_first_is_given() {
    let mut cluster = at_level_four(Cluster::new());
    cluster.done(permit(1, &[]));
    cluster.refused(permit(3, &[]));
    assert_eq!(
        Catalog::decode(&cluster.catalog.encode().unwrap()).unwrap(),
        cluster.catalog
    );
    cluster.done(end(1));
    cluster.done(permit(3, &[]));
    assert_eq!(cluster.catalog.stop_permits, [(NodeId(3), 0)].into());
}

#[test]
fn the_last_in_sync_replica_gets_no_permit_whatever_the_plan_says() {
    let mut cluster = at_level_four(Cluster::with_volume());
    cluster.done(permit(1, &[]));
    assert!(
        cluster
            .refused(permit(2, &[1]))
            .to_string()
            .contains("demo")
    );
    cluster.done(permit(4, &[1]));
}

#[test]
fn ending_a_permit_leaves_an_operators_maintenance() {
    let own = |until_ms| {
        Command::from(UpkeepCommand::BeginMaintenance {
            nodes: nodes(&[1]),
            until_ms,
            primaries: Default::default(),
        })
    };
    for (until_ms, commands) in [
        (5000, [own(5000), permit(1, &[])]),
        (5000, [permit(1, &[]), own(5000)]),
        (500, [own(500), permit(1, &[])]),
    ] {
        let mut cluster = at_level_four(Cluster::new());
        for command in commands.into_iter().chain([end(1)]) {
            cluster.done(command);
        }
        assert_eq!(cluster.catalog.upkeep.maintenance[&NodeId(1)], until_ms);
    }
}
