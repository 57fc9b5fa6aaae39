//! Users' restic repositories as entries in the storage cluster, for VolSync and for application backups.

use crate::names::check_name;
use crate::storage::Storage;
use isthmus_api::{Backup, BackupsQuery, ReasonQuery, RepositoryAccess, endpoints};
use isthmus_resources::{Cluster, Error};
use k8s_openapi::api::core::v1::Secret;
use std::collections::BTreeMap;

/// Hiding a shorter text would garble messages, and so give it away.
const SECRET_BYTES_MIN: usize = 4;

/// A BackupLocation's use of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Opened {
    /// The entry's name.
    pub repository: String,
    /// The entry's creation time, and the settings that have opened it; none until some have.
    pub proof: Option<(u64, RepositoryAccess)>,
}

/// Splits restic's `s3:` notation into the server and `BUCKET[/PREFIX]`.
pub fn s3_location(text: &str) -> Option<(String, String)> {
    let rest = text.strip_prefix("s3:")?;
    let (scheme, rest) = match rest.split_once("://") {
        Some((scheme @ ("http" | "https"), rest)) => (scheme, rest),
        Some(_) => return None,
        None => ("https", rest.strip_prefix("//").unwrap_or(rest)),
    };
    let (host, path) = rest.split_once('/')?;
    let is_host = |it: char| it.is_ascii_alphanumeric() || "-._:[]".contains(it);
    let path = Vec::from_iter(path.split('/').filter(|it| !it.is_empty())).join("/");
    (!host.is_empty() && host.chars().all(is_host) && !path.is_empty() && !path.contains('@'))
        .then(|| (format!("{scheme}://{}", host.to_ascii_lowercase()), path))
}

/// The settings that say where a repository in S3 is.
pub fn s3_access(server: &str, path: &str, region: Option<&str>) -> RepositoryAccess {
    let amazon_region = (server.strip_prefix("https://s3."))
        .and_then(|it| it.strip_suffix(".amazonaws.com"))
        .filter(|it| !it.contains('.'));
    let is_amazon = amazon_region.is_some() || server == "https://s3.amazonaws.com";
    RepositoryAccess {
        url: Some(format!("s3://{path}")),
        // An empty text clears an earlier setting.
        endpoint: Some(if is_amazon {
            String::new()
        } else {
            server.to_owned()
        }),
        region: Some(
            // The region chooses Amazon's server, so that of the allowed one counts.
            amazon_region.or(region).unwrap_or_default().to_owned(),
        ),
        authority_pem: Some(String::new()),
        ..RepositoryAccess::default()
    }
}

/// The values of a Secret that are text.
pub async fn secret_values(
    cluster: &Cluster,
    namespace: &str,
    name: &str,
) -> Result<BTreeMap<String, String>, Error> {
    check_name("a parameter that names a Secret", name)?;
    let secret = cluster.within::<Secret>(namespace).get(name).await?;
    let values = secret.data.into_iter().flatten();
    let texts = values.filter_map(|(key, value)| Some((key, String::from_utf8(value.0).ok()?)));
    Ok(texts.collect())
}

/// The text without these secrets.
pub fn redacted<'a>(text: &str, secrets: impl IntoIterator<Item = &'a String>) -> String {
    let secrets = secrets.into_iter().map(|it| it.trim());
    let secrets = secrets.filter(|it| it.len() >= SECRET_BYTES_MIN);
    secrets.fold(text.to_owned(), |text, it| text.replace(it, "(secret)"))
}

/// A repository's backups, oldest first.
pub async fn backups(storage: &Storage, name: &str) -> Result<Vec<Backup>, Error> {
    let query = BackupsQuery {
        brief: false,
        repository: Some(name.to_owned()),
        volume: None,
    };
    Ok(storage.call(endpoints::list_backups(&query)).await?.items)
}

/// Removes an entry, and no backup. False if the storage refuses, as it does while a job uses the repository.
pub async fn remove_if_idle(storage: &Storage, name: &str, reason: &str) -> Result<bool, Error> {
    match storage
        .call(endpoints::delete_repository(
            name,
            &ReasonQuery::new(reason),
        ))
        .await
    {
        Ok(_) => Ok(true),
        Err(Error::Refused(_)) => Ok(false),
        Err(error) => Err(error),
    }
}
