//! An action's status, written by compare-and-set: an operator that has lost its turn records nothing.

use super::course;
use crate::events::{self, Severity};
use crate::site::namespace_of;
use crate::workers::subject;
use isthmus_resources::action::{ActionStage, ActionState};
use isthmus_resources::cluster::{edit_status, word};
use isthmus_resources::{Action, Cluster, Error};
use kube::ResourceExt;

/// One turn at an action.
#[derive(Debug)]
pub struct Record {
    /// The cluster that holds the action.
    pub cluster: Cluster,
    /// The action when the turn began.
    pub action: Action,
}

impl Record {
    /// Changes the status if the turn is not over, and returns the result; none if it is over.
    pub async fn update(&self, change: impl Fn(&mut Action)) -> Result<Option<Action>, Error> {
        let turn = |action: &Action| {
            (
                action.uid(),
                action.status.stage,
                course::progress(action).without_source,
            )
        };
        let api = self.cluster.within::<Action>(&namespace_of(&self.action));
        let mut is_ours = false;
        let newest = edit_status(&api, &self.action.name_any(), |action| {
            is_ours = turn(action) == turn(&self.action);
            if is_ours {
                change(action);
            }
        })
        .await?;
        if is_ours && newest.status.stage != self.action.status.stage {
            self.announce(&newest).await;
        }
        Ok(is_ours.then_some(newest))
    }

    /// The same for a change that must be on record before the stage goes on.
    pub async fn commit(&self, change: impl Fn(&mut Action)) -> Result<(), Error> {
        let updated = self.update(change).await?;
        updated
            .map(drop)
            .ok_or_else(|| Error::Refused("the action has continued without this stage".to_owned()))
    }

    /// Says what the stage waits for. While a failure is undone, that failure stays in front.
    pub async fn say(&self, what: &str) -> Result<(), Error> {
        let reason = match course::progress(&self.action).failure.as_str() {
            "" => what.to_owned(),
            failure => format!("{failure}; undoing it: {what}"),
        };
        self.commit(|action| action.status.reason.clone_from(&reason))
            .await
    }

    async fn announce(&self, action: &Action) {
        let status = &action.status;
        let shown = action.shown_stage();
        let text = match status.reason.as_str() {
            "" => shown.to_owned(),
            reason => format!("{shown}: {reason}"),
        };
        if status.stage == ActionStage::Final || !status.reason.is_empty() {
            let is_well = status.status == ActionState::Successful && status.reason.is_empty();
            events::record(
                &self.cluster,
                action,
                Severity::unless(is_well),
                &word(status.status),
                &text,
            )
            .await;
        } else {
            tracing::info!(subject = subject(action), stage = text);
        }
    }
}
