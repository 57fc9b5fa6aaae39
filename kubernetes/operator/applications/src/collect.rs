//! The rules for which objects of a cluster belong to an application. They read no cluster.

use crate::inventory::Inventory;
use crate::kinds::{CLAIM, Kind, Origin, VOLUME};
use crate::object::{Object, items, text};
use crate::selection::{Selection, is_skipped};
use crate::{hypershift, workload};
use serde_json::Value;
use std::collections::BTreeSet;

const INCLUDE: &str = "stork.libopenstorage.org/include-resource";
const SKIP_OWNER_CHECK: &str = "stork.libopenstorage.org/skip-owner-ref-check";
const SERVICE_CA: [&str; 2] = [
    "service.beta.openshift.io/originating-service-name",
    "service.alpha.openshift.io/originating-service-name",
];

/// The accounts that a cluster makes in every namespace.
const STOCK_ACCOUNTS: [&str; 3] = ["default", "builder", "deployer"];
/// The kinds that their owner's controller makes again.
const MADE_BY_OWNERS: [&str; 8] = [
    "Deployment",
    "StatefulSet",
    "ReplicaSet",
    "DeploymentConfig",
    "ServiceAccount",
    "Role",
    "RoleBinding",
    "Service",
];

/// The application's objects, without claims, volumes and namespaces.
pub(crate) fn objects<'a>(inventory: &'a Inventory, selection: &Selection) -> Vec<&'a Object> {
    let mut taken = candidates(inventory, selection);
    let uids: BTreeSet<&str> = taken.iter().map(|object| object.uid()).collect();
    taken.retain(|object| !is_left_to_owner(object, &uids, inventory, selection));
    taken
}

/// The objects of unregistered kinds that [`objects`] leaves to an owner that is not taken, such as a cluster-scoped one.
pub(crate) fn stranded<'a>(inventory: &'a Inventory, selection: &Selection) -> Vec<&'a Object> {
    let mut stranded = candidates(inventory, selection);
    let uids: BTreeSet<&str> = stranded.iter().map(|object| object.uid()).collect();
    let is_made_again =
        |link: &Value| uids.contains(text(&link["uid"])) || Kind::is_transient(text(&link["kind"]));
    stranded.retain(|object| {
        object.kind.origin == Origin::Found
            && is_left_to_owner(object, &uids, inventory, selection)
            && !object.owners().iter().any(is_made_again)
    });
    stranded
}

fn candidates<'a>(inventory: &'a Inventory, selection: &Selection) -> Vec<&'a Object> {
    let mut taken: Vec<&Object> = inventory.all().collect();
    taken.retain(|object| {
        !matches!(object.id(), CLAIM | VOLUME | "Namespace")
            && selection.takes_kind(&object.kind)
            && selection.admits(object)
            && !object.is_being_deleted()
            && passes_rule_of_kind(object, inventory, selection)
    });
    taken
}

/// The application's claims, each with its volume or with the reason why it is left out.
pub(crate) fn claims<'a>(
    inventory: &'a Inventory,
    selection: &Selection,
) -> Vec<(&'a Object, Result<&'a Object, String>)> {
    let mut claims = inventory.of(CLAIM);
    claims.retain(|claim| {
        selection.admits(claim) && !is_left_to_owner(claim, &BTreeSet::new(), inventory, selection)
    });
    let with_volume = |claim| (claim, volume_of(claim, inventory, selection));
    claims.into_iter().map(with_volume).collect()
}

/// Whether a claim's volume is copied with it.
pub(crate) fn takes_volume(volume: &Object, selection: &Selection) -> bool {
    selection.takes_kind(&volume.kind) && !is_skipped(volume)
}

/// The name of the Isthmus volume behind a PersistentVolume, if it is of this driver.
pub(crate) fn handle<'a>(volume: &'a Object, driver: &str) -> Option<&'a str> {
    (volume.text(&["spec", "csi", "driver"]) == driver)
        .then(|| volume.text(&["spec", "csi", "volumeHandle"]))
}

/// The namespace and name of the claim that a volume is reserved for; empty if there is none.
pub(crate) fn holder(volume: &Object) -> (&str, &str) {
    let reference = volume.at(&["spec", "claimRef"]);
    (text(&reference["namespace"]), text(&reference["name"]))
}

/// Whether a binding's subject is an account of a selected namespace, or all of them.
pub(crate) fn is_selected_subject(subject: &Value, selection: &Selection) -> bool {
    let name = text(&subject["name"]);
    let namespace = match text(&subject["kind"]) {
        "ServiceAccount" => subject["namespace"].as_str(),
        "User" => {
            (name.strip_prefix("system:serviceaccount:")).and_then(|rest| rest.split(':').next())
        }
        "Group" => name.strip_prefix("system:serviceaccounts:"),
        _ => None,
    };
    namespace.is_some_and(|namespace| selection.has_namespace(namespace))
}

/// Whether a cluster makes a Secret of this name for a stock account.
pub(crate) fn is_stock_secret(name: &str) -> bool {
    let mut rests = (STOCK_ACCOUNTS.iter()).filter_map(|account| name.strip_prefix(account));
    rests.any(|rest| rest.starts_with("-dockercfg-") || rest.starts_with("-token-"))
}

fn volume_of<'a>(
    claim: &Object,
    inventory: &'a Inventory,
    selection: &Selection,
) -> Result<&'a Object, String> {
    match bound_volume(claim, inventory) {
        _ if claim.is_being_deleted() => Err("it is being deleted".to_owned()),
        None => Err("it is not bound to a volume".to_owned()),
        Some(volume) if handle(volume, &selection.driver).is_none() => Err(format!(
            "its volume is not of the driver {}, so its data is at one site only; pods that use it will not start at the other",
            selection.driver
        )),
        Some(volume) => Ok(volume),
    }
}

/// Without a controller no status says Bound and nobody completes a binding, so one reference counts if it has no rival.
fn bound_volume<'a>(claim: &Object, inventory: &'a Inventory) -> Option<&'a Object> {
    let names_claim = |volume: &Object| holder(volume) == (claim.namespace(), claim.name());
    let uid_fits =
        |volume: &Object| ["", claim.uid()].contains(&volume.text(&["spec", "claimRef", "uid"]));
    let name = claim.text(&["spec", "volumeName"]);
    if name.is_empty() {
        let mut reserved = inventory.of(VOLUME);
        reserved.retain(|volume| names_claim(volume) && uid_fits(volume));
        return reserved.pop().filter(|_| reserved.is_empty());
    }
    let volume = inventory.get(VOLUME, "", name)?;
    let says_bound = claim.text(&["status", "phase"]) == "Bound";
    let is_bound = if holder(volume).1.is_empty() {
        let is_rival = |other: &Object| {
            other.uid() != claim.uid() && other.text(&["spec", "volumeName"]) == name
        };
        says_bound || !inventory.of(CLAIM).into_iter().any(is_rival)
    } else {
        names_claim(volume) && (says_bound || uid_fits(volume))
    };
    is_bound.then_some(volume)
}

fn passes_rule_of_kind(object: &Object, inventory: &Inventory, selection: &Selection) -> bool {
    let name = object.name();
    match object.id() {
        "Service" => name != "kubernetes",
        "Endpoints" => {
            name != "kubernetes"
                && (object.annotation(INCLUDE).is_some() || is_made_by_hand(object, inventory))
        }
        "ConfigMap" => !matches!(name, "kube-root-ca.crt" | "openshift-service-ca.crt"),
        "EndpointSlice" => {
            let manager = object.label("endpointslice.kubernetes.io/managed-by");
            name != "kubernetes" && !manager.is_some_and(|it| it.ends_with("-controller.k8s.io"))
        }
        "ReplicationController" => object.owners().is_empty(),
        // OpenShift's service CA differs between clusters, and each issues its own certificates.
        "Secret" => {
            !is_stock_secret(name)
                && SERVICE_CA
                    .iter()
                    .all(|key| object.annotation(key).is_none())
        }
        "ServiceAccount" => {
            let mut secrets = object.items(&["imagePullSecrets"]).iter();
            !STOCK_ACCOUNTS.contains(&name)
                || secrets.any(|secret| !is_stock_secret(text(&secret["name"])))
        }
        "ResourceQuota" => name != "gke-resource-quotas",
        "NetworkPolicy" => !lacks_consent(object, selection),
        "Role" => !name.starts_with("system:"),
        "RoleBinding" => !name.starts_with("system:") || name.starts_with("system:openshift:scc"),
        "ClusterRoleBinding" => !is_system(object) && binds_selected(object, selection),
        "ClusterRole" => !is_system(object) && is_granted(object, inventory, selection),
        "PriorityClass" => {
            let is_stock = name.starts_with("system-")
                || matches!(name, "openshift-user-critical" | "k8s-cluster-critical");
            let names_it = |user: &Object| workload::pod_spec(user)["priorityClassName"] == name;
            !is_stock && inventory.all().any(names_it)
        }
        "ValidatingWebhookConfiguration" | "MutatingWebhookConfiguration" => {
            let mut webhooks = object.items(&["webhooks"]).iter();
            webhooks.any(|webhook| {
                selection.has_namespace(text(&webhook["clientConfig"]["service"]["namespace"]))
            })
        }
        _ => true,
    }
}

fn is_left_to_owner(
    object: &Object,
    taken: &BTreeSet<&str>,
    inventory: &Inventory,
    selection: &Selection,
) -> bool {
    if hypershift::is_neighbour(object, selection) {
        return true;
    }
    let mut owners = object.owners().iter();
    if workload::is_revision(object) {
        // A Deployment hands its annotations down, so only one that it lacks was meant for the ReplicaSet.
        let is_inherited = owners.any(|owner| {
            let deployment = inventory.get("Deployment", object.namespace(), text(&owner["name"]));
            deployment.is_some_and(|deployment| deployment.is_marked(SKIP_OWNER_CHECK))
        });
        return is_inherited || !object.is_marked(SKIP_OWNER_CHECK);
    }
    if selection.spec.ignore_owner_references_check || object.is_marked(SKIP_OWNER_CHECK) {
        return false;
    }
    let is_made_again = MADE_BY_OWNERS.contains(&object.id())
        || matches!(object.kind.origin, Origin::Added | Origin::Shipped);
    owners.any(|owner| {
        owner["kind"] == "Pod"
            || object.kind.origin == Origin::Found
            || (is_made_again
                && !hypershift::is_owner(owner)
                && taken.contains(text(&owner["uid"])))
    })
}

fn is_made_by_hand(endpoints: &Object, inventory: &Inventory) -> bool {
    let service = inventory.get("Service", endpoints.namespace(), endpoints.name());
    let selector = service.and_then(|service| service.at(&["spec", "selector"]).as_object());
    let subsets = endpoints.items(&["subsets"]).iter();
    let mut addresses = subsets.flat_map(|subset| items(&subset["addresses"]));
    let labels = [
        "service.kubernetes.io/headless",
        "endpoints.kubernetes.io/managed-by",
    ];
    let annotations = [
        "endpoints.kubernetes.io/last-change-trigger-time",
        "control-plane.alpha.kubernetes.io/leader",
    ];
    selector.is_none_or(serde_json::Map::is_empty)
        && addresses.all(|address| address["targetRef"].is_null())
        && labels.iter().all(|key| endpoints.label(key).is_none())
        && (annotations.iter()).all(|key| endpoints.annotation(key).is_none())
}

/// Whether a NetworkPolicy stays behind: its address ranges may mean other machines at the other site.
pub(crate) fn lacks_consent(policy: &Object, selection: &Selection) -> bool {
    !selection.spec.include_network_policy_with_cidr && names_range(policy)
}

fn names_range(policy: &Object) -> bool {
    [("ingress", "from"), ("egress", "to")]
        .iter()
        .any(|(way, side)| {
            let rules = policy.items(&["spec", way]).iter();
            let mut peers = rules.flat_map(|rule| items(&rule[*side]));
            peers.any(|peer| !text(&peer["ipBlock"]["cidr"]).is_empty())
        })
}

fn is_system(object: &Object) -> bool {
    object.name().starts_with("system:")
        || object.label("kubernetes.io/bootstrapping") == Some("rbac-defaults")
}

fn binds_selected(binding: &Object, selection: &Selection) -> bool {
    let mut subjects = binding.items(&["subjects"]).iter();
    subjects.any(|subject| is_selected_subject(subject, selection))
}

fn is_granted(role: &Object, inventory: &Inventory, selection: &Selection) -> bool {
    let names_it = |binding: &Object| {
        binding.text(&["roleRef", "kind"]) == "ClusterRole"
            && binding.text(&["roleRef", "name"]) == role.name()
    };
    inventory.of("RoleBinding").into_iter().any(names_it)
        || (inventory.of("ClusterRoleBinding").into_iter())
            .any(|binding| names_it(binding) && binds_selected(binding, selection))
}
