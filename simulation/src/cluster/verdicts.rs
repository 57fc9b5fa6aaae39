//! Runs `status` at one member after the other, and compares its verdict with the real state of the replicas.
//!
//! It draws no random number and changes nothing, so it runs in every scenario.

use super::{NAMES, Simulation};
use crate::checkers::site_loss::{self, Holder};
use isthmus_advice::facts::Facts;
use isthmus_advice::verdict;
use isthmus_api::VerdictLevel;
use isthmus_catalog::{Catalog, VolumeRecord};
use isthmus_engine::{DomainId, Position, Standing, VolumeId};

/// `status` runs at every so many looks at the nodes.
const LOOKS_PER_VERDICT: u64 = 3;

impl Simulation {
    /// `look` counts the looks at the nodes.
    pub(super) fn look_at_verdict(&mut self, look: u64) {
        let asker = (look / LOOKS_PER_VERDICT) as usize % self.scenario.world.nodes();
        if !look.is_multiple_of(LOOKS_PER_VERDICT) || !self.is_running(asker) {
            return;
        }
        let facts = self.facts(asker);
        let status = verdict::status(&facts);
        if (status.verdict).is_some_and(|verdict| verdict.level == VerdictLevel::Ok) {
            self.summary.verdicts_ok += 1;
            if let Some(what) = self.find_overdue(&facts) {
                self.fail("verdict", format!("{} says OK, but {what}", NAMES[asker]));
            }
        }
        for site in status.site_loss.iter().filter(|site| site.zero_data_loss) {
            if let Some((domain, _)) = facts.domain_named(&site.domain)
                && let Err(what) = self.check_site_loss(&facts.catalog, domain)
            {
                let (here, site) = (NAMES[asker], &site.domain);
                let what = format!("{here} says that {site} can be lost safely, but {what}");
                self.fail("verdict", what);
            }
        }
    }

    /// The rule `unreported` checks that hosts know of every request that a client has long waited for (I15).
    fn find_overdue(&self, facts: &Facts) -> Option<String> {
        facts.catalog.volumes.keys().find_map(|volume| {
            self.nodes.iter().find_map(|node| {
                let overdue = self.status_at(node.id, *volume)?.overdue?;
                Some(format!("{volume} has {overdue:?} at {}", node.id))
            })
        })
    }

    /// Checks that every live volume would keep its acknowledged writes without this site.
    pub(super) fn check_site_loss(&self, catalog: &Catalog, lost: DomainId) -> Result<(), String> {
        // A disk that went back lacks writes, and nobody may know it yet.
        if self.scenario.has_rollbacks() {
            return Ok(());
        }
        for (volume, record) in &catalog.volumes {
            if !catalog.is_deleted(*volume)
                && !catalog.is_set_void(*volume)
                && let Some(acknowledged) = self.checkers.acknowledged(*volume)
            {
                site_loss::check(acknowledged, &self.holders(*volume, record, lost))
                    .map_err(|what| format!("of {volume}, {what}"))?;
            }
        }
        Ok(())
    }

    /// The replicas that are whole and usable, on nodes that run.
    fn holders(&self, volume: VolumeId, record: &VolumeRecord, lost: DomainId) -> Vec<Holder> {
        let holders = self.nodes.iter().filter_map(|node| {
            let status = self.status_at(node.id, volume)?;
            let is_able = !matches!(status.standing, Standing::Unable(_) | Standing::Damaged(_));
            (is_able
                && status.whole
                && self
                    .probed_problem(super::node::index_of(node.id))
                    .is_none())
            .then_some(Holder {
                is_lost: node.domain == lost,
                is_member: record.opened_set.iter().any(|it| it.node == node.id),
                end: Position {
                    epoch: status.end_epoch,
                    seq: status.end,
                },
            })
        });
        holders.collect()
    }
}
