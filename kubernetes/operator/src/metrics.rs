//! `GET /metrics`: the state of backup locations, schedules and standbys, in Prometheus' text format.

use crate::far::standby;
use crate::schedules::{self, runs};
use crate::site::{Site, namespace_of};
use axum::Router;
use axum::routing::get;
use http::StatusCode;
use isthmus_resources::backup::Outcome;
use isthmus_resources::cluster::{list, word};
use isthmus_resources::location::LocationPhase;
use isthmus_resources::migration::{MigrationStage, MigrationState};
use isthmus_resources::{
    ApplicationBackupSchedule, ApplicationRestore, BackupLocation, Error, MigrationSchedule, times,
};
use jiff::Timestamp;
use kube::ResourceExt;
use std::sync::Arc;
use tokio::sync::Mutex;

/// Each scrape lists the objects, so scrapes take turns.
pub fn routes(site: Arc<Site>) -> Router {
    let site = Arc::new(Mutex::new(site));
    let scrape = move || async move {
        let text = render(&**site.lock().await).await;
        text.map_err(|it| (StatusCode::SERVICE_UNAVAILABLE, format!("{it}\n")))
    };
    Router::new().route("/metrics", get(scrape))
}

/// The schedules whose applications run here, and the uids of those that have not succeeded in time.
async fn migrations(site: &Site) -> Result<(Vec<MigrationSchedule>, Vec<Option<String>>), Error> {
    let mut all = list(&site.cluster.all::<MigrationSchedule>()).await?;
    all.retain(|it| !it.is_static_copy() && !standby::is_passive(it));
    let mut late = Vec::new();
    for schedule in &all {
        let runs = schedule.status.items.values().flatten();
        let good = runs.filter(|it| it.status == MigrationState::Successful);
        let last = good.filter_map(|it| it.finish_timestamp).max();
        let since = last.or(schedule.creation_timestamp().map(|it| it.0));
        // Without a valid policy, none is on time.
        let paces = schedules::policy(site, schedule)
            .await
            .map(|it| it.1)
            .unwrap_or_default();
        late.extend(runs::is_late(since.unwrap_or_default(), &paces).then(|| schedule.uid()));
    }
    Ok((all, late))
}

async fn render(site: &Site) -> Result<String, Error> {
    let (cluster, (migrations, late)) = (&site.cluster, migrations(site).await?);
    let locations = list(&cluster.all::<BackupLocation>()).await?;
    let schedules = list(&cluster.all::<ApplicationBackupSchedule>()).await?;
    let mut standbys = list(&cluster.all::<ApplicationRestore>()).await?;
    standbys.retain(|it| {
        it.spec.sync_restore_with_new_backups && it.status.stage != MigrationStage::Final
    });
    let age = |time: Timestamp| (String::new(), times::now().duration_since(time).as_secs());
    let flag = |is_set: bool| Some((String::new(), i64::from(is_set)));
    let gauges = [
        gauge(
            "backup_location_available",
            "Whether the location's backups can be listed.",
            &locations,
            |it| flag(it.status.phase == LocationPhase::Available),
        ),
        gauge(
            "backup_schedule_phase",
            "1 for the schedule's phase.",
            &schedules,
            |it| Some((format!(",phase=\"{}\"", word(it.status.phase)), 1)),
        ),
        gauge(
            "backup_schedule_age_seconds",
            "The age of the schedule's newest complete backup.",
            &schedules,
            |it| it.status.last_success()?.creation_timestamp.map(age),
        ),
        gauge(
            "backup_schedule_suspended",
            "Whether somebody has suspended the schedule.",
            &schedules,
            |it| flag(it.spec.suspend),
        ),
        gauge(
            "migration_schedule_late",
            "Whether a complete migration is overdue, while the application runs in this cluster.",
            &migrations,
            |it| flag(late.contains(&it.uid())),
        ),
        gauge(
            "standby_errors",
            "Whether the standby is EnabledWithErrors.",
            &standbys,
            |it| flag(it.status.status == Outcome::EnabledWithErrors),
        ),
        gauge(
            "standby_backup_age_seconds",
            "The age of the standby's backup, or its own age while it has none.",
            &standbys,
            |it| {
                it.status
                    .backup_timestamp
                    .or(it.creation_timestamp().map(|it| it.0))
                    .map(age)
            },
        ),
    ];
    Ok(gauges.concat())
}

/// `sample` gives further labels and the value. The names of objects need no escapes.
fn gauge<K: ResourceExt>(
    name: &str,
    help: &str,
    objects: &[K],
    sample: impl Fn(&K) -> Option<(String, i64)>,
) -> String {
    let name = format!("isthmus_operator_{name}");
    let mut text = format!("# HELP {name} {help}\n# TYPE {name} gauge\n");
    for object in objects {
        if let Some((labels, value)) = sample(object) {
            let object = format!("{}/{}", namespace_of(object), object.name_any());
            text += &format!("{name}{{object=\"{object}\"{labels}}} {value}\n");
        }
    }
    text
}
