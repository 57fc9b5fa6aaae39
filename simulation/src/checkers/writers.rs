//! One writer (I16): a node accepts changes only from the machine that has the exclusive attachment, from both machines of a
//! confirmed hand-over, or from those that share the volume after a take-over. A new connection gets no reply while a change that
//! arrived before its first request is undecided.
//!
//! Why it must hold: a file system assumes that its disk changes only by its own writes. A second machine breaks that assumption, and so
//! does a dead predecessor's write that lands after the first read.

use isthmus_catalog::{AttachmentId, Catalog};
use isthmus_engine::{NodeId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};

/// A volume in one process: the node's index, its life, and the volume.
pub type Server = (usize, u64, VolumeId);

/// What is true of a connection, whatever the node believes.
#[derive(Clone, Copy, Debug)]
pub struct Connection {
    /// Its number.
    pub number: u64,
    /// The node on whose machine the client runs.
    pub machine: NodeId,
    /// The attachment that it named.
    pub attachment: Option<AttachmentId>,
    /// The revision of the node's catalog when it was admitted.
    pub revision: u64,
}

/// The requests that nodes have accepted and not answered. Their numbers rise in order of arrival.
#[derive(Debug, Default)]
pub struct Writers {
    /// Each connection's first request.
    firsts: BTreeMap<u64, u64>,
    /// Each request's server, and the first request of its connection.
    requests: BTreeMap<u64, (Server, u64)>,
    changes: BTreeSet<(Server, u64)>,
}

impl Writers {
    /// A node that has acted on `catalog` hands a request to its host.
    ///
    /// # Errors
    /// When it is a change that this connection must not make.
    pub fn accepts(
        &mut self,
        catalog: &Catalog,
        server: Server,
        connection: Connection,
        (number, is_change): (u64, bool),
    ) -> Result<(), String> {
        let first = *self.firsts.entry(connection.number).or_insert(number);
        self.requests.insert(number, (server, first));
        let volume = server.2;
        let Some(record) = catalog.volumes.get(&volume).filter(|_| is_change) else {
            return Ok(());
        };
        self.changes.insert((server, number));
        let (machine, attachments) = (connection.machine, &record.attachments);
        let accepted = || format!("change {number} of {volume} from {machine} is accepted");
        if let Some(id) = connection.attachment
            && attachments.values().all(|it| it.id != id)
            && record.published_device() != Some(id)
        {
            return Err(format!("{} after its attachment {id} ended", accepted()));
        }
        if connection.attachment.is_some()
            && connection.attachment == record.unconfirmed_attachment()
        {
            return Err(format!(
                "{} before the first holder has confirmed the hand-over",
                accepted()
            ));
        }
        let exclusive = attachments.values().filter(|it| !it.shared);
        let exclusive_since = exclusive.map(|it| it.id.revision).min();
        let taken = (record.ownership.taken_revision).filter(|_| !attachments.is_empty());
        match exclusive_since.max(taken) {
            Some(_) if !attachments.contains_key(&machine) => Err(format!(
                "{}, but it is attached at {:?}",
                accepted(),
                attachments.keys()
            )),
            Some(since) if connection.revision < since && connection.attachment.is_none() => {
                Err(format!(
                    "{} on a connection from before the volume's owner came, at revision {since}",
                    accepted()
                ))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// A node answers a request.
    ///
    /// # Errors
    /// When it succeeds ahead of a change that arrived before its connection's first request.
    pub fn answers(&mut self, number: u64, succeeds: bool) -> Result<(), String> {
        let Some((server, first)) = self.requests.remove(&number) else {
            return Ok(());
        };
        self.changes.remove(&(server, number));
        match self.changes.range((server, 0)..(server, first)).next() {
            Some((_, earlier)) if succeeds => Err(format!(
                "request {number} of {} is answered, but change {earlier}, from before its connection's first request, is undecided",
                server.2
            )),
            Some(_) | None => Ok(()),
        }
    }
}
