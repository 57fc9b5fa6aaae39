//! Which machines have a volume as a block device.
//!
//! Unlike a publication, an attachment does not say where the primary is. Ending one needs no proof: a primary admits an attachment only by
//! a catalog that holds it, and by the same catalog it has already closed the connections of those that ended before.

use super::Outcome;
use crate::answer::{Answer, Refusal};
use crate::level::Level;
use crate::record::{Attachment, AttachmentId, AttachmentState, Catalog, VolumeRecord};
use isthmus_engine::{NodeId, VolumeId};
use std::collections::BTreeSet;

impl Catalog {
    pub(super) fn attach(
        &mut self,
        id: VolumeId,
        node: NodeId,
        new: Attachment,
        replaces: &BTreeSet<AttachmentId>,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        if !self.nodes.contains_key(&node) {
            return Err(Refusal::UnknownNode(node));
        }
        if let Some(published) = volume.published {
            return Err(Refusal::Published {
                volume: volume.name.clone(),
                node: self.node_name(published.node),
            });
        }
        let ends = |holder: NodeId, old: &Attachment| holder == node || replaces.contains(&old.id);
        self.check_unattached(volume, |holder, old| {
            !(ends(holder, old) || old.shared && new.shared)
        })?;
        let mut what = format!(
            "attached volume {} at {}",
            volume.name,
            self.node_name(node)
        );
        let displaced = self.holders(volume, |holder, old| holder != node && ends(holder, old));
        if !displaced.is_empty() {
            what.push_str(&format!(", taking it from {}", displaced.join(", ")));
        }
        let attachments = &mut self.volume_mut(id)?.attachments;
        attachments.retain(|holder, old| !ends(*holder, old));
        attachments.insert(node, new);
        self.end_unused_choice(id)?;
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn share(
        &mut self,
        id: VolumeId,
        node: NodeId,
        read_only: bool,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        if !self.forwards(volume, node) {
            self.check_holds(volume, node)?;
        }
        self.check_active(node)?;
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
            None => Attachment {
                id: AttachmentId {
                    revision: self.revision + 1,
                    since_ms: at_ms,
                },
                shared: true,
                read_only,
            },
        };
        self.attach(id, node, attachment, &fenced)
    }

    pub(super) fn detach(&mut self, id: VolumeId, ended: AttachmentId) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        let Some(holder) = self.holders(volume, |_, it| it.id == ended).pop() else {
            return Ok(Outcome::Unchanged(Answer::Done));
        };
        let what = format!("detached volume {} at {holder}", volume.name);
        self.volume_mut(id)?
            .attachments
            .retain(|_, it| it.id != ended);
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
