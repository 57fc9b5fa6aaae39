//! The faults of the soak. None ends the process `a1` of either cluster, because a restart would hide its leaks.

use super::World;
use crate::processes::far::steps::{Cluster, Node};
use isthmus_api::VerdictLevel;
use std::time::Duration;
use tests::cluster::Signal;
use tests::link::Condition;
use tests::patience;
use tests::random::Random;

const LENGTH: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug)]
pub enum Fault {
    Near(NodeFault),
    Far(NodeFault),
    /// The link between the clusters.
    LinkCut,
    LinkLossy,
    StoreDown,
    StoreThrottles,
}

#[derive(Clone, Copy, Debug)]
pub enum NodeFault {
    Kill(&'static [Node]),
    Pause(Node),
    Stop,
    /// `b1` dies, and its site is deactivated.
    Failover,
    /// The site of `a1` is deactivated while it runs.
    PlannedFailover,
}

/// All faults in a random order, again and again.
pub fn drawn(seed: u64) -> impl Iterator<Item = Fault> {
    let of_nodes = [
        NodeFault::Kill(&[Node::B1]),
        NodeFault::Kill(&[Node::W1]),
        NodeFault::Kill(&[Node::B1, Node::W1]),
        NodeFault::Pause(Node::A1),
        NodeFault::Pause(Node::B1),
        NodeFault::Stop,
        NodeFault::Failover,
        NodeFault::PlannedFailover,
    ];
    let others = [
        Fault::LinkCut,
        Fault::LinkLossy,
        Fault::StoreDown,
        Fault::StoreThrottles,
    ];
    let mut all = [
        &of_nodes.map(Fault::Near)[..],
        &of_nodes.map(Fault::Far),
        &others,
    ]
    .concat();
    let mut random = Random::new(seed);
    let shuffled = move || {
        all.sort_by_cached_key(|_| random.number());
        all.clone()
    };
    std::iter::repeat_with(shuffled).flatten()
}

impl Fault {
    /// Returns when its cause is gone again.
    pub(super) fn strike(self, world: &mut World) {
        let on_link = |condition| {
            world.bridge.set(condition);
            patience::pass(LENGTH);
            world.bridge.set(Condition::GOOD);
        };
        match self {
            Fault::Near(fault) => fault.strike(&mut world.pair.near),
            Fault::Far(fault) => fault.strike(&mut world.pair.far),
            Fault::LinkCut => on_link(Condition::CUT),
            Fault::LinkLossy => on_link(Condition::lossy(100)),
            Fault::StoreDown => {
                world.store.server = None;
                patience::pass(LENGTH);
                world.store.restart();
            }
            Fault::StoreThrottles => {
                let server = world.store.server.as_ref().unwrap();
                server.faults().throttle_every = 3;
                patience::pass(LENGTH);
                server.faults().throttle_every = 0;
            }
        }
    }
}

impl NodeFault {
    fn strike(self, cluster: &mut Cluster) {
        let mut asked = Node::A1;
        match self {
            NodeFault::Kill(nodes) => cluster.kill_at_once(nodes),
            NodeFault::Pause(node) => {
                cluster.signal(node, Signal::STOP);
                asked = node.other();
            }
            NodeFault::Stop => assert_eq!(cluster.stop_node(Node::B1), Some(0)),
            NodeFault::Failover => {
                cluster.kill(Node::B1);
                cluster.deactivate(Node::B1);
            }
            NodeFault::PlannedFailover => cluster.deactivate(Node::A1),
        }
        patience::pass(LENGTH);
        let status: isthmus_api::Status = cluster.get_at(asked, &["status"]).unwrap();
        assert_ne!(status.verdict.unwrap().level, VerdictLevel::Ok, "{self:?}");
        for node in Node::ALL {
            match cluster.runs(node) {
                true => cluster.signal(node, Signal::CONT),
                false => cluster.start_node(node),
            }
        }
        match self {
            NodeFault::Failover => cluster.activate(Node::B1),
            NodeFault::PlannedFailover => cluster.activate(Node::A1),
            NodeFault::Kill(_) | NodeFault::Pause(_) | NodeFault::Stop => {}
        }
    }
}
