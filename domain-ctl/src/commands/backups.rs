//! Backups: taking, listing and deleting them. `restoring` brings them back.

mod restoring;

pub use restoring::restore;

use super::listing::Kind;
use super::{jobs, labels, several, some_of};
use crate::arguments::backups::{BackUp, Backups, DeleteBackup, NamedBackup};
use crate::client::Client;
use crate::failure::Failure;
use crate::{output, table, timestamp};
use isthmus_api::{ApiError, Backup, BackupQuery, BackupsQuery, CreateBackup, endpoints, size};

const BACKUPS: Kind<Backup> = Kind {
    headers: &[
        "ID",
        "TIME",
        "AGE",
        "REPOSITORY",
        "CLUSTER",
        "SET",
        "VOLUMES",
        "SIZE",
        "ADDED",
    ],
    name: |it| &it.id,
    row: |it, now_ms| {
        let unlisted = it.unlisted.unwrap_or_default();
        let mut names = some_of(&Vec::from_iter(it.volumes.iter().map(|it| it.name.clone())));
        names.extend(it.unlisted.map(|it| format!(" and {} more", it.count)));
        vec![
            format!("{:.8}", it.id),
            timestamp::to_the_second(it.time_ms),
            timestamp::age(now_ms, it.time_ms),
            it.repository.clone(),
            it.cluster.clone(),
            it.set.clone().unwrap_or_else(|| "-".to_owned()),
            names + flaw(it),
            size::format(
                it.volumes
                    .iter()
                    .fold(unlisted.bytes, |sum, it| it.bytes.saturating_add(sum)),
            ),
            size::format(it.stored_bytes),
        ]
    },
    wide: &[
        ("READ", |it, _| size::format(it.read_bytes)),
        ("METADATA", |it, _| size::format(it.metadata_bytes)),
        ("SNAPSHOT", |it, _| it.snapshot.clone()),
        ("CLUSTER-ID", |it, _| it.cluster_id.clone()),
        ("LOCAL-TIME", |it, _| {
            local_time(it.time_ms).unwrap_or_default()
        }),
    ],
    labels: None,
    missing: |id| Failure::Refused(ApiError::new(format!("backup {id} not found"))),
};

/// `backup volume NAME…`.
pub fn create(client: &Client, what: BackUp) -> Result<(), Failure> {
    let BackUp::Volume {
        names,
        selector,
        repository,
        limit,
        wait,
        timeout,
        reason,
    } = what;
    warn_of_far_copies(client, &selector.join(","));
    let wanted = CreateBackup {
        repository: super::repositories::named_or_only(client, repository)?,
        volumes: names,
        selector: (!selector.is_empty()).then(|| selector.join(",")),
        bytes_per_second_max: limit,
        reason,
        ..CreateBackup::default()
    };
    let begun = client.call(&endpoints::create_backup(&wanted))?;
    jobs::conclude(client, begun, wait.then_some(timeout), |job| {
        format!(
            "Backup {:.8} created successfully",
            job.backup.as_deref().unwrap_or_default()
        )
    })
}

/// In this machine's time zone, as `--as-of` takes it.
fn local_time(ms: u64) -> Option<String> {
    let time = jiff::Timestamp::from_millisecond(ms.try_into().ok()?).ok()?;
    let local = time.to_zoned(jiff::tz::TimeZone::system());
    Some(local.strftime("%Y-%m-%dT%H:%M:%S%:z").to_string())
}

/// A selector that matches both far copies and other volumes takes only the others.
fn warn_of_far_copies(client: &Client, selector: &str) -> Option<()> {
    let selector: isthmus_notation::Selector =
        selector.parse().ok().filter(|_| !selector.is_empty())?;
    let volumes = client
        .call(&endpoints::list_volumes())
        .ok()?
        .items
        .into_iter();
    let (copies, others): (Vec<_>, Vec<_>) = volumes
        .filter(|it| selector.selects(&it.labels))
        .partition(|it| it.standby.is_some());
    (!copies.is_empty() && !others.is_empty()).then(|| {
        let names = super::some_of(&Vec::from_iter(copies.into_iter().map(|it| it.name)));
        output::complain(&format!("Warning: this backup leaves out the far copies {names}; back them up by name, or with a schedule"));
    })
}

/// `get backups`. A repository that can't be listed makes it fail, after the others are shown.
pub fn get(
    client: &Client,
    Backups {
        repository,
        volume,
        show_labels,
    }: Backups,
) -> Result<(), Failure> {
    let kind = BACKUPS.with_labels(show_labels, |it| &it.labels);
    let list = client.call(&endpoints::list_backups(&BackupsQuery {
        repository,
        volume,
        brief: output::is_for_people(),
    }))?;
    let now_ms = jiff::Timestamp::now().as_millisecond().unsigned_abs();
    output::print(&list, |list| {
        let mut text = kind.table(&list.items, now_ms);
        for (count, why) in [
            (list.foreign, "other programs wrote"),
            (list.unreadable, "are damaged or need a newer version"),
        ] {
            if count > 0 {
                text.push_str(&format!(
                    "Not listed: {count} restic snapshots that {why}\n"
                ));
            }
        }
        text
    })?;
    for (name, why) in &list.problems {
        output::complain(&format!("error: repository {name} can't be listed: {why}"));
    }
    match list.problems.is_empty() {
        true => Ok(()),
        false => Err(Failure::Code(1)),
    }
}

/// `describe backup ID`.
pub fn describe(
    client: &Client,
    NamedBackup { id, repository }: NamedBackup,
) -> Result<(), Failure> {
    let query = BackupQuery {
        repository,
        writer: None,
        reason: String::new(),
    };
    output::print(
        &client.call(&endpoints::get_backup(&id, &query))?,
        description,
    )
}

/// `delete backup ID…`.
pub fn delete(client: &Client, wanted: &DeleteBackup) -> Result<(), Failure> {
    let query = BackupQuery {
        repository: wanted.repository.clone(),
        writer: None,
        reason: wanted.manner.reason.clone(),
    };
    several::delete("backups", &wanted.which, |id| {
        let begun = client.call(&endpoints::delete_backup(id, &query))?;
        jobs::conclude(client, begun, wanted.manner.patience(), |_| {
            format!("Backup {id} deleted successfully")
        })
    })
}

fn flaw(backup: &Backup) -> &'static str {
    match (backup.damaged, backup.left_out.is_empty()) {
        (true, _) => " (damaged)",
        (false, false) => " (partial)",
        (false, true) => "",
    }
}

fn description(backup: &Backup) -> String {
    let schedules = Vec::from_iter(backup.schedules.iter().map(|it| it.name.clone()));
    let newer = backup
        .later_times_ms
        .iter()
        .map(|(name, ms)| format!("{name} ({})", timestamp::to_the_second(*ms)));
    let lines = [
        ("ID", backup.id.clone()),
        ("Repository", backup.repository.clone()),
        ("Time", timestamp::to_the_second(backup.time_ms)),
        ("Newer data", some_of(&Vec::from_iter(newer))),
        (
            "Cluster",
            format!("{} (id {})", backup.cluster, backup.cluster_id),
        ),
        (
            "Set",
            backup
                .set
                .clone()
                .unwrap_or_else(|| "- (taken by hand)".to_owned()),
        ),
        (
            "Files",
            backup.files.map(|it| it.to_string()).unwrap_or_default(),
        ),
        ("Left out", backup.left_out.join(", ")),
        (
            "Damaged",
            if backup.damaged {
                "yes, at the last check"
            } else {
                ""
            }
            .to_owned(),
        ),
        ("Read", size::format(backup.read_bytes)),
        (
            "Added",
            format!(
                "{}, of which {} is metadata",
                size::format(backup.stored_bytes),
                size::format(backup.metadata_bytes)
            ),
        ),
        ("Schedules", some_of(&schedules)),
    ];
    let lines = lines.into_iter().filter(|(_, value)| !value.is_empty());
    let text = String::from_iter(
        lines.map(|(label, value)| format!("{:<11} {value}\n", format!("{label}:"))),
    );
    let rows = backup.volumes.iter().map(|it| {
        vec![
            it.name.clone(),
            size::format(it.bytes),
            it.block_bytes.to_string(),
            labels::text(&it.policy),
            labels::text(&it.labels),
        ]
    });
    text + "\n"
        + &table::render(
            &["VOLUME", "SIZE", "BLOCK", "POLICY", "LABELS"],
            &Vec::from_iter(rows),
        )
}
