//! The facts and remedies about a restore in a volume's explanation.

use super::wording::remedy;
use isthmus_api::{Remedy, Volume};
use isthmus_catalog::{Catalog, VolumeRecord};

pub fn facts(catalog: &Catalog, record: &VolumeRecord, shown: &Volume) -> Vec<String> {
    if let Some(it) = shown.restore.as_ref().and_then(|it| it.receiving.as_ref()) {
        return vec![format!("it is being {} by job {}", it.how, it.job)];
    }
    if let Some(restore) = &shown.restore {
        let progress = (restore.progress).map_or_else(String::new, |it| format!(" ({it})"));
        return vec![format!(
            "it is being restored to snapshot {}{progress}; snapshot {} keeps its previous content",
            restore.snapshot, restore.before
        )];
    }
    let half = record.marks_of_set().next().map(|mark| {
        format!(
            "it may be half restored: its replicas took part in the restore to snapshot {}, and are not known to have finished it",
            catalog.snapshot_name(mark.restore.to)
        )
    });
    let failure = shown
        .last_restore
        .as_ref()
        .and_then(|it| it.failure.as_ref());
    let failure = failure.map(|why| format!("its last restore failed: {why}"));
    half.into_iter().chain(failure).collect()
}

/// The way on if the only site with the volume never returns.
pub fn give_up(record: &VolumeRecord) -> Remedy {
    remedy(
        format!("domain-ctl delete volume {}", record.name),
        "only if its site is lost for good: ends the restore, and gives up the volume's content; a backup can then be restored under its name",
    )
}

pub fn remedies(catalog: &Catalog, record: &VolumeRecord) -> Vec<Remedy> {
    let name = &record.name;
    let restore_to = |id, consequence: &str| {
        let snapshot = &catalog
            .snapshots
            .get(&id)
            .filter(|it| it.is_ready() && !it.is_deleted)?
            .name;
        Some(remedy(
            format!("domain-ctl restore volume {name} --snapshot {snapshot}"),
            consequence,
        ))
    };
    if let Some(restore) = record.restore {
        let watch = remedy(
            format!("domain-ctl get volumes {name} --watch"),
            "shows when the restore ends; it continues automatically, even after a failover",
        );
        let mut jobs = catalog.jobs.running();
        let job = jobs.find(|(_, job)| catalog.restored_by(job).any(|(_, it)| it == record));
        let consequence = "returns to the previous content instead";
        let back = match job {
            _ if restore.to == restore.before && !record.is_receiving() => None,
            Some((id, _)) => Some(remedy(format!("domain-ctl cancel job {id}"), consequence)),
            None => restore_to(restore.before, consequence),
        };
        return [watch].into_iter().chain(back).collect();
    }
    let Some(mark) = record.marks_of_set().next() else {
        return Vec::new();
    };
    let choices = [
        restore_to(
            mark.restore.to,
            "finishes the restore; the present content is kept as a new snapshot",
        ),
        restore_to(
            mark.restore.before,
            "returns to the content from before the restore",
        ),
        Some(remedy(
            format!("domain-ctl restore volume {name} --keep-as-is"),
            "allows clients again; a file system on it may be a mixture of two points in time, so check it first",
        )),
    ];
    choices.into_iter().flatten().collect()
}
