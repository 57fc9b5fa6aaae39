//! Commands about lives and marks.

use crate::random::Random;
use isthmus_catalog::{
    BootId, Catalog, ClusterCommand, Command, Committed, Finding, Holding, Level, LockId,
    NodeCommand, NodeReport, NodeTerms, Renewal, ReplicaCommand, Sighting, Start, starts_counted,
};
use isthmus_engine::{Epoch, Incarnation, NodeId, Position, ReplicaId, Seq, VolumeId};

const TERMS: NodeTerms = NodeTerms {
    newest: Level::NEWEST,
    lease_ms: 3000,
};

/// One that the catalog takes, or nearly; first the one that raises its level.
pub(super) fn command(
    catalog: &Catalog,
    (volume, epoch, primary): (VolumeId, Epoch, ReplicaId),
    random: &mut Random,
) -> Command {
    if catalog.level == Level::FIRST {
        return raise_level(catalog);
    }
    let node = NodeId(random.below(6) as u32);
    let known = catalog.nodes.get(&node).and_then(|node| node.incarnation);
    let replica = ReplicaId {
        node,
        incarnation: known.unwrap_or(Incarnation(0)),
    };
    let last = Position {
        epoch,
        seq: Seq(random.below(3)),
    };
    let committed = Committed {
        last,
        digest: random.once_in(2).then_some((last, 1)),
    };
    let sights = |sighting| {
        Command::Replica(ReplicaCommand::NoteMarks {
            replica,
            sightings: vec![(volume, epoch, sighting)],
        })
    };
    match random.below(9) {
        0 => Command::Replica(ReplicaCommand::Shrink {
            volume,
            epoch,
            primary,
            leaving: [replica].into(),
            committed: Some(committed),
        }),
        1 => Command::Replica(ReplicaCommand::Release {
            volume,
            epoch,
            primary,
            committed: Some(committed),
        }),
        2 => sights(Sighting::Committed(committed)),
        3 => sights(Sighting::Holds(Holding::Marked(last))),
        4 => Command::Node(NodeCommand::WentOnWithout {
            node,
            silent: [primary.node].into(),
        }),
        5 => Command::Node(NodeCommand::Agrees { node }),
        _ => start(replica, random),
    }
}

pub(super) fn raise_level(catalog: &Catalog) -> Command {
    let reports = catalog.nodes.iter().map(|(id, node)| {
        (
            *id,
            NodeReport {
                starts: starts_counted(node.starts),
                terms: TERMS,
            },
        )
    });
    Command::Cluster(ClusterCommand::RaiseLevel {
        to: Level::NEWEST,
        reports: reports.collect(),
    })
}

fn start(mut replica: ReplicaId, random: &mut Random) -> Command {
    let former = replica.incarnation;
    let renewal = random.once_in(2).then(|| {
        replica.incarnation = Incarnation(random.below(9));
        Renewal {
            former,
            seat: former,
            finding: Finding::Life,
            copied_ms: 1,
            with_all: random.once_in(2),
        }
    });
    Command::Node(NodeCommand::Start(Box::new(Start {
        replica,
        starts: random.number(),
        earlier: vec![random.number()],
        boot: BootId(random.below(2).into()),
        lock: LockId(random.below(2).into()),
        terms: TERMS,
        renewal,
    })))
}
