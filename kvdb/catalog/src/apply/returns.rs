//! Brings a primary back to the site of the machines that use its volume, unless an operator has chosen its site (decision 66).

use super::Outcome;
use crate::answer::{Answer, Refusal};
use crate::level::Level;
use crate::record::{Catalog, VolumeRecord};
use isthmus_engine::{DomainId, Epoch, NodeId, VolumeId};

impl Catalog {
    /// The domain of all machines that have the volume attached or published, if its primary serves from another one.
    #[must_use]
    pub fn distant_clients(&self, volume: &VolumeRecord) -> Option<DomainId> {
        let mut domains = volume.holders().map(|node| self.domain_of(node));
        let home = domains.next()??;
        let is_distant = volume.opened && self.primary_domain(volume)? != home;
        (is_distant && domains.all(|other| other == Some(home))).then_some(home)
    }

    /// The domain to which the cluster may move the volume's primary by itself.
    #[must_use]
    pub fn return_domain(&self, volume: &VolumeRecord) -> Option<DomainId> {
        let home = self.distant_clients(volume)?;
        let is_free = self.level >= Level::THIRD
            && volume.relocation.is_none()
            && volume.chosen_domain != self.primary_domain(volume);
        is_free.then_some(home)
    }

    /// An operator's relocation, which is remembered even if the primary is there already.
    pub(super) fn choose_primary(
        &mut self,
        id: VolumeId,
        to: NodeId,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let outcome = self.relocate(id, to, at_ms)?;
        let chosen = self.domain_of(to);
        if self.level < Level::THIRD || self.volume(id)?.chosen_domain == chosen {
            return Ok(outcome);
        }
        self.volume_mut(id)?.chosen_domain = chosen;
        Ok(match outcome {
            Outcome::Unchanged(answer) => {
                let (name, node) = (&self.volume(id)?.name, self.node_name(to));
                Outcome::Audited(answer, format!("keeps volume {name} at {node}"))
            }
            outcome => outcome,
        })
    }

    pub(super) fn return_primary(
        &mut self,
        id: VolumeId,
        epoch: Epoch,
        to: NodeId,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        match self.return_domain(volume) {
            Some(home) if volume.epoch == epoch && self.domain_of(to) == Some(home) => {
                self.relocate(id, to, at_ms)
            }
            Some(_) | None => Ok(Outcome::Unchanged(Answer::Done)),
        }
    }

    /// A machine begins to use the volume. An operator's choice that is no longer in effect does not apply to it.
    pub(super) fn end_unused_choice(&mut self, id: VolumeId) -> Result<(), Refusal> {
        let volume = self.volume(id)?;
        if volume.chosen_domain != self.intended_domain(volume) {
            self.volume_mut(id)?.chosen_domain = None;
        }
        Ok(())
    }

    /// Earlier levels did not record relocations, so an operator may have put any primary where it is.
    pub(super) fn assume_choices(&mut self) {
        let volumes = self.volumes.iter();
        let distant =
            volumes.filter(|(_, it)| it.relocation.is_some() || self.distant_clients(it).is_some());
        let chosen = Vec::from_iter(distant.map(|(id, it)| (*id, self.intended_domain(it))));
        for (id, domain) in chosen {
            if let Some(volume) = self.volumes.get_mut(&id) {
                volume.chosen_domain = domain;
            }
        }
    }

    fn primary_domain(&self, volume: &VolumeRecord) -> Option<DomainId> {
        self.domain_of(volume.primary?.node)
    }

    /// The domain that the primary is being moved to, or else is in.
    fn intended_domain(&self, volume: &VolumeRecord) -> Option<DomainId> {
        match volume.relocation {
            Some(relocation) => self.domain_of(relocation.to),
            None => self.primary_domain(volume),
        }
    }
}
