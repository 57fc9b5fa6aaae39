//! The operator turns rebuilds on, announces maintenance and rebalances, with the real planners.

use super::{NAMES, Simulation};
use crate::checkers::{outages, rebuilds};
use isthmus_advice::upkeep::{maintenance, rebalance};
use isthmus_api::ChangeMaintenance;
use isthmus_catalog::{Catalog, Command, UpkeepCommand};
use isthmus_control::{Findings, View};

impl Simulation {
    /// Bypasses the planner, whose shortest time would outlast most outages of a run.
    pub(super) fn wish_rebuilds(&mut self, seconds: u32) {
        self.ask_kvdb(Command::from(UpkeepCommand::Configure {
            rebuild_after_seconds: Some(seconds),
            overcommit_percent_max: Some(100),
            disk_bytes: [].into(),
        }));
    }

    pub(super) fn wish_maintenance(&mut self, node: usize, seconds: u32) {
        let wanted = ChangeMaintenance {
            name: NAMES[node].to_owned(),
            machine: false,
            seconds,
            reason: String::new(),
        };
        if let Some(facts) = self.operators_facts()
            && let Some(command) = self.unless_refused(maintenance::change(&facts, &wanted))
        {
            self.ask_kvdb(command);
        }
    }

    pub(super) fn wish_rebalance(&mut self) {
        if let Some(facts) = self.operators_facts()
            && let Some((_, Some(command))) = self.unless_refused(rebalance::plan(&facts))
        {
            self.ask_kvdb(command);
        }
    }

    /// The controller of rebuilds or of evictions has decided.
    pub(super) fn check_upkeep(&mut self, view: &View<'_>, findings: &Findings) {
        for (command, _) in &findings.commands {
            let Command::Upkeep(command) = command else {
                continue;
            };
            let (rule, checked) = match **command {
                UpkeepCommand::Rebuild(node) => ("rebuild", rebuilds::check_begin(view, node)),
                UpkeepCommand::Evict { node, .. } => {
                    ("outage", outages::check_eviction(view, node))
                }
                _ => continue,
            };
            if let Err(what) = checked {
                self.fail(rule, what);
            }
        }
    }

    /// kvdb has committed something.
    pub(super) fn follow_upkeep(&mut self, before: &Catalog, after: &Catalog) {
        for (id, job) in before.jobs.running() {
            let Some((old, new)) = job
                .evacuation()
                .zip(after.jobs.get(id).and_then(|it| it.evacuation()))
            else {
                continue;
            };
            for moved in new.moved.iter().skip(old.moved.len()) {
                self.summary.rebalanced += u64::from(new.purpose.is_rebalance());
                if new.purpose.is_rebuild() {
                    self.summary.rebuilt += 1;
                    if let Err(what) = rebuilds::check_removal(after, moved) {
                        self.fail("rebuild", what);
                    }
                }
            }
        }
    }
}
