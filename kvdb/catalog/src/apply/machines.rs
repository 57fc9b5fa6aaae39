//! Records the machine of a node, and that a machine is being emptied.

use super::{Outcome, check_name};
use crate::answer::{Answer, Refusal};
use crate::record::Catalog;
use isthmus_engine::NodeId;

impl Catalog {
    /// Accepted even if the machine then has two replicas of a volume: a refusal would only hide that from `status`.
    pub(super) fn set_machine(
        &mut self,
        id: NodeId,
        machine: Option<&str>,
    ) -> Result<Outcome, Refusal> {
        let node = self.nodes.get(&id).ok_or(Refusal::UnknownNode(id))?;
        if node.machine.as_deref() == machine {
            return Ok(Outcome::Unchanged(Answer::Done));
        }
        let name = machine.unwrap_or(&node.name);
        check_name("machine", name)?;
        let mut foreign = self.nodes.iter().filter(|(_, it)| it.domain != node.domain);
        if let Some((_, other)) = foreign.find(|(other, _)| self.machine_of(**other) == name) {
            return Err(Refusal::Invalid(format!(
                "machine {name} runs node {} of another domain: change `machine` in the configuration of {}",
                other.name, node.name
            )));
        }
        let what = format!("node {} runs on machine {name}", node.name);
        self.node_mut(id)?.machine = machine.map(str::to_owned);
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn vacate(&mut self, node: NodeId) -> Outcome {
        let (vacated, mut is_new) = (Vec::from_iter(self.stores_beside(node)), false);
        for (id, record) in &mut self.nodes {
            if vacated.contains(id) {
                is_new |= !std::mem::replace(&mut record.is_evacuated, true);
            }
        }
        Outcome::done(is_new)
    }

    /// The catalog as it would be after [`crate::NodeCommand::Vacate`], for a plan.
    #[must_use]
    pub fn vacated(&self, node: NodeId) -> Catalog {
        let mut catalog = self.clone();
        catalog.vacate(node);
        catalog
    }
}
