//! The kinds that can be collected: those that are built in, those that a registration names, and on request all others.

use crate::shipped::SHIPPED;
use crate::switch::Switch;
use isthmus_resources::ApplicationRegistration;
use isthmus_resources::kind::{GROUP, VERSION};
use isthmus_resources::registration::{self, RegisteredKind};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::APIResource;
use std::sync::Arc;

pub(crate) const CLAIM: &str = "PersistentVolumeClaim";
pub(crate) const VOLUME: &str = "PersistentVolume";
pub(crate) const MACHINE: &str = "VirtualMachine";

const RBAC: &str = "rbac.authorization.k8s.io";
const ADMISSION: &str = "admissionregistration.k8s.io";
const INSTANCE_TYPES: &str = "instancetype.kubevirt.io";

/// Group, version, kind and plural.
type Row = (&'static str, &'static str, &'static str, &'static str);

#[rustfmt::skip]
const NAMESPACED: &[Row] = &[
    ("", "v1", CLAIM, "persistentvolumeclaims"),
    ("", "v1", "ConfigMap", "configmaps"),
    ("", "v1", "Secret", "secrets"),
    ("", "v1", "Service", "services"),
    ("", "v1", "Endpoints", "endpoints"),
    ("", "v1", "ServiceAccount", "serviceaccounts"),
    ("", "v1", "ResourceQuota", "resourcequotas"),
    ("", "v1", "LimitRange", "limitranges"),
    ("apps", "v1", "Deployment", "deployments"),
    ("apps", "v1", "StatefulSet", "statefulsets"),
    ("apps", "v1", "ReplicaSet", "replicasets"),
    ("apps", "v1", "DaemonSet", "daemonsets"),
    ("batch", "v1", "CronJob", "cronjobs"),
    ("batch", "v1", "Job", "jobs"),
    (RBAC, "v1", "Role", "roles"),
    (RBAC, "v1", "RoleBinding", "rolebindings"),
    ("networking.k8s.io", "v1", "Ingress", "ingresses"),
    ("networking.k8s.io", "v1", "NetworkPolicy", "networkpolicies"),
    ("policy", "v1", "PodDisruptionBudget", "poddisruptionbudgets"),
    ("apps.openshift.io", "v1", "DeploymentConfig", "deploymentconfigs"),
    ("image.openshift.io", "v1", "ImageStream", "imagestreams"),
    ("route.openshift.io", "v1", "Route", "routes"),
    ("template.openshift.io", "v1", "Template", "templates"),
    ("kubevirt.io", "v1", MACHINE, "virtualmachines"),
    (INSTANCE_TYPES, "v1beta1", "VirtualMachineInstancetype", "virtualmachineinstancetypes"),
    (INSTANCE_TYPES, "v1beta1", "VirtualMachinePreference", "virtualmachinepreferences"),
];

/// The rights that 0.2 installed do not cover these.
#[rustfmt::skip]
const ADDED: &[Row] = &[
    ("discovery.k8s.io", "v1", "EndpointSlice", "endpointslices"),
    ("autoscaling", "v2", "HorizontalPodAutoscaler", "horizontalpodautoscalers"),
    ("", "v1", "ReplicationController", "replicationcontrollers"),
    ("", "v1", "PodTemplate", "podtemplates"),
    ("resource.k8s.io", "v1", "ResourceClaimTemplate", "resourceclaimtemplates"),
    (GROUP, VERSION, "Rule", "rules"),
];

#[rustfmt::skip]
const CLUSTER_SCOPED: &[Row] = &[
    ("", "v1", VOLUME, "persistentvolumes"),
    (RBAC, "v1", "ClusterRole", "clusterroles"),
    (RBAC, "v1", "ClusterRoleBinding", "clusterrolebindings"),
    ("scheduling.k8s.io", "v1", "PriorityClass", "priorityclasses"),
    (ADMISSION, "v1", "ValidatingWebhookConfiguration", "validatingwebhookconfigurations"),
    (ADMISSION, "v1", "MutatingWebhookConfiguration", "mutatingwebhookconfigurations"),
];

/// Not collected even if registered: they describe what runs now, or would fill a volume anew.
const NEVER: &[&str] = &[
    "Pod",
    "VolumeSnapshot",
    "DataVolume",
    "VirtualMachineInstance",
    "VirtualMachineInstanceMigration",
    "VolumeGroupSnapshot",
    "ResourceClaim",
];

/// A cluster's own records, by group and kind. Nobody misses them in the other cluster.
const RECORDS: &[(&str, &str)] = &[
    ("", "Event"),
    ("events.k8s.io", "Event"),
    ("apps", "ControllerRevision"),
    ("coordination.k8s.io", "Lease"),
    ("storage.k8s.io", "CSIStorageCapacity"),
];

/// Why a kind is known.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Origin {
    BuiltIn,
    /// It is built in, but an installation may lack the rights for it.
    Added,
    /// The ApplicationRegistration of this name has it.
    Registered(String),
    /// One of our own registrations has it.
    Shipped,
    /// Only the cluster's discovery has it.
    Found,
    /// The same, and it is never copied.
    Local,
}

/// One kind of object.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Kind {
    /// `Service` if it is built in, `Service.serving.knative.dev` if it is registered. Rules match on this.
    pub id: String,
    pub group: String,
    pub version: String,
    pub name: String,
    /// Empty for a registered kind until a cluster has told it.
    pub plural: String,
    pub namespaced: bool,
    pub switches: Vec<Switch>,
    pub keep_status: bool,
    pub origin: Origin,
    /// Why its registration can't stop it. Then its objects must not be copied.
    pub flaw: Option<String>,
}

impl Kind {
    /// The built-in kinds, the registered ones, and the shipped ones. Of two for one kind, the first counts.
    pub fn all(registrations: &[ApplicationRegistration]) -> Vec<Kind> {
        let namespaced = NAMESPACED.iter().map(|row| Kind::built_in(*row, true));
        let others = CLUSTER_SCOPED.iter().map(|row| Kind::built_in(*row, false));
        let added = ADDED.iter().map(|row| Kind {
            origin: Origin::Added,
            ..Kind::built_in(*row, true)
        });
        let mut kinds: Vec<Kind> = namespaced.chain(others).chain(added).collect();
        let registered = registrations.iter().flat_map(|it| {
            let name = it.metadata.name.clone().unwrap_or_default();
            (it.resources.iter())
                .map(move |entry| Kind::custom(entry, Origin::Registered(name.clone())))
        });
        for kind in registered.chain(SHIPPED.iter().map(Kind::shipped)) {
            // A copied schedule or action would be carried out at the other side.
            let is_barred = kind.group == GROUP || NEVER.contains(&kind.name.as_str());
            if !is_barred && !kinds.iter().any(|it| it.is_same(&kind)) {
                kinds.push(kind);
            }
        }
        kinds
    }

    /// A kind from a cluster's discovery; none if it can't be part of an application.
    pub fn found(group: &str, version: &str, resource: &APIResource) -> Option<Kind> {
        Kind::discovered(group, version, resource).filter(|it| it.namespaced)
    }

    /// A stored kind of either scope from a cluster's discovery.
    pub fn discovered(group: &str, version: &str, resource: &APIResource) -> Option<Kind> {
        // Views of other objects, and metrics, lack one of these.
        let is_stored = ["create", "list", "watch"]
            .iter()
            .all(|verb| resource.verbs.iter().any(|it| it == verb));
        let is_record = group == GROUP || RECORDS.contains(&(group, resource.kind.as_str()));
        let origin = match NEVER.contains(&resource.kind.as_str()) || !group.contains('.') {
            true => Origin::Local,
            false => Origin::Found,
        };
        (is_stored && !is_record && !resource.name.contains('/')).then(|| Kind {
            id: match origin {
                Origin::Local if !group.contains('.') => resource.kind.clone(),
                _ => format!("{}.{group}", resource.kind),
            },
            group: group.to_owned(),
            version: version.to_owned(),
            name: resource.kind.clone(),
            plural: resource.name.clone(),
            namespaced: resource.namespaced,
            switches: Switch::discovered(group, &resource.kind),
            keep_status: false,
            origin,
            flaw: None,
        })
    }

    /// Whether objects of the kind with this name describe what runs now.
    pub fn is_transient(name: &str) -> bool {
        name == "Job" || NEVER.contains(&name) || RECORDS.iter().any(|it| it.1 == name)
    }

    /// A built-in kind of a namespace.
    pub fn named(name: &str) -> Option<Arc<Kind>> {
        let row = NAMESPACED.iter().find(|it| it.2 == name)?;
        Some(Arc::new(Kind::built_in(*row, true)))
    }

    pub fn is_same(&self, other: &Kind) -> bool {
        self.group == other.group && self.name == other.name
    }

    pub fn job() -> Arc<Kind> {
        Arc::new(Kind::built_in(("batch", "v1", "Job", "jobs"), true))
    }

    pub fn cron_job() -> Arc<Kind> {
        Arc::new(Kind::built_in(("batch", "v1", "CronJob", "cronjobs"), true))
    }

    pub fn replica_set() -> Arc<Kind> {
        Arc::new(Kind::built_in(
            ("apps", "v1", "ReplicaSet", "replicasets"),
            true,
        ))
    }

    pub fn endpoint_slice() -> Arc<Kind> {
        Arc::new(Kind::built_in(ADDED[0], true))
    }

    pub fn webhook_configurations() -> Vec<Arc<Kind>> {
        let rows = CLUSTER_SCOPED.iter().filter(|row| row.0 == ADMISSION);
        rows.map(|row| Arc::new(Kind::built_in(*row, false)))
            .collect()
    }

    pub fn admission_policy_and_binding() -> [Arc<Kind>; 2] {
        [
            ("ValidatingAdmissionPolicy", "validatingadmissionpolicies"),
            (
                "ValidatingAdmissionPolicyBinding",
                "validatingadmissionpolicybindings",
            ),
        ]
        .map(|(name, plural)| Arc::new(Kind::built_in((ADMISSION, "v1", name, plural), false)))
    }

    pub fn claim() -> Arc<Kind> {
        Arc::new(Kind::built_in(NAMESPACED[0], true))
    }

    pub fn volume() -> Arc<Kind> {
        Arc::new(Kind::built_in(CLUSTER_SCOPED[0], false))
    }

    pub fn pod() -> Arc<Kind> {
        Arc::new(Kind::built_in(("", "v1", "Pod", "pods"), true))
    }

    pub fn namespace() -> Arc<Kind> {
        Arc::new(Kind::built_in(("", "v1", "Namespace", "namespaces"), false))
    }

    pub fn storage_class() -> Arc<Kind> {
        let row = ("storage.k8s.io", "v1", "StorageClass", "storageclasses");
        Arc::new(Kind::built_in(row, false))
    }

    pub fn definition() -> Arc<Kind> {
        let (name, plural) = ("CustomResourceDefinition", "customresourcedefinitions");
        let row = ("apiextensions.k8s.io", "v1", name, plural);
        Arc::new(Kind::built_in(row, false))
    }

    pub fn application_registration() -> Arc<Kind> {
        let (name, plural) = ("ApplicationRegistration", "applicationregistrations");
        Arc::new(Kind::built_in((GROUP, VERSION, name, plural), false))
    }

    /// The kinds that only make room for an application.
    pub fn groundwork() -> [Arc<Kind>; 4] {
        [
            Kind::definition(),
            Kind::application_registration(),
            Kind::storage_class(),
            Kind::namespace(),
        ]
    }

    pub fn api_version(&self) -> String {
        match self.group.as_str() {
            "" => self.version.clone(),
            group => format!("{group}/{}", self.version),
        }
    }

    /// Whether a CustomResourceDefinition may stand behind it.
    pub fn is_custom(&self) -> bool {
        self.is_registered() || self.origin == Origin::Found || self.group.ends_with("kubevirt.io")
    }

    /// Whether a registration names it, ours or a user's.
    pub fn is_registered(&self) -> bool {
        matches!(self.origin, Origin::Registered(_) | Origin::Shipped)
    }

    /// Whether a list that fails with this status only leaves the kind out. Nobody has asked for such a kind by its name.
    pub fn may_fail_with(&self, code: Option<u16>) -> bool {
        match (&self.origin, code) {
            (Origin::BuiltIn | Origin::Registered(_), _) => false,
            (_, Some(403)) => true,
            // Its own server, or its conversion webhook, is down.
            (Origin::Shipped | Origin::Found | Origin::Local, Some(404 | 405 | 500..)) => {
                !self.is_workload()
            }
            _ => false,
        }
    }

    pub fn is_workload(&self) -> bool {
        !self.switches.is_empty()
    }

    fn built_in((group, version, name, plural): Row, namespaced: bool) -> Kind {
        Kind {
            id: name.to_owned(),
            group: group.to_owned(),
            version: version.to_owned(),
            name: name.to_owned(),
            plural: plural.to_owned(),
            namespaced,
            switches: Switch::built_in(name),
            keep_status: false,
            origin: Origin::BuiltIn,
            flaw: None,
        }
    }

    fn custom(entry: &RegisteredKind, origin: Origin) -> Kind {
        let (switches, flaw) = Switch::registered(entry);
        Kind {
            id: format!("{}.{}", entry.kind, entry.group),
            group: entry.group.clone(),
            version: entry.version.clone(),
            name: entry.kind.clone(),
            plural: String::new(),
            namespaced: true,
            switches,
            keep_status: entry.keep_status,
            origin,
            flaw,
        }
    }

    fn shipped(&(group, version, kind, stops): &crate::shipped::Row) -> Kind {
        let stops = stops
            .iter()
            .map(|&(path, r#type, value)| registration::Switch {
                path: path.to_owned(),
                r#type: r#type.to_owned(),
                value: value.to_owned(),
            });
        let entry = RegisteredKind {
            group: group.to_owned(),
            version: version.to_owned(),
            kind: kind.to_owned(),
            custom_suspend_options: stops.collect(),
            ..RegisteredKind::default()
        };
        Kind::custom(&entry, Origin::Shipped)
    }
}
