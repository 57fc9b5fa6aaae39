//! An application as a graph: the selectors find its roots, and references lead to the claims, Secrets and ConfigMaps that those need.

use crate::inventory::Inventory;
use crate::kinds::{CLAIM, MACHINE};
use crate::object::{Object, text};
use crate::selection::Selection;
use crate::workload;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const SECRET: &str = "Secret";
const CONFIG_MAP: &str = "ConfigMap";
const ACCOUNT: &str = "ServiceAccount";

/// The path of a reference, which may lead through lists; the field with the name; and the kind.
type Field = (&'static str, &'static str, &'static str);

/// In a pod's spec. A virtual machine's template has the first three, too.
#[rustfmt::skip]
const POD: &[Field] = &[
    ("volumes.persistentVolumeClaim", "claimName", CLAIM),
    ("volumes.secret", "secretName", SECRET),
    ("volumes.configMap", "name", CONFIG_MAP),
    ("volumes.projected.sources.secret", "name", SECRET),
    ("volumes.projected.sources.configMap", "name", CONFIG_MAP),
    ("volumes.csi.nodePublishSecretRef", "name", SECRET),
];

#[rustfmt::skip]
const CONTAINER: &[Field] = &[
    ("envFrom.secretRef", "name", SECRET),
    ("envFrom.configMapRef", "name", CONFIG_MAP),
    ("env.valueFrom.secretKeyRef", "name", SECRET),
    ("env.valueFrom.configMapKeyRef", "name", CONFIG_MAP),
];

#[rustfmt::skip]
const MACHINE_TEMPLATE: &[Field] = &[
    // A DataVolume's claim has its name.
    ("volumes.dataVolume", "name", CLAIM),
    ("volumes.ephemeral.persistentVolumeClaim", "claimName", CLAIM),
    ("volumes.cloudInitNoCloud.secretRef", "name", SECRET),
    ("volumes.cloudInitNoCloud.networkDataSecretRef", "name", SECRET),
    ("volumes.cloudInitConfigDrive.secretRef", "name", SECRET),
    ("volumes.cloudInitConfigDrive.networkDataSecretRef", "name", SECRET),
    ("volumes.sysprep.secret", "name", SECRET),
    ("volumes.sysprep.configMap", "name", CONFIG_MAP),
    ("accessCredentials.sshPublicKey.source.secret", "secretName", SECRET),
    ("accessCredentials.userPassword.source.secret", "secretName", SECRET),
];

/// From the top of any object. These are taken if they exist, and not missed otherwise.
#[rustfmt::skip]
const OPTIONAL: &[Field] = &[
    ("imagePullSecrets", "name", SECRET),
    ("spec.tls", "secretName", SECRET),
    ("spec.template.spec.volumes.containerDisk", "imagePullSecret", SECRET),
    ("spec.template.spec.volumes.serviceAccount", "serviceAccountName", ACCOUNT),
    ("spec.instancetype", "name", "VirtualMachineInstancetype"),
    ("spec.preference", "name", "VirtualMachinePreference"),
];

/// An object that another one in its namespace names.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Reference<'a> {
    /// See [`crate::kinds::Kind::id`].
    pub id: &'static str,
    pub name: &'a str,
    /// Whether its user runs without it.
    pub is_optional: bool,
}

/// Marks what the selected objects need, directly or through objects that they own, so that the selectors admit it.
pub(crate) fn follow(inventory: &mut Inventory, selection: &Selection) {
    if selection.spec.selectors.is_empty() {
        return;
    }
    let mut dependents: BTreeMap<&str, Vec<&Object>> = BTreeMap::new();
    for object in inventory.all().filter(|it| is_current(it)) {
        for link in object.owners() {
            let owner = dependents.entry(text(&link["uid"]));
            owner.or_default().push(object);
        }
    }
    let mut open = Vec::from_iter(inventory.all().filter(|it| selection.admits(it)));
    let (mut seen, mut needed) = (BTreeSet::new(), BTreeSet::new());
    while let Some(object) = open.pop() {
        if !is_current(object) || !seen.insert(object.full_name()) {
            continue;
        }
        let owned = dependents.get(object.uid()).into_iter().flatten().copied();
        for other in used_by(object, inventory).into_iter().chain(owned) {
            // An owner starts and stops its own workloads.
            if !other.kind.is_workload() {
                needed.insert(other.full_name());
            }
            open.push(other);
        }
    }
    inventory.rewrite(|mut object| {
        object.is_needed |= needed.contains(&object.full_name());
        Some(object)
    });
}

/// The objects that this one uses, as far as the inventory has them.
pub(crate) fn used_by<'a>(user: &Object, inventory: &'a Inventory) -> Vec<&'a Object> {
    let named = of(user).into_iter();
    let mut used =
        Vec::from_iter(named.filter_map(|it| inventory.get(it.id, user.namespace(), it.name)));
    if matches!(user.id(), "StatefulSet" | MACHINE) {
        let claims = inventory.within(CLAIM, user.namespace());
        used.extend(claims.filter(|it| is_created_for(it, user)));
    }
    used
}

/// The references that a workload can't run without, and that the inventory lacks.
pub(crate) fn missing<'a>(user: &'a Object, inventory: &Inventory) -> Vec<Reference<'a>> {
    let mut missing = of(user);
    missing.retain(|it| {
        !it.is_optional
            && is_current(user)
            && inventory.get(it.id, user.namespace(), it.name).is_none()
    });
    missing
}

fn of(object: &Object) -> Vec<Reference<'_>> {
    let (pod, mut found) = (workload::pod_spec(object), BTreeSet::new());
    found.extend(read(pod, POD));
    for list in ["containers", "initContainers"] {
        found.extend(read(&pod[list], CONTAINER));
    }
    if object.id() == MACHINE {
        found.extend(read(pod, MACHINE_TEMPLATE));
    }
    let account = read(pod, &[("", "serviceAccountName", ACCOUNT)]);
    let optional = read(&object.body, OPTIONAL).chain(read(pod, &OPTIONAL[..1]));
    found.extend(optional.chain(account).map(|it| Reference {
        is_optional: true,
        ..it
    }));
    found.into_iter().collect()
}

fn read<'a>(top: &'a Value, fields: &'static [Field]) -> impl Iterator<Item = Reference<'a>> {
    fields.iter().flat_map(move |&(path, key, id)| {
        let flat = |value: &'a Value| {
            value
                .as_array()
                .map_or(std::slice::from_ref(value), Vec::as_slice)
        };
        let mut places = Vec::from_iter(flat(top));
        for step in path.split_terminator('.') {
            places = places.into_iter().flat_map(|it| flat(&it[step])).collect();
        }
        places.into_iter().filter_map(move |place| {
            Some(Reference {
                id,
                name: place[key].as_str().filter(|it| !it.is_empty())?,
                is_optional: place["optional"] == true,
            })
        })
    })
}

/// Whether it is the claim of one of a StatefulSet's pods, or holds a machine's TPM and firmware state.
fn is_created_for(claim: &Object, user: &Object) -> bool {
    let (head, number) = claim.name().rsplit_once('-').unwrap_or_default();
    let mut templates = user.items(&["spec", "volumeClaimTemplates"]).iter();
    let is_numbered = number.parse::<u32>().is_ok()
        && templates.any(|it| head == format!("{}-{}", text(&it["metadata"]["name"]), user.name()));
    is_numbered
        || (user.id() == MACHINE && claim.label("persistent-state-for") == Some(user.name()))
}

/// Old revisions and ended Jobs may name objects that were deleted long ago.
fn is_current(object: &Object) -> bool {
    let is_ended_job = object.id() == "Job" && workload::has_ended(object);
    !workload::is_revision(object) && !is_ended_job
}
