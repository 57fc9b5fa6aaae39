//! stork's Rules: commands that quiesce an application before work on its volumes, and resume it afterwards.
//!
//! [`Rules::quiesce`] runs the `preExecRule`. Whatever its outcome, the caller then calls [`Rules::resume`], which
//! releases the background commands and runs the `postExecRule`. `exec` runs one command in one pod.

mod exec;

use exec::{Held, Target, WAIT_PLACEHOLDER};
use futures_util::{StreamExt, stream};
use isthmus_resources::cluster::list;
use isthmus_resources::rule::{RuleAction, RuleItem};
use isthmus_resources::{Cluster, Error, Rule};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use std::collections::BTreeSet;
use std::time::Duration;

/// Pods in which one command starts at the same time.
const PODS_AT_ONCE: usize = 16;
/// How long a `preExecRule` waits for the API server. A `postExecRule` waits longer, since the application may be locked.
const PRE_PATIENCE: Duration = Duration::from_secs(10);
/// The annotation by which a pod chooses the container for `kubectl exec`.
const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";

/// The two rules of one operation, checked and ready to run.
#[derive(Debug)]
pub struct Rules {
    cluster: Cluster,
    namespaces: Vec<String>,
    pre: Option<Rule>,
    post: Option<Rule>,
    command_timeout: Duration,
    /// The background commands that wait for their release, each with its description.
    held: Vec<(String, Held)>,
    /// The pods that ran when the `preExecRule` began.
    quiesced: Vec<Pod>,
    /// A line for each selector that matched no running pod.
    pub warnings: Vec<String>,
}

/// The names of an operation's rules. An empty name stands for no rule.
#[derive(Clone, Copy, Debug)]
pub struct Names<'a> {
    /// The namespace of both rules.
    pub namespace: &'a str,
    /// The `preExecRule`.
    pub pre: &'a str,
    /// The `postExecRule`.
    pub post: &'a str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Pre,
    Post,
}

impl Rules {
    /// Reads and checks both rules, which will run in the pods of `namespaces`. No command runs yet.
    ///
    /// # Errors
    /// If a rule is missing or invalid.
    pub async fn read(
        cluster: &Cluster,
        names: Names<'_>,
        namespaces: &[String],
        command_timeout: Duration,
    ) -> Result<Rules, Error> {
        Ok(Rules {
            pre: read(cluster, names.namespace, names.pre, Phase::Pre).await?,
            post: read(cluster, names.namespace, names.post, Phase::Post).await?,
            cluster: cluster.without_read_timeout()?,
            namespaces: namespaces.to_vec(),
            command_timeout,
            held: Vec::new(),
            quiesced: Vec::new(),
            warnings: Vec::new(),
        })
    }

    /// Runs the `preExecRule` up to its first failure. Its background commands keep running.
    ///
    /// # Errors
    /// The first command that failed.
    pub async fn quiesce(&mut self) -> Result<(), Error> {
        self.run(self.pre.clone(), Phase::Pre).await
    }

    /// Releases the background commands, and runs all of the `postExecRule`. One failure does not leave other pods locked.
    ///
    /// # Errors
    /// The first command that failed, or a background command that ended before its release.
    pub async fn resume(&mut self) -> Result<(), Error> {
        let timeout = self.command_timeout;
        let releases = self.held.drain(..).map(|(subject, held)| async move {
            let released = within(timeout, held.release()).await;
            released.map_err(|why| failed(&subject, &why))
        });
        let released = futures_util::future::join_all(releases).await;
        let posted = self.run(self.post.clone(), Phase::Post).await;
        released.into_iter().chain([posted]).collect()
    }

    async fn run(&mut self, rule: Option<Rule>, phase: Phase) -> Result<(), Error> {
        let Some(rule) = rule else {
            return Ok(());
        };
        let patience = match phase {
            Phase::Pre => PRE_PATIENCE,
            Phase::Post => self.command_timeout,
        };
        let (pods, mut outcome) = self.running_pods(phase, patience).await;
        if phase == Phase::Pre {
            std::mem::replace(&mut outcome, Ok(()))?;
            self.quiesced.clone_from(&pods);
        }
        for (index, item) in rule.rules.iter().enumerate() {
            let place = format!("{} {}, rules[{index}]", phase.field(), rule.name_any());
            let targets = Vec::from_iter(pods.iter().filter_map(|pod| target(item, pod, patience)));
            if targets.is_empty() {
                let warning = format!("{place}: no running pod matches its podSelector");
                self.warnings.push(warning);
            }
            for (index, action) in item.actions.iter().enumerate() {
                let place = format!("{place}.actions[{index}]");
                outcome = outcome.and(self.act(&place, action, targets.clone()).await);
                if outcome.is_err() && phase == Phase::Pre {
                    return outcome;
                }
            }
        }
        outcome
    }

    /// The pods of the namespaces that can be listed, and the first failure. Both rules get the same first pod.
    async fn running_pods(
        &self,
        phase: Phase,
        patience: Duration,
    ) -> (Vec<Pod>, Result<(), Error>) {
        let (mut pods, mut outcome) = (Vec::new(), Ok(()));
        for namespace in &self.namespaces {
            let api = self.cluster.within::<Pod>(namespace);
            match within(self.command_timeout, exec::retry(patience, || list(&api))).await {
                Ok(listed) => pods.extend(listed),
                Err(why) => {
                    outcome = outcome.and(Err(failed(&format!("pods of {namespace}"), &why)))
                }
            }
        }
        pods.retain(|pod| {
            let is_running =
                pod.status.as_ref().and_then(|it| it.phase.as_deref()) == Some("Running");
            // A pod that is locked may be unable to end.
            is_running && (phase == Phase::Post || pod.metadata.deletion_timestamp.is_none())
        });
        let quiesced = BTreeSet::from_iter(self.quiesced.iter().map(ResourceExt::uid));
        pods.sort_by_key(|pod| {
            (
                pod.namespace(),
                !quiesced.contains(&pod.uid()),
                pod.name_any(),
            )
        });
        (pods, outcome)
    }

    async fn act(
        &mut self,
        place: &str,
        action: &RuleAction,
        mut targets: Vec<Target>,
    ) -> Result<(), Error> {
        if action.run_in_single_pod {
            targets.dedup_by(|next, first| next.namespace == first.namespace);
        }
        let (cluster, timeout) = (&self.cluster, self.command_timeout);
        let in_one = |target: Target| async move {
            let started = within(timeout, async {
                match action.background {
                    true => target.hold(cluster, &action.value, timeout).await.map(Some),
                    false => target.run(cluster, &action.value).await.map(|()| None),
                }
            });
            let subject = format!("{place} in pod {}/{}", target.namespace, target.pod);
            (subject, started.await)
        };
        let ends = stream::iter(targets).map(in_one).buffered(PODS_AT_ONCE);
        let mut outcome = Ok(());
        for (subject, end) in ends.collect::<Vec<_>>().await {
            match end {
                Ok(held) => self.held.extend(held.map(|held| (subject, held))),
                Err(why) => outcome = outcome.and(Err(failed(&subject, &why))),
            }
        }
        outcome
    }
}

impl Phase {
    const fn field(self) -> &'static str {
        match self {
            Phase::Pre => "preExecRule",
            Phase::Post => "postExecRule",
        }
    }
}

async fn read(
    cluster: &Cluster,
    namespace: &str,
    name: &str,
    phase: Phase,
) -> Result<Option<Rule>, Error> {
    if name.is_empty() {
        return Ok(None);
    }
    let subject = format!("{} {name}", phase.field());
    let found = cluster.within::<Rule>(namespace).get_opt(name).await;
    let Some(rule) = found.map_err(|error| Error::from(error).about(&subject))? else {
        return Err(Error::Refused(format!(
            "{subject} does not exist; create the Rule in namespace {namespace}"
        )));
    };
    for (item, actions) in rule.rules.iter().map(|it| &it.actions).enumerate() {
        for (index, action) in actions.iter().enumerate() {
            if let Some(flaw) = flaw(action, phase) {
                return Err(Error::Refused(format!(
                    "{subject}, rules[{item}].actions[{index}]: {flaw}"
                )));
            }
        }
    }
    Ok(Some(rule))
}

fn flaw(action: &RuleAction, phase: Phase) -> Option<&'static str> {
    Some(
        match (action.background, action.value.contains(WAIT_PLACEHOLDER)) {
            _ if action.r#type != "command" => "its type must be \"command\"",
            _ if action.value.trim().is_empty() => "its value is empty; put the command there",
            (true, _) if phase == Phase::Post => "only a preExecRule can have background actions",
            (true, false) => "a background action must call ${WAIT_CMD} while it holds its lock",
            (false, true) => "it calls ${WAIT_CMD}, so it needs background: true",
            (true, true) | (false, false) => return None,
        },
    )
}

/// The container in which an item's commands run, if the item selects this pod.
fn target(item: &RuleItem, pod: &Pod, patience: Duration) -> Option<Target> {
    let has = |(key, value)| pod.labels().get(key) == Some(value);
    let container = Some(&item.container)
        .filter(|name| !name.is_empty())
        .or_else(|| pod.annotations().get(DEFAULT_CONTAINER))
        .or_else(|| Some(&pod.spec.as_ref()?.containers.first()?.name))?;
    item.pod_selector.iter().all(has).then(|| Target {
        namespace: pod.namespace().unwrap_or_default(),
        pod: pod.name_any(),
        container: container.clone(),
        patience,
    })
}

async fn within<T>(
    timeout: Duration,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let late = || format!("timed out after {timeout:?} (the operator's --rule-timeout)");
    let outcome = tokio::time::timeout(timeout, work).await;
    outcome.unwrap_or_else(|_| Err(Error::Refused(late())))
}

/// Never a passing error: a command may have had an effect, so nothing repeats it automatically.
fn failed(subject: &str, why: &Error) -> Error {
    Error::Refused(format!("{subject}: {why}"))
}
