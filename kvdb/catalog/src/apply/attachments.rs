//! Which machines have a volume as a block device.
//!
//! Unlike a publication, an attachment does not say where the primary is. Ending one needs no proof: a primary admits an attachment only by
//! a catalog that holds it, and by the same catalog it has already closed the connections of those that ended before.

use super::Outcome;
use super::ownership::Entry;
use crate::answer::{Answer, Refusal};
use crate::level::Level;
use crate::record::{Attachment, AttachmentId, AttachmentState, Catalog, Owner, VolumeRecord};
use isthmus_engine::{NodeId, VolumeId};
use std::collections::BTreeSet;

impl Catalog {
    /// An attachment that begins with the command that is being applied.
    pub(super) fn new_attachment(&self, shared: bool, read_only: bool, at_ms: u64) -> Attachment {
        Attachment {
            id: AttachmentId {
                revision: self.revision + 1,
                since_ms: at_ms,
            },
            shared,
            read_only,
        }
    }

    pub(super) fn attach(
        &mut self,
        id: VolumeId,
        (node, entry): (NodeId, Entry<'_>),
        new: Attachment,
        replaces: &BTreeSet<AttachmentId>,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        self.check_node(node)?;
        self.check_unpublished(volume)?;
        let ends = |holder: NodeId, old: &Attachment| holder == node || replaces.contains(&old.id);
        self.check_unattached(volume, |holder, old| {
            !(ends(holder, old) || old.shared && new.shared)
        })?;
        let is_displaced = |holder| ends(holder, &volume.attachments[&holder]);
        let ownership = self.next_ownership(volume, node, entry, is_displaced)?;
        let what = self.describe_attachment(volume, node, is_displaced);
        let volume = self.volume_mut(id)?;
        volume.ownership = ownership;
        volume.attachments.retain(|holder, old| !ends(*holder, old));
        volume.attachments.insert(node, new);
        self.end_unused_choice(id)?;
        Ok(Outcome::Audited(Answer::Done, what))
    }

    /// For the audit trail.
    pub(super) fn describe_attachment(
        &self,
        volume: &VolumeRecord,
        node: NodeId,
        is_displaced: impl Fn(NodeId) -> bool,
    ) -> String {
        let what = format!(
            "attached volume {} at {}",
            volume.name,
            self.node_name(node)
        );
        let displaced = volume
            .holders()
            .filter(|it| *it != node && is_displaced(*it));
        match Vec::from_iter(displaced.map(|it| self.node_name(it))).join(", ") {
            names if names.is_empty() => what,
            names => format!("{what}, taking it from {names}"),
        }
    }

    pub(super) fn check_node(&self, node: NodeId) -> Result<(), Refusal> {
        (self.nodes.get(&node).map(drop)).ok_or(Refusal::UnknownNode(node))
    }

    pub(super) fn share(
        &mut self,
        id: VolumeId,
        (node, owner): (NodeId, &Owner),
        read_only: bool,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        if !self.forwards(volume, node) {
            self.check_holds(volume, node)?;
        }
        self.check_active(node)?;
        self.check_publisher(volume, node, owner)?;
        // A virtual machine that was failed over must not write again when its old site returns.
        let fenced = (volume.attachments.iter())
            .filter(|(holder, it)| it.shared && !self.in_active_domain(**holder));
        let fenced = BTreeSet::from_iter(fenced.map(|(_, it)| it.id));
        let attachment = match volume.attachments.get(&node) {
            Some(old) if !old.shared || old.read_only != read_only => {
                return Err(Refusal::Published {
                    volume: volume.name.clone(),
                    node: format!("{} with another access mode", self.node_name(node)),
                });
            }
            Some(_) if fenced.is_empty() => return Ok(Outcome::Unchanged(Answer::Done)),
            Some(old) => *old,
            None => self.new_attachment(true, read_only, at_ms),
        };
        self.attach(id, (node, Entry::Publish(owner)), attachment, &fenced)
    }

    pub(super) fn detach(&mut self, id: VolumeId, ended: AttachmentId) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        let Some((&holder, _)) = volume.attachments.iter().find(|(_, it)| it.id == ended) else {
            return Ok(Outcome::Unchanged(Answer::Done));
        };
        let what = format!(
            "detached volume {} at {}",
            volume.name,
            self.node_name(holder)
        );
        self.volume_mut(id)?.attachments.remove(&holder);
        self.pass_on(id, holder)?;
        Ok(Outcome::Audited(Answer::Done, what))
    }

    /// Fails the block devices of a volume that has lost acknowledged writes (I17): a mounted file system would corrupt it.
    ///
    /// Attachments end. A publication stays, because the orchestrator counts on it, but begins anew: a CSI device belongs to one
    /// `since_ms`.
    pub(super) fn end_devices(&mut self, id: VolumeId, at_ms: u64) {
        let renews_publication = self.level >= Level::THIRD;
        let Some(volume) = self.volumes.get_mut(&id) else {
            return;
        };
        volume.attachments.clear();
        if let Some(published) = volume.published.as_mut().filter(|_| renews_publication) {
            published.since_ms = at_ms.max(published.since_ms.saturating_add(1));
            volume.published_revision = (self.level >= Level::FOURTH).then_some(self.revision + 1);
        }
    }

    /// Refuses while the volume has an attachment that is in the way.
    pub(super) fn check_unattached(
        &self,
        volume: &VolumeRecord,
        is_in_the_way: impl Fn(NodeId, &Attachment) -> bool,
    ) -> Result<(), Refusal> {
        let nodes = self.holders(volume, is_in_the_way);
        if nodes.is_empty() {
            return Ok(());
        }
        Err(Refusal::Attached {
            volume: volume.name.clone(),
            nodes,
        })
    }

    fn holders(
        &self,
        volume: &VolumeRecord,
        counts: impl Fn(NodeId, &Attachment) -> bool,
    ) -> Vec<String> {
        let all = volume.attachments.iter();
        all.filter(|(node, it)| counts(**node, it))
            .map(|(node, _)| self.node_name(*node))
            .collect()
    }

    /// What this catalog knows of an attachment of a volume, which it may not have. The device of a publication counts as one.
    #[must_use]
    pub fn attachment(&self, volume: Option<&VolumeRecord>, id: AttachmentId) -> AttachmentState {
        let mut all = volume.into_iter().flat_map(|it| it.attachments.values());
        match all.find(|it| it.id == id) {
            Some(found) => AttachmentState::Valid(*found),
            None if volume.and_then(VolumeRecord::published_device) == Some(id) => {
                AttachmentState::Valid(Attachment {
                    id,
                    shared: false,
                    read_only: false,
                })
            }
            None if self.revision < id.revision => AttachmentState::Unheard,
            None => AttachmentState::Ended,
        }
    }
}
