//! Repositories: adding, listing and maintaining them.

pub(super) mod secret_files;

use super::listing::Kind;
use super::{jobs, several};
use crate::arguments::backups::{self, Check, Prune, RepositorySettings, TakeOver};
use crate::arguments::{Deletion, Selection};
use crate::client::Client;
use crate::failure::Failure;
use crate::{output, timestamp};
use isthmus_api::{
    ApiError, ChangeRepository, CheckRepository, CreateRepository, PruneRepository, ReasonQuery,
    Repository, RepositoryAccess, RepositoryOpened, TakeOverSet, endpoints, size,
};

const REPOSITORIES: Kind<Repository> = Kind {
    headers: &[
        "NAME",
        "URL",
        "VOLUMES",
        "NEWEST-BACKUP",
        "CHECKED",
        "LIMIT",
    ],
    name: |it| &it.name,
    row: |it, now_ms| {
        let ago = |ms: Option<u64>| {
            ms.map_or("never".to_owned(), |ms| {
                format!("{} ago", timestamp::age(now_ms, ms))
            })
        };
        let damaged = if it.damage.is_some() {
            " (damaged)"
        } else {
            ""
        };
        vec![
            it.name.clone(),
            it.endpoint
                .as_ref()
                .map_or(it.url.clone(), |at| format!("{} at {at}", it.url)),
            it.volumes.to_string(),
            ago(it.newest_backup_ms),
            ago(it.checked_ms) + damaged,
            (it.bytes_per_second_max).map_or("-".to_owned(), |it| size::format(it) + "/s"),
        ]
    },
    wide: &[
        ("REGION", |it, _| it.region.clone().unwrap_or_default()),
        ("ID", |it, _| format!("{:.8}", it.id)),
        ("CHECK-EVERY", |it, _| match it.check_every_seconds {
            0 => "never".to_owned(),
            seconds => timestamp::age(seconds.saturating_mul(1000), 0),
        }),
        ("DAMAGE", |it, _| it.damage.clone().unwrap_or_default()),
    ],
    labels: None,
    missing: |name| {
        let error = ApiError::new(format!("repository {name} not found"));
        Failure::Refused(error.next("`domain-ctl get repositories` lists them"))
    },
};

/// `get repositories [NAME…]`.
pub fn get(client: &Client, wanted: &Selection) -> Result<(), Failure> {
    let mut list = client.call(&endpoints::list_repositories())?;
    REPOSITORIES.select(&mut list.items, &wanted.names)?;
    output::print(&list, |list| {
        REPOSITORIES.table(&list.items, list.observed.at_ms)
    })
}

/// `describe repository NAME`. It does not open the repository.
pub fn describe(client: &Client, name: String) -> Result<(), Failure> {
    let schedules = client.call(&endpoints::list_schedules())?.items.into_iter();
    let writers = schedules.filter(|it| it.plan.repository.as_ref() == Some(&name));
    let writers = Vec::from_iter(writers.map(|it| it.name));
    let mut list = client.call(&endpoints::list_repositories())?;
    REPOSITORIES.select(&mut list.items, &[name])?;
    output::print(&list.items[0], |it| {
        let time = |ms: Option<u64>| ms.map_or("never".to_owned(), timestamp::to_the_second);
        let checks = match it.check_every_seconds {
            0 => "only by hand".to_owned(),
            seconds => format!(
                "every {}, reading {}% of the data",
                isthmus_notation::duration::interval(seconds),
                f64::from(it.check_read_per_mille) / 10.0
            ),
        };
        let last_backup = it.newest_backup_ms.map_or_else(
            || "none of a present volume; domain-ctl get backups lists all".to_owned(),
            timestamp::to_the_second,
        );
        let limit = it.bytes_per_second_max.map(|it| size::format(it) + "/s");
        let lines = [
            ("Name", Some(it.name.clone())),
            ("URL", Some(it.url.clone())),
            ("Endpoint", it.endpoint.clone()),
            ("Region", it.region.clone()),
            ("ID", Some(it.id.clone())),
            ("Added", Some(time(Some(it.created_ms)))),
            (
                "Schedules",
                (!writers.is_empty()).then(|| writers.join(", ")),
            ),
            ("Volumes", Some(format!("{} of this cluster", it.volumes))),
            ("Last backup", Some(last_backup)),
            ("Limit", limit),
            ("Checks", Some(checks)),
            ("Last check", Some(time(it.checked_ms))),
            ("Damage", it.damage.clone()),
        ];
        let lines = lines.map(|(label, value)| {
            let value = isthmus_api::text::visible(value.as_deref().unwrap_or("-"));
            format!("{:<12} {value}\n", format!("{label}:"))
        });
        lines.concat()
            + &format!(
                "\nTo list its backups: domain-ctl get backups --repository {}\n",
                it.name
            )
    })
}

/// The repository that was named, or else the cluster's only one.
pub fn named_or_only(client: &Client, name: Option<String>) -> Result<String, Failure> {
    if let Some(name) = name {
        return Ok(name);
    }
    let all = client.call(&endpoints::list_repositories())?.items;
    match Vec::from_iter(all.into_iter().map(|it| it.name)).as_slice() {
        [only] => Ok(only.clone()),
        [] => Err(Failure::Usage(
            "this cluster has no repository: add one with domain-ctl create repository".to_owned(),
        )),
        names => Err(Failure::Usage(format!(
            "this cluster has several repositories: give --repository with one of {}",
            super::some_of(names)
        ))),
    }
}

/// `create repository NAME …`.
pub fn create(client: &Client, wanted: backups::CreateRepository) -> Result<(), Failure> {
    let (name, (access, reason)) = (wanted.name, access(wanted.settings)?);
    let made = client.call(&endpoints::create_repository(&CreateRepository {
        name,
        access,
        reason,
    }))?;
    warn_if_restore_only(&made);
    output::print(&made, |made| {
        let Repository { name, url, .. } = &made.repository;
        let more = match made.initialized {
            true => {
                "Keep its password outside the cluster: without it, nobody can read the backups"
                    .to_owned()
            }
            false => format!(
                "It existed at {url}. To list its backups: domain-ctl get backups --repository {name}"
            ),
        };
        format!("Repository {name} created successfully\n{more}\n")
    })
}

/// `set repository NAME …`.
pub fn change(client: &Client, name: &str, settings: RepositorySettings) -> Result<(), Failure> {
    let (access, reason) = access(settings)?;
    if access == RepositoryAccess::default() {
        return Err(Failure::Usage(
            "give a setting to change, such as --credentials FILE".to_owned(),
        ));
    }
    let changed = client.call(&endpoints::change_repository(
        name,
        &ChangeRepository { access, reason },
    ))?;
    warn_if_restore_only(&changed);
    output::print(&changed, |_| {
        format!("Repository {name} changed successfully\n")
    })
}

/// `delete repository NAME…`.
pub fn delete(client: &Client, wanted: &Deletion) -> Result<(), Failure> {
    let why = ReasonQuery::new(&wanted.reason);
    several::delete("repositories", &wanted.which, |name| {
        let gone = client.call(&endpoints::delete_repository(name, &why))?;
        output::print(&gone, |gone| {
            format!(
                "Repository {} deleted successfully; its backups stay where they are\n",
                gone.name
            )
        })
    })
}

/// `check repository NAME`.
pub fn check(client: &Client, what: Check) -> Result<(), Failure> {
    let Check::Repository {
        name,
        read_data,
        manner,
    } = what;
    let wanted = CheckRepository {
        read_per_mille: read_data.unwrap_or(0),
        reason: manner.reason.clone(),
    };
    let begun = client.call(&endpoints::check_repository(&name, &wanted))?;
    jobs::conclude(client, begun, manner.patience(), |_| {
        format!("Repository {name} has no errors")
    })
}

/// `prune repository NAME`.
pub fn prune(client: &Client, what: Prune) -> Result<(), Failure> {
    let Prune::Repository { name, manner } = what;
    let wanted = PruneRepository {
        reason: manner.reason.clone(),
    };
    let begun = client.call(&endpoints::prune_repository(&name, &wanted))?;
    jobs::conclude(client, begun, manner.patience(), |job| {
        match job.summary.starts_with(PruneRepository::POSTPONED) {
            true => format!("The prune of repository {name} is postponed"),
            false => format!("Repository {name} pruned successfully"),
        }
    })
}

/// `take-over backup-set NAME`.
pub fn take_over(client: &Client, what: TakeOver) -> Result<(), Failure> {
    let TakeOver::BackupSet {
        name,
        repository,
        manner,
    } = what;
    let repository = match repository {
        Some(repository) => Some(repository),
        None => {
            client
                .call(&endpoints::get_schedule(&name))?
                .schedule
                .plan
                .repository
        }
    };
    let repository = repository.ok_or_else(|| {
        Failure::Usage(format!(
            "schedule {name} makes no backups: give --repository"
        ))
    })?;
    let wanted = TakeOverSet {
        set: name.clone(),
        writer: None,
        reason: manner.reason.clone(),
    };
    let begun = client.call(&endpoints::take_over_set(&repository, &wanted))?;
    jobs::conclude(client, begun, manner.patience(), |_| {
        format!("Backup set {name} taken over successfully")
    })
}

fn warn_if_restore_only(opened: &RepositoryOpened) {
    if let Some(why) = &opened.restore_only {
        output::complain(&format!(
            "warning: backups to this repository will fail: {why}"
        ));
    }
}

/// The settings with the files' contents, and the reason.
fn access(given: RepositorySettings) -> Result<(RepositoryAccess, String), Failure> {
    let file = given
        .credentials
        .map(|it| secret_files::credentials(&it, given.profile.as_deref()));
    let (keys, region) = file.transpose()?.unzip();
    let access = RepositoryAccess {
        url: given.url,
        endpoint: given.endpoint,
        region: given.region.or(region.flatten()),
        authority_pem: given
            .ca_file
            .map(|it| secret_files::certificates(&it))
            .transpose()?,
        password: given
            .password_file
            .map(|it| secret_files::password(&it))
            .transpose()?,
        keys,
        instance_credentials: given.instance_credentials,
        server_side_encryption: given.server_side_encryption,
        kms_key_id: given.kms_key_id,
        storage_class: given.storage_class,
        bytes_per_second_max: given.limit,
        virtual_hosted: given.virtual_hosted,
        unconditional_writes: given.unconditional_writes,
        check_every_seconds: given.check_every,
        check_read_per_mille: given.check_read_data,
    };
    Ok((access, given.reason))
}
