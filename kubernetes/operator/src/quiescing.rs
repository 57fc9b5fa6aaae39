//! Pairs each `preExecRule` of a migration or a backup with its `postExecRule`.

use crate::events::{self, Severity};
use crate::site::Site;
use isthmus_applications::rules::Rules;
use isthmus_resources::Error;
use isthmus_resources::kind::Kind;
use std::sync::Arc;
use tokio::sync::oneshot;

/// An application whose `preExecRule` has run. Dropping it, as a deleted migration does, still runs the `postExecRule`.
pub struct Quiesced {
    resume: oneshot::Sender<()>,
    resumed: tokio::task::JoinHandle<Result<(), Error>>,
}

impl Quiesced {
    /// Runs the `preExecRule`. If that fails, the `postExecRule` has run when this returns. The object gets the events.
    pub async fn begin(
        site: &Arc<Site>,
        object: &impl Kind,
        mut rules: Rules,
    ) -> Result<Quiesced, Error> {
        let (site, object) = (Arc::clone(site), object.clone());
        let (report, reported) = oneshot::channel();
        let (resume, may_resume) = oneshot::channel();
        let resumed = tokio::spawn(async move {
            drop(report.send(rules.quiesce().await));
            drop(may_resume.await);
            let resumed = rules.resume().await;
            let failure = resumed.as_ref().err().map(ToString::to_string);
            for line in rules.warnings.iter().chain(&failure) {
                events::record(&site.cluster, &object, Severity::Warning, "Rule", line).await;
            }
            resumed
        });
        let quiesced = Quiesced { resume, resumed };
        match reported.await.expect("the task reports") {
            Ok(()) => Ok(quiesced),
            Err(error) => {
                // An event has its failure.
                drop(quiesced.resume().await);
                Err(error)
            }
        }
    }

    /// Runs the `postExecRule`.
    pub async fn resume(self) -> Result<(), Error> {
        drop(self.resume);
        self.resumed.await.expect("the task does not panic")
    }
}

/// Runs the `postExecRule` for an earlier operator that stopped between the rules.
pub async fn resume_after_restart(site: &Site, object: &impl Kind, mut rules: Rules) {
    // It may have run already, and then an unlock can fail.
    if let Err(error) = rules.resume().await {
        let line = format!("after a restart of the operator: {error}");
        events::record(&site.cluster, object, Severity::Warning, "Rule", &line).await;
    }
}
