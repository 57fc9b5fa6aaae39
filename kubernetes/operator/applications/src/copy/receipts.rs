//! Which originals have reached the destination.
//!
//! If the destination lacks an original's twin, either somebody deleted it there, or the source failed before it was
//! copied. A failback may purge the original only in the first case. So each namespace at the destination lists the
//! originals that arrived, by the start of their uids' hashes.

use super::survey::Task;
use crate::claims::Claim;
use crate::inventory::Inventory;
use crate::kinds::Kind;
use crate::object::Object;
use crate::portable::{COPIED, ORIGIN};
use crate::selection::read_namespaces;
use crate::store::{self, READERS, together};
use futures_util::FutureExt;
use isthmus_resources::{Cluster, Error};
use std::collections::{BTreeMap, BTreeSet};

const RECEIPT_DIGITS: usize = 10;
/// A third of what an object's annotations may hold. Originals beyond it are not purged.
const RECEIPTS_MAX: usize = 8000;

/// Whether a namespace of the destination lists this original.
pub(super) fn has_arrived(original: &Object, namespace: &Object) -> bool {
    let (list, receipt) = (namespace.annotation(COPIED), receipt(original));
    list.is_some_and(|list| list.split(' ').any(|entry| entry == receipt))
}

/// Whether this original had reached the destination. If that now has another object of its name, a failback may replace the original.
pub(super) async fn has_reached(destination: &Cluster, original: &Object) -> Result<bool, Error> {
    let namespace = store::get(destination, &Kind::namespace(), "", original.namespace()).await?;
    Ok(namespace.is_some_and(|it| has_arrived(original, &it)))
}

/// Whether a failback would replace this claim of the source, if the destination's claim of that name has another volume.
///
/// # Errors
/// If a cluster can't be read.
pub async fn is_replaced_by_failback(
    source: &Cluster,
    destination: &Cluster,
    claim: &Claim,
) -> Result<bool, Error> {
    let (
        kind,
        Claim {
            namespace, name, ..
        },
    ) = (Kind::claim(), claim);
    let copy = store::get(destination, &kind, namespace, name).await?;
    match copy.and(store::get(source, &kind, namespace, name).await?) {
        Some(original) => has_reached(destination, &original).await,
        None => Ok(false),
    }
}

/// Why nothing may be purged, if a namespace of the source was made anew. Then the copies may be all that is left.
pub(super) async fn doubt(task: Task<'_>, from: &Inventory) -> Result<Option<String>, Error> {
    let copies = read_namespaces(task.admin(), &task.selection.namespaces).await?;
    let is_new = |copy: &Object| {
        let original = from.get("Namespace", "", copy.name());
        original
            .zip(copy.annotation(ORIGIN))
            .is_some_and(|(original, origin)| original.uid() != origin)
    };
    Ok(copies.into_iter().flatten().find(is_new).map(|copy| {
        format!(
            "it is not purged, as namespace {0} was recreated at the source; to allow that, run \
             `kubectl annotate namespace {0} {ORIGIN}-` at the destination",
            copy.name()
        )
    }))
}

/// Lists the originals that have a copy now.
pub(super) async fn record(task: Task<'_>, from: &Inventory, to: &Inventory) -> Result<(), Error> {
    let mut receipts: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for original in from.all() {
        if to.twin(original).is_some_and(Object::is_copy) {
            let list = receipts.entry(original.namespace()).or_default();
            list.insert(receipt(original));
        }
    }
    let mut jobs = Vec::new();
    for namespace in from.of("Namespace") {
        if let Some(list) = receipts.remove(namespace.name()) {
            let list: Vec<String> = list.into_iter().take(RECEIPTS_MAX).collect();
            jobs.push(write(task, namespace, list.join(" ")).boxed());
        }
    }
    together(READERS, jobs).await?;
    Ok(())
}

/// If the cluster refuses, a failback purges less.
async fn write(task: Task<'_>, original: &Object, list: String) -> Result<(), Error> {
    let change = |namespace: &mut Object| {
        namespace.annotate(COPIED, &list);
        namespace.annotate(ORIGIN, original.uid());
        Ok(())
    };
    match store::edit(task.admin(), original, &change).await {
        Ok(_) | Err(Error::Api(_)) => Ok(()),
        Err(error) => Err(error),
    }
}

fn receipt(original: &Object) -> String {
    let digest = blake3::hash(original.uid().as_bytes()).to_hex();
    digest.chars().take(RECEIPT_DIGITS).collect()
}
