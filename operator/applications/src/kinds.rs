//! The kinds that can be collected: those that are built in, and those that an ApplicationRegistration names.

use crate::switch::Switch;
use isthmus_resources::ApplicationRegistration;
use isthmus_resources::kind::{GROUP, VERSION};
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
];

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
    /// The ApplicationRegistration that names it.
    pub registration: Option<String>,
}

impl Kind {
    /// The built-in kinds and the registered ones. A registration can't redefine a kind.
    pub fn all(registrations: &[ApplicationRegistration]) -> Vec<Kind> {
        let namespaced = NAMESPACED.iter().map(|row| Kind::built_in(*row, true));
        let others = CLUSTER_SCOPED.iter().map(|row| Kind::built_in(*row, false));
        let mut kinds: Vec<Kind> = namespaced.chain(others).collect();
        for registration in registrations {
            for entry in &registration.resources {
                let is_known = |kind: &Kind| kind.group == entry.group && kind.name == entry.kind;
                // A copied schedule or action would be carried out at the other side.
                let is_ours = entry.group == GROUP;
                if is_ours || NEVER.contains(&entry.kind.as_str()) || kinds.iter().any(is_known) {
                    continue;
                }
                kinds.push(Kind {
                    id: format!("{}.{}", entry.kind, entry.group),
                    group: entry.group.clone(),
                    version: entry.version.clone(),
                    name: entry.kind.clone(),
                    plural: String::new(),
                    namespaced: true,
                    switches: Switch::registered(entry),
                    keep_status: entry.keep_status,
                    registration: registration.metadata.name.clone(),
                });
            }
        }
        kinds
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

    pub fn api_version(&self) -> String {
        match self.group.as_str() {
            "" => self.version.clone(),
            group => format!("{group}/{}", self.version),
        }
    }

    /// Whether a CustomResourceDefinition may stand behind it.
    pub fn is_custom(&self) -> bool {
        self.registration.is_some() || self.group.ends_with("kubevirt.io")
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
            registration: None,
        }
    }
}
