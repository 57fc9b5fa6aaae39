//! A repository in an S3 bucket. Each call is one attempt.

use crate::access::{Access, Credentials};
use crate::error::Error;
use crate::object::{LISTED_MAX, Object, Part, time_for, too_large, too_many, within};
use crate::task::blocking;
use async_trait::async_trait;
use bytes::Bytes;
use futures_util::StreamExt;
use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::client::{HttpClient, HttpConnector};
use object_store::path::Path;
use object_store::{
    Attribute, Attributes, ClientOptions, GetOptions, ObjectStore, ObjectStoreExt, PutMode,
    PutOptions, RetryConfig,
};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

pub(super) struct Bucket {
    client: AmazonS3,
    /// Object Lock demands a checksum with each upload. Some stores refuse one, and it hashes all data again, so it is sent on demand.
    checksum_client: AmazonS3,
    needs_checksum: AtomicBool,
    name: String,
    prefix: String,
    /// Sent with each new object.
    attributes: Attributes,
}

#[derive(Debug)]
struct Connector(reqwest::Client);

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.0.clone()))
    }
}

impl Bucket {
    /// Blocks while it loads the system's certificates.
    pub fn new(access: &Access, name: String, prefix: String) -> Result<Self, Error> {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let is_plain = access
            .endpoint
            .as_ref()
            .is_some_and(|it| it.starts_with("http://"));
        let mut http = reqwest::Client::builder()
            .user_agent("isthmus")
            // A store must not be able to send us to another address.
            .redirect(reqwest::redirect::Policy::none())
            .connect_timeout(Duration::from_secs(5));
        if access.authority_pem.is_some() {
            let settings = super::trust::only(access.authorities()?);
            http = http.tls_backend_preconfigured(settings.map_err(Error::UntrustedCertificate)?);
        } else if is_plain {
            http = http.tls_certs_only([]);
        }
        let http = http
            .build()
            .map_err(|error| Error::UntrustedCertificate(cause(&error)))?;
        let mut builder = AmazonS3Builder::new()
            .with_http_connector(Connector(http))
            .with_bucket_name(&name)
            .with_region(access.region.as_deref().unwrap_or("us-east-1"))
            .with_retry(RetryConfig {
                max_retries: 0,
                ..RetryConfig::default()
            })
            .with_disable_bulk_delete(true)
            .with_virtual_hosted_style_request(access.is_virtual_hosted)
            // TLS protects the body already, and signing it would hash each byte once more.
            .with_unsigned_payload(!is_plain);
        if let Some(endpoint) = &access.endpoint {
            let endpoint = endpoint.trim_end_matches('/');
            builder = builder.with_endpoint(match access.is_virtual_hosted {
                true => endpoint.replacen("://", &format!("://{name}."), 1),
                false => endpoint.to_owned(),
            });
        }
        match &access.credentials {
            Credentials::None => return Err(Error::Invalid("credentials are missing".into())),
            Credentials::Instance => {}
            Credentials::Keys {
                id,
                secret,
                session_token,
            } => {
                builder = builder
                    .with_access_key_id(id)
                    .with_secret_access_key(secret);
                if let Some(token) = session_token {
                    builder = builder.with_token(token);
                }
            }
        }
        for (key, value) in [
            ("aws_server_side_encryption", &access.server_side_encryption),
            ("aws_sse_kms_key_id", &access.kms_key_id),
        ] {
            if let Some(value) = value {
                let key = key
                    .parse()
                    .map_err(|error: object_store::Error| Error::Invalid(cause(&error)))?;
                builder = builder.with_config(key, value);
            }
        }
        let class = access.storage_class.clone();
        let attributes = Attributes::from_iter(class.map(|it| (Attribute::StorageClass, it)));
        let build = |builder: AmazonS3Builder| {
            builder
                .build()
                .map_err(|error| Error::Invalid(cause(&error)))
        };
        Ok(Self {
            checksum_client: build(builder.clone().with_checksum_algorithm(Checksum::SHA256))?,
            client: build(builder)?,
            needs_checksum: AtomicBool::new(false),
            name,
            prefix,
            attributes,
        })
    }
}

#[async_trait]
impl crate::object::ObjectStore for Bucket {
    async fn get(&self, path: &str, part: &Part) -> Result<Option<Bytes>, Error> {
        let (range, bytes_max) = match part {
            Part::Whole { bytes_max } => (None, *bytes_max),
            Part::Range(range) => (Some(range.clone().into()), range.end - range.start),
        };
        let (options, location) = (
            GetOptions {
                range,
                ..GetOptions::default()
            },
            self.path(path)?,
        );
        let answer = match within(time_for(0), self.client.get_opts(&location, options)).await? {
            Ok(answer) => answer,
            Err(error) => {
                return match status_and_code(&error) {
                    // A proxy that has lost its route answers so, without one of S3's codes.
                    Some((404, code)) if code.is_empty() && path.starts_with("data/") => {
                        Err(Error::Unreachable("HTTP 404".into()))
                    }
                    Some((404, code)) if code != "NoSuchBucket" => Ok(None),
                    Some((_, code)) if code == "InvalidObjectState" => Err(Error::unreadable(
                        path,
                        "it was moved to an archive storage class: restore it there, and remove that lifecycle rule",
                    )),
                    Some((416, _)) => Ok(Some(Bytes::new())),
                    _ => Err(self.explain(&error)),
                };
            }
        };
        let announced = answer.range.end.saturating_sub(answer.range.start);
        let mut data = Vec::with_capacity(announced.min(bytes_max) as usize);
        let mut pieces = answer.into_stream();
        while let Some(piece) = within(time_for(0), pieces.next()).await? {
            let piece = piece.map_err(|error| self.explain(&error))?;
            if (data.len() + piece.len()) as u64 > bytes_max {
                return Err(too_large(path));
            }
            data.extend_from_slice(&piece);
        }
        Ok(Some(data.into()))
    }

    async fn put(&self, path: &str, data: Bytes, if_absent: bool) -> Result<bool, Error> {
        let mode = if if_absent {
            PutMode::Create
        } else {
            PutMode::Overwrite
        };
        let options = PutOptions {
            mode,
            attributes: self.attributes.clone(),
            ..PutOptions::default()
        };
        let (limit, location) = (time_for(data.len() as u64), self.path(path)?);
        let send = |client| {
            within(
                limit,
                AmazonS3::put_opts(client, &location, data.clone().into(), options.clone()),
            )
        };
        let mut sent = send(self.uploader()).await?;
        if let Err(error) = &sent
            && matches!(status_and_code(error), Some((400, _)))
            && matches!(self.explain(error), Error::Unsupported(_))
        {
            sent = send(&self.checksum_client).await?;
            self.needs_checksum.fetch_or(sent.is_ok(), Relaxed);
        }
        match sent {
            Ok(_) => Ok(true),
            Err(error) => match status_and_code(&error) {
                Some((304 | 412, _)) if if_absent => Ok(false),
                Some((501, _)) if if_absent => Err(Error::NoConditionalWrites),
                _ => Err(self.explain(&error)),
            },
        }
    }

    /// Uploads a file in parts, so that it need not fit in memory.
    async fn put_file(&self, path: &str, file: &Arc<File>, bytes: u64) -> Result<(), Error> {
        const PART_BYTES: u64 = 8 << 20;
        let read = |offset: u64| {
            let file = file.clone();
            blocking(move || {
                let mut part = vec![0; PART_BYTES.min(bytes - offset) as usize];
                file.read_exact_at(&mut part, offset)
                    .map_err(Error::cache)?;
                Ok(Bytes::from(part))
            })
        };
        if bytes <= PART_BYTES {
            return self.put(path, read(0).await?, false).await.map(drop);
        }
        let (limit, location) = (time_for(PART_BYTES), self.path(path)?);
        let explain = |error| self.explain(&error);
        let mut upload = within(
            limit,
            self.uploader()
                .put_multipart_opts(&location, self.attributes.clone().into()),
        )
        .await?
        .map_err(explain)?;
        let sent = async {
            for offset in (0..bytes).step_by(PART_BYTES as usize) {
                let part = read(offset).await?;
                within(limit, upload.put_part(part.into()))
                    .await?
                    .map_err(explain)?;
            }
            within(limit, upload.complete()).await?.map_err(explain)
        };
        let sent = sent.await;
        if sent.is_err() {
            let _ = within(time_for(0), upload.abort()).await;
        }
        sent.map(drop)
    }

    async fn delete(&self, path: &str) -> Result<(), Error> {
        match within(time_for(0), self.client.delete(&self.path(path)?)).await? {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.explain(&error)),
        }
    }

    async fn list(&self, folder: &str) -> Result<Vec<Object>, Error> {
        let mut entries = self.client.list(Some(&self.path(folder)?));
        let mut objects = Vec::new();
        while let Some(entry) = within(time_for(0), entries.next()).await? {
            let entry = entry.map_err(|error| self.explain(&error))?;
            if objects.len() == LISTED_MAX {
                return Err(too_many(folder));
            }
            objects.push(Object {
                name: entry.location.filename().unwrap_or_default().into(),
                bytes: entry.size,
                modified_ms: entry.last_modified.timestamp_millis(),
            });
        }
        Ok(objects)
    }
}

impl Bucket {
    fn uploader(&self) -> &AmazonS3 {
        match self.needs_checksum.load(Relaxed) {
            true => &self.checksum_client,
            false => &self.client,
        }
    }

    fn path(&self, path: &str) -> Result<Path, Error> {
        Path::parse(format!("{}/{path}", self.prefix))
            .map_err(|error| Error::unreadable(path, error))
    }

    /// Of the store's answer only the code is shown, because the rest may repeat the credentials.
    fn explain(&self, error: &object_store::Error) -> Error {
        let Some((status, code)) = status_and_code(error) else {
            return match cause(error) {
                cause if cause.contains("not valid for name") => Error::Invalid(format!(
                    "the store's certificate is for another name ({cause}). Use that name in the endpoint"
                )),
                cause if cause.contains("certificate") => Error::UntrustedCertificate(cause),
                cause if cause.contains("redirect") => Error::Invalid(WRONG_REGION.into()),
                cause => Error::Unreachable(cause),
            };
        };
        let answer = format!("HTTP {status} {code}").trim_end().to_owned();
        match (status, code.as_str()) {
            (_, "NoSuchBucket") => Error::NoBucket(self.name.clone()),
            (_, "ExpiredToken" | "TokenRefreshRequired") => Error::ExpiredKeys,
            (400, "InvalidStorageClass" | "InvalidEncryptionAlgorithmError" | "KMS") => {
                Error::Invalid(format!(
                    "the store answered {answer}. Check the storage class, the server-side encryption and its key"
                ))
            }
            (_, "RequestTimeTooSkewed") => Error::ClockSkew,
            (300..=399, _) | (_, "AuthorizationHeaderMalformed") => {
                Error::Invalid(WRONG_REGION.into())
            }
            (507, _) | (_, "QuotaExceeded" | "XMinioAdminBucketQuotaExceeded") => {
                Error::Full(answer)
            }
            (429, _) | (_, "SlowDown") => Error::Throttled(answer),
            (401 | 403 | 405, _) | (_, "InvalidToken") => Error::Refused(answer),
            (408 | 409 | 500 | 502.., _) | (_, "RequestTimeout" | "IncompleteBody") => {
                Error::Unreachable(answer)
            }
            _ => Error::Unsupported(format!(
                "the store answered {answer}. Check that the endpoint is an S3 server"
            )),
        }
    }
}

const WRONG_REGION: &str =
    "the store says that the bucket is elsewhere. Check the region and the endpoint";

/// The HTTP status and S3's error code. `object_store` gives them only as text.
fn status_and_code(error: &object_store::Error) -> Option<(u16, String)> {
    let text = error.to_string();
    let status = match text.split_once("status code: ") {
        Some((_, rest)) => rest.get(..3)?.parse().ok()?,
        None if text.contains("<Code>") => 500,
        None => return None,
    };
    let code = text
        .split_once("<Code>")
        .map_or("", |(_, rest)| rest)
        .chars();
    Some((
        status,
        code.take_while(char::is_ascii_alphanumeric)
            .take(60)
            .collect(),
    ))
}

/// The innermost error.
fn cause(error: &(dyn std::error::Error + 'static)) -> String {
    let chain = std::iter::successors(Some(error), |error| error.source());
    chain
        .last()
        .unwrap_or(error)
        .to_string()
        .chars()
        .take(200)
        .collect()
}
