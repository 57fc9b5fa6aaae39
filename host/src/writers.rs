//! Decides which of a node's connections may write to a volume (I16).
//!
//! The catalog names a volume's *holders*: the machine with its exclusive attachment or its publication, both machines of a hand-over,
//! or the machines that share it after a take-over. The rules follow the catalog, not the holders' connections, so they also apply
//! while a holder is away:
//!
//! * Only clients on a holder's machine may write. Others are refused, or may read if they ask for `?shared`.
//! * An attachment has one connection at a time, and none once it has ended.
//! * A new exclusive attachment or a take-over closes every earlier NBD connection.
//! * The second holder of a hand-over waits for the first one's confirmation. The first hears of that by losing its connection.
//! * An attachment in an inactive domain yields once the volume has been idle for [`YIELD_AFTER`]. The newcomer is admitted only after
//!   kvdb has ended the attachment, so its device cannot come back.
//!
//! A connection that loses its right submits nothing more, even if its requests are already queued for the host.

use crate::output::ClientRequest;
use core::net::{IpAddr, SocketAddr};
use isthmus_catalog::{
    Attachment, AttachmentId, AttachmentState, Catalog, Concerned, DomainState, VolumeRecord,
};
use isthmus_engine::{NodeId, Time, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::BTreeMap;
use std::time::Duration;

/// A living device tries to reconnect every two seconds.
pub const YIELD_AFTER: Duration = Duration::from_secs(10);

/// How a client uses a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    /// It believes that it is alone.
    Alone,
    /// It knows that others use the volume, too.
    Shared,
    /// As this attachment, and only while that lasts.
    Attachment(AttachmentId),
    /// It only reads, through any node, and ends no attachment. A take-over checks the volume this way (I23).
    Inspect,
}

/// A client that opens a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Applicant {
    /// The node that it connected to: the primary, or a node that forwards it.
    pub came_to: NodeId,
    /// Its address as that node sees it. Loopback stands for that node's own machine.
    pub address: IpAddr,
    /// How it uses the volume.
    pub manner: Manner,
}

/// A client that opens a volume, as a replica sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// The node that it connected to.
    pub came_to: NodeId,
    /// See [`Manner::Inspect`].
    pub inspects: bool,
    /// Whether it completes a move of the primary. A stand-in or an inspection does not, because the real client has yet to come.
    pub ends_move: bool,
}

impl Arrival {
    /// An ordinary client of that node.
    #[must_use]
    pub fn at(came_to: NodeId) -> Arrival {
        Arrival {
            came_to,
            inspects: false,
            ends_move: true,
        }
    }

    /// Whether `primary` may serve it.
    #[must_use]
    pub fn is_let_in(self, catalog: &Catalog, volume: VolumeId, primary: NodeId) -> bool {
        match self.inspects {
            true => catalog.is_way_in(volume, primary, self.came_to),
            false => catalog.lets_in(volume, primary, self.came_to),
        }
    }
}

/// What a connection may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Read only.
    Read,
    /// Read and write.
    Write,
}

/// Why a client is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial {
    /// For the client's user.
    pub reason: String,
    /// An abandoned attachment. The caller asks kvdb to end it, and the client may then try again.
    pub yields: Option<AttachmentId>,
}

/// An admitted client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Admitted {
    /// What it may do.
    pub access: Access,
    /// The earlier connection of the same attachment, which the caller closes.
    pub replaces: Option<u64>,
}

/// A connection that has lost its right. The caller closes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Eviction {
    /// Its volume.
    pub volume: VolumeId,
    /// Its number.
    pub connection: u64,
    /// For the log.
    pub reason: String,
}

/// How [`crate::Host::submit`] treats a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Submission {
    /// It is its connection's first: it waits for all changes that arrived before it.
    First,
    /// It is a later one.
    Next,
    /// Its connection has lost its right: it fails.
    Refused,
}

#[derive(Debug)]
struct Permit {
    applicant: Applicant,
    access: Access,
    /// The volume's [`tenure`] at the time of admission.
    under: Tenure,
    /// The attachment that waited for a confirmation then.
    unconfirmed: Option<AttachmentId>,
    has_submitted: bool,
    has_written: bool,
}

/// The connections that one node serves, by volume and connection number.
#[derive(Debug)]
pub struct Writers {
    me: NodeId,
    permits: BTreeMap<(VolumeId, u64), Permit>,
    /// The attachments in inactive domains whose volumes are idle, and since when.
    idle: BTreeMap<VolumeId, (AttachmentId, Time)>,
}

impl Writers {
    /// For the node `me`, without connections.
    #[must_use]
    pub fn new(me: NodeId) -> Writers {
        Writers {
            me,
            permits: BTreeMap::new(),
            idle: BTreeMap::new(),
        }
    }

    /// What a client would be allowed to do. Ask before it can make a replica primary.
    ///
    /// # Errors
    /// Why it is refused.
    pub fn check(
        &self,
        now: Time,
        catalog: &Catalog,
        volume: VolumeId,
        applicant: &Applicant,
    ) -> Result<Access, Denial> {
        let record = catalog.volumes.get(&volume);
        let is_device = matches!(applicant.manner, Manner::Attachment(_));
        if Mutation::AdmitWhileHolderIsAway.is_on() && !is_device && !self.is_in_use(volume) {
            return Ok(Access::Write);
        }
        if let Some((id, since)) = self.idle.get(&volume)
            && let Some(record) =
                record.filter(|_| !is_device && applicant.manner != Manner::Inspect)
            && let Some((holder, _)) = exclusive(record)
            && catalog.in_active_domain(applicant.came_to)
        {
            let left = YIELD_AFTER.saturating_sub(now.since(*since));
            let (name, node) = (&record.name, catalog.node_name(holder));
            return Err(Denial {
                reason: format!(
                    "volume {name} is attached at {node}, whose site is inactive. Try again in {} s: the attachment ends unless its device reconnects. To end it now, run `domain-ctl detach volume {name} --node {node} --force`",
                    left.as_secs() + 1
                ),
                yields: left.is_zero().then_some(*id),
            });
        }
        access(catalog, record, applicant).map_err(|reason| Denial {
            reason,
            yields: None,
        })
    }

    /// Admits a client that the host serves. Call [`Writers::leave`] when its connection ends.
    ///
    /// # Errors
    /// Why it is refused.
    pub fn admit(
        &mut self,
        now: Time,
        catalog: &Catalog,
        (volume, connection): (VolumeId, u64),
        applicant: Applicant,
    ) -> Result<Admitted, Denial> {
        let access = self.check(now, catalog, volume, &applicant)?;
        let is_device = matches!(applicant.manner, Manner::Attachment(_));
        let replaces = (self.permits_of(volume))
            .find(|(_, it)| is_device && it.applicant.manner == applicant.manner)
            .map(|(earlier, _)| earlier);
        if let Some(earlier) = replaces {
            self.permits.remove(&(volume, earlier));
        }
        let record = catalog.volumes.get(&volume);
        let permit = Permit {
            applicant,
            access,
            under: record.map(tenure).unwrap_or_default(),
            unconfirmed: record.and_then(VolumeRecord::unconfirmed_attachment),
            has_submitted: false,
            has_written: false,
        };
        self.permits.insert((volume, connection), permit);
        self.note_idleness(now, catalog, volume);
        self.assert_one_writer(catalog, volume);
        Ok(Admitted { access, replaces })
    }

    /// A connection has ended.
    pub fn leave(&mut self, now: Time, catalog: &Catalog, (volume, connection): (VolumeId, u64)) {
        self.permits.remove(&(volume, connection));
        self.note_idleness(now, catalog, volume);
    }

    /// A connection asks for something.
    #[inline]
    pub fn on_request(&mut self, key: (VolumeId, u64), request: &ClientRequest) -> Submission {
        let Some(permit) = self.permits.get_mut(&key) else {
            return Submission::Refused;
        };
        permit.has_written |= !matches!(
            request,
            ClientRequest::Read { .. } | ClientRequest::Status { .. } | ClientRequest::Flush
        );
        assert!(
            permit.access == Access::Write || !permit.has_written,
            "a read-only connection submits a change (I16): {permit:?}"
        );
        match std::mem::replace(&mut permit.has_submitted, true) {
            true => Submission::Next,
            false => Submission::First,
        }
    }

    /// Whether a connection counts as a writer. NBD has no read-only open, so a `?shared` one counts only once it has written.
    #[must_use]
    pub fn is_writer(&self, key: (VolumeId, u64)) -> bool {
        self.permits.get(&key).is_some_and(|it| {
            it.access == Access::Write && (it.has_written || it.applicant.manner != Manner::Shared)
        })
    }

    /// Applies a new catalog. Returns the connections that it no longer allows.
    pub fn on_catalog(
        &mut self,
        now: Time,
        catalog: &Catalog,
        concerned: &Concerned,
    ) -> Vec<Eviction> {
        let mut evictions = Vec::new();
        self.idle.retain(|it, _| catalog.volumes.contains_key(it));
        let review = |volume: &VolumeId| self.review(now, catalog, *volume, &mut evictions);
        match concerned {
            Concerned::Volumes(volumes) => volumes.iter().for_each(review),
            Concerned::All => catalog.volumes.keys().for_each(review),
        }
        evictions
    }

    fn review(
        &mut self,
        now: Time,
        catalog: &Catalog,
        volume: VolumeId,
        evictions: &mut Vec<Eviction>,
    ) {
        let first = evictions.len();
        evictions.extend(self.permits_of(volume).filter_map(|(connection, permit)| {
            Some(Eviction {
                volume,
                connection,
                reason: permit.why_revoked(catalog, volume)?,
            })
        }));
        for eviction in &evictions[first..] {
            self.permits.remove(&(volume, eviction.connection));
        }
        self.note_idleness(now, catalog, volume);
        self.assert_one_writer(catalog, volume);
    }

    /// Starts or stops the clock of an attachment in an inactive domain. Its device may be connected to another primary.
    fn note_idleness(&mut self, now: Time, catalog: &Catalog, volume: VolumeId) {
        let record = catalog.volumes.get(&volume);
        let abandoned = record
            .filter(|record| record.primary.is_none_or(|it| it.node == self.me))
            .filter(|record| record.holders().all(|it| is_inactive(catalog, it)))
            .and_then(exclusive)
            .filter(|_| !self.is_in_use(volume));
        match (abandoned, self.idle.get(&volume)) {
            (Some((_, attachment)), Some((id, _))) if attachment.id == *id => {}
            (Some((_, attachment)), _) => _ = self.idle.insert(volume, (attachment.id, now)),
            (None, _) => _ = self.idle.remove(&volume),
        }
    }

    /// Whether a device or a writer is connected.
    fn is_in_use(&self, volume: VolumeId) -> bool {
        self.permits_of(volume).any(|(_, it)| {
            it.access == Access::Write || matches!(it.applicant.manner, Manner::Attachment(_))
        })
    }

    fn permits_of(&self, volume: VolumeId) -> impl Iterator<Item = (u64, &Permit)> {
        let permits = self.permits.range((volume, 0)..=(volume, u64::MAX));
        permits.map(|((_, connection), permit)| (*connection, permit))
    }

    fn assert_one_writer(&self, catalog: &Catalog, volume: VolumeId) {
        let Some(record) = catalog.volumes.get(&volume).filter(|it| is_reserved(it)) else {
            return;
        };
        // The simulator's checker has to find these by itself.
        if Mutation::AdmitWhileHolderIsAway.is_on() || Mutation::TakeoverKeepsClients.is_on() {
            return;
        }
        for (_, permit) in self.permits_of(volume) {
            let is_holder = match permit.applicant.manner {
                Manner::Attachment(id) => {
                    matches!(
                        catalog.attachment(Some(record), id),
                        AttachmentState::Valid(_)
                    )
                }
                Manner::Inspect => false,
                Manner::Alone | Manner::Shared => {
                    (record.holders()).any(|it| permit.applicant.runs_on(catalog, it))
                }
            };
            assert!(
                permit.access == Access::Read || is_holder,
                "{volume} is held, and another machine may write (I16): {permit:?}"
            );
        }
    }
}

impl Permit {
    fn why_revoked(&self, catalog: &Catalog, volume: VolumeId) -> Option<String> {
        let record = catalog.volumes.get(&volume);
        let is_device = matches!(self.applicant.manner, Manner::Attachment(_));
        if Mutation::TakeoverKeepsClients.is_on() && !is_device {
            return None;
        }
        let is_taken_over = !is_device
            && record.is_some_and(|it| !it.attachments.is_empty() && tenure(it) != self.under);
        let unconfirmed = record.and_then(VolumeRecord::unconfirmed_attachment);
        match access(catalog, record, &self.applicant) {
            Err(reason) => Some(reason),
            Ok(_) if is_taken_over => Some("the volume has been attached anew".to_owned()),
            Ok(_) if is_device && unconfirmed.is_some() && unconfirmed != self.unconfirmed => {
                Some("a hand-over has begun".to_owned())
            }
            Ok(Access::Read) if self.access == Access::Write => {
                Some("only another machine may write to the volume now".to_owned())
            }
            Ok(_) => None,
        }
    }
}

impl Applicant {
    /// A publication's device may come through any node of its site, and then counts as a client of its own node.
    #[must_use]
    pub fn as_published(self, catalog: &Catalog, volume: VolumeId) -> Applicant {
        let record = catalog.volumes.get(&volume);
        let record =
            record.filter(|it| it.published_device().map(Manner::Attachment) == Some(self.manner));
        match record.and_then(|it| it.published) {
            Some(it) if catalog.domain_of(it.node) == catalog.domain_of(self.came_to) => {
                Applicant {
                    came_to: it.node,
                    ..self
                }
            }
            Some(_) | None => self,
        }
    }

    /// Whether the client runs on that node's machine.
    fn runs_on(&self, catalog: &Catalog, node: NodeId) -> bool {
        if self.address.is_loopback() {
            return catalog.share_machine(self.came_to, node);
        }
        let record = catalog.nodes.get(&node).into_iter();
        let mut addresses = record.flat_map(|it| it.nbd_address.iter().chain([&it.peer_address]));
        addresses.any(|it| {
            it.parse()
                .is_ok_and(|it: SocketAddr| it.ip() == self.address)
        })
    }
}

/// What the catalog allows a client.
///
/// # Errors
/// Why it is refused, for its user.
pub fn access(
    catalog: &Catalog,
    record: Option<&VolumeRecord>,
    applicant: &Applicant,
) -> Result<Access, String> {
    if applicant.manner == Manner::Inspect {
        return Ok(Access::Read);
    }
    if let Manner::Attachment(id) = applicant.manner {
        return match catalog.attachment(record, id) {
            AttachmentState::Valid(_) if record.is_some_and(|it| is_unconfirmed(it, id)) => Err(
                "the machine that has the volume has not confirmed the hand-over. Check that its isthmusd runs, and that version 0.3 did not attach its device. Only if that machine is lost, attach with --force".to_owned(),
            ),
            AttachmentState::Valid(it) if it.read_only => Ok(Access::Read),
            AttachmentState::Valid(_) => Ok(Access::Write),
            AttachmentState::Unheard => {
                Err("this node has not heard of the attachment yet".to_owned())
            }
            AttachmentState::Ended => Err("the attachment has ended".to_owned()),
        };
    }
    // The host refuses clients of a volume that it does not know.
    let Some(record) = record.filter(|it| is_reserved(it)) else {
        return Ok(Access::Write);
    };
    let published = record.published.map(|it| it.node);
    if published.is_none_or(|node| node == applicant.came_to) {
        let waits =
            |node| (record.attachments.get(&node)).is_some_and(|it| is_unconfirmed(record, it.id));
        if (record.holders()).any(|it| applicant.runs_on(catalog, it) && !waits(it)) {
            return Ok(Access::Write);
        }
        if applicant.manner == Manner::Shared {
            return Ok(Access::Read);
        }
    }
    let holder = exclusive(record)
        .map(|(node, _)| node)
        .or(record.holders().next());
    let (name, node) = (
        &record.name,
        holder.map(|it| catalog.node_name(it)).unwrap_or_default(),
    );
    Err(match published {
        Some(_) => format!(
            "volume {name} is published to {node}, and can only be opened there; `domain-ctl unpublish volume {name} --node {node}` releases it"
        ),
        None => format!(
            "volume {name} is attached at {node}. Two uncoordinated clients would corrupt it, so run `isthmusd detach {name}` there first. If that machine is lost, run `domain-ctl detach volume {name} --node {node} --force`. To only read the volume, open it as {name}?shared"
        ),
    })
}

/// Whether only the volume's holders may write.
fn is_reserved(record: &VolumeRecord) -> bool {
    let is_taken =
        record.ownership.taken_revision.is_some() && !Mutation::AdmitEvictedClients.is_on();
    record.published.is_some() || record.attachments.values().any(|it| is_taken || !it.shared)
}

fn is_unconfirmed(record: &VolumeRecord, id: AttachmentId) -> bool {
    record.unconfirmed_attachment() == Some(id) && !Mutation::AdmitUnconfirmed.is_on()
}

/// A volume's exclusive attachment, and the revision of its take-over. NBD connections end when either changes.
type Tenure = (Option<AttachmentId>, Option<u64>);

fn tenure(record: &VolumeRecord) -> Tenure {
    let attachment = exclusive(record).map(|(_, it)| it.id);
    (attachment, record.ownership.taken_revision)
}

/// A volume's exclusive attachment, and its node. In a hand-over, the older of the two.
fn exclusive(record: &VolumeRecord) -> Option<(NodeId, Attachment)> {
    let (node, attachment) = record.attachments.iter().min_by_key(|(_, it)| it.id)?;
    (!attachment.shared).then_some((*node, *attachment))
}

fn is_inactive(catalog: &Catalog, node: NodeId) -> bool {
    let domain = (catalog.domain_of(node)).and_then(|domain| catalog.domains.get(&domain));
    domain.is_some_and(|domain| domain.state == DomainState::Inactive)
}
