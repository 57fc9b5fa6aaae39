//! Decides which data machine founds the storage cluster, by an annotation on each machine's Node.
//!
//! ```text
//! (none yet) ──its folder is empty──▶ empty ──all are, and it has the first name──▶ founding ──▶ installed
//!                                       └────────────────────it joins──────────────────────────────▲
//! ```
//!
//! A founder marks itself and then looks at the others again, so of two that begin at once, at least one gives way. The annotations
//! outlast the release and its namespace. Where they are lost, a machine with data never reports `empty`.

use super::release::{Placement, Release};
use isthmus_resources::Error;
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
use serde_json::json;

const FOLDER: &str = "isthmus.dev/folder";
const EMPTY: &str = "empty";
const FOUNDING: &str = "founding";
const INSTALLED: &str = "installed";
/// On the founder, until its agent has made a token for this many other data machines.
pub const INVITATIONS: &str = "isthmus.dev/invitations";

/// The next step of a data machine with an empty folder.
#[derive(Debug, PartialEq, Eq)]
pub enum Course {
    /// It founds the cluster, which this many other data machines will join.
    Found(usize),
    /// It joins, because this machine has a node.
    Join(String),
    /// It waits for this.
    Wait(String),
}

/// Reports this machine's empty folder, and decides.
pub async fn decide(release: &Release, placement: &Placement) -> Result<Course, Error> {
    let report =
        |state: &str| release.mark(&placement.machine, json!({"annotations": {FOLDER: state}}));
    let machines = release.machines().await?;
    let own = machines
        .iter()
        .find(|it| it.name_any() == placement.machine)
        .and_then(state);
    let mut decided = course(placement, &machines);
    if let Course::Found(_) = decided {
        report(FOUNDING).await?;
        decided = course(placement, &release.machines().await?);
        if !matches!(decided, Course::Found(_)) {
            report(EMPTY).await?;
        }
    } else if !matches!(own, Some(EMPTY | INSTALLED)) {
        report(EMPTY).await?;
    }
    Ok(decided)
}

/// Lets another machine found the cluster, after this one has failed to.
pub async fn give_way(release: &Release, machine: &str) -> Result<(), Error> {
    let metadata = json!({"annotations": {FOLDER: EMPTY}});
    release.mark(machine, metadata).await
}

/// Records that this machine has a node. That must be known before the node first starts.
pub async fn report_installed(
    release: &Release,
    machine: &str,
    invitations: usize,
) -> Result<(), Error> {
    let mut annotations = json!({FOLDER: INSTALLED});
    if invitations > 0 {
        annotations[INVITATIONS] = invitations.to_string().into();
    }
    release
        .mark(machine, json!({"annotations": annotations}))
        .await
}

/// Whether that is on record.
pub fn is_installed(node: &Node) -> bool {
    state(node) == Some(INSTALLED)
}

/// Why a machine that was to found a cluster joins instead.
pub fn why_not_founded(machine: &str) -> String {
    format!(
        "No cluster is founded, because machine {machine} has had a node. If its folder is on a disk, mount that. To start afresh after erasing all nodes' folders, run kubectl annotate nodes --all {FOLDER}-"
    )
}

fn state(node: &Node) -> Option<&str> {
    node.annotations().get(FOLDER).map(String::as_str)
}

fn course(placement: &Placement, machines: &[Node]) -> Course {
    if let Some(node) = machines.iter().find(|it| is_installed(it)) {
        return Course::Join(node.name_any());
    }
    if let Some(name) =
        (placement.machines.iter()).find(|name| machines.iter().all(|it| it.name_any() != **name))
    {
        return Course::Wait(format!(
            "there is no machine {name}: correct nodes.machines"
        ));
    }
    let others = machines
        .iter()
        .filter(|it| it.name_any() != placement.machine);
    let others = Vec::from_iter(
        others.filter(|it| placement.is_data_machine(it) || state(it) == Some(FOUNDING)),
    );
    if let Some(node) = others.iter().find(|it| state(it).is_none()) {
        return Course::Wait(format!(
            "machine {} has not reported an empty folder: see its pod",
            node.name_any()
        ));
    }
    match others
        .iter()
        .find(|it| state(it) != Some(EMPTY) || it.name_any() < placement.machine)
    {
        Some(node) => Course::Wait(format!(
            "machine {0} founds it: see its pod. If it has none, and its folder is empty, run kubectl annotate node {0} {FOLDER}-",
            node.name_any()
        )),
        None => Course::Found(others.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::release::DATA_LABEL;
    use super::*;

    /// What a2 does among these machines, each with whether it is labelled and its annotation.
    fn beside(named: &[&str], others: &[(&str, bool, Option<&str>)]) -> Course {
        let placement = Placement {
            machines: named.iter().map(|it| (*it).to_owned()).collect(),
            ..Placement::example()
        };
        let machines = others.iter().map(|(name, is_labelled, state)| {
            let annotations = state.map_or(json!({}), |it| json!({FOLDER: it}));
            let labels = json!({DATA_LABEL: is_labelled.to_string()});
            serde_json::from_value(
                json!({"metadata": {"name": name, "labels": labels, "annotations": annotations}}),
            )
            .unwrap()
        });
        course(&placement, &Vec::from_iter(machines))
    }

    #[test]
    fn the_first_machine_founds_once_every_data_machine_is_known_to_be_empty() {
        let own = ("a2", true, Some(EMPTY));
        assert_eq!(
            beside(&[], &[own, ("a3", true, Some(EMPTY)), ("a0", false, None)]),
            Course::Found(1)
        );
        for (named, other) in [
            (&[][..], ("a1", true, Some(EMPTY))),
            (&[], ("a3", true, None)),
            (&["a3"], ("a3", false, None)),
            (&["a4"], ("a3", true, Some(EMPTY))),
            (&[], ("a3", true, Some(FOUNDING))),
            (&[], ("a3", false, Some(FOUNDING))),
        ] {
            assert!(
                matches!(beside(named, &[own, other]), Course::Wait(_)),
                "{other:?}"
            );
        }
    }

    #[test]
    fn nobody_founds_where_any_machine_has_had_a_node() {
        for earlier in [
            ("a2", true, Some(INSTALLED)),
            ("a9", false, Some(INSTALLED)),
        ] {
            assert_eq!(beside(&[], &[earlier]), Course::Join(earlier.0.to_owned()));
        }
    }
}
