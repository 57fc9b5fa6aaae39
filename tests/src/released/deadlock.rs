//! Two journals that are full of each other's uncommitted writes, as version 0.2 could leave them.

use super::{SOON, VOLUME};
use crate::Node;
use crate::cluster::{Cluster, Options};
use crate::flood::{self, Flood};
use crate::link::Condition;
use crate::nbd::Session;
use std::path::Path;
use std::time::Duration;

/// The volumes, and the node at which each is written.
pub fn volumes() -> impl Iterator<Item = (String, Node)> {
    let of = |node: Node| (0..7).map(move |number| (format!("{}-{number}", node.name()), node));
    Node::DATA.into_iter().flat_map(of)
}

/// A cluster with these volumes.
#[must_use]
pub fn options() -> Options {
    let suspend = ["--on-peer-loss", "suspend"];
    let add = |options: Options, (name, _): (String, Node)| {
        options.and_volume(&name, flood::VOLUME_BYTES, &suspend)
    };
    volumes().fold(Options::with_volume(1 << 20), add)
}

/// Opens all volumes, and then floods them at once.
#[must_use]
pub fn flood(cluster: &Cluster) -> Vec<Flood> {
    let open = |(name, node): (String, Node)| Flood::open(&cluster.nbd(node), &name, SOON);
    let mut floods: Vec<Flood> = volumes().map(open).collect();
    std::thread::scope(|scope| {
        for flood in &mut floods {
            scope.spawn(|| flood.send());
        }
    });
    floods
}

/// Deadlocks a cluster of this program, restarts it as an operator would, and keeps its data directories in `file`.
///
/// # Panics
/// If the program does not deadlock.
pub fn keep(program: &Path, file: &Path) {
    let small = "[journal]\nsegment_mib = 8\nsegments = 4\n";
    let options = options().running(program).in_namespaces();
    let mut cluster = Cluster::start(&options.as_in_production().with_configuration(small));
    let floods = {
        // Each site fills its journal before it sees the other's records.
        cluster.set_link(
            Node::A1,
            Node::B1,
            Condition::slow(Duration::from_millis(150)),
        );
        flood(&cluster)
    };
    cluster.switch().heal();
    for _ in 0..2 {
        for node in Node::DATA {
            let written = Session::open(&cluster.nbd(node), VOLUME).is_ok_and(|mut session| {
                session.set_patience(Duration::from_secs(10)).is_ok()
                    && session.write(0, &[0; 4096]).is_ok()
            });
            assert!(!written, "{} is not deadlocked", node.name());
        }
        cluster.kill_at_once(&Node::DATA);
        Node::DATA.into_iter().for_each(|it| cluster.start_node(it));
    }
    cluster.kill_at_once(&Node::ALL);
    drop(floods);
    super::pack(&cluster, file, &[]);
}
