//! `GET /metrics`: the state of backup locations, backup schedules and standbys, in Prometheus' text format.

use crate::site::namespace_of;
use axum::Router;
use axum::routing::get;
use http::StatusCode;
use isthmus_resources::backup::Outcome;
use isthmus_resources::cluster::{list, word};
use isthmus_resources::location::LocationPhase;
use isthmus_resources::migration::MigrationStage;
use isthmus_resources::{
    ApplicationBackupSchedule, ApplicationRestore, BackupLocation, Cluster, Error, times,
};
use jiff::Timestamp;
use kube::ResourceExt;
use std::sync::Arc;
use tokio::sync::Mutex;

/// Each scrape lists the objects, so scrapes take turns.
pub fn routes(cluster: Cluster) -> Router {
    let cluster = Arc::new(Mutex::new(cluster));
    let scrape = move || async move {
        let text = render(&*cluster.lock().await).await;
        text.map_err(|it| (StatusCode::SERVICE_UNAVAILABLE, format!("{it}\n")))
    };
    Router::new().route("/metrics", get(scrape))
}

async fn render(cluster: &Cluster) -> Result<String, Error> {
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
