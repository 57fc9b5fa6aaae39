//! Which version each node's process runs, what the released one does otherwise between replicas, and the operator who finishes the upgrade.

use super::kvdb::Event as KvdbEvent;
use super::{Event, NAMES, Simulation};
use crate::group::Version;
use crate::scenario::{Micros, VersionsPlan, WITNESS};
use crate::schedule::{MICROSECOND, MILLISECOND, SECOND};
use bytes::Bytes;
use isthmus_catalog::{Catalog, Level};
use isthmus_control::{Detail, level};
use isthmus_engine::Settings;
use isthmus_host::Lane;
use isthmus_host::wire::without_lease;
use std::time::Duration;

/// How long it takes an operator to see that a node hears nothing, at most.
const NOTICED_WITHIN: u64 = 10 * SECOND;

impl Simulation {
    /// Says what a node's process runs that is about to start; `life` counts these.
    pub(super) fn choose_version(&mut self, index: usize, life: u64) -> Version {
        let world = &self.scenario.world;
        let lease_ms = u32::try_from(world.lease_ms).unwrap_or(u32::MAX);
        let newest = Version::Newest { lease_ms };
        let Some(plan) = world.versions else {
            return newest;
        };
        let drawn = plan.version(self.scenario.seed, index, life, lease_ms);
        let may_go_back = self.kvdb.catalog().level == Level::FIRST
            && !self.operator.heals
            && !self.kvdb.needs_newest(index);
        let version = match drawn {
            Version::Released if !may_go_back => newest,
            drawn => drawn,
        };
        self.kvdb.set_version(index, version);
        self.summary.gone_back += u64::from(version.is_released() && life > 1);
        self.note(NAMES[index], || format!("runs {version:?}"));
        version
    }

    /// The protocol's times, as the configuration of this node has them.
    pub(super) fn settings_of(&self, version: Version) -> Settings {
        let settings = self.scenario.world.settings();
        match version {
            Version::Released => settings,
            Version::Newest { lease_ms } => Settings {
                lease: Duration::from_millis(lease_ms.into()),
                ..settings
            },
        }
    }

    /// The lease in a node's configuration.
    pub(super) fn lease_of(&self, member: usize) -> Duration {
        match self.scenario.world.versions {
            None => self.scenario.world.settings().lease,
            Some(_) => self.settings_of(self.kvdb.version(member)).lease,
        }
    }

    /// A frame as it arrives: the released version sends no lease, and passes over one.
    pub(super) fn as_understood(&self, ends: [usize; 2], lane: Lane, frame: Bytes) -> Bytes {
        let is_mixed = matches!(
            self.scenario.world.versions,
            Some(VersionsPlan::Mixed { .. })
        );
        let is_released = |end: usize| self.kvdb.version(end).is_released();
        match is_mixed && lane == Lane::Write && ends.into_iter().any(is_released) {
            true => without_lease(&frame),
            false => frame,
        }
    }

    /// `domain-ctl upgrade finish`, at any node that knows it: asks all what they run, and has the level raised `late_us` later, by what it knows then.
    pub(super) fn finish_upgrade(&mut self, late_us: Micros) {
        let members = self.scenario.world.nodes();
        let first = self.random.below(members as u64) as usize;
        let mut asked = (0..members).map(|place| (first + place) % members);
        let Some(asked) = asked.find(|member| self.kvdb.can_finish_upgrade(*member)) else {
            return;
        };
        let catalog = std::sync::Arc::clone(self.kvdb.catalog());
        let reports = self.reports(&catalog, asked, Detail::Nodes);
        let versions = level::versions(&catalog, &reports);
        if let Err(refusal) = catalog.check_rise(Level::NEWEST, &versions) {
            self.note("operator", || format!("the upgrade goes on: {refusal}"));
            return;
        }
        let command = Box::new(level::rise(&catalog, &reports));
        let rise = KvdbEvent::Rise { asked, command };
        self.schedule
            .after(late_us * MICROSECOND, Event::Kvdb(rise));
    }

    pub(super) fn level_rises(&mut self, catalog: &Catalog) {
        self.summary.risen += 1;
        if let Err(what) = self.kvdb.rises(catalog) {
            self.fail("versions", what);
        }
    }

    /// A node's process is too old for the cluster: the operator sees that some time later.
    pub(super) fn too_old(&mut self, member: usize, life: u64) {
        self.note(NAMES[member], || "is too old for this cluster".into());
        let within = match self.operator.heals {
            true => SECOND,
            false => NOTICED_WITHIN,
        };
        let renewal = KvdbEvent::Renewal { member, life };
        self.schedule
            .after(self.random.below(within), Event::Kvdb(renewal));
    }

    /// The operator installs today's version on a node that is too old, unless it was restarted since.
    pub(super) fn renew(&mut self, member: usize, life: u64) {
        if !self.kvdb.is_in_life(member, life) {
            return;
        }
        if member == WITNESS {
            self.kill_witness(false, MILLISECOND);
        } else if self.nodes[member].host.is_some() {
            self.stop(member, false);
            let delay = self.random.below(SECOND);
            self.schedule.after(delay, Event::Start(member));
        }
    }
}
