//! A volume that is used in site-b, and served by a1.

use crate::cluster::{done, look, report, serve, with_volumes};
use isthmus_catalog::{
    Catalog, ClusterCommand, Command, Level, NodeReport, NodeTerms, VolumeCommand, VolumeRecord,
};
use isthmus_control::returns::{Returns, SETTLE_TIME};
use isthmus_control::{ReplicaReport, Reports};
use isthmus_engine::{NodeId, VolumeId};

const DB: VolumeId = VolumeId(1);
const A1: NodeId = NodeId(1);
const B1: NodeId = NodeId(2);
const SETTLE: u64 = SETTLE_TIME.as_secs();

struct World {
    catalog: Catalog,
    reports: Reports,
    returns: Returns,
    second: u64,
}

impl World {
    fn unused() -> World {
        let mut catalog = with_volumes(&["db"]);
        serve(&mut catalog, DB);
        let reports = [(A1, B1, 1), (B1, A1, 0)].map(|(node, peer, clients)| {
            let mut report = report(node.0);
            report.sessions = Some([peer].into());
            let replica = ReplicaReport {
                clients,
                ..ReplicaReport::default()
            };
            report.replicas = [(DB, replica)].into();
            (node, report)
        });
        World {
            catalog,
            reports: reports.into(),
            returns: Returns::default(),
            second: 0,
        }
    }

    fn new() -> World {
        let mut world = World::unused();
        world.attach(B1);
        world
    }

    fn apply(&mut self, command: VolumeCommand) {
        done(&mut self.catalog, Command::Volume(command));
    }

    fn attach(&mut self, node: NodeId) {
        self.apply(VolumeCommand::Attach {
            volume: DB,
            node,
            shared: true,
            read_only: false,
            replaces: Default::default(),
        });
    }

    fn edit(&mut self, change: impl FnOnce(&mut VolumeRecord)) {
        let mut record = self.catalog.volumes[&DB].clone();
        change(&mut record);
        self.catalog.volumes.insert(DB, record);
    }

    fn replica(&mut self, node: NodeId) -> &mut ReplicaReport {
        let report = self.reports.get_mut(&node).unwrap();
        report.replicas.get_mut(&DB).unwrap()
    }

    /// The first command within so many seconds, and after how many it came.
    fn run(&mut self, seconds: u64) -> Option<(u64, Command)> {
        (0..seconds).find_map(|waited| {
            self.second += 1;
            let mut findings = look(&mut self.returns, &self.catalog, &self.reports, self.second);
            Some((waited, findings.commands.pop()?.0))
        })
    }
}

#[test]
fn a_primary_returns_to_an_attachment_or_a_publication_once_it_has_settled() {
    let mut published = World::unused();
    published.apply(VolumeCommand::Publish {
        volume: DB,
        node: B1,
        read_only: false,
    });
    for mut world in [World::new(), published] {
        let (waited, command) = world.run(100).unwrap();
        assert_eq!(waited, SETTLE);
        done(&mut world.catalog, command);
        assert_eq!(world.catalog.relocation(DB).unwrap().to, B1);
        assert_eq!(world.run(100), None);
    }
}

#[test]
fn a_primary_stays_while_a_move_is_not_safe() {
    let obstacles: [fn(&mut World); 8] = [
        |it| it.edit(|volume| volume.in_sync.retain(|replica| replica.node == A1)),
        |it| drop(it.reports.remove(&B1)),
        |it| it.reports.get_mut(&B1).unwrap().sessions = Some([].into()),
        |it| it.reports.get_mut(&B1).unwrap().is_short_of_room = true,
        |it| it.replica(B1).has_fault = true,
        |it| it.replica(A1).clients = 0,
        |it| it.replica(A1).clients = 2,
        |it| it.attach(A1),
    ];
    for (index, obstacle) in obstacles.into_iter().enumerate() {
        let mut world = World::new();
        obstacle(&mut world);
        assert_eq!(world.run(100), None, "obstacle {index}");
    }
}

#[test]
fn a_flapping_replica_restarts_the_wait_and_each_return_doubles_it() {
    let mut world = World::new();
    for _ in 0..5 {
        assert_eq!(world.run(SETTLE), None);
        world.edit(|volume| volume.epoch.number += 1);
    }
    for factor in [1, 2, 4] {
        assert_eq!(world.run(100).unwrap().0, SETTLE * factor);
    }
}

#[test]
fn an_operators_relocation_beats_a_return_under_way_and_outlasts_the_leader() {
    let mut world = World::new();
    let (_, decided) = world.run(100).unwrap();
    world.apply(VolumeCommand::Relocate { volume: DB, to: A1 });
    done(&mut world.catalog, decided);
    assert_eq!(world.catalog.relocation(DB), None);
    world.catalog = Catalog::decode(&world.catalog.encode().unwrap()).unwrap();
    world.returns = Returns::default();
    world.attach(B1);
    assert_eq!(world.run(100), None);

    // The choice ends when the volume is attached anew while nobody serves it there.
    world.edit(|volume| volume.primary = None);
    world.attach(B1);
    serve(&mut world.catalog, DB);
    assert!(world.run(100).is_some());
}

#[test]
fn a_primary_that_was_away_before_level_3_stays() {
    let mut world = World::new();
    world.catalog.level = Level::SECOND;
    world.edit(|it| it.ownership = isthmus_catalog::Ownership::default());
    assert_eq!(world.run(100), None);
    let (newest, lease_ms) = (Level::THIRD, 3000);
    let terms = NodeTerms { newest, lease_ms };
    let reports = [1, 2, 3].map(|node| (NodeId(node), NodeReport { starts: 1, terms }));
    let (to, reports) = (newest, reports.into());
    done(
        &mut world.catalog,
        Command::Cluster(ClusterCommand::RaiseLevel { to, reports }),
    );
    assert_eq!(world.run(100), None);
}
