//! The pods and Jobs that use an application's volumes, and whether stopping its workloads ends them.

use crate::claims::{self, Claim};
use crate::inventory::Inventory;
use crate::kinds::Kind;
use crate::object::{Object, text};
use crate::selection::Selection;
use crate::{collect, hypershift, scale, workload};
use isthmus_resources::{Cluster, Error};
use std::collections::{BTreeMap, BTreeSet};

/// Owners may form a circle.
const OWNERS_DEEP_MAX: usize = 8;
const NAMED_MAX: usize = 3;

/// What ends a user. Of several, the last one counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stopper {
    Nothing,
    BuiltIn,
    Custom,
}

struct Owners<'a> {
    by_uid: BTreeMap<&'a str, &'a Object>,
    /// The workloads that an action stops.
    stopped: BTreeMap<&'a str, &'a Object>,
    /// The namespaces and vendors of the custom kinds among those.
    with_custom: BTreeSet<(&'a str, &'a str)>,
}

/// Checks that an action could stop every user of the volumes.
///
/// # Errors
/// The users that it can't stop, or a failed read.
pub async fn check_stoppable(cluster: &Cluster, selection: &Selection) -> Result<(), Error> {
    let stuck = stopped_by(cluster, selection, Stopper::Nothing).await?;
    let named = stuck[..stuck.len().min(NAMED_MAX)].join(", ");
    let named = match stuck.len().saturating_sub(NAMED_MAX) {
        _ if stuck.is_empty() => return Ok(()),
        0 => named,
        more => format!("{named} and {more} more"),
    };
    Err(Error::Refused(format!(
        "the application's volumes are used by {named}, which no workload of the schedule stops; wait until that has finished, or delete it"
    )))
}

/// The pods on the volumes that a custom kind's controller has to end, in words.
///
/// # Errors
/// If a read fails.
pub async fn of_custom_kinds(
    cluster: &Cluster,
    selection: &Selection,
) -> Result<Vec<String>, Error> {
    stopped_by(cluster, selection, Stopper::Custom).await
}

async fn stopped_by(
    cluster: &Cluster,
    selection: &Selection,
    wanted: Stopper,
) -> Result<Vec<String>, Error> {
    let claims = claims::list(cluster, selection).await?;
    if claims.is_empty() {
        return Ok(Vec::new());
    }
    let workloads = scale::workloads(cluster, selection).await?;
    let others = Inventory::read(
        cluster,
        &[Kind::pod(), Kind::job(), Kind::replica_set()],
        &selection.namespaces,
    )
    .await?;
    let mut stopped = collect::objects(&workloads, selection);
    // Suspending a CronJob does not end its Jobs, and pausing a hosted cluster ends no pod.
    stopped.retain(|it| {
        it.id() != "CronJob" && !workload::is_revision(it) && !workload::switches(it).is_empty()
    });
    stopped.retain(|it| !hypershift::has_kind(&it.kind));
    let owners = Owners {
        by_uid: (workloads.all().chain(others.all()))
            .map(|it| (it.uid(), it))
            .collect(),
        stopped: stopped.iter().map(|it| (it.uid(), *it)).collect(),
        with_custom: (stopped.iter().filter(|it| it.kind.is_custom()))
            .map(|it| (it.namespace(), vendor(&it.kind.group)))
            .collect(),
    };
    let users = others.all().filter(|it| {
        let is_leaving = it.is_being_deleted() && wanted == Stopper::Nothing;
        uses(it, &claims) && !is_leaving && owners.stopper(it, OWNERS_DEEP_MAX) == wanted
    });
    Ok(users.map(|it| it.full_name().to_string()).collect())
}

/// A Job counts before it has a pod.
fn uses(object: &Object, claims: &[Claim]) -> bool {
    let pod_spec = match object.id() {
        "Pod" if !claims::has_ended(object) => object.at(&["spec"]),
        "Job" if workload::runs(object) => workload::pod_spec(object),
        _ => return false,
    };
    let names = workload::claims(pod_spec);
    (claims.iter())
        .any(|it| it.namespace == object.namespace() && names.contains(&it.name.as_str()))
}

/// Whether a pod without an owner has the numbered name of one of a workload's pods, under which its controller takes it over.
fn adopts(workload: &Object, pod: &Object) -> bool {
    let is_numbered = (pod.name().rsplit_once('-'))
        .is_some_and(|(head, tail)| head == workload.name() && tail.parse::<u32>().is_ok());
    let numbers_pods = workload.id() == "StatefulSet" || workload.kind.is_custom();
    pod.id() == "Pod"
        && pod.owners().is_empty()
        && pod.namespace() == workload.namespace()
        && is_numbered
        && numbers_pods
}

/// The last two parts of an API group, such as `strimzi.io`.
fn vendor(group: &str) -> &str {
    let start = group.rmatch_indices('.').nth(1).map_or(0, |it| it.0 + 1);
    &group[start..]
}

impl Owners<'_> {
    fn stopper(&self, object: &Object, depth: usize) -> Stopper {
        let adopter = || self.stopped.values().find(|it| adopts(it, object));
        if let Some(workload) = self.stopped.get(object.uid()).or_else(adopter) {
            return match workload.kind.is_custom() {
                true => Stopper::Custom,
                false => Stopper::BuiltIn,
            };
        }
        let above = object.owners().iter().filter(|_| depth > 0).map(|link| {
            let group = text(&link["apiVersion"])
                .split('/')
                .next()
                .unwrap_or_default();
            match self.by_uid.get(text(&link["uid"])) {
                Some(owner) => self.stopper(owner, depth - 1),
                // A controller's own kind may stand between a custom workload and its pods, as a VirtualMachineInstance does.
                None if self
                    .with_custom
                    .iter()
                    .any(|it| *it == (object.namespace(), vendor(group))) =>
                {
                    Stopper::Custom
                }
                None => Stopper::Nothing,
            }
        });
        above.max().unwrap_or(Stopper::Nothing)
    }
}
