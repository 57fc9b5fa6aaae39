//! The identities under which this cluster and its clients write backup sets.

use isthmus_catalog::{Catalog, RepositorySettings};
use isthmus_repository::Writer;

/// The cluster itself, or one of its clients. Both sides of a forced generation may be running, so each is a writer of its own.
pub fn writer(catalog: &Catalog, settings: &RepositorySettings, client: Option<&str>) -> Writer {
    let (name, id, lineage) = (&catalog.cluster_name, catalog.cluster_id, &catalog.lineage);
    let cluster = format!("cluster {name} (id {id:016x}, generation {lineage}");
    match client {
        // Independent of the settings, because a client removes and adds repositories as it needs them.
        Some(client) => Writer {
            token: format!("{id:016x}{:016x} {client}", lineage.id()),
            description: format!("{client} on storage {cluster})"),
        },
        None => Writer {
            token: format!("{:016x}{:016x}", settings.writer, lineage.id()),
            description: format!("{cluster}, writer {:08x})", settings.writer >> 32),
        },
    }
}

/// Whether a client writes the set with this name. A schedule's name has no slash.
pub fn is_client_set(name: &str) -> bool {
    name.contains('/')
}
