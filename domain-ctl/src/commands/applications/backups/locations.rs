//! `create backuplocation`.

use super::waiting;
use crate::arguments::applications::backups::NewLocation;
use crate::commands::applications::place::{Place, refused};
use crate::commands::applications::{changes, names};
use crate::commands::repositories::secret_files;
use crate::failure::Failure;
use isthmus_api::text::visible;
use isthmus_resources::kind::Kind;
use isthmus_resources::location::LocationPhase;
use isthmus_resources::{BackupLocation, cluster};
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DeleteParams, PostParams};
use kube::{Resource, ResourceExt};
use std::collections::BTreeMap;

/// Creates the location, and a Secret that is deleted with it.
pub async fn create(place: &Place, new: &NewLocation) -> Result<(), Failure> {
    let name = names::only(&new.object.named.names, "backuplocation")?;
    let (mut wanted, mut values) = (BackupLocation::named(name), BTreeMap::new());
    let mut hide = |key: &str, value: String| values.insert(key.to_owned(), value);
    hide(
        "repositoryPassword",
        secret_files::password(&new.password_file)?.0,
    );
    let location = &mut wanted.location;
    (location.path, location.sync) = (new.path.clone(), new.sync);
    if let Some(share) = new.nfs.clone() {
        location.r#type = "nfs".to_owned();
        (
            location.nfs_config.server_addr,
            location.nfs_config.sub_path,
        ) = share;
    }
    if let Some(file) = &new.credentials {
        let (keys, region) = secret_files::credentials(file, None)?;
        if keys.session_token.is_some() {
            return Err(refused(
                "a backup location can't use temporary credentials; give keys without a session token",
            ));
        }
        hide("accessKeyID", keys.access_key_id.0);
        hide("secretAccessKey", keys.secret_access_key.0);
        location.r#type = "s3".to_owned();
        let config = &mut location.s3_config;
        config.endpoint = new.endpoint.clone().unwrap_or_default();
        config.disable_ssl = config.endpoint.starts_with("http://");
        config.region = new.region.clone().or(region).unwrap_or_default();
        config.sse = new.sse.clone().unwrap_or_default();
        config.storage_class = new.storage_class.clone().unwrap_or_default();
    }
    if let Some(file) = &new.ca_file {
        hide("ca.crt", secret_files::certificates(file)?);
    }

    let kubernetes = place.open().await?;
    let (secrets, post) = (kubernetes.within(&place.namespace), PostParams::default());
    let mut secret = Secret {
        string_data: Some(values),
        ..Secret::default()
    };
    // A restore must not replace it with the Secret of the old cluster's location.
    secret.metadata.generate_name = Some("backuplocation-".to_owned());
    let secret = secrets.create(&post, &secret).await?.name_any();
    location.secret_config.clone_from(&secret);
    let created = kubernetes
        .within(&place.namespace)
        .create(&post, &wanted)
        .await;
    if let Err(kube::Error::Api(_)) = &created {
        secrets.delete(&secret, &DeleteParams::default()).await?;
    }
    let mut created = created?;
    cluster::edit(&secrets, &secret, |it| {
        it.owner_references_mut().extend(created.owner_ref(&()))
    })
    .await?;
    if new.object.wait {
        let is_checked = |it: &BackupLocation| it.status.phase != LocationPhase::Initial;
        created = changes::wait(&kubernetes, &created, new.object.timeout, is_checked).await?;
    }
    match created.status.phase {
        LocationPhase::Unavailable => Err(refused(format!(
            "the location was created, but is unavailable: {}",
            visible(&created.status.reason)
        ))),
        _ => waiting::created(&created, "created"),
    }
}
