//! A restore of kvdb from a saved catalog keeps every volume and snapshot that the survivor holds, however old the saved catalog is.
//!
//! Why it must hold: nodes remove replicas and images that the catalog lacks, so a restore that forgot one would destroy its data
//! (decision 61). The checkers of reads then require the data itself.

use isthmus_catalog::{Catalog, SnapshotRecord};

/// `held` is the survivor's catalog and `newest` the cluster's: whatever only one of them has may be gone.
///
/// # Errors
/// What `restored` has lost.
pub fn check(held: &Catalog, newest: &Catalog, restored: &Catalog) -> Result<(), String> {
    for (volume, record) in &held.volumes {
        let bytes = |catalog: &Catalog| catalog.volumes.get(volume).map(|it| it.bytes);
        if bytes(restored) < bytes(newest).min(Some(record.bytes)) {
            return Err(format!(
                "the survivor holds {} bytes of {volume}, and the restored catalog has {:?}",
                record.bytes,
                bytes(restored)
            ));
        }
    }
    // A backup's own snapshot goes with its job, which ends, or with its repository, which the saved catalog may lack.
    for (snapshot, _) in held
        .snapshots
        .iter()
        .filter(|(_, it)| !it.is_only_for_backups())
    {
        let is_listed = |it: &SnapshotRecord| it.is_ready() && !it.is_deleted;
        let lists = |catalog: &Catalog| catalog.snapshots.get(snapshot).is_some_and(is_listed);
        if lists(held) && lists(newest) && !lists(restored) {
            return Err(format!(
                "the survivor holds snapshot {snapshot}, and the restored catalog lacks it"
            ));
        }
    }
    Ok(())
}
