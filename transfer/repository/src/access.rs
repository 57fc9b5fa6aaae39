//! Where a repository is, and the secrets that open it.

use crate::error::Error;
use crate::object::ObjectStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::path::PathBuf;
use std::sync::Arc;

/// Everything that is needed to open a repository. It has no `Debug`, because it holds secrets.
#[derive(Clone, Default)]
pub struct Access {
    /// `s3://BUCKET[/PREFIX]` or `file:///PATH`. Percent signs have no special meaning.
    pub url: String,
    /// The S3 server, such as `https://s3.example.com:9000`. By default, Amazon's.
    pub endpoint: Option<String>,
    /// By default, `us-east-1`.
    pub region: Option<String>,
    /// The certificates of a private authority. They are trusted instead of the system's.
    pub authority_pem: Option<String>,
    /// `AES256`, `aws:kms` or `aws:kms:dsse`.
    pub server_side_encryption: Option<String>,
    /// The key for the last two.
    pub kms_key_id: Option<String>,
    /// The S3 storage class of new objects.
    pub storage_class: Option<String>,
    /// Whether the bucket's name goes into the host name, instead of the path.
    pub is_virtual_hosted: bool,
    /// Whether to do without conditional writes. Two writers of a backup set may then miss each other.
    pub is_unconditional: bool,
    /// For the store.
    pub credentials: Credentials,
    /// For the repository's key.
    pub password: String,
    /// Replaces the store that the URL names. The simulator sets it.
    pub connector: Option<Connector>,
}

/// Returns the store for these settings and credentials.
pub type Connector = Arc<dyn Fn(&Access) -> Arc<dyn ObjectStore> + Send + Sync>;

/// How to authenticate to the store.
#[derive(Clone, Default, PartialEq, Eq)]
pub enum Credentials {
    /// For `file://`.
    #[default]
    None,
    /// An S3 access key.
    Keys {
        /// The access key id.
        id: String,
        /// The secret access key.
        secret: String,
        /// For temporary keys.
        session_token: Option<String>,
    },
    /// The cloud machine's role. Only this asks the cloud's metadata address.
    Instance,
}

pub(crate) enum Location {
    Folder(PathBuf),
    Bucket { name: String, prefix: String },
}

impl Access {
    /// Validates all fields, without contacting the store.
    pub fn check(&self) -> Result<(), Error> {
        let location = Location::parse(&self.url)?;
        require(
            !self.password.is_empty(),
            "the repository's password is empty",
        )?;
        if let Location::Folder(_) = location {
            let settings = [
                &self.endpoint,
                &self.region,
                &self.authority_pem,
                &self.server_side_encryption,
                &self.kms_key_id,
                &self.storage_class,
            ];
            return require(
                settings.iter().all(|it| it.is_none()) && self.credentials == Credentials::None,
                "a file:// repository takes no endpoint, region, authority, server-side encryption, storage class or credentials",
            );
        }
        if let Some(endpoint) = &self.endpoint {
            check_endpoint(endpoint)?;
            let has_name = reqwest::Url::parse(endpoint).is_ok_and(|it| it.domain().is_some());
            require(
                has_name || !self.is_virtual_hosted,
                "virtual-hosted addressing needs a host name in the endpoint, not an IP address",
            )?;
        }
        require(
            self.region.as_deref().is_none_or(|it| is_name(it, "-_")),
            "a region has only letters, digits and dashes, like eu-west-1",
        )?;
        self.authorities()?;
        self.check_object_settings()?;
        match &self.credentials {
            Credentials::None => require(false, "an s3:// repository needs credentials"),
            Credentials::Instance => Ok(()),
            Credentials::Keys {
                id,
                secret,
                session_token,
            } => {
                let is_word =
                    |it: &String| !it.is_empty() && it.bytes().all(|it| it.is_ascii_graphic());
                require(
                    is_word(id) && !secret.is_empty() && session_token.iter().all(is_word),
                    "the credentials are empty, or contain spaces or characters outside ASCII",
                )
            }
        }
    }

    fn check_object_settings(&self) -> Result<(), Error> {
        let encryption = self.server_side_encryption.as_deref();
        let uses_kms = matches!(encryption, Some("aws:kms" | "aws:kms:dsse"));
        require(
            uses_kms || matches!(encryption, None | Some("AES256")),
            "server-side encryption is AES256, aws:kms or aws:kms:dsse",
        )?;
        require(
            self.kms_key_id
                .as_deref()
                .is_none_or(|it| uses_kms && is_name(it, "-_:/.")),
            "a KMS key is an ID, an alias or an ARN, and needs the server-side encryption aws:kms or aws:kms:dsse",
        )?;
        let Some(class) = &self.storage_class else {
            return Ok(());
        };
        require(
            is_name(class, "-_"),
            "a storage class is a name like STANDARD_IA",
        )?;
        let upper = class.to_ascii_uppercase();
        require(
            upper != "GLACIER" && !upper.contains("ARCHIVE"),
            "objects in an archive storage class can't be read at once, and every backup reads some. Use a class like STANDARD_IA or GLACIER_IR",
        )
    }

    pub(crate) fn authorities(&self) -> Result<Vec<CertificateDer<'static>>, Error> {
        let Some(pem) = &self.authority_pem else {
            return Ok(Vec::new());
        };
        let found = Result::<Vec<_>, _>::from_iter(CertificateDer::pem_slice_iter(pem.as_bytes()))
            .unwrap_or_default();
        require(
            !found.is_empty(),
            "the authority is not a certificate in PEM format",
        )?;
        Ok(found)
    }
}

impl Location {
    /// The messages do not repeat the URL, which may contain a password by mistake.
    pub fn parse(url: &str) -> Result<Self, Error> {
        require(
            url.len() <= 800 && !url.contains(char::is_control),
            "the repository's URL is too long, or contains control characters",
        )?;
        if let Some(path) = url.strip_prefix("file://") {
            require(
                path.starts_with('/') && path.split('/').all(|part| part != ".."),
                "a file:// URL needs an absolute path without `..`, like file:///mnt/backups",
            )?;
            return Ok(Self::Folder(path.into()));
        }
        let rest = url.strip_prefix("s3://").ok_or_else(|| {
            Error::Invalid("a repository's URL is s3://BUCKET[/PREFIX] or file:///PATH".into())
        })?;
        require(!rest.contains('@'), NO_USER)?;
        let (name, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        require(
            is_name(name, "-._") && !name.starts_with('.'),
            "a bucket's name has only letters, digits, dots and dashes. Give the server's address as the endpoint",
        )?;
        let prefix = prefix.trim_end_matches('/');
        let is_part = |part: &str| is_name(part, "-._=+") && part != "." && part != "..";
        require(
            prefix.is_empty() || prefix.split('/').all(is_part),
            "a prefix has only letters, digits and -._=+ between single slashes",
        )?;
        Ok(Self::Bucket {
            name: name.into(),
            prefix: prefix.into(),
        })
    }
}

const NO_USER: &str = "a URL must not contain user:password@. Give the keys as credentials";

fn check_endpoint(endpoint: &str) -> Result<(), Error> {
    require(!endpoint.contains('@'), NO_USER)?;
    let rest = endpoint
        .strip_prefix("https://")
        .or(endpoint.strip_prefix("http://"));
    require(
        rest.is_some_and(|it| is_name(it, "-._:/[]") && !it.starts_with('/'))
            && reqwest::Url::parse(endpoint).is_ok(),
        "an endpoint looks like https://HOST[:PORT]",
    )
}

fn is_name(text: &str, punctuation: &str) -> bool {
    let is_allowed = |it: char| it.is_ascii_alphanumeric() || punctuation.contains(it);
    (1..=255).contains(&text.len()) && text.chars().all(is_allowed)
}

pub(crate) fn require(condition: bool, otherwise: &str) -> Result<(), Error> {
    match condition {
        true => Ok(()),
        false => Err(Error::Invalid(otherwise.into())),
    }
}
