//! A CronJob's last schedule time. Without it, a CronJob that is resumed makes up for a run that the other cluster has made.

use crate::kinds::Kind;
use crate::object::Object;
use crate::selection::Selection;
use crate::store::{self, CONFLICTS_MAX};
use crate::workload;
use isthmus_resources::{Cluster, Error, times};
use jiff::Timestamp;

const LAST_RUN: &[&str] = &["status", "lastScheduleTime"];

/// Before a start without a last migration: nobody knows what the other cluster has run, so no missed run is made up for.
///
/// # Errors
/// If a CronJob can't be read or written.
pub async fn skip_missed_runs(cluster: &Cluster, selection: &Selection) -> Result<(), Error> {
    for job in store::list(cluster, &Kind::cron_job(), &selection.namespaces).await? {
        let is_ours = |it| workload::kept(&job, it).is_some();
        if selection.admits(&job) && !workload::runs(&job) && job.kind.switches.iter().any(is_ours)
        {
            advance(cluster, &job, times::now()).await?;
        }
    }
    Ok(())
}

pub(crate) fn last_run(object: &Object) -> Option<Timestamp> {
    (object.id() == "CronJob").then(|| object.text(LAST_RUN).parse().ok())?
}

/// Sets the time, unless the CronJob has a later one.
pub(crate) async fn advance(cluster: &Cluster, job: &Object, to: Timestamp) -> Result<(), Error> {
    let (mut newest, mut conflicts) = (Some(job.clone()), 0);
    while let Some(mut job) = newest.filter(|it| last_run(it) < Some(to)) {
        job.set(LAST_RUN, format!("{to:.0}"));
        match store::replace_status(cluster, &job).await {
            Err(error) if error.code() == Some(409) && conflicts < CONFLICTS_MAX => conflicts += 1,
            outcome => return outcome.map(drop),
        }
        newest = store::refresh(cluster, &job).await?;
    }
    Ok(())
}
