//! A management cluster's objects: their selection across the cluster, and those that reconnect its managed clusters.
//!
//! The labels, kinds and the import Secret follow RHACM's cluster-backup-operator.

use crate::inventory::{self, Inventory};
use crate::kinds::{Kind, VOLUME};
use crate::object::{Object, ObjectName, group_name, text};
use crate::portable::ALL_SUBJECTS;
use crate::workload;
use isthmus_notation::selector::Selector;
use isthmus_resources::backup::{ClusterResources, Match};
use isthmus_resources::{Cluster, Error};
use jiff::Timestamp;
use k8s_openapi::ByteString;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const BACKUP: &str = "cluster.open-cluster-management.io/backup";
const MANAGED_CLUSTER: &str = "ManagedCluster.cluster.open-cluster-management.io";
const ACCOUNT: &str = "ManagedServiceAccount.authentication.open-cluster-management.io";
const TOKEN: &str = "authentication.open-cluster-management.io/is-managed-serviceaccount";
const TOKEN_NAMES: &str = "auto-import-account";
const IMPORT: &str = "cluster.open-cluster-management.io/restore-auto-import-secret";

/// With one of these, a hub takes control of a cluster or a machine.
const ACTIVATION_KINDS: [&str; 15] = [
    MANAGED_CLUSTER,
    "ClusterCurator.cluster.open-cluster-management.io",
    "KlusterletAddonConfig.agent.open-cluster-management.io",
    "ManagedClusterAddOn.addon.open-cluster-management.io",
    "MultiClusterObservability.observability.open-cluster-management.io",
    "ClusterClaim.hive.openshift.io",
    "ClusterDeployment.hive.openshift.io",
    "ClusterImageSet.hive.openshift.io",
    "ClusterPool.hive.openshift.io",
    "MachinePool.hive.openshift.io",
    "ClusterSync.hiveinternal.openshift.io",
    "BareMetalHost.metal3.io",
    "BMCEventSubscription.metal3.io",
    "HostFirmwareSettings.metal3.io",
    "*.agent-install.openshift.io",
];

/// A list of [`Match`]es, with their label selectors parsed.
pub(super) struct Rules<'a>(Vec<(&'a Match, Option<Selector>)>);

impl<'a> Rules<'a> {
    pub fn parse(matches: &'a [Match]) -> Result<Rules<'a>, Error> {
        let parsed = matches.iter().map(|it| match *it == Match::default() {
            true => Err(Error::Refused(
                "clusterResources has an empty entry; set groups, kinds, namespaces, names or labelSelector".to_owned(),
            )),
            false => Ok((it, selector("labelSelector", &it.label_selector)?)),
        });
        parsed.collect::<Result<_, _>>().map(Rules)
    }

    pub fn matches(&self, object: &Object) -> bool {
        self.0.iter().any(|(rule, selector)| {
            has_kind(rule, &object.kind)
                && allows(&rule.namespaces, object.namespace())
                && allows(&rule.names, object.name())
                && selector
                    .as_ref()
                    .is_none_or(|it| it.selects(&object.labels()))
        })
    }
}

/// Parses the label selector in a field; none if it is empty.
pub(super) fn selector(field: &str, text: &str) -> Result<Option<Selector>, Error> {
    let parsed = (!text.trim().is_empty()).then(|| text.parse()).transpose();
    parsed.map_err(|why| Error::Refused(format!("{field} '{text:.200}' is not valid: {why}")))
}

/// The selected objects. Volumes are left out: they come with their claims.
pub(super) async fn read(cluster: &Cluster, wanted: &ClusterResources) -> Result<Inventory, Error> {
    let (include, exclude) = (
        Rules::parse(&wanted.include)?,
        Rules::parse(&wanted.exclude)?,
    );
    let kinds = inventory::restorable(cluster).await?;
    let mut queries = Vec::new();
    for kind in inventory::preferred(&kinds)
        .into_iter()
        .filter(|it| it.id != VOLUME)
    {
        let rules = wanted.include.iter().filter(|it| has_kind(it, kind));
        let mut selectors =
            BTreeSet::from_iter(rules.map(|it| it.label_selector.trim()).chain([BACKUP]));
        if selectors.contains("") {
            selectors = [""].into();
        }
        queries.extend(selectors.into_iter().map(|it| (kind, it)));
    }
    let mut found = Inventory::read_labelled(cluster, "", &queries).await?;
    // Excluding a kind that can't be listed makes the backup complete again.
    found.unreadable.retain(|(kind, _)| {
        !wanted.exclude.iter().any(|it| {
            has_kind(it, kind)
                && it.namespaces.is_empty()
                && it.names.is_empty()
                && it.label_selector.is_empty()
        })
    });
    found.unreadable.dedup_by(|one, other| one.0 == other.0);
    found.rewrite(|mut object| {
        let is_selected = object.label(BACKUP).is_some()
            || (include.matches(&object) && !exclude.matches(&object));
        if object.id() == "ClusterRoleBinding" {
            object.annotate(ALL_SUBJECTS, "true");
        }
        (is_selected && !workload::is_revision(&object)).then_some(object)
    });
    Ok(found)
}

/// Whether RHACM restores the object only when it activates a hub.
pub(super) fn is_activation_data(object: &Object) -> bool {
    let id = format!("{}.{}", object.kind.name, object.kind.group);
    object.label(BACKUP) == Some("cluster-activation")
        || object.label(IMPORT).is_some()
        || ACTIVATION_KINDS.iter().any(|it| fits(it, &id))
}

/// Hive's objects must exist before the ManagedCluster, or the hub takes their cluster for an imported one.
pub(super) fn comes_last(object: &Object) -> bool {
    object.id() == MANAGED_CLUSTER
}

/// Gives each managed cluster that has an address and a token the Secret with which a new hub imports it.
pub(super) fn add_import_secrets(objects: &mut Inventory) {
    let mut tokens = objects.of("Secret");
    tokens.retain(|it| {
        it.label(TOKEN).is_some()
            && it.name().starts_with(TOKEN_NAMES)
            && !it.text(&["data", "token"]).is_empty()
    });
    // Of a cluster's tokens, the one that expires last wins.
    tokens.sort_by_key(|token| {
        let account = objects.get(ACCOUNT, token.namespace(), token.name());
        account.map(|it| it.text(&["status", "expirationTimestamp"]))
    });
    let tokens = BTreeMap::from_iter(tokens.into_iter().map(|it| (it.namespace(), it)));
    let mut added = Vec::new();
    for managed in objects.of(MANAGED_CLUSTER) {
        let url = text(&managed.body["spec"]["managedClusterClientConfigs"][0]["url"]);
        let Some(token) = tokens.get(managed.name()).filter(|_| !url.is_empty()) else {
            continue;
        };
        let encoded = |text: &str| ByteString(text.into());
        let secret = json!({
            "metadata": {
                "name": "auto-import-secret",
                "namespace": managed.name(),
                "labels": {IMPORT: "true"},
                "annotations": {"managedcluster-import-controller.open-cluster-management.io/keeping-auto-import-secret": ""},
            },
            "type": "Opaque",
            "data": {"autoImportRetry": encoded("5"), "server": encoded(url), "token": token.at(&["data", "token"])},
        });
        let mut managed = managed.clone();
        managed.annotate("import.open-cluster-management.io/immediate-import", "");
        added.extend([managed, Object::new(&token.kind, secret)]);
    }
    added.into_iter().for_each(|it| objects.insert(it));
}

/// A warning for each import Secret among these objects whose token has expired.
pub(super) fn expired_tokens<'a>(
    bodies: impl Iterator<Item = &'a Value>,
    now: Timestamp,
) -> Vec<String> {
    let (mut imported, mut expiries) = (BTreeSet::new(), BTreeMap::new());
    for body in bodies {
        let name = ObjectName::of(body);
        let expiry = text(&body["status"]["expirationTimestamp"]).parse::<Timestamp>();
        if !body["metadata"]["labels"][IMPORT].is_null() {
            imported.insert(name.namespace);
        } else if format!("{}.{}", name.kind, name.group) == ACCOUNT
            && name.name.starts_with(TOKEN_NAMES)
        {
            let latest = expiries.entry(name.namespace).or_insert(None);
            *latest = expiry.ok().max(*latest);
        }
    }
    let expired = imported.iter().filter_map(|cluster| {
        let expiry = (*expiries.get(cluster)?).filter(|it| *it <= now)?;
        Some(format!(
            "the import token of managed cluster {cluster} expired at {expiry}, so you must import that cluster by hand"
        ))
    });
    expired.collect()
}

fn has_kind(rule: &Match, kind: &Kind) -> bool {
    (allows(&rule.groups, &kind.group) || allows(&rule.groups, group_name(&kind.group)))
        && (allows(&rule.kinds, &kind.name) || allows(&rule.kinds, &kind.plural))
}

fn allows(patterns: &[String], name: &str) -> bool {
    patterns.is_empty() || patterns.iter().any(|it| fits(it, name))
}

fn fits(pattern: &str, name: &str) -> bool {
    let (part, name) = (
        pattern.trim_matches('*').to_lowercase(),
        name.to_lowercase(),
    );
    match (pattern.starts_with('*'), pattern.ends_with('*')) {
        (true, true) => name.contains(&part),
        (true, false) => name.ends_with(&part),
        (false, true) => name.starts_with(&part),
        (false, false) => name == part,
    }
}
