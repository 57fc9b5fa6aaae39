//! The identities under which this cluster and its clients write backup sets and take locks.

use isthmus_catalog::{Catalog, JobId, RepositorySettings};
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

/// The names of this cluster's jobs in the locks of one repository.
pub struct JobNames(String);

impl JobNames {
    /// For the repository with these settings.
    pub fn new(catalog: &Catalog, settings: &RepositorySettings) -> JobNames {
        JobNames(format!("{} job ", writer(catalog, settings, None).token))
    }

    /// The job's name.
    pub fn of(&self, job: JobId) -> String {
        format!("{}{job}", self.0)
    }

    /// Whether that is the name of an ended job of this cluster.
    pub fn has_ended(&self, catalog: &Catalog, name: &str) -> bool {
        let id = name.strip_prefix(&self.0).and_then(|it| it.parse().ok());
        id.is_some_and(|id| catalog.jobs.has_ended(JobId(id)))
    }
}

/// Whether a client writes the set with this name. A schedule's name has no slash.
pub fn is_client_set(name: &str) -> bool {
    name.contains('/')
}
