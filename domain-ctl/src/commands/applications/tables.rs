//! storkctl's columns for each kind.

use isthmus_resources::action::{ActionState, ActionStatus};
use isthmus_resources::cluster::word;
use isthmus_resources::kind::Kind;
use isthmus_resources::migration::{MigrationStage, MigrationState};
use isthmus_resources::schedule::Run;
use isthmus_resources::{
    Action, ClusterDomainUpdate, ClusterDomainsStatus, ClusterPair, Migration, MigrationSchedule,
    SchedulePolicy, times,
};
use jiff::Timestamp;
use jiff::tz::TimeZone;

/// A kind that has a table.
pub trait Shown: Kind {
    /// The headers after NAME.
    const HEADERS: &'static [&'static str];

    /// A cell for each of them.
    fn cells(&self) -> Vec<String>;

    /// Prepares an object of this kind for `-o json` and `-o yaml`.
    fn hide_secrets(_: &mut kube::api::DynamicObject) {}
}

impl Shown for ClusterPair {
    const HEADERS: &'static [&'static str] = &["STORAGE-STATUS", "SCHEDULER-STATUS", "CREATED"];

    fn cells(&self) -> Vec<String> {
        vec![
            word(self.status.storage_status),
            word(self.status.scheduler_status),
            time(created(self)),
        ]
    }
}

impl Shown for SchedulePolicy {
    const HEADERS: &'static [&'static str] = &["INTERVAL-MINUTES", "DAILY", "WEEKLY", "MONTHLY"];

    fn cells(&self) -> Vec<String> {
        let policy = &self.policy;
        let parts = [
            (policy.interval.as_ref()).map(|it| (it.pace(), it.interval_minutes.to_string())),
            (policy.daily.as_ref()).map(|it| (it.pace(), it.time.clone())),
            (policy.weekly.as_ref()).map(|it| (it.pace(), format!("{}@{}", it.day, it.time))),
            (policy.monthly.as_ref()).map(|it| (it.pace(), format!("{}@{}", it.date, it.time))),
        ];
        Vec::from(parts.map(|part| match part {
            None => "N/A".to_owned(),
            Some((Err(_), _)) => "Invalid".to_owned(),
            Some((Ok(_), text)) => text,
        }))
    }
}

impl Shown for MigrationSchedule {
    const HEADERS: &'static [&'static str] = &[
        "POLICYNAME",
        "CLUSTERPAIR",
        "SUSPEND",
        "LAST-SUCCESS-TIME",
        "LAST-SUCCESS-DURATION",
    ];

    fn cells(&self) -> Vec<String> {
        let last = last_success(self);
        vec![
            self.spec.schedule_policy_name.clone(),
            self.spec.template.spec.cluster_pair.clone(),
            self.spec.suspend.to_string(),
            time(last.and_then(|run| run.finish_timestamp)),
            last.map(|run| between(run.creation_timestamp, run.finish_timestamp))
                .unwrap_or_default(),
        ]
    }
}

/// The successful run that ended last.
pub fn last_success(schedule: &MigrationSchedule) -> Option<&Run> {
    let runs = schedule.status.items.values().flatten();
    runs.filter(|run| run.status == MigrationState::Successful)
        .max_by_key(|run| run.finish_timestamp)
}

impl Shown for Migration {
    const HEADERS: &'static [&'static str] = &[
        "CLUSTERPAIR",
        "STAGE",
        "STATUS",
        "VOLUMES",
        "RESOURCES",
        "CREATED",
        "ELAPSED",
        "TOTAL BYTES TRANSFERRED",
    ];

    fn cells(&self) -> Vec<String> {
        let (spec, status) = (&self.spec, &self.status);
        let [volumes, resources, elapsed, bytes] = match &status.summary {
            Some(all) => [
                format!(
                    "{}/{}",
                    all.num_of_migrated_volumes, all.total_number_of_volumes
                ),
                format!(
                    "{}/{}",
                    all.num_of_migrated_resources, all.total_number_of_resources
                ),
                format!(
                    "Volumes ({}) Resources ({})",
                    all.elapsed_time_for_volume_migration, all.elapsed_time_for_resource_migration
                ),
                all.total_bytes_migrated.to_string(),
            ],
            None => [
                share(
                    spec.include_volumes,
                    status.volumes.iter().map(|it| it.status),
                ),
                share(
                    spec.include_resources,
                    status.resources.iter().map(|it| it.status),
                ),
                match status.stage {
                    MigrationStage::Final => between(created(self), status.finish_timestamp),
                    _ => between(created(self), Some(times::now())),
                },
                "Available with stork v2.9.0+".to_owned(),
            ],
        };
        vec![
            spec.cluster_pair.clone(),
            word(status.stage),
            word(status.status),
            volumes,
            resources,
            time(created(self)),
            elapsed,
            bytes,
        ]
    }
}

fn share(is_included: bool, states: impl ExactSizeIterator<Item = MigrationState>) -> String {
    let all = states.len();
    let done = states.filter(|it| *it == MigrationState::Successful);
    match is_included {
        true => format!("{}/{all}", done.count()),
        false => "N/A".to_owned(),
    }
}

impl Shown for Action {
    const HEADERS: &'static [&'static str] = &["CREATED", "STAGE", "STATUS", "MORE INFO"];

    fn cells(&self) -> Vec<String> {
        vec![
            time(created(self)),
            self.shown_stage().to_owned(),
            word(self.status.status),
            more_info(&self.status),
        ]
    }
}

/// How many namespaces moved, and the reason. Unlike storkctl, it keeps the reason of an action that was not undone.
pub fn more_info(status: &ActionStatus) -> String {
    let Some(summary) = &status.summary else {
        return status.reason.clone();
    };
    let all = summary
        .failover_summary
        .iter()
        .chain(&summary.failback_summary);
    let count = |state| all.clone().filter(|it| it.status == state).count();
    let undone = count(ActionState::RollbackSuccessful);
    let (what, done) = match undone + count(ActionState::RollbackFailed) {
        0 => ("Scaled up", count(ActionState::Successful)),
        _ => ("Rolled back", undone),
    };
    let text = format!("{what} Apps in : {done}/{} namespaces", all.count());
    match status.reason.as_str() {
        "" => text,
        reason => format!("{text} ; {reason}"),
    }
}

impl Shown for ClusterDomainsStatus {
    const HEADERS: &'static [&'static str] = &["LOCAL-DOMAIN", "ACTIVE", "INACTIVE", "CREATED"];

    fn cells(&self) -> Vec<String> {
        let those = |active: bool| {
            let all = self.status.cluster_domain_infos.iter();
            let those = all.filter(|it| (it.state == "Active") == active);
            let words = those.map(|it| format!("{} ({})", it.name, it.sync_status));
            words.collect::<Vec<_>>().join(", ")
        };
        vec![
            self.status.local_domain.clone(),
            those(true),
            those(false),
            time(created(self)),
        ]
    }
}

impl Shown for ClusterDomainUpdate {
    const HEADERS: &'static [&'static str] = &["CLUSTER-DOMAIN", "ACTION", "STATUS", "CREATED"];

    fn cells(&self) -> Vec<String> {
        let action = if self.spec.active {
            "Activate"
        } else {
            "Deactivate"
        };
        vec![
            self.spec.clusterdomain.clone(),
            action.to_owned(),
            word(self.status.status),
            time(created(self)),
        ]
    }
}

/// When it was created.
pub fn created(object: &impl Kind) -> Option<Timestamp> {
    object.meta().creation_timestamp.as_ref().map(|time| time.0)
}

/// RFC 822, in the local time zone.
pub fn time(time: Option<Timestamp>) -> String {
    let local = time.map(|time| time.to_zoned(TimeZone::system()));
    local
        .map(|it| it.strftime("%d %b %y %H:%M %Z").to_string())
        .unwrap_or_default()
}

/// The duration, if both times are known.
pub fn between(begin: Option<Timestamp>, end: Option<Timestamp>) -> String {
    let both = begin.zip(end);
    both.map(|(begin, end)| times::duration(end.duration_since(begin)))
        .unwrap_or_default()
}
