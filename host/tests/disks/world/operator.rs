//! What an operator does.

use super::{MIB, SILENT, World, me};
use isthmus_catalog::{
    Answer, ClusterCommand, Command, DomainCommand, Durability, Level, Newest, NodeCommand,
    NodeRecord, NodeReport, NodeTerms, OnPeerLoss, ReplicaCommand, VolumeCommand, VolumePolicy,
};
use isthmus_engine::{DomainId, Incarnation, NodeId, Time, VolumeId};
use isthmus_host::Outputs;
use std::collections::BTreeSet;

impl World {
    /// Makes the volume that has the next number.
    pub fn create(&mut self, number: u64, mib: u64) {
        let answer = self.apply(Command::Volume(VolumeCommand::Create {
            name: format!("v{number}"),
            bytes: mib * MIB,
            block_bytes: 512,
            policy: VolumePolicy::default(),
            replicas_per_domain: 1,
        }));
        assert_eq!(answer, Answer::Volume(VolumeId(number)));
    }

    /// A node that never says anything is to hold a replica at the second site.
    pub fn add_silent_replica(&mut self, volume: u64) {
        let record = NodeRecord {
            name: "silent".to_owned(),
            ..self.catalog.nodes[&me(1).node].clone()
        };
        for command in [
            Command::Node(NodeCommand::Add {
                node: SILENT,
                record: Box::new(record.into()),
                is_diskless: false,
            }),
            Command::Node(NodeCommand::Started {
                node: SILENT,
                incarnation: Incarnation(14),
                starts: 1,
                boot: None,
            }),
            Command::Replica(ReplicaCommand::Add {
                volume: VolumeId(volume),
                node: SILENT,
            }),
        ] {
            assert_eq!(self.apply(command), Answer::Done);
        }
        for index in 0..2 {
            let (now, mut outputs) = (Time(self.now), Outputs::default());
            self.host(index).on_session_up(now, SILENT, &mut outputs);
            self.take(index, outputs);
        }
    }

    /// The operator removes a node's replica, and has one made there again.
    pub fn remove_and_add(&mut self, volume: u64, node: usize) {
        let (volume, node) = (VolumeId(volume), me(node).node);
        let answering = BTreeSet::from([me(0).node, me(1).node, SILENT]);
        for command in [
            Command::Replica(ReplicaCommand::Remove {
                volume,
                node,
                answering,
            }),
            Command::Replica(ReplicaCommand::Add { volume, node }),
        ] {
            let answer = self.apply(command);
            assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
        }
    }

    /// The operator gives a node's site up, with what only that one holds.
    pub fn give_up(&mut self, node: usize) {
        self.end_site(node, true);
        let domain = DomainId(node as u32 + 1);
        let proof = "it is off".to_owned();
        self.apply(Command::Domain(DomainCommand::Deactivated {
            domain,
            proof,
        }));
    }

    /// The operator gives a node's site up; nothing may be lost with it.
    pub fn deactivate(&mut self, node: usize) {
        self.end_site(node, false);
    }

    fn end_site(&mut self, node: usize, accept_data_loss: bool) {
        let answer = self.apply(Command::Domain(DomainCommand::Deactivate {
            domain: DomainId(node as u32 + 1),
            answering: BTreeSet::from([me(1 - node).node, NodeId(3)]),
            accepted_loss: accept_data_loss.then(Newest::new),
            name: None,
        }));
        assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
    }

    /// And takes it back.
    pub fn take_back(&mut self, node: usize) {
        let domain = DomainId(node as u32 + 1);
        for command in [
            Command::Domain(DomainCommand::Activate { domain, name: None }),
            Command::Domain(DomainCommand::Activated { domain }),
        ] {
            let answer = self.apply(command);
            assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
        }
    }

    /// The volume answers what both kernels have.
    pub fn answer_what_is_held(&mut self, volume: u64) {
        self.change(volume, None, Some(Durability::Flush));
    }

    /// The volume waits for a site that is lost.
    pub fn suspend(&mut self, volume: u64) {
        self.change(volume, Some(OnPeerLoss::Suspend), None);
    }

    /// The volume goes on without a site that is lost, as at first.
    pub fn degrade(&mut self, volume: u64) {
        self.change(volume, Some(OnPeerLoss::Degrade), None);
    }

    fn change(
        &mut self,
        volume: u64,
        on_peer_loss: Option<OnPeerLoss>,
        durability: Option<Durability>,
    ) {
        let answer = self.apply(Command::Volume(VolumeCommand::ChangePolicy {
            volume: VolumeId(volume),
            on_peer_loss,
            durability,
            preferred_domain: None,
        }));
        assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
    }

    pub(super) fn terms(&self, node: usize) -> NodeTerms {
        NodeTerms {
            newest: Level::NEWEST,
            lease_ms: self.settings[node].lease.as_millis() as u32,
        }
    }

    /// The cluster rises to the newest level.
    pub fn finish_upgrade(&mut self) {
        self.raise_level(Level::NEWEST);
    }

    pub fn raise_level(&mut self, to: Level) {
        let report = |node: usize| {
            let (starts, terms) = (self.nodes[node].starts, self.terms(node));
            (me(node).node, NodeReport { starts, terms })
        };
        let reports = (0..2).map(report).collect();
        assert_eq!(
            self.apply(Command::Cluster(ClusterCommand::RaiseLevel { to, reports })),
            Answer::Done
        );
    }

    /// The operator says whose replica is right. Returns whether kvdb takes that.
    pub fn mend(&mut self, volume: u64, node: usize) -> bool {
        let (volume, from) = (VolumeId(volume), me(node).node);
        self.apply(Command::Volume(VolumeCommand::Mend { volume, from })) == Answer::Done
    }

    pub fn accept_loss(&mut self, volume: u64, node: usize) {
        let answer = self.apply(Command::Replica(ReplicaCommand::AcceptLoss {
            volume: VolumeId(volume),
            replica: me(node),
            epoch: self.volume(volume).epoch,
        }));
        assert!(matches!(answer, Answer::Epoch(_)), "{answer:?}");
    }

    pub fn expand(&mut self, volume: u64, mib: u64) {
        let answer = self.apply(Command::Volume(VolumeCommand::Expand {
            volume: VolumeId(volume),
            bytes: mib * MIB,
        }));
        assert_eq!(answer, Answer::Done);
    }
}
