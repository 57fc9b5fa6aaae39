//! Special handling of a CloudNativePG Cluster, besides its stop field.
//!
//! Its operator hibernates only a healthy Cluster, and would create pods for a new copy. So a new copy is not reconciled until it starts.

use crate::object::Object;

pub(crate) const KIND: &str = "Cluster.postgresql.cnpg.io";
const BARMAN_PLUGIN: &str = "barman-cloud.cloudnative-pg.io";
const RECONCILIATION: &str = "cnpg.io/reconciliationLoop";
/// We have turned the reconciliation off, and not the user.
const HELD: &str = "isthmus.dev/held";

/// Its operator takes over only claims without an owner.
pub(crate) fn adopts_claims(owner: &Object) -> bool {
    owner.id() == KIND
}

/// Removes the plugins that archive the write-ahead log.
pub(crate) fn remove_archiver(object: &mut Object) {
    if object.id() == KIND {
        let mut plugins = object.items(&["spec", "plugins"]).to_vec();
        plugins.retain(|it| it["isWALArchiver"] != true && it["name"] != BARMAN_PLUGIN);
        object.set_items(&["spec", "plugins"], plugins);
    }
}

pub(crate) fn hold(new_copy: &mut Object) {
    if new_copy.id() == KIND && new_copy.annotation(RECONCILIATION).is_none() {
        new_copy.annotate(RECONCILIATION, "disabled");
        new_copy.annotate(HELD, "true");
    }
}

pub(crate) fn release(object: &mut Object) {
    if object.is_marked(HELD) {
        object.remove_annotation(RECONCILIATION);
        object.remove_annotation(HELD);
    }
}
