//! The annotations and labels that carry state between the two clusters.

use kube::Resource;

/// The prefix of stork's marks.
pub const STORK: &str = "stork.libopenstorage.org/";
/// On every copied object; on a stopped workload also as a label.
pub const MIGRATED: &str = "stork.libopenstorage.org/migrated";
/// On a stopped workload: the replicas to start it with.
pub const MIGRATION_REPLICAS: &str = "stork.libopenstorage.org/migrationReplicas";
/// On the destination's copy of a schedule.
pub const STATIC_COPY: &str = "stork.libopenstorage.org/static-copy";
/// On a migration: the schedule that started it.
pub const SCHEDULE_NAME: &str = "stork.libopenstorage.org/migration-schedule-name";
/// On a last-mile migration: the schedule of its action.
pub const LAST_MILE: &str = "stork.libopenstorage.org/lastmile-migration-schedule-name";

/// On a static copy: the cluster domain of the cluster that holds the original.
pub const SOURCE_DOMAIN: &str = "isthmus.dev/source-domain";
/// On a static copy: the storage cluster behind the original, as its `ClusterDomainsStatus` gives it in [`STORAGE`].
pub const SOURCE_STORAGE: &str = "isthmus.dev/source-storage";
/// On a static copy: the namespaces that the original selected last, separated by commas.
pub const NAMESPACES: &str = "isthmus.dev/namespaces";
/// On a `ClusterDomainsStatus`: what tells its storage cluster from others of the same name.
pub const STORAGE: &str = "isthmus.dev/storage";
/// On a `ClusterDomainsStatus`: its storage cluster's ID, by which peers know it.
pub const STORAGE_ID: &str = "isthmus.dev/storage-id";
/// On a `ClusterDomainsStatus`: the namespace in which its operator expects the objects of far points.
pub const POINTS_NAMESPACE: &str = "isthmus.dev/points-namespace";
/// At a destination, on an asynchronous or backup schedule and what it needs: the migration schedule after whose failover it runs there.
pub const FOLLOWS: &str = "isthmus.dev/follows";
/// On a namespace: the uid of the test failover that made it.
pub const TEST_FAILOVER: &str = "isthmus.dev/test-failover";
/// On any object: no migration copies it.
pub const SKIP: &str = "stork.libopenstorage.org/skip-resource";
/// On a migration: it copies from the paired cluster to this one, for a failback.
pub const REVERSE: &str = "isthmus.dev/reverse";
/// On a copied workload that was started: no migration may overwrite it.
pub const ACTIVATED: &str = "isthmus.dev/activated";
/// On a stopped workload or a suspended schedule: the action that did it, so that it can undo exactly that.
pub const STOPPED_BY: &str = "isthmus.dev/stopped-by";
/// On a static copy: when the last migration ended that copied anything (RFC 3339).
pub const COPIED: &str = "isthmus.dev/copied";
/// On a schedule: the failover for which the source's workloads have been stopped.
pub const STOPPED_FOR: &str = "isthmus.dev/stopped-for";

/// The value of an annotation.
pub fn get<'a>(object: &'a impl Resource, key: &str) -> Option<&'a str> {
    Some(object.meta().annotations.as_ref()?.get(key)?)
}

/// Whether an annotation is true, in one of the spellings that Go accepts.
pub fn is_set(object: &impl Resource, key: &str) -> bool {
    get(object, key)
        .is_some_and(|value| matches!(value, "true" | "True" | "TRUE" | "t" | "T" | "1"))
}

/// Sets an annotation.
pub fn set(object: &mut impl Resource, key: &str, value: impl Into<String>) {
    let annotations = object.meta_mut().annotations.get_or_insert_default();
    annotations.insert(key.to_owned(), value.into());
}

/// Removes an annotation.
pub fn remove(object: &mut impl Resource, key: &str) {
    if let Some(annotations) = &mut object.meta_mut().annotations {
        annotations.remove(key);
    }
}
