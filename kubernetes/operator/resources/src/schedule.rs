//! `MigrationSchedule`: migrations on a policy, and the destination's static copy that a failover starts from.

use crate::kind::kind;
use crate::migration::{MigrationSpec, MigrationState};
use crate::policy::DEFAULT_FOR_MIGRATIONS;
use crate::{Error, marks, times};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

kind! {
    /// Keeps the paired cluster's copy of an application up to date.
    MigrationSchedule {
        /// What to copy, and when.
        spec: ScheduleSpec,
        /// The runs that are kept.
        status: ScheduleStatus,
    }
    plural: "migrationschedules", scope: Namespaced, short: [],
    columns: [
        ("PolicyName", "string", ".spec.schedulePolicyName"),
        ("ClusterPair", "string", ".spec.template.spec.clusterPair"),
        ("Suspend", "boolean", ".spec.suspend"),
        ("Reason", "string", ".status.reason"),
    ]
}

impl MigrationSchedule {
    /// Whether this is the destination's copy, which never runs.
    #[must_use]
    pub fn is_static_copy(&self) -> bool {
        marks::is_set(self, marks::STATIC_COPY)
    }

    /// The name of its policy.
    #[must_use]
    pub fn policy_name(&self) -> &str {
        match self.spec.schedule_policy_name.as_str() {
            "" => DEFAULT_FOR_MIGRATIONS,
            name => name,
        }
    }

    /// The namespaces that it lists and, for a static copy, those that the original selected by label. Sorted.
    #[must_use]
    pub fn namespaces(&self) -> Vec<String> {
        let selected = marks::get(self, marks::NAMESPACES).unwrap_or_default();
        let mut names = self.spec.template.spec.namespaces.clone();
        names.extend(selected.split_terminator(',').map(str::to_owned));
        names.sort();
        names.dedup();
        names
    }
}

/// What to copy, and when.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct ScheduleSpec {
    /// What each migration looks like.
    pub template: Template,
    /// A NamespacedSchedulePolicy or a SchedulePolicy. If empty, default-migration-policy.
    pub schedule_policy_name: String,
    /// Starts no more migrations.
    pub suspend: bool,
    /// Suspends the schedule once the applications run at the destination.
    pub auto_suspend: bool,
    /// Isthmus only: what to call after a failover or failback, to move users' traffic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub post_failover: Option<Hook>,
}

/// What each migration looks like.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Template {
    /// What to copy.
    pub spec: MigrationSpec,
}

/// What to call once the applications have started at a site. If both are set, the command runs first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Hook {
    /// A program and its arguments, in which {site} becomes the site's name. The operator needs --allow-hook PROGRAM.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// Gets a POST with the site's name in a JSON body. {site} in the URL becomes that name, too.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub url: String,
}

/// A schedule's runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct ScheduleStatus {
    /// Oldest first, under Interval, Daily, Weekly and Monthly.
    pub items: BTreeMap<String, Vec<Run>>,
    /// On the static copy: the applications run at the destination.
    pub application_activated: bool,
    /// Isthmus only: the namespaces that have failed over, and not yet back.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed_over: Vec<String>,
    /// Isthmus only, on the static copy: the uid of the newest Action. Older ones may change nothing more.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub action: String,
    /// Isthmus only: what is wrong, and what to do.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Isthmus only, on the static copy of an asynchronous pair.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub far: Option<FarStatus>,
}

/// The protection and points with which an asynchronous pair's destination fails over without the source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct FarStatus {
    /// The protection of the volumes; empty if the application has none.
    pub protection: String,
    /// The time between two migrations.
    pub interval_seconds: i64,
    /// The points whose objects are kept here, oldest first. The newest ones may not have arrived yet.
    pub points: Vec<Point>,
    /// The point that a failover without the source goes back to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub usable: Option<Point>,
    /// Whether this cluster's storage can't reach the source's.
    pub source_is_unreachable: bool,
    /// While the applications run here: the volumes that the protection has been told of.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub covered: Vec<String>,
    /// While the applications run here: the uid of the last action for which a point was cut.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub cut_for: String,
    /// The numbers of the points that this cluster's storage has.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub arrived: Vec<i64>,
    /// Whether this cluster's storage serves the volumes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub serves: bool,
    /// Whether it has every write without serving them, as after a failback that the source did not finish.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_all_writes: bool,
    /// If the application has lost its last volume: the points from before.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earlier: Option<Earlier>,
}

/// The points of an application that has no volume any more.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Earlier {
    /// The protection that has them.
    pub protection: String,
    /// Oldest first.
    pub points: Vec<Point>,
}

impl FarStatus {
    /// Goes on with this protection; with none, if the name is empty.
    pub fn switch_to(&mut self, protection: &str) {
        if self.protection == protection {
            return;
        }
        let old = Earlier {
            protection: std::mem::replace(&mut self.protection, protection.to_owned()),
            points: std::mem::take(&mut self.points),
        };
        let earlier = self.earlier.take().filter(|it| it.protection == protection);
        self.points = earlier.map(|it| it.points).unwrap_or_default();
        self.arrived = self.points.iter().map(|it| it.number).collect();
        self.earlier = protection.is_empty().then_some(old);
    }

    /// The status that a failover to this point works with.
    #[must_use]
    pub fn for_point(&self, point: Option<i64>) -> FarStatus {
        let mut status = self.clone();
        if let Some(earlier) = self.earlier.as_ref().filter(|_| point.is_some()) {
            status.switch_to(&earlier.protection);
        }
        status
    }

    /// Checks that this point, or else any, has arrived.
    ///
    /// # Errors
    /// The refusal.
    pub fn check(&self, point: Option<i64>) -> Result<(), Error> {
        // An operator of 0.3 does not list them.
        let is_unknown = self.arrived.is_empty() && !self.protection.is_empty();
        match point {
            Some(number) if self.arrived.contains(&number) => Ok(()),
            _ if self.usable.is_some() && (point.is_none() || is_unknown) => Ok(()),
            _ => Err(self.lacks(point)),
        }
    }

    /// The refusal for a point that has not arrived.
    #[must_use]
    pub fn lacks(&self, point: Option<i64>) -> Error {
        Error::Refused(match point {
            Some(number) if self.protection.is_empty() => format!("this cluster does not have point {number}: the application has no volumes, and so no points"),
            Some(number) => format!("this cluster does not have point {number}; see `domain-ctl describe protection {}`", self.protection),
            None => "no complete point has arrived, so there is nothing to start; see `domain-ctl get migrations` at the source".to_owned(),
        })
    }
}

/// The volumes and objects of an application at one time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Point {
    /// Its number in the protection; 0 if the application has no volumes.
    pub number: i64,
    /// When it was cut.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub timestamp: Timestamp,
    /// The hash of its objects, which Secrets hold. Empty if none were kept: then the objects in this cluster count.
    pub objects: String,
    /// The number of those Secrets.
    pub parts: i64,
}

impl fmt::Display for Point {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let age = times::duration(times::now().duration_since(self.timestamp));
        write!(
            out,
            "point {}, which is {age} old ({:.0})",
            self.number, self.timestamp
        )
    }
}

/// One migration or backup of a schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Run {
    /// The name of its object.
    pub name: String,
    /// When it started.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub creation_timestamp: Option<Timestamp>,
    /// When it ended.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub finish_timestamp: Option<Timestamp>,
    /// The outcome so far.
    pub status: MigrationState,
}
