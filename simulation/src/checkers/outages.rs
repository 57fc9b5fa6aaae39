//! One failure needs no human (I19): `degrade` volumes go on, and redundancy returns. A `suspend` volume never goes on at one site,
//! and a lost site is never taken for a lost node.
//!
//! Why it must hold: disks and nodes fail far more often than sites, and at night. The checks at the end of a run can't see this,
//! because by then everything works again.

use crate::schedule::SECOND;
use isthmus_control::View;
use isthmus_engine::{NodeId, VolumeId};
use std::collections::BTreeMap;

/// 10 s for the cluster, and as much for a simulated client to try each node twice.
const UNSERVED_MAX: u64 = 20 * SECOND;
/// Time to notice the failure, for the longest `rebuild_after` that is drawn, and for the copy.
const EXPOSED_MAX: u64 = 30 * SECOND;
/// A hang is noticed so much later.
const HANG_DELAY: u64 = 15 * SECOND;

/// A run's only failure.
#[derive(Debug)]
pub struct Outage {
    /// When it began.
    pub since: u64,
    /// Whether a disk hangs.
    pub is_hang: bool,
    /// Whether a node of that site runs.
    pub is_site_up: bool,
    /// Whether rebuilds begin within the run, and the site has a healthy data node.
    pub can_rebuild: bool,
}

/// A volume's current state.
#[derive(Debug)]
pub struct VolumeState {
    /// Whether its policy is `degrade`.
    pub degrades: bool,
    /// Whether a client waits for it.
    pub is_busy: bool,
    /// When a client last got a good answer.
    pub served_at: u64,
    /// Whether its set spans both sites.
    pub is_protected: bool,
    /// Whether all members of that set are usable, too.
    pub is_redundant: bool,
}

/// When each volume was last seen protected, and redundant.
#[derive(Debug, Default)]
pub struct Outages(BTreeMap<VolumeId, (u64, u64)>);

impl Outages {
    /// Checks a volume while the failure lasts.
    ///
    /// # Errors
    /// The rule that the volume breaks.
    pub fn check(
        &mut self,
        now: u64,
        outage: &Outage,
        volume: VolumeId,
        state: &VolumeState,
    ) -> Result<(), String> {
        let (protected_at, redundant_at) = self.0.entry(volume).or_insert((now, now));
        if state.is_protected {
            *protected_at = now;
        }
        if state.is_redundant {
            *redundant_at = now;
        }
        let delay = if outage.is_hang { HANG_DELAY } else { 0 };
        let (unserved, exposed) = (now - state.served_at.max(outage.since), now - *redundant_at);
        if state.degrades && state.is_busy && outage.is_site_up && unserved > UNSERVED_MAX + delay {
            Err(format!("has answered nothing for {} s", unserved / SECOND))
        } else if outage.can_rebuild && exposed > EXPOSED_MAX {
            Err(format!("has lacked a replica for {} s", exposed / SECOND))
        } else if !state.degrades && state.served_at > *protected_at {
            Err("is served from one site against its policy".to_owned())
        } else {
            Ok(())
        }
    }
}

/// Checks the decision to evict a primary.
///
/// # Errors
/// When no node of its site answers.
pub fn check_eviction(view: &View<'_>, node: NodeId) -> Result<(), String> {
    let site = view.catalog.domain_of(node);
    match view
        .reports
        .keys()
        .any(|it| view.catalog.domain_of(*it) == site)
    {
        true => Ok(()),
        false => Err(format!(
            "{node} is evicted although its whole site is silent"
        )),
    }
}
