//! Which volumes and which backup a request means.

use super::origin::{self, Version};
use crate::facts::volume_named;
use crate::rejection::{Rejection, RejectionKind};
use isthmus_api::{ApiError, Backup, BackupChoice, CreateBackup, RestoredVolume, timestamp};
use isthmus_catalog::{Catalog, ClientFiles, Subjects};
use isthmus_control::schedules::subjects;
use isthmus_engine::VolumeId;
use std::collections::{BTreeMap, BTreeSet};

/// A shorter prefix would too easily be a typing error that matches.
const PREFIX_LETTERS_MIN: usize = 4;
/// Volumes that a message names.
const NAMED_MAX: usize = 10;

/// The existing snapshot to back up, if the request names one.
///
/// # Errors
/// If it also chooses volumes.
pub fn snapshot(wanted: &CreateBackup) -> Result<Option<String>, Rejection> {
    match wanted.snapshot.is_some() && (wanted.selector.is_some() || !wanted.volumes.is_empty()) {
        true => Err(Rejection::field(
            "snapshot",
            "a backup of a snapshot covers all its volumes: leave out volumes and selector",
        )),
        false => Ok(wanted.snapshot.clone()),
    }
}

/// The staged files to back up, if the request names any.
///
/// # Errors
/// If its other fields do not fit.
pub fn files(wanted: &CreateBackup) -> Result<Option<ClientFiles>, Rejection> {
    let (id, set) = match (
        wanted.files.clone(),
        wanted.set.clone(),
        wanted.writer.clone(),
    ) {
        (None, None, None) => return Ok(None),
        (Some(id), set, writer) if set.is_some() == writer.is_some() => (id, set.zip(writer)),
        // Only admins can stage files, so only they can add to a set that a standby follows.
        _ => {
            return Err(Rejection::field(
                "set",
                "give set, writer and files together",
            ));
        }
    };
    match wanted.selector.is_some() || !wanted.volumes.is_empty() {
        true => Err(Rejection::field(
            "files",
            "name a held snapshot instead of volumes or a selector",
        )),
        false => Ok(Some(ClientFiles { id, set })),
    }
}

/// The volumes to back up.
///
/// # Errors
/// If one does not exist, or the selector is invalid or selects none.
pub fn volumes(catalog: &Catalog, wanted: &CreateBackup) -> Result<BTreeSet<VolumeId>, Rejection> {
    let selector = match (&wanted.volumes[..], &wanted.selector) {
        ([], Some(selector)) => selector,
        (names @ [_, ..], None) => {
            return names
                .iter()
                .map(|it| Ok(volume_named(catalog, it)?.0))
                .collect();
        }
        _ => {
            return Err(Rejection::field(
                "the backup",
                "give either volumes or a selector",
            ));
        }
    };
    let subjects = Subjects::Selected(selector.clone());
    let found =
        subjects::find(catalog, &subjects).map_err(|why| Rejection::field("selector", why))?;
    // A backup has one snapshot. So its selector takes far copies only if it matches no other volume.
    if let Some(own) = catalog.split_by_point(&found.volumes).remove(&None) {
        return Ok(own);
    }
    match found.volumes.is_empty() {
        true => Err(Rejection::not_found(found.why_none(selector))),
        false => Ok(found.volumes),
    }
}

/// The backup whose id begins with `prefix`.
///
/// # Errors
/// If there is none, or several.
pub fn by_id<'a>(backups: &'a [Backup], prefix: &str) -> Result<&'a Backup, Rejection> {
    if prefix.len() < PREFIX_LETTERS_MIN {
        return Err(Rejection::field(
            "the backup's ID",
            "give at least its first 4 characters",
        ));
    }
    let lower = prefix.to_ascii_lowercase();
    let mut found = Vec::from_iter(backups.iter().filter(|it| it.id.starts_with(&lower)));
    if found.is_empty() {
        found.extend(backups.iter().filter(|it| it.has_id(&lower)));
    }
    match found[..] {
        [one] => Ok(one),
        [] => Err(not_found(ApiError::new(format!(
            "backup {prefix:.64} not found"
        )))),
        [one, other, ..] => Err(Rejection::conflict(
            ApiError::new(format!("{prefix} names several backups"))
                .because(format!(
                    "{} in {}, and {} in {}",
                    one.id, one.repository, other.id, other.repository
                ))
                .next("give more of the ID, or --repository"),
        )),
    }
}

/// The backup that a restore of one volume would use.
///
/// # Errors
/// If no backup is eligible, or the name is ambiguous.
pub fn of_volume(
    catalog: &Catalog,
    list: &isthmus_api::BackupList,
    wanted: isthmus_api::ChooseBackupQuery,
) -> Result<isthmus_api::ChosenBackup, Rejection> {
    let choice = BackupChoice {
        id: wanted.id,
        as_of_ms: wanted.as_of_ms,
        previous: wanted.previous.unwrap_or(0),
        cluster: wanted.cluster,
    };
    let volume = RestoredVolume {
        from: Some(wanted.volume.clone()),
        name: wanted.volume,
        labels: None,
    };
    let all = candidates(&list.items, &choice)?;
    let version = &for_restore(catalog, &all, &choice, &[volume])?[0];
    Ok(isthmus_api::ChosenBackup {
        backup: version.backup.id.clone(),
        time_ms: version.time_ms(),
        bytes: version.volume.bytes,
        unreadable: list.unreadable,
    })
}

/// The versions under each name in the backups that the ID and the cluster allow.
pub(super) fn candidates<'a>(
    backups: &'a [Backup],
    choice: &BackupChoice,
) -> Result<BTreeMap<&'a str, Vec<Version<'a>>>, Rejection> {
    let candidates = match &choice.id {
        Some(_) if choice.as_of_ms.is_some() || choice.previous > 0 => {
            return Err(Rejection::field(
                "backup",
                "give either an ID, or a time and a number to skip",
            ));
        }
        Some(id) => std::slice::from_ref(by_id(backups, id)?),
        None => backups,
    };
    let all = origin::by_name(candidates, choice);
    if let Some(cluster) = choice.cluster.as_ref().filter(|_| all.is_empty()) {
        let known = BTreeSet::from_iter(
            candidates
                .iter()
                .map(|it| format!("{} (id {})", it.cluster, it.cluster_id)),
        );
        let error = ApiError::new(format!("no backup is from cluster {cluster:.100}"));
        return Err(not_found(error.because(format!(
            "the clusters are: {}",
            some_of(&Vec::from_iter(known.iter().map(String::as_str)))
        ))));
    }
    Ok(all)
}

/// Drops the versions that are too new for the choice.
pub(super) fn apply<'a>(
    choice: &BackupChoice,
    history: &mut Vec<Version<'a>>,
    time_ms: impl Fn(&Version<'a>) -> u64,
) {
    history.retain(|it| choice.as_of_ms.is_none_or(|ms| time_ms(it) <= ms));
    history.truncate(history.len().saturating_sub(choice.previous as usize));
}

/// A version for each of the `wanted` volumes, all in one backup. At least one is wanted.
///
/// # Errors
/// If no backup is eligible, or a name is ambiguous.
pub(super) fn for_restore<'a>(
    catalog: &Catalog,
    all: &BTreeMap<&'a str, Vec<Version<'a>>>,
    choice: &BackupChoice,
    wanted: &[RestoredVolume],
) -> Result<Vec<Version<'a>>, Rejection> {
    let known = BTreeSet::from_iter(all.keys().copied());
    let mut names = Vec::new();
    for volume in wanted {
        let name = volume.from.as_ref().unwrap_or(&volume.name);
        // An existing volume is never overwritten with another one by a guess.
        let may_guess = volume.from.is_none() && catalog.volumes.named(name).is_none();
        let only = known
            .first()
            .filter(|_| may_guess && (known.len(), wanted.len()) == (1, 1));
        names.push(
            *(known.get(name.as_str()).or(only))
                .ok_or_else(|| unknown_volume(name, choice, &known))?,
        );
    }
    let mut common = origin::history(catalog, names[0], &all[names[0]])?;
    for name in &names[1..] {
        let history = origin::history(catalog, name, &all[name])?;
        let ids = BTreeSet::from_iter(history.iter().map(|it| &it.backup.id));
        common.retain(|it| ids.contains(&it.backup.id));
    }
    let newest_ms = |it: &Version<'_>| {
        names
            .iter()
            .map(|name| it.backup.volume_time_ms(name))
            .fold(0, u64::max)
    };
    common.sort_by_cached_key(newest_ms);
    let times = Vec::from_iter(common.iter().map(newest_ms));
    apply(choice, &mut common, newest_ms);
    let backup = common
        .last()
        .ok_or_else(|| none_eligible(&times, choice, &names))?
        .backup;
    let volumes = names.iter().filter_map(|name| backup.volume(name));
    Ok(volumes.map(|volume| Version { backup, volume }).collect())
}

pub(super) fn some_of(names: &[&str]) -> String {
    let more = if names.len() > NAMED_MAX {
        ", and more"
    } else {
        ""
    };
    names[..names.len().min(NAMED_MAX)].join(", ") + more
}

fn unknown_volume(name: &str, choice: &BackupChoice, known: &BTreeSet<&str>) -> Rejection {
    let error = ApiError::new(match &choice.id {
        Some(id) => format!("backup {id} has no volume {name:.100}"),
        None => format!("no backup has a volume {name:.100}"),
    });
    let named = some_of(&Vec::from_iter(known.iter().copied()));
    match known.is_empty() {
        true => not_found(error.because("the repository has no backups")),
        false => not_found(
            error
                .because(format!("there are {named}"))
                .next("name the one to restore with --volume"),
        ),
    }
}

fn none_eligible(times: &[u64], choice: &BackupChoice, names: &[&str]) -> Rejection {
    let in_time = times
        .iter()
        .filter(|ms| choice.as_of_ms.is_none_or(|it| **ms <= it))
        .count();
    let why = match (times.first(), choice.as_of_ms) {
        (None, _) => "no backup has all of these volumes".to_owned(),
        (Some(oldest), Some(as_of)) if in_time == 0 => format!(
            "the oldest was taken at {}, which is later than {}",
            timestamp::to_the_second(*oldest),
            timestamp::to_the_second(as_of)
        ),
        _ => format!(
            "there are only {in_time}, and {} were to be skipped",
            choice.previous
        ),
    };
    let shown = some_of(names);
    not_found(ApiError::new(format!("no backup of {shown} is eligible")).because(why))
}

pub(super) fn not_found(mut error: ApiError) -> Rejection {
    if error.next.is_empty() {
        error = error.next("see domain-ctl get backups");
    }
    let kind = RejectionKind::NotFound;
    Rejection { kind, error }
}
