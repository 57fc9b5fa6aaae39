//! Adds a user's repository to the storage cluster, and removes it again. Removing one deletes no backup.
//!
//! Each namespace has its own entry, opened with its own Secret. The storage refuses a second entry for one repository, so no user gets
//! at a repository that another namespace or the administrator has added.

use super::object::{Destination, Source, time_of_ms};
use super::parameters::Parameters;
use super::step::{Halt, Step};
use super::{names, secret, tenancy};
use crate::repositories::{self, secret_values};
use isthmus_api::{
    Backup, ChangeRepository, CreateRepository, Repository, RepositoryAccess, endpoints,
};
use isthmus_resources::{Error, cluster};
use k8s_openapi::api::core::v1::ConfigMap;
use std::collections::BTreeSet;

/// The storage cluster's limit.
const REPOSITORIES_MAX: usize = 16;
/// The rest is left to the administrator.
const OWN_REPOSITORIES_MAX: usize = 12;
/// A new entry is not displaced for this long, so that its first job can begin.
const NEW_FOR_SECONDS: i64 = 30;
/// The key of its name in `status.external`.
const REPOSITORY: &str = "repository";

/// Where an object's repository is described.
#[derive(Debug)]
pub struct Reference {
    secret: String,
    authority: Option<(Holder, String)>,
}

/// The object that holds the certificate of a private authority.
#[derive(Debug)]
enum Holder {
    Secret(String),
    ConfigMap(String),
}

impl Reference {
    /// Reads `repository` and the three `customCA` parameters.
    pub fn read(parameters: &mut Parameters) -> Result<Reference, Error> {
        let secret = parameters.required("repository")?;
        let in_secret = parameters
            .optional("customCASecretName")
            .map(Holder::Secret);
        let in_map = parameters
            .optional("customCAConfigMapName")
            .map(Holder::ConfigMap);
        let key = parameters.optional("customCAKey");
        let key = key.unwrap_or_else(|| "ca.crt".to_owned());
        let authority = in_secret.or(in_map).map(|it| (it, key));
        Ok(Reference { secret, authority })
    }
}

/// Makes sure that the storage has the repository with the Secret's present settings, and returns its name there.
pub async fn open(step: &mut Step<'_>, reference: &Reference) -> Result<String, Halt> {
    let (name, access) = settings(step, reference).await?;
    step.note(REPOSITORY, &name);
    let (storage, reason) = (&step.site.storage, step.reason());
    let fingerprint = names::hash(&[&serde_json::json!(access).to_string()]);
    let all = storage
        .confirmed(endpoints::list_repositories())
        .await?
        .items;
    if !all.iter().any(|it| it.name == name) {
        make_room(step, all).await?;
        let wanted = CreateRepository {
            name: name.clone(),
            access,
            reason,
        };
        storage.call(endpoints::create_repository(&wanted)).await?;
    } else if step.shared.opened.lock().await.get(&name) != Some(&fingerprint) {
        let change = ChangeRepository { access, reason };
        storage
            .call(endpoints::change_repository(&name, &change))
            .await?;
    }
    step.shared
        .opened
        .lock()
        .await
        .insert(name.clone(), fingerprint);
    Ok(name)
}

/// Its backups, oldest first.
pub async fn backups(step: &Step<'_>, name: &str) -> Result<Vec<Backup>, Error> {
    repositories::backups(&step.site.storage, name).await
}

/// Removes those of the namespace's repositories that no other object uses.
pub async fn remove_unused(step: &Step<'_>) -> Result<(), Error> {
    let (kubernetes, prefix) = (&step.site.cluster, names::repositories_of(&step.namespace));
    let mut own = step
        .site
        .storage
        .confirmed(endpoints::list_repositories())
        .await?
        .items;
    own.retain(|it| it.name.starts_with(&prefix));
    if own.is_empty() {
        return Ok(());
    }
    let sources = cluster::list(&kubernetes.within::<Source>(&step.namespace)).await?;
    let destinations = cluster::list(&kubernetes.within::<Destination>(&step.namespace)).await?;
    let used: BTreeSet<String> = (sources.into_iter().map(|it| (it.metadata, it.status)))
        .chain(destinations.into_iter().map(|it| (it.metadata, it.status)))
        .filter(|(it, _)| {
            it.deletion_timestamp.is_none() && it.uid.as_ref() != Some(&step.owner.uid)
        })
        .filter_map(|(_, mut status)| status.external.remove(REPOSITORY))
        .collect();
    own.retain(|it| !used.contains(&it.name));
    for repository in own {
        remove_if_idle(step, &repository.name).await?;
    }
    Ok(())
}

async fn settings(
    step: &mut Step<'_>,
    reference: &Reference,
) -> Result<(String, RepositoryAccess), Error> {
    let values = secret_values(&step.site.cluster, &step.namespace, &reference.secret).await?;
    let secrets = secret::SECRET_KEYS.map(|it| values.get(it).cloned());
    step.secrets.extend(secrets.into_iter().flatten());
    let (server, mut access) =
        secret::read(&values).map_err(|it| it.about(format!("Secret {}", reference.secret)))?;
    tenancy::check_server(step, &server).await?;
    if let Some((holder, key)) = &reference.authority {
        let mut values = match holder {
            Holder::Secret(name) => {
                secret_values(&step.site.cluster, &step.namespace, name).await?
            }
            Holder::ConfigMap(name) => {
                tenancy::check_name("customCAConfigMapName", name)?;
                let maps = step.site.cluster.within::<ConfigMap>(&step.namespace);
                maps.get(name).await?.data.unwrap_or_default()
            }
        };
        let missing = || {
            Error::Refused(format!(
                "the custom CA has no key {key:.253}; set customCAKey"
            ))
        };
        access.authority_pem = Some(values.remove(key).ok_or_else(missing)?);
    }
    let url = access.url.as_deref().unwrap_or_default();
    Ok((names::repository(&step.namespace, &server, url), access))
}

/// VolSync's users have a repository for each claim, which is more than the storage holds. The least recently used entry gives way;
/// its next backup then reads the whole volume.
async fn make_room(step: &Step<'_>, mut all: Vec<Repository>) -> Result<(), Halt> {
    let total = all.len();
    all.retain(|it| it.name.starts_with(names::PREFIX));
    if total < REPOSITORIES_MAX && all.len() < OWN_REPOSITORIES_MAX {
        return Ok(());
    }
    if all.is_empty() {
        return Err(Halt::refused(format!(
            "the storage cluster has {total} repositories, which is its limit; an administrator must delete one"
        )));
    }
    all.retain(|it| {
        step.now.as_second() - time_of_ms(it.created_ms).as_second() >= NEW_FOR_SECONDS
    });
    all.sort_by_key(|it| it.newest_backup_ms.unwrap_or(0).max(it.created_ms));
    for repository in all {
        if remove_if_idle(step, &repository.name).await? {
            return Ok(());
        }
    }
    Err(Halt::Waiting(
        "the storage cluster is at its limit of repositories, and other syncs are using them all"
            .to_owned(),
    ))
}

/// False if the storage refuses, as it does while a job uses the repository.
async fn remove_if_idle(step: &Step<'_>, name: &str) -> Result<bool, Error> {
    let is_removed = repositories::remove_if_idle(&step.site.storage, name, &step.reason()).await?;
    if is_removed {
        step.shared.opened.lock().await.remove(name);
    }
    Ok(is_removed)
}
