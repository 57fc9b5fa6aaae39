//! `SchedulePolicy`: how often a schedule runs, and how many runs it remembers.

mod pace;

pub use pace::{Pace, Rhythm};

use crate::kind::kind;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The policy of a schedule that names none.
pub const DEFAULT_FOR_MIGRATIONS: &str = "default-migration-policy";

kind! {
    /// When schedules run, for use in any namespace.
    SchedulePolicy {
        /// Any of the four may be set together.
        policy: Policy,
    }
    plural: "schedulepolicies", scope: Cluster, short: [],
    columns: [
        ("Interval-Minutes", "integer", ".policy.interval.intervalMinutes"),
    ]
}

kind! {
    /// When schedules in this namespace run. It hides a SchedulePolicy of the same name.
    NamespacedSchedulePolicy {
        /// Any of the four may be set together.
        policy: Policy,
    }
    plural: "namespacedschedulepolicies", scope: Namespaced, short: [],
    columns: [
        ("Interval-Minutes", "integer", ".policy.interval.intervalMinutes"),
    ]
}

/// A policy as its author wrote it. [`Policy::paces`] validates it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Policy {
    /// Every so many minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval: Option<Interval>,
    /// Once a day.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub daily: Option<Daily>,
    /// Once a week.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weekly: Option<Weekly>,
    /// Once a month.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub monthly: Option<Monthly>,
}

/// Every so many minutes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Interval {
    /// At least 1.
    pub interval_minutes: i64,
    /// Finished runs to keep; 0 means 10.
    pub retain: i64,
    /// Accepted and ignored.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, String>,
}

/// Once a day.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Daily {
    /// Such as 10:14PM, in the operator's time zone.
    pub time: String,
    /// Finished runs to keep; 0 means 30.
    pub retain: i64,
    /// Accepted and ignored.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, String>,
    /// Accepted and ignored.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub force_full_snapshot_day: String,
}

/// Once a week.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Weekly {
    /// Such as Sunday or Sun.
    pub day: String,
    /// Such as 10:14PM, in the operator's time zone.
    pub time: String,
    /// Finished runs to keep; 0 means 7.
    pub retain: i64,
    /// Accepted and ignored.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, String>,
}

/// Once a month.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Monthly {
    /// 1 to 31. A shorter month uses its last day.
    pub date: i64,
    /// Such as 10:14PM, in the operator's time zone.
    pub time: String,
    /// Finished runs to keep; 0 means 12.
    pub retain: i64,
    /// Accepted and ignored.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, String>,
}

impl Policy {
    /// Each part that is set.
    ///
    /// # Errors
    /// What is wrong with the first invalid part.
    pub fn paces(&self) -> Result<Vec<Pace>, String> {
        let parts = [
            self.interval.as_ref().map(Interval::pace),
            self.daily.as_ref().map(Daily::pace),
            self.weekly.as_ref().map(Weekly::pace),
            self.monthly.as_ref().map(Monthly::pace),
        ];
        parts.into_iter().flatten().collect()
    }
}

impl Interval {
    /// The validated form.
    ///
    /// # Errors
    /// What is wrong, in stork's words.
    pub fn pace(&self) -> Result<Pace, String> {
        let minutes = self.interval_minutes;
        if minutes < 1 {
            return Err(format!(
                "Invalid intervalMinutes ({minutes}) in Interval policy"
            ));
        }
        Ok(Pace::new(Rhythm::Interval { minutes }, self.retain))
    }
}

impl Daily {
    /// The validated form.
    ///
    /// # Errors
    /// What is wrong, in stork's words.
    pub fn pace(&self) -> Result<Pace, String> {
        let time = pace::time(&self.time, "Daily")?;
        Ok(Pace::new(Rhythm::Daily { time }, self.retain))
    }
}

impl Weekly {
    /// The validated form.
    ///
    /// # Errors
    /// What is wrong, in stork's words.
    pub fn pace(&self) -> Result<Pace, String> {
        let time = pace::time(&self.time, "Weekly")?;
        let day = pace::weekday(&self.day)
            .ok_or_else(|| format!("Invalid day of the week ({}) in Weekly policy", self.day))?;
        Ok(Pace::new(Rhythm::Weekly { day, time }, self.retain))
    }
}

impl Monthly {
    /// The validated form.
    ///
    /// # Errors
    /// What is wrong, in stork's words.
    pub fn pace(&self) -> Result<Pace, String> {
        let time = pace::time(&self.time, "Monthly")?;
        let date = (i8::try_from(self.date).ok())
            .filter(|date| (1..=31).contains(date))
            .ok_or_else(|| {
                format!(
                    "Invalid date of the month ({}) in Monthly policy",
                    self.date
                )
            })?;
        Ok(Pace::new(Rhythm::Monthly { date, time }, self.retain))
    }
}
