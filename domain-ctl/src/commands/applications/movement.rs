//! What `perform` is asked to move, checked against the schedule.

use super::names;
use super::place::{Place, found, refused, usage};
use crate::arguments::applications::Movement;
use crate::failure::Failure;
use isthmus_applications::{DRIVER, Selection};
use isthmus_resources::action::{ActionStage, ActionType};
use isthmus_resources::cluster::{self, word};
use isthmus_resources::schedule::FarStatus;
use isthmus_resources::{Action, Cluster, Error, MigrationSchedule};
use kube::ResourceExt;

/// A failover or failback that somebody asks for.
pub struct Request {
    /// The cluster that the command runs against.
    pub cluster: Cluster,
    /// The schedule's namespace.
    pub namespace: String,
    /// The schedule in that cluster: an original, or a static copy.
    pub schedule: MigrationSchedule,
    /// Which way.
    pub action: ActionType,
    /// The namespaces that move. Never empty, which an action would read as all.
    pub namespaces: Vec<String>,
    /// Whether namespaces were included or excluded.
    pub is_narrowed: bool,
    /// `--skip-source-operations`.
    pub skips_source: bool,
    /// `--point`.
    pub point: Option<i64>,
    /// `--test-namespace`.
    pub test_namespace: Option<String>,
}

impl Request {
    /// Finds the schedule and works out the namespaces.
    pub async fn read(
        place: &Place,
        action: ActionType,
        movement: &Movement,
        skips_source: bool,
    ) -> Result<Request, Failure> {
        let (include, exclude) = (&movement.include_namespaces, &movement.exclude_namespaces);
        let name = movement
            .schedule
            .as_deref()
            .filter(|it| !it.is_empty())
            .ok_or_else(|| {
                usage(format!(
                    "reference MigrationSchedule name needs to be provided for {}",
                    word(action)
                ))
            })?;
        names::check(name)?;
        if !include.is_empty() && !exclude.is_empty() {
            return Err(usage(
                "can provide only one of --include-namespaces or --exclude-namespaces values at once",
            ));
        }
        let (cluster, namespace) = (place.open().await?, place.namespace.clone());
        let schedule = found(
            cluster
                .within::<MigrationSchedule>(&namespace)
                .get(name)
                .await,
        )?;
        let schedule = schedule.ok_or_else(|| {
            refused(format!(
                "unable to find the reference MigrationSchedule {name} in the {namespace} namespace"
            ))
        })?;
        let (spec, mut namespaces) = (&schedule.spec.template.spec, schedule.namespaces());
        if !schedule.is_static_copy() && !spec.namespace_selectors.is_empty() {
            namespaces = Selection::resolve(&cluster, spec, DRIVER).await?.namespaces;
        }
        let foreign = include
            .iter()
            .chain(exclude)
            .filter(|it| !namespaces.contains(it));
        let foreign: Vec<&str> = foreign.map(String::as_str).collect();
        if !foreign.is_empty() {
            return Err(refused(format!(
                "provided namespaces [{}] are not a subset of the namespaces being migrated by the given MigrationSchedule",
                foreign.join(" ")
            )));
        }
        namespaces
            .retain(|it| (include.is_empty() || include.contains(it)) && !exclude.contains(it));
        let failed_over = &schedule.status.failed_over;
        if action == ActionType::Failback && !exclude.is_empty() && !failed_over.is_empty() {
            namespaces.retain(|it| failed_over.contains(it));
        }
        if namespaces.is_empty() {
            return Err(refused(format!(
                "no namespace of MigrationSchedule {namespace}/{name} is left for the {}",
                word(action)
            )));
        }
        Ok(Request {
            cluster,
            namespace,
            schedule,
            action,
            namespaces,
            is_narrowed: !include.is_empty() || !exclude.is_empty(),
            skips_source,
            point: None,
            test_namespace: None,
        })
    }

    /// A far failover's point and data loss, from the last check by the destination's operator.
    pub fn far_outlook(&self, far: &FarStatus) -> String {
        let listed = |number| {
            far.points
                .iter()
                .find(|it| it.number == number)
                .map_or_else(|| format!("point {number}"), ToString::to_string)
        };
        let Some(point) = self
            .point
            .map(listed)
            .or(far.usable.as_ref().map(ToString::to_string))
        else {
            return "No complete point has arrived yet.".to_owned();
        };
        match (
            &self.test_namespace,
            self.point.is_some(),
            far.source_is_unreachable,
        ) {
            (Some(_), ..) => format!("The test starts from clones of {point}."),
            (None, true, _) => {
                format!("The applications go back to {point}. Later writes are lost here.")
            }
            (None, false, true) => format!(
                "The source's storage can't be reached. The applications go back to {point}. Later writes are lost here."
            ),
            (None, false, false) => format!(
                "The source's storage answered last time, so nothing should be lost. If it is gone, the applications go back to {point}."
            ),
        }
    }

    /// The cluster at the other end of the schedule's pair.
    pub async fn paired(&self) -> Result<Cluster, Error> {
        let pair = &self.schedule.spec.template.spec.cluster_pair;
        self.cluster.paired(&self.namespace, pair).await
    }

    /// Which action of the schedule has not ended in this cluster, and what to do, if there is one.
    pub async fn unfinished(&self, cluster: &Cluster) -> Result<Option<String>, Error> {
        let (name, namespace) = (self.schedule.name_any(), &self.namespace);
        let actions = cluster::list(&cluster.within::<Action>(namespace)).await?;
        let running = actions.iter().find(|it| {
            let resolved = it.status.progress.as_ref().map(|it| it.schedule.as_str());
            it.status.stage != ActionStage::Final
                && (it.spec.schedule() == name || resolved == Some(&name))
        });
        Ok(running.map(|it| {
            let (verb, action) = (word(it.spec.action_type), it.name_any());
            format!(
                "{verb} {action} of this schedule has not ended: follow it with `{} get {verb} {action} -n {namespace} --watch`",
                names::program()
            )
        }))
    }
}
