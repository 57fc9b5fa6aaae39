//! Rebalancing, automatic rebuilds, maintenance and capacity.

use crate::processes::evacuation::{add_store, holders};
use crate::processes::rounds::{DEMO, SOON, history, load_at, steady};
use isthmus_api::{CapacityList, ClusterSettings, Rebalance, Status};
use tests::cluster::{Cluster, Options};
use tests::load::Load;
use tests::patience::wait_until;
use tests::{Node, http, verify};

const BYTES: u64 = 16 << 20;
const SECTORS: u64 = BYTES / 512;

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

#[test]
fn a_family_is_rebalanced_to_a_new_node_and_rebuilt_when_that_dies() {
    let mut cluster = Cluster::start(&Options::with_volume(BYTES).and_volume("other", BYTES, &[]));
    let history = history(0x4eb1);
    let _ = load_at(&cluster, Node::A1, &history, &steady(SECTORS, 1), 300).finish();
    cluster.done(&words("create snapshot base --volume demo"));
    cluster.done(&words("create volume twin --from-snapshot base"));
    let store = add_store(&mut cluster);
    let plan: Rebalance = cluster.get(&words("rebalance --dry-run")).unwrap();
    assert_eq!(
        Vec::from_iter(plan.moves.iter().map(|it| &it.volume)),
        [DEMO, "twin"]
    );
    assert_eq!(plan.job, None);
    cluster.done(&["rebalance"]);
    assert_eq!(holders(&cluster, "twin"), ["b1", "store-1"]);
    assert_eq!(cluster.get::<Rebalance>(&["rebalance"]).unwrap().moves, []);

    let settings: ClusterSettings = cluster.get(&words("get settings")).unwrap();
    assert_eq!(settings.rebuild_after_seconds, 1800);
    assert!(
        cluster
            .refused(&words("set cluster --rebuild-after 1s"))
            .contains("5 seconds")
    );
    cluster.done(&words("set cluster --rebuild-after 5s"));
    verify::open(&cluster.nbd(Node::B1), DEMO, SOON).close();
    let load = Load::start_reconnecting(
        &cluster.nbd(Node::B1),
        DEMO,
        &history,
        &steady(SECTORS, 2),
        SOON,
    )
    .unwrap();
    cluster.kill_worker(store);
    for name in ["twin", DEMO] {
        wait_until("it is rebuilt", 2 * SOON, || {
            (holders(&cluster, name) == ["a1", "b1"]).then_some(())
        });
    }
    let _ = load.finish();
    let mut session = verify::open(&cluster.nbd(Node::A1), DEMO, SOON);
    verify::check(&mut session, &mut tests::load::lock(&history), 0..SECTORS);
    session.close();
}

#[test]
fn maintenance_moves_the_primary_and_says_when_a_stop_would_do_harm() {
    let mut cluster = Cluster::start(&Options::with_volume(BYTES));
    let client = verify::open(&cluster.nbd(Node::A1), DEMO, SOON);
    cluster.done(&words("maintenance machine a1"));
    wait_until("b1 is the primary", SOON, || {
        cluster.volume(DEMO)?.primary.filter(|it| it == "b1")
    });
    drop(client);
    let mut session = verify::open(&cluster.nbd(Node::B1), DEMO, SOON);
    let said = cluster.refused(&words("maintenance node b1"));
    assert!(
        said.contains("no in-sync replica left") && said.contains("majority"),
        "{said}"
    );
    cluster.done(&words("maintenance node b1 --end"));
    assert!(
        cluster
            .refused(&words("maintenance node a1 --for 8d"))
            .contains("7 days")
    );

    cluster.kill(Node::A1);
    session.write(0, &[1; 4096]).unwrap();
    let marks = || {
        let page = http::text(cluster.addresses(Node::B1).api(), "/metrics").unwrap_or_default();
        page.lines()
            .filter(|it| it.contains("_maintenance{") && it.ends_with(" 1"))
            .count()
    };
    wait_until("the node and the volume are marked", SOON, || {
        (marks() == 2).then_some(())
    });
    wait_until("status knows why a1 is down", SOON, || {
        cluster
            .domain_ctl(&["status"])
            .out
            .find("node a1 is down for maintenance")
    });
    let _ = cluster.domain_ctl(&words("maintenance node a1 --for 1s"));
    wait_until("it has expired", SOON, || {
        cluster
            .get::<Status>(&["status"])
            .filter(|it| it.maintenance.is_empty() && marks() == 0)
    });
}

#[test]
fn a_maintenance_begun_at_a_node_with_a_slow_clock_lasts_its_time() {
    let cluster = Cluster::start(&Options::with_volume(BYTES).with_wall_clocks());
    let begun_ms = cluster.status().unwrap().observed.at_ms;
    cluster.set_wall_clock(Node::B1, -7200);
    let list: isthmus_api::MaintenanceList = cluster
        .get_at(Node::B1, &words("maintenance node b1 --for 1h"))
        .unwrap();
    assert!(list.items[0].until_ms >= begun_ms + 3_600_000, "{list:?}");
}

#[test]
fn overcommitment_draws_a_warning_and_a_limit_refuses_it() {
    let cluster = Cluster::start(&Options::with_volume(BYTES));
    let mut session = verify::open(&cluster.nbd(Node::A1), DEMO, SOON);
    session.write(0, &vec![1; 1 << 20]).unwrap();
    cluster.done(&words("create snapshot base --volume demo"));
    session.write(0, &vec![2; 1 << 20]).unwrap();
    let site = wait_until("the snapshot is measured", SOON, || {
        let list: CapacityList = cluster.get(&words("get capacity"))?;
        list.items
            .into_iter()
            .find(|it| (it.space.used_bytes, it.space.snapshot_bytes) == (2 << 20, 1 << 20))
    });
    assert_eq!(
        (site.space.provisioned_bytes, site.warning.as_str()),
        (BYTES, "")
    );

    let create = format!(
        "create volume big --size {}MiB",
        2 * (site.space.size_bytes >> 20)
    );
    cluster.done(&words("set cluster --overcommit-limit 150%"));
    assert!(
        cluster
            .refused(&words(&create))
            .contains("over its overcommit limit of 150 %")
    );
    cluster.done(&words("set cluster --overcommit-limit off"));
    let said = cluster.domain_ctl(&words(&create));
    assert_eq!(said.code, Some(0));
    assert!(
        said.complaints.contains("site-a is overcommitted"),
        "{}",
        said.complaints
    );
    assert!(
        cluster
            .domain_ctl(&["status"])
            .out
            .contains("free, overcommitted")
    );
    cluster.done(&words("set cluster --overcommit-limit 150%"));
    assert!(
        cluster
            .domain_ctl(&["status"])
            .out
            .contains("is over its overcommit limit")
    );
}
