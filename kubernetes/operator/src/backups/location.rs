//! Opens a BackupLocation as a repository entry of the storage cluster.
//!
//! The storage has one entry for each repository, so locations share it. It accepts new settings only if they open the repository:
//! each location proves its password and keys by setting them.

use super::{names, settings};
use crate::names::{check_name, hash};
use crate::repositories::{self, Opened};
use crate::site::Site;
use isthmus_api::{ChangeRepository, CreateRepository, Repository, RepositoryAccess, endpoints};
use isthmus_resources::{BackupLocation, Error};
use std::collections::BTreeMap;

/// The rest of the storage's 16 entries is left to the administrator and to VolSync.
const REPOSITORIES_MAX: usize = 12;

/// Returns the name of the location's entry.
pub async fn open(site: &Site, namespace: &str, name: &str) -> Result<String, Error> {
    check_name("backupLocation", name)?;
    let location = site
        .cluster
        .within::<BackupLocation>(namespace)
        .get(name)
        .await?
        .location;
    let opened = async {
        let secret = match location.secret_config.as_str() {
            "" => BTreeMap::new(),
            secret => repositories::secret_values(&site.cluster, namespace, secret).await?,
        };
        let access =
            settings::read(&site.options, namespace, location, &secret).map_err(Error::Refused)?;
        let proven = prove(site, (namespace.to_owned(), name.to_owned()), &access).await;
        proven.map_err(|error| match error {
            Error::Refused(why) => Error::Refused(without_keys(&why, &access)),
            other => other,
        })
    };
    opened
        .await
        .map_err(|it: Error| it.about(format!("BackupLocation {name}")))
}

/// The same, and gives the entry this location's settings again, in case another location has replaced them.
pub async fn reopen(site: &Site, namespace: &str, name: &str) -> Result<String, Error> {
    let key = (namespace.to_owned(), name.to_owned());
    if let Some(opened) = site.locations.lock().await.get_mut(&key) {
        opened.proof = None;
    }
    open(site, namespace, name).await
}

/// The text without the keys of the entries that this namespace uses. An S3 server may quote a key in its error.
pub async fn redacted(site: &Site, namespace: &str, text: &str) -> String {
    let locations = site.locations.lock().await;
    let own = locations
        .iter()
        .filter(|(key, it)| key.0 == namespace && it.proof.is_some());
    let entries = Vec::from_iter(own.map(|(_, it)| &it.repository));
    let sharing = locations
        .values()
        .filter(|it| entries.contains(&&it.repository));
    let proofs = sharing.filter_map(|it| it.proof.as_ref());
    proofs.fold(text.to_owned(), |text, (_, access)| {
        without_keys(&text, access)
    })
}

fn without_keys(text: &str, access: &RepositoryAccess) -> String {
    let keys = access.keys.iter();
    repositories::redacted(
        text,
        keys.flat_map(|it| [&it.secret_access_key.0, &it.access_key_id.0]),
    )
}

async fn prove(
    site: &Site,
    key: (String, String),
    access: &RepositoryAccess,
) -> Result<String, Error> {
    let place = [&access.endpoint, &access.url].map(|it| it.as_deref().unwrap_or_default());
    let suffix = format!("{:.32}", hash(&place));
    let find = |all: Vec<Repository>| all.into_iter().find(|it| it.name.ends_with(&suffix));
    let proven = |entry: &Repository| Opened {
        repository: entry.name.clone(),
        proof: Some((entry.created_ms, access.clone())),
    };
    let reason = format!("BackupLocation {}/{}", key.0, key.1);
    let all = entries(site).await?;
    let is_full = all.len() >= REPOSITORIES_MAX;
    let entry = match find(all) {
        Some(entry) => entry,
        None if is_full => {
            return Err(Error::Refused(format!(
                "the locations of a storage cluster can name at most {REPOSITORIES_MAX} repositories; share one, or delete a location"
            )));
        }
        None => {
            let name = names::own(site).await? + &suffix;
            // This keeps the sweeper away from the new entry.
            let claimed = Opened {
                repository: name.clone(),
                proof: None,
            };
            site.locations.lock().await.insert(key.clone(), claimed);
            let wanted = CreateRepository {
                name,
                access: access.clone(),
                reason: reason.clone(),
            };
            match site
                .storage
                .call(endpoints::create_repository(&wanted))
                .await
            {
                Ok(created) => {
                    site.locations
                        .lock()
                        .await
                        .insert(key, proven(&created.repository));
                    return Ok(wanted.name);
                }
                // Another task or cluster may have been faster.
                Err(error) => find(entries(site).await?).ok_or(error)?,
            }
        }
    };
    if site.locations.lock().await.get(&key) != Some(&proven(&entry)) {
        let change = ChangeRepository {
            access: access.clone(),
            reason,
        };
        site.storage
            .call(endpoints::change_repository(&entry.name, &change))
            .await?;
        site.locations.lock().await.insert(key, proven(&entry));
    }
    Ok(entry.name)
}

/// The entries of all Kubernetes clusters' locations.
pub(super) async fn entries(site: &Site) -> Result<Vec<Repository>, Error> {
    let mut all = site
        .storage
        .confirmed(endpoints::list_repositories())
        .await?
        .items;
    all.retain(|it| it.name.starts_with(names::PREFIX));
    Ok(all)
}
