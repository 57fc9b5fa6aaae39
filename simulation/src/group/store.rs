//! What a data directory says of itself, as `node/src/store.rs` keeps it.

use super::Version;
use isthmus_catalog::{
    BootId, Catalog, Command, Finding, Level, LockId, NodeCommand, Renewal, Start, starts_counted,
};
use isthmus_engine::{Incarnation, NodeId, ReplicaId};

/// A store's identity and its past.
#[derive(Clone, Debug)]
pub struct Store {
    /// Its incarnation.
    pub incarnation: Incarnation,
    /// Its present life.
    pub starts: u64,
    /// Those before it.
    pub earlier: Vec<u64>,
    /// Set where it took its incarnation because it had gone back.
    pub renewal: Option<Renewal>,
    /// Tells copies of it apart. It stands for the lock file, and for the random half of each new life.
    pub branch: u32,
}

impl Store {
    /// One without a past.
    #[must_use]
    pub fn new(incarnation: Incarnation, starts: u64) -> Store {
        Store {
            incarnation,
            starts,
            earlier: Vec::new(),
            renewal: None,
            branch: 0,
        }
    }

    /// The incarnation by which the Raft group knows it.
    #[must_use]
    pub fn seat(&self) -> Incarnation {
        self.renewal
            .map_or(self.incarnation, |renewal| renewal.seat)
    }

    /// Counts a start.
    pub fn begin_life(&mut self) {
        if self.earlier.len() == Start::EARLIER_MAX {
            self.earlier.remove(0);
        }
        self.earlier.push(self.starts);
        self.starts = u64::from(self.branch) << 32 | (starts_counted(self.starts) + 1);
    }

    /// Takes a new incarnation, and keeps its seat.
    pub fn renew(&mut self, incarnation: Incarnation, finding: Finding, with_all: bool) {
        self.begin_life();
        self.renewal = Some(Renewal {
            former: self.incarnation,
            seat: self.seat(),
            finding,
            copied_ms: 0,
            with_all,
        });
        self.incarnation = incarnation;
    }

    /// Whether its present life is the node's last accepted one.
    #[must_use]
    pub fn is_accepted(&self, node: NodeId, catalog: &Catalog) -> bool {
        (catalog.nodes.get(&node)).is_some_and(|record| {
            record.incarnation == Some(self.incarnation) && record.starts == self.starts
        })
    }

    /// By what a cluster of this level is told of the start.
    #[must_use]
    pub fn start_command(
        &self,
        node: NodeId,
        boot: BootId,
        version: Version,
        level: Level,
    ) -> Command {
        let (incarnation, starts) = (self.incarnation, self.starts);
        if version.is_released() || level == Level::FIRST {
            return Command::Node(NodeCommand::Started {
                node,
                incarnation,
                starts,
                boot: Some(boot),
            });
        }
        Command::Node(NodeCommand::Start(Box::new(Start {
            replica: ReplicaId { node, incarnation },
            starts,
            earlier: self.earlier.clone(),
            boot,
            lock: LockId(self.branch.into()),
            terms: version.terms(),
            renewal: self.renewal,
        })))
    }
}
