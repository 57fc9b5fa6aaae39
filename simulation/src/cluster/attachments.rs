//! Attachments, and the connections that a node admits by them (I16). This plays the part of the data path around [`Writers`].
//!
//! Each client runs on the machine of one data node. The first client of a volume on a machine is that machine's device: it names the
//! machine's attachment if there is one, and keeps naming it until a node says that it has ended. The others are plain NBD clients.

use super::Simulation;
use super::node::{Input, id_of};
use crate::checkers::writers::Connection;
use crate::scenario::Claim;
use isthmus_catalog::{
    AttachmentId, AttachmentState, Catalog, Command, Concerned, VolumeCommand, VolumeRecord,
};
use isthmus_engine::{NodeId, Time, VolumeId};
use isthmus_host::writers::{Access, Applicant, Denial, Manner, Submission, Writers};
use isthmus_host::{ClientRequest, Outcome};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

/// Empty unless the world has `admits_clients`.
#[derive(Debug, Default)]
pub(super) struct Attachments {
    /// By node: the life of the process, and its connections.
    writers: BTreeMap<usize, (u64, Writers)>,
    /// By client: the attachment that it believes it has.
    devices: BTreeMap<usize, AttachmentId>,
    /// By client: its connection.
    connections: BTreeMap<usize, (Connection, Access)>,
    /// The connections of requests that are on their way to a node.
    requests: BTreeMap<u64, Connection>,
}

impl Simulation {
    /// `isthmusd attach --force` on this node's machine.
    pub(super) fn wish_attachment(&mut self, volume: usize, node: usize, shared: bool) {
        let Some(volume) = self.volume_numbered(volume) else {
            return;
        };
        let attachments = self.kvdb.catalog().volumes[&volume].attachments.values();
        let in_the_way = attachments.filter(|it| !(it.shared && shared));
        self.ask_kvdb(Command::Volume(VolumeCommand::Attach {
            volume,
            node: id_of(node),
            shared,
            read_only: false,
            replaces: in_the_way.map(|it| it.id).collect(),
        }));
    }

    pub(super) fn wish_claim(&mut self, volume: usize, node: usize, shared: bool, claim: Claim) {
        let Some(volume) = self.volume_numbered(volume) else {
            return;
        };
        let (node, read_only) = (id_of(node), false);
        let command = match claim {
            Claim::Plain => VolumeCommand::Attach {
                volume,
                node,
                shared,
                read_only,
                replaces: BTreeSet::new(),
            },
            Claim::TakeOver => VolumeCommand::TakeOver {
                volume,
                node,
                shared,
                read_only,
                keeps: None,
            },
            Claim::HandOver => {
                self.checkers.owners.asks_for_hand_over(volume, node);
                VolumeCommand::HandOver {
                    volume,
                    node,
                    shared,
                    read_only,
                }
            }
        };
        self.ask_kvdb(Command::Volume(command));
    }

    pub(super) fn wish_confirmation(&mut self, volume: usize) {
        if let Some(volume) = self.volume_numbered(volume)
            && let Some(attachment) = self.kvdb.catalog().volumes[&volume].unconfirmed_attachment()
        {
            let command = VolumeCommand::ConfirmHandOver { volume, attachment };
            self.ask_kvdb(Command::Volume(command));
        }
    }

    pub(super) fn follow_owners(&mut self, before: &Catalog, after: &Catalog) {
        if let Err(what) = self.checkers.owners.committed(before, after) {
            self.fail("one-owner", what);
        }
    }

    pub(super) fn wish_publication(&mut self, volume: usize, node: usize) {
        if let Some(volume) = self.volume_numbered(volume) {
            self.ask_kvdb(Command::Volume(VolumeCommand::Publish {
                volume,
                node: id_of(node),
                read_only: false,
            }));
        }
    }

    /// The node in whose name a client asks the host on `node`. That of a published volume is forwarded there.
    pub(super) fn entry_node(&self, volume: VolumeId, node: usize) -> NodeId {
        self.kvdb
            .catalog()
            .published(volume)
            .map_or(id_of(node), |it| it.node)
    }

    /// `domain-ctl detach volume --force`, for each attachment of the volume.
    pub(super) fn wish_detachment(&mut self, volume: usize) {
        if let Some(volume) = self.volume_numbered(volume) {
            let catalog = Arc::clone(self.kvdb.catalog());
            self.detach_all(volume, &catalog.volumes[&volume]);
        }
    }

    pub(super) fn detach_all(&mut self, volume: VolumeId, record: &VolumeRecord) {
        for attachment in record.attachments.values().map(|it| it.id) {
            self.ask_kvdb(Command::Volume(VolumeCommand::Detach {
                volume,
                attachment,
            }));
        }
    }

    /// A node's connections, its time and its catalog.
    fn writers_at(&mut self, index: usize) -> (&mut Writers, Time, Arc<Catalog>) {
        let node = &self.nodes[index];
        let new = || (node.life, Writers::new(node.id));
        let kept = self.attachments.writers.entry(index).or_insert_with(new);
        if kept.0 != node.life {
            *kept = new();
        }
        let catalog = match node.acted_on {
            0 => Arc::default(),
            _ => Arc::clone(&node.known),
        };
        (&mut kept.1, node.clock.at(self.schedule.now()), catalog)
    }

    fn applicant(&self, client: usize, node: usize) -> Applicant {
        let machine = self.scenario.machine_of(client);
        Applicant {
            came_to: id_of(node),
            address: match machine == node {
                true => Ipv4Addr::LOCALHOST.into(),
                false => Ipv4Addr::new(10, 0, 0, machine as u8).into(),
            },
            manner: match self.attachments.devices.get(&client) {
                Some(id) => Manner::Attachment(*id),
                None if client % 3 == 2 => Manner::Shared,
                None => Manner::Alone,
            },
        }
    }

    /// Whether a node passes a client's open on to its host.
    pub(super) fn may_open(&mut self, client: usize, node: usize, volume: VolumeId) -> bool {
        if !self.scenario.world.admits_clients {
            return true;
        }
        let machine = id_of(self.scenario.machine_of(client));
        let record = self.kvdb.catalog().volumes.get(&volume);
        if let Some(attachment) = record.and_then(|it| it.attachments.get(&machine))
            && self.scenario.is_device(client)
        {
            (self.attachments.devices.entry(client)).or_insert(attachment.id);
        }
        if let Some(id) = record.and_then(VolumeRecord::published_device) {
            self.attachments.devices.entry(client).or_insert(id);
        }
        let applicant = self.applicant(client, node);
        let (writers, now, catalog) = self.writers_at(node);
        let checked = writers.check(now, &catalog, volume, &applicant);
        if let Manner::Attachment(id) = applicant.manner
            && catalog.attachment(catalog.volumes.get(&volume), id) == AttachmentState::Ended
        {
            self.attachments.devices.remove(&client);
        }
        (checked.map_err(|denial| self.deny(client, node, volume, denial))).is_ok()
    }

    fn deny(&mut self, client: usize, node: usize, volume: VolumeId, denial: Denial) {
        self.note("client", || {
            format!("{client} is refused at n{}: {}", node + 1, denial.reason)
        });
        if let Some(attachment) = denial.yields {
            let command = Command::Volume(VolumeCommand::Detach { volume, attachment });
            self.tell_kvdb(node, command);
        }
    }

    /// The host serves a client: whether the node admits it.
    pub(super) fn admit(&mut self, client: usize, node: usize, key: (VolumeId, u64)) -> bool {
        if !self.scenario.world.admits_clients {
            return true;
        }
        let applicant = self.applicant(client, node);
        let (writers, now, catalog) = self.writers_at(node);
        let admitted = match writers.admit(now, &catalog, key, applicant) {
            Ok(admitted) => admitted,
            Err(denial) => {
                self.deny(client, node, key.0, denial);
                return false;
            }
        };
        let connection = Connection {
            number: key.1,
            machine: id_of(self.scenario.machine_of(client)),
            attachment: self.attachments.devices.get(&client).copied(),
            revision: catalog.revision,
        };
        (self.attachments.connections).insert(client, (connection, admitted.access));
        true
    }

    /// A client sends a request. Returns whether that may be a change.
    pub(super) fn sends(&mut self, client: usize, number: u64) -> bool {
        let Some((connection, access)) = self.attachments.connections.get(&client) else {
            return true;
        };
        self.attachments.requests.insert(number, *connection);
        *access == Access::Write
    }

    /// A client has closed its connection: what its node will see of that.
    pub(super) fn hangs_up(&mut self, client: usize, volume: VolumeId) -> Option<Input> {
        let (connection, _) = self.attachments.connections.remove(&client)?;
        Some(Input::HangUp(volume, connection.number))
    }

    pub(super) fn on_hang_up(&mut self, node: usize, key: (VolumeId, u64)) {
        let (writers, now, catalog) = self.writers_at(node);
        writers.leave(now, &catalog, key);
    }

    /// A request reaches a node: how it goes to the host.
    pub(super) fn submission(
        &mut self,
        node: usize,
        volume: VolumeId,
        number: u64,
        request: &ClientRequest,
    ) -> Submission {
        let Some(connection) = self.attachments.requests.remove(&number) else {
            // The final inspection is a new client, whose first request reads the start of the volume.
            return match request {
                ClientRequest::Read { offset: 0, .. } if self.settling.is_some() => {
                    Submission::First
                }
                _ => Submission::Next,
            };
        };
        let (writers, _, catalog) = self.writers_at(node);
        let submission = writers.on_request((volume, connection.number), request);
        let is_change = !matches!(
            request,
            ClientRequest::Read { .. } | ClientRequest::Status { .. } | ClientRequest::Flush
        );
        let server = (node, self.nodes[node].life, volume);
        if submission != Submission::Refused
            && let Err(what) =
                (self.checkers.writers).accepts(&catalog, server, connection, (number, is_change))
        {
            self.fail("one-writer", format!("{}: {what}", id_of(node)));
        }
        submission
    }

    pub(super) fn check_reply(&mut self, node: usize, number: u64, outcome: &Outcome) {
        let succeeds = !matches!(outcome, Outcome::Failed(_));
        if let Err(what) = self.checkers.writers.answers(number, succeeds) {
            self.fail("one-writer", format!("{}: {what}", id_of(node)));
        }
    }

    /// A node has acted on a new catalog, and closes the connections that this no longer allows.
    pub(super) fn evict(&mut self, node: usize) {
        if !self.scenario.world.admits_clients {
            return;
        }
        let (writers, now, catalog) = self.writers_at(node);
        for eviction in writers.on_catalog(now, &catalog, &Concerned::All) {
            let mut connections = self.attachments.connections.iter();
            let found = connections.find(|(_, (it, _))| it.number == eviction.connection);
            if let Some(client) = found.map(|(client, _)| *client) {
                self.note("client", || {
                    format!("{client} is closed: {}", eviction.reason)
                });
                self.leave(client);
            }
        }
    }
}
