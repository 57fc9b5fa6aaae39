//! `--wait` for a backup or a restore.

use crate::commands::applications::changes;
use crate::commands::applications::place::refused;
use crate::failure::Failure;
use crate::output;
use isthmus_api::text::visible;
use isthmus_resources::Cluster;
use isthmus_resources::backup::Outcome;
use isthmus_resources::cluster::word;
use isthmus_resources::kind::Kind;
use isthmus_resources::migration::MigrationStage;
use kube::ResourceExt;
use std::time::Duration;

/// How far a backup or a restore is.
pub struct Progress<'a> {
    pub stage: MigrationStage,
    pub status: Outcome,
    pub reason: &'a str,
    /// It is a standby that is not activated, and so never final.
    pub is_passive: bool,
}

/// Shows each change until the end. Fails unless that is a full success.
pub async fn follow<K: Kind>(
    cluster: &Cluster,
    object: &K,
    timeout: Duration,
    progress: fn(&K) -> Progress<'_>,
) -> Result<(), Failure> {
    let line = |stage: &str, status: &str, reason: &str| {
        format!("{stage}\t\t{status:<20}{}\n", visible(reason))
    };
    output::tell(&line("STAGE", "STATUS", ""));
    let mut told = line("", "", "");
    let is_over = |seen: &K| {
        let Progress {
            stage,
            status,
            reason,
            is_passive,
        } = progress(seen);
        let now = line(&word(stage), &word(status), reason);
        if now != told {
            output::tell(&now);
            told = now;
        }
        stage == MigrationStage::Final
            || (is_passive && matches!(status, Outcome::Enabled | Outcome::EnabledWithErrors))
    };
    let last = changes::wait(cluster, object, timeout, is_over).await?;
    let Progress { status, reason, .. } = progress(&last);
    let verdict = match status {
        Outcome::Successful => "completed successfully",
        Outcome::Enabled => "has the newest backup, and follows later ones",
        Outcome::EnabledWithErrors => "has errors, and keeps trying",
        Outcome::PartialSuccess => "completed only in part",
        _ => "failed",
    };
    output::print(&last, |it| {
        format!("{} {} {verdict}\n", K::kind(&()), it.name_any())
    })?;
    match status {
        Outcome::Successful | Outcome::Enabled => Ok(()),
        _ => Err(refused(visible(reason))),
    }
}

/// Reports a new object, without waiting.
pub fn created<K: Kind>(object: &K, verb: &str) -> Result<(), Failure> {
    output::print(object, |it| {
        format!("{} {} {verb} successfully\n", K::kind(&()), it.name_any())
    })
}
