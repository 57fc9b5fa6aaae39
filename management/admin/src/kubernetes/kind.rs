//! The two kinds, with the names and columns that the operator gives them in a Kubernetes cluster.

/// stork's API group.
pub const GROUP: &str = "stork.libopenstorage.org";
/// Its one version.
pub const VERSION: &str = "v1alpha1";
/// Both, as objects name them.
pub const API_VERSION: &str = "stork.libopenstorage.org/v1alpha1";

/// A kind of object.
pub struct Kind {
    /// As in a manifest.
    pub name: &'static str,
    /// As in a path.
    pub plural: &'static str,
    /// As people type it.
    pub short: &'static str,
    /// What can be done with it.
    pub verbs: &'static [&'static str],
    /// Title, type and JSON pointer of the columns between name and age.
    pub columns: &'static [(&'static str, &'static str, &'static str)],
}

/// The one object that says how the domains stand.
pub const DOMAINS: Kind = Kind {
    name: "ClusterDomainsStatus",
    plural: "clusterdomainsstatuses",
    short: "cds",
    verbs: &["get", "list", "watch"],
    columns: &[
        ("Local-Domain", "string", "/status/localDomain"),
        ("Active", "string", "/status/active"),
        ("Inactive", "string", "/status/inactive"),
    ],
};

/// Activations and deactivations.
pub const UPDATES: Kind = Kind {
    name: "ClusterDomainUpdate",
    plural: "clusterdomainupdates",
    short: "cdu",
    verbs: &["create", "get", "list", "patch", "watch"],
    columns: &[
        ("ClusterDomain", "string", "/spec/clusterdomain"),
        ("Active", "boolean", "/spec/active"),
        ("Status", "string", "/status/status"),
        ("Reason", "string", "/status/reason"),
    ],
};

/// Both kinds.
pub const ALL: [Kind; 2] = [DOMAINS, UPDATES];
