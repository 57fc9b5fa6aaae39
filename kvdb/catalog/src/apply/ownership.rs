//! How a volume changes its owner (I16, decision 85).
//!
//! ```text
//! free ── attach, publish ──▶ owned ── take-over, failover ──▶ owned by another, who keeps the evicted out
//!                               └──── hand-over ──▶ two holders ── either leaves ──▶ owned by the other
//! ```

use super::Outcome;
use crate::answer::{Answer, Refusal};
use crate::level::Level;
use crate::record::{
    Attachment, AttachmentId, Catalog, DomainRole, DomainState, Durability, Owner, Ownership,
    VolumeRecord,
};
use isthmus_engine::{NodeId, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::BTreeSet;

/// Evicted owners that are not machines; the number of machines is bounded by the nodes.
const EVICTED_CLUSTERS_MAX: usize = 8;

/// How a machine asks for a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Entry<'a> {
    Attach,
    HandOver,
    TakeOver,
    /// For this orchestrator. While a site is not active, that is a failover.
    Publish(&'a Owner),
}

impl VolumeRecord {
    /// The nodes at which it is attached or published.
    pub fn holders(&self) -> impl Iterator<Item = NodeId> {
        let published = self.published.map(|it| it.node);
        self.attachments.keys().copied().chain(published)
    }

    /// Whether two machines have it attached exclusively.
    #[must_use]
    pub fn is_in_hand_over(&self) -> bool {
        self.attachments.values().filter(|it| !it.shared).count() > 1
    }

    /// The second attachment of a hand-over, while the first holder may still resend unflushed writes. The primary does not admit it.
    #[must_use]
    pub fn unconfirmed_attachment(&self) -> Option<AttachmentId> {
        let id = self.ownership.unconfirmed?;
        (self.is_in_hand_over() && self.attachments.values().any(|it| it.id == id)).then_some(id)
    }
}

impl Catalog {
    /// Evicts every other holder. With `keeps`, the node's device goes on.
    pub(super) fn take_over(
        &mut self,
        id: VolumeId,
        node: NodeId,
        new: Attachment,
        keeps: Option<AttachmentId>,
    ) -> Result<Outcome, Refusal> {
        self.check_node(node)?;
        let volume = self.volume(id)?;
        let own = volume.attachments.get(&node).copied();
        let kept = own.filter(|it| Some(it.id) == keeps);
        if kept.is_none() && keeps.is_some() {
            return Err(Refusal::Conflict(format!(
                "this machine's attachment of volume {} has just ended: repeat the command",
                volume.name
            )));
        }
        let ownership = self.next_ownership(volume, node, Entry::TakeOver, |_| true)?;
        let what = self.describe_attachment(volume, node, |_| true);
        let volume = self.volume_mut(id)?;
        (volume.ownership, volume.published) = (ownership, None);
        let shares = new.shared && Mutation::TakeoverKeepsShared.is_on();
        volume.attachments.retain(|_, it| shares && it.shared);
        volume.attachments.insert(node, kept.unwrap_or(new));
        self.end_unused_choice(id)?;
        Ok(Outcome::Audited(Answer::Done, what))
    }

    /// Admits one more holder: an exclusive one beside an exclusive one, or a shared one that was evicted.
    pub(super) fn hand_over(
        &mut self,
        id: VolumeId,
        node: NodeId,
        new: Attachment,
    ) -> Result<Outcome, Refusal> {
        self.check_node(node)?;
        let volume = self.volume(id)?;
        self.check_unpublished(volume)?;
        let mut others = volume.attachments.clone();
        others.remove(&node);
        let name = &volume.name;
        let at = Vec::from_iter(others.keys().map(|it| self.node_name(*it))).join(" and ");
        if others.values().any(|it| it.shared != new.shared) {
            let with = if new.shared { "without" } else { "with" };
            return Err(Refusal::Conflict(format!(
                "volume {name} is attached {with} --shared at {at}: attach it the same way here"
            )));
        }
        if !new.shared && others.len() > 1 {
            return Err(Refusal::Conflict(format!(
                "volume {name} is already being handed over between {at}: detach it at one of them first; if that machine is lost, run domain-ctl detach volume {name} --node NODE --force"
            )));
        }
        let mut ownership = self.next_ownership(volume, node, Entry::HandOver, |_| false)?;
        let may_resend = volume.policy.durability == Durability::Flush;
        ownership.unconfirmed = may_resend.then_some(new.id);
        let mut what = self.describe_attachment(volume, node, |_| false);
        if !others.is_empty() {
            what.push_str(&format!(", for a hand-over from {at}"));
        }
        let volume = self.volume_mut(id)?;
        volume.ownership = ownership;
        volume.attachments.insert(node, new);
        self.end_unused_choice(id)?;
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn confirm_hand_over(
        &mut self,
        id: VolumeId,
        attachment: AttachmentId,
    ) -> Result<Outcome, Refusal> {
        let is_awaited = self.volume(id)?.unconfirmed_attachment() == Some(attachment);
        if is_awaited {
            self.volume_mut(id)?.ownership.unconfirmed = None;
        }
        Ok(Outcome::done(is_awaited))
    }

    /// The ownership once `node` holds the volume, and the other holders that `ends` names do not.
    ///
    /// Refuses an evicted owner while another holder stays.
    pub(super) fn next_ownership(
        &self,
        volume: &VolumeRecord,
        node: NodeId,
        entry: Entry<'_>,
        ends: impl Fn(NodeId) -> bool,
    ) -> Result<Ownership, Refusal> {
        let mut next = volume.ownership.clone();
        if self.level < Level::FOURTH {
            return Ok(next);
        }
        let owner = match entry {
            Entry::Publish(owner) => owner.clone(),
            Entry::Attach | Entry::HandOver | Entry::TakeOver => Owner::Machine(node),
        };
        let is_new = volume.holders().all(|it| it != node);
        let others = volume.holders().filter(|it| *it != node);
        let (displaced, staying): (Vec<NodeId>, Vec<NodeId>) = others.partition(|it| ends(*it));
        let is_kept_out = is_new && self.keeps_out(&next, &owner, node);
        if is_kept_out && !staying.is_empty() && entry != Entry::HandOver {
            return Err(self.owned_by_another(volume, &owner));
        }
        let is_first = is_new && staying.is_empty();
        let is_publication = matches!(entry, Entry::Publish(_));
        let lost = Vec::from_iter(self.nodes_of_lost_sites().filter(|_| is_publication));
        // A cluster that gets the volume back must keep out the other one, which may only be restarting its pod.
        let is_failback = is_kept_out && !matches!(owner, Owner::Machine(_));
        if entry == Entry::TakeOver
            || !displaced.is_empty()
            || (is_first && (is_failback || !lost.is_empty()))
        {
            let machines = displaced.into_iter().chain(lost).map(Owner::Machine);
            next.evicted = self.with_evicted(&next, machines);
            next.evicted.remove(&owner);
            (next.owner, next.taken_revision) = (Some(owner), Some(self.revision + 1));
        } else if is_first && next.owner.as_ref() != Some(&owner) {
            next = Ownership {
                owner: Some(owner),
                ..Ownership::default()
            };
        } else if matches!(owner, Owner::Kubernetes(_))
            && !matches!(next.owner, Some(Owner::Kubernetes(_)))
        {
            // A cluster that joins a machine must keep other clusters out too.
            next.owner = Some(owner);
        }
        next.evicted.retain(|it| !self.is_machine_of(it, node));
        Ok(next)
    }

    /// A machine that detaches leaves the volume to the holders that stay. One in an inactive site may have yielded to an NBD client.
    pub(super) fn pass_on(&mut self, id: VolumeId, leaving: NodeId) -> Result<(), Refusal> {
        let is_lost = !self.in_active_domain(leaving);
        let volume = self.volume_mut(id)?;
        if volume.ownership.owner == Some(Owner::Machine(leaving)) {
            match volume.attachments.keys().next() {
                Some(next) => volume.ownership.owner = Some(Owner::Machine(*next)),
                None => volume
                    .ownership
                    .evicted
                    .extend(is_lost.then_some(Owner::Machine(leaving))),
            }
        }
        Ok(())
    }

    /// Whether `owner` may try to move the volume's publication to `node`. Only the holder's own orchestrator can tell that a node has
    /// no pod any more, unless that node is fenced. If `node` holds the volume already, only its owner may repeat the publication.
    ///
    /// # Errors
    /// The publication belongs to another owner.
    pub fn check_publisher(
        &self,
        volume: &VolumeRecord,
        node: NodeId,
        owner: &Owner,
    ) -> Result<(), Refusal> {
        let is_in_use = volume.holders().any(|it| it == node)
            || volume
                .published
                .is_some_and(|it| self.in_active_domain(it.node) && !self.is_declared_off(it.node));
        match is_in_use && self.keeps_out(&volume.ownership, owner, node) {
            true => Err(self.owned_by_another(volume, owner)),
            false => Ok(()),
        }
    }

    /// Whether `owner` may not use the volume at `node` beside its present owner.
    fn keeps_out(&self, present: &Ownership, owner: &Owner, node: NodeId) -> bool {
        let is_evicted = |it: &Owner| it == owner || self.is_machine_of(it, node);
        match (&present.owner, owner) {
            _ if Mutation::ReadmitEvicted.is_on() => false,
            (Some(present), _) if present == owner => false,
            (Some(Owner::Kubernetes(_)), Owner::Kubernetes(_)) => true,
            _ => present.evicted.iter().any(is_evicted),
        }
    }

    /// An owner as people read it.
    fn describe_owner(&self, owner: &Owner) -> String {
        match owner {
            Owner::Machine(node) => format!("machine {}", self.machine_of(*node)),
            Owner::Kubernetes(id) => format!("Kubernetes cluster {id}"),
            Owner::Site(site) => {
                let name = self.domains.get(site).map_or("?", |it| &it.name);
                format!("the orchestrator at {name}")
            }
        }
    }

    fn owned_by_another(&self, volume: &VolumeRecord, asking: &Owner) -> Refusal {
        let name = &volume.name;
        let owner = (volume.ownership.owner.as_ref()).map(|it| self.describe_owner(it));
        let owner = owner.unwrap_or_else(|| "another machine".to_owned());
        let at = Vec::from_iter(volume.holders().map(|it| self.node_name(it))).join(", ");
        let how = match volume.ownership.taken_revision {
            Some(_) => "was taken over by",
            None => "belongs to",
        };
        let next = match asking {
            Owner::Machine(_) if volume.published.is_none() => {
                "to join it, attach with --hand-over; to take it back, attach with --force"
            }
            _ => {
                "stop the application there first; if that site is lost, deactivate it; if that owner is gone, free the volume with domain-ctl unpublish volume or detach volume"
            }
        };
        Refusal::Conflict(format!(
            "volume {name} {how} {owner}, and is in use at {at}; {next}"
        ))
    }

    /// The evicted owners, with the present owner and these machines.
    fn with_evicted(
        &self,
        present: &Ownership,
        machines: impl Iterator<Item = Owner>,
    ) -> BTreeSet<Owner> {
        let all = present.owner.iter().chain(&present.evicted).cloned();
        let mut clusters = 0;
        let kept = all.chain(machines).filter(|it| match it {
            Owner::Machine(node) => self.nodes.contains_key(node),
            Owner::Kubernetes(_) | Owner::Site(_) => {
                clusters += 1;
                clusters <= EVICTED_CLUSTERS_MAX
            }
        });
        kept.collect()
    }

    fn is_machine_of(&self, owner: &Owner, node: NodeId) -> bool {
        matches!(owner, Owner::Machine(it) if self.share_machine(*it, node))
    }

    fn nodes_of_lost_sites(&self) -> impl Iterator<Item = NodeId> {
        let lost = self.nodes.iter().filter(|(_, node)| {
            (self.domains.get(&node.domain))
                .is_some_and(|it| it.role == DomainRole::Data && it.state != DomainState::Active)
        });
        lost.map(|(id, _)| *id)
    }
}
