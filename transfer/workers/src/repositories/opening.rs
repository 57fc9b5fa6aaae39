//! From a repository's settings to an open repository, and from an administrator's input to its settings.
//!
//! Each use opens the repository anew. So a share that was unmounted or replaced is noticed before anything is written.

use super::messages::RepositoryReply;
use super::peers;
use crate::node::Node;
use isthmus_advice::backups::view::lost_key;
use isthmus_api::{RepositoryAccess, S3Keys, Secret};
use isthmus_catalog::RepositorySettings;
use isthmus_repository::{Access, Credentials, Error, Repository};
use isthmus_runtime::{random, timeout};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

/// A store that takes no writes may be slow to say so.
const PROBE_WITHIN: Duration = Duration::from_secs(3);

/// What is sealed in the catalog, as JSON. This is a released format.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Secrets {
    password: Secret,
    keys: Option<S3Keys>,
    instance_credentials: bool,
    authority_pem: Option<String>,
    server_side_encryption: Option<String>,
    kms_key_id: Option<String>,
    storage_class: Option<String>,
    virtual_hosted: bool,
    unconditional_writes: bool,
}

/// Opens a repository of the catalog.
///
/// # Errors
/// If its secrets can't be decrypted, or it can't be opened with them.
pub async fn open(
    own: &Arc<Node>,
    name: &str,
    settings: &RepositorySettings,
) -> Result<Repository, Error> {
    let secrets = unseal(own, name, settings).await.map_err(Error::Invalid)?;
    let repository = Repository::open(
        &access(own, settings, &secrets),
        &settings.id,
        &own.machine.cache_folder(),
    )
    .await?;
    let catalog = own.kvdb.catalog();
    let record = catalog.repositories.get(name).into_iter();
    let marks = record.flat_map(|it| it.health.unwritten_marks.iter().cloned());
    Ok(repository.with_unwritten_marks(marks.collect()))
}

/// Opens the repository with the `given` settings over the `known` ones, or else creates it.
///
/// # Errors
/// For people.
pub async fn configure(
    own: &Arc<Node>,
    name: &str,
    known: Option<RepositorySettings>,
    given: RepositoryAccess,
) -> Result<RepositoryReply, String> {
    let has_credentials = given.keys.is_some() || given.instance_credentials;
    if given.keys.is_some() && given.instance_credentials {
        return Err("give either keys or the instance's credentials".to_owned());
    }
    let mut secrets = match &known {
        None => Secrets::default(),
        Some(known) => match unseal(own, name, known).await {
            Err(_) if given.password.is_some() => Secrets::default(),
            secrets => secrets?,
        },
    };
    let mut settings = known.clone().unwrap_or_default();
    // What belongs to S3 does not follow a repository into a folder.
    if given.url.as_ref().is_some_and(|it| it.starts_with("file:")) {
        (settings.endpoint, settings.region) = (None, None);
        secrets = Secrets {
            password: secrets.password,
            ..Secrets::default()
        };
    }
    settings.url = given.url.unwrap_or(settings.url);
    settings.endpoint = given
        .endpoint
        .or(settings.endpoint)
        .filter(|it| !it.is_empty());
    settings.region = given.region.or(settings.region).filter(|it| !it.is_empty());
    settings.bytes_per_second_max =
        (given.bytes_per_second_max.or(settings.bytes_per_second_max)).filter(|it| *it > 0);
    secrets.password = given.password.unwrap_or(secrets.password);
    secrets.authority_pem =
        (given.authority_pem.or(secrets.authority_pem)).filter(|it| !it.is_empty());
    // A key belongs to the kind of encryption that it was given with.
    secrets.kms_key_id.take_if(|_| {
        given
            .server_side_encryption
            .as_ref()
            .is_some_and(|it| !it.starts_with("aws:kms"))
    });
    for (kept, given) in [
        (
            &mut secrets.server_side_encryption,
            given.server_side_encryption,
        ),
        (&mut secrets.kms_key_id, given.kms_key_id),
        (&mut secrets.storage_class, given.storage_class),
    ] {
        *kept = given.or(kept.take()).filter(|it| !it.is_empty());
    }
    secrets.virtual_hosted = given.virtual_hosted.unwrap_or(secrets.virtual_hosted);
    secrets.unconditional_writes = given
        .unconditional_writes
        .unwrap_or(secrets.unconditional_writes);
    if has_credentials {
        (secrets.keys, secrets.instance_credentials) = (given.keys, given.instance_credentials);
    }
    let (access, cache) = (access(own, &settings, &secrets), own.machine.cache_folder());
    access.check().map_err(|it| it.to_string())?;
    let key = peers::shared_key(own).await?;
    let opened = match &known {
        Some(known) => Repository::open(&access, &known.id, &cache)
            .await
            .map(|it| (it, false)),
        None => Repository::create(&access, &cache).await,
    };
    let (repository, is_new) = opened.map_err(|it| it.to_string())?;
    let probed = match is_new {
        true => None,
        false => timeout(PROBE_WITHIN, repository.check_conditions())
            .await
            .ok(),
    };
    let restore_only = probed.and_then(Result::err).map(|it| it.to_string());
    peers::check_folder(own, (&repository, &settings.url), true).await?;
    if known.is_none() {
        settings.writer = u64::from_le_bytes(random()).max(1);
    }
    repository.id().clone_into(&mut settings.id);
    let plain = serde_json::to_vec(&secrets).map_err(|it| it.to_string())?;
    settings.secrets = key
        .seal(&purpose(&settings), plain)
        .map_err(|it| it.to_string())?;
    Ok(RepositoryReply::Opened {
        settings: Box::new(settings),
        is_new,
        restore_only,
    })
}

async fn unseal(
    own: &Arc<Node>,
    name: &str,
    settings: &RepositorySettings,
) -> Result<Secrets, String> {
    let key = peers::key(own, settings.secrets.key).await;
    let plain = key.and_then(|it| it.open(&purpose(settings), &settings.secrets));
    plain
        .and_then(|it| serde_json::from_slice(&it).ok())
        .ok_or_else(|| {
            let (why, next) = lost_key(name);
            format!("{why}: {next}")
        })
}

/// Secrets open only for the place that they were entered for, so a changed catalog can't send credentials elsewhere.
fn purpose(settings: &RepositorySettings) -> String {
    let endpoint = settings.endpoint.as_deref().unwrap_or_default();
    format!("repository {} {} {endpoint}", settings.id, settings.url)
}

fn access(own: &Node, settings: &RepositorySettings, secrets: &Secrets) -> Access {
    Access {
        url: settings.url.clone(),
        endpoint: settings.endpoint.clone(),
        region: settings.region.clone(),
        authority_pem: secrets.authority_pem.clone(),
        server_side_encryption: secrets.server_side_encryption.clone(),
        kms_key_id: secrets.kms_key_id.clone(),
        storage_class: secrets.storage_class.clone(),
        is_virtual_hosted: secrets.virtual_hosted,
        is_unconditional: secrets.unconditional_writes,
        credentials: match secrets.keys.clone() {
            Some(keys) => Credentials::Keys {
                id: keys.access_key_id.0,
                secret: keys.secret_access_key.0,
                session_token: keys.session_token.map(|it| it.0),
            },
            None if secrets.instance_credentials => Credentials::Instance,
            None => Credentials::None,
        },
        password: secrets.password.0.clone(),
        connector: own.machine.connector(),
    }
}
