//! Turns a BackupLocation and its Secret into a repository's settings. The storage nodes make the requests, so this limits their targets.

use crate::options::Options;
use crate::repositories::{s3_access, s3_location};
use isthmus_api::{RepositoryAccess, S3Keys, Secret};
use isthmus_resources::location::Location;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::path::PathBuf;

/// Amazon's metadata service over IPv6, which is not link-local.
const METADATA_V6: Ipv6Addr = Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254);
/// A share has no credentials that would keep one user from creating a repository in these folders of another's.
const REPOSITORY_FOLDERS: [&str; 6] = ["data", "heads", "index", "keys", "locks", "snapshots"];

/// All settings, so that none of another location's stay in a shared entry. No error quotes a secret.
pub fn read(
    options: &Options,
    namespace: &str,
    mut location: Location,
    secret: &BTreeMap<String, String>,
) -> Result<RepositoryAccess, String> {
    merge(&mut location, secret)?;
    let is_admin = namespace == options.admin_namespace;
    let mut access = match location.r#type.as_str() {
        "s3" => RepositoryAccess {
            authority_pem: Some(secret.get("ca.crt").cloned().unwrap_or_default()),
            ..bucket(options, is_admin, &location)?
        },
        "nfs" => folder(options, is_admin, &location)?,
        other => {
            return Err(format!(
                "the type '{other:.20}' is not supported; use s3 or nfs"
            ));
        }
    };
    let passwords = [
        location.repository_password,
        location.encryption_v2_key,
        location.encryption_key,
    ];
    let password = passwords.into_iter().find(|it| !it.is_empty());
    let missing =
        "backups are always encrypted; set repositoryPassword, here or in the secretConfig";
    access.password = Some(Secret(password.ok_or(missing)?));
    Ok(access)
}

fn merge(location: &mut Location, secret: &BTreeMap<String, String>) -> Result<(), String> {
    let (s3, nfs) = (&mut location.s3_config, &mut location.nfs_config);
    for (key, field) in [
        ("path", &mut location.path),
        ("repositoryPassword", &mut location.repository_password),
        ("encryptionKey", &mut location.encryption_v2_key),
        ("endpoint", &mut s3.endpoint),
        ("accessKeyID", &mut s3.access_key_id),
        ("secretAccessKey", &mut s3.secret_access_key),
        ("region", &mut s3.region),
        ("storageClass", &mut s3.storage_class),
        ("sse", &mut s3.sse),
        ("sseKMSKeyID", &mut s3.sse_kms_key_id),
        ("serverAddr", &mut nfs.server_addr),
        ("subPath", &mut nfs.sub_path),
    ] {
        // restic trims a password file too.
        *field = secret.get(key).unwrap_or(field).trim().to_owned();
    }
    if let Some(value) = secret.get("disableSSL") {
        s3.disable_ssl = match value.trim().to_lowercase().as_str() {
            "true" | "t" | "1" => true,
            "false" | "f" | "0" => false,
            _ => return Err("the Secret's disableSSL must be true or false".to_owned()),
        };
    }
    Ok(())
}

fn bucket(
    options: &Options,
    is_admin: bool,
    location: &Location,
) -> Result<RepositoryAccess, String> {
    let config = &location.s3_config;
    let endpoint = match config.endpoint.trim_end_matches('/') {
        "" => "https://s3.amazonaws.com".to_owned(),
        url if url.contains("://") => url.to_owned(),
        host if config.disable_ssl => format!("http://{host}"),
        host => format!("https://{host}"),
    };
    let path = parts(&location.path)?.join("/");
    let (server, _) = s3_location(&format!("s3:{endpoint}/{path}"))
        .filter(|(_, found)| *found == path)
        .ok_or("write the endpoint as HOST[:PORT], and the path as BUCKET[/PREFIX]")?;
    check_server(options, &server)?;
    // It becomes part of the name of Amazon's server.
    if !config
        .region
        .chars()
        .all(|it| it.is_ascii_alphanumeric() || "-_".contains(it))
    {
        return Err("write the region as in us-east-1".to_owned());
    }
    if config.use_iam && !is_admin {
        return Err(format!(
            "useIam works only in namespace {}; set accessKeyID and secretAccessKey instead",
            options.admin_namespace
        ));
    }
    if !config.use_iam && (config.access_key_id.is_empty() || config.secret_access_key.is_empty()) {
        return Err(
            "set accessKeyID and secretAccessKey, in s3Config or in the secretConfig".to_owned(),
        );
    }
    Ok(RepositoryAccess {
        keys: (!config.use_iam).then(|| S3Keys {
            access_key_id: Secret(config.access_key_id.clone()),
            secret_access_key: Secret(config.secret_access_key.clone()),
            session_token: None,
        }),
        instance_credentials: config.use_iam,
        server_side_encryption: Some(config.sse.clone()),
        kms_key_id: Some(config.sse_kms_key_id.clone()),
        storage_class: Some(config.storage_class.clone()),
        ..s3_access(&server, &path, Some(&config.region))
    })
}

/// A name may resolve to any address, so only the list of servers is a full guard.
fn check_server(options: &Options, server: &str) -> Result<(), String> {
    let allowed = &options.allow_backup_server;
    let is_listed = allowed
        .iter()
        .any(|it| it.trim_end_matches('/').eq_ignore_ascii_case(server));
    if !allowed.is_empty() && !is_listed {
        return Err(format!(
            "{server:.300} is not allowed; an administrator can add it with the operator's --allow-backup-server"
        ));
    }
    let uri: http::Uri = server
        .parse()
        .map_err(|_| "write the endpoint as HOST[:PORT]")?;
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']', '.']);
    let last = host.rsplit('.').next().unwrap_or_default();
    let is_refused = match host.parse().map(|it: IpAddr| it.to_canonical()) {
        Ok(IpAddr::V4(address)) => address.is_link_local(),
        Ok(IpAddr::V6(address)) => address.is_unicast_link_local() || address == METADATA_V6,
        // URL parsers read such a host as an IPv4 address in another notation.
        Err(_) => last.starts_with("0x") || last.bytes().all(|it| it.is_ascii_digit()),
    };
    match is_refused {
        true => {
            Err("the endpoint is a link-local or malformed address; name an S3 server".to_owned())
        }
        false => Ok(()),
    }
}

fn folder(
    options: &Options,
    is_admin: bool,
    location: &Location,
) -> Result<RepositoryAccess, String> {
    let (server, export) = (
        &location.nfs_config.server_addr,
        &location.nfs_config.sub_path,
    );
    let whole = PathBuf::from_iter([parts(export)?, parts(&location.path)?].concat());
    let shares = options
        .nfs_share
        .iter()
        .filter(|it| it.server.eq_ignore_ascii_case(server));
    let found = shares.filter_map(|it| Some((it, whole.strip_prefix(&it.export).ok()?)));
    let (share, inside) = found.min_by_key(|(_, inside)| inside.iter().count()).ok_or_else(|| {
        format!("{server:.253}:{export:.253} is not mounted; an administrator must mount it on the storage nodes, and name it in the operator's --nfs-share")
    })?;
    let reserved = REPOSITORY_FOLDERS
        .into_iter()
        .find(|name| inside.iter().any(|it| it == *name));
    if let Some(name) = reserved.filter(|_| !is_admin) {
        return Err(format!(
            "a folder named {name} may belong to another repository; choose another path"
        ));
    }
    let folder = PathBuf::from_iter(share.folder.iter().chain(inside));
    Ok(RepositoryAccess {
        url: Some(format!("file://{}", folder.display())),
        ..RepositoryAccess::default()
    })
}

/// A path becomes part of a URL, so it can't have escapes either.
fn parts(path: &str) -> Result<Vec<&str>, String> {
    let parts = Vec::from_iter(path.split('/').filter(|it| !it.is_empty()));
    let is_plain = path
        .chars()
        .all(|it| it.is_ascii_alphanumeric() || "/-_.".contains(it));
    match is_plain && !parts.iter().any(|it| matches!(*it, "." | "..")) {
        true => Ok(parts),
        false => Err(
            "a path takes only letters, digits and / - _ . and no folder named . or ..".to_owned(),
        ),
    }
}

#[cfg(test)]
mod tests;
