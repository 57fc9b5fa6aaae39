//! The calls that restic and Isthmus use, forwarded to `s3s-fs` unless a fault applies.

use parking_lot::Mutex;
use s3s::dto::*;
use s3s::{S3, S3ErrorCode, S3Request, S3Response, S3Result, s3_error};
use s3s_fs::FileSystem;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::RwLock;
use tokio::time::Sleep;

/// How the server misbehaves.
#[derive(Clone, Debug, Default)]
pub struct Faults {
    /// Overwrites objects in spite of `If-None-Match`.
    pub ignore_conditions: bool,
    /// Answers every nth request with 503 SlowDown. Zero means never.
    pub throttle_every: u64,
    /// The keys expire after that many more writes and deletions; with zero they have expired.
    pub expire_after_writes: Option<u64>,
    /// Refuses writes and deletions.
    pub read_only: bool,
    /// Answers writes and deletions with QuotaExceeded.
    pub is_full: bool,
    /// Answers RequestTimeTooSkewed.
    pub skewed_clock: bool,
    /// Counts all requests.
    pub requests: u64,
    /// Counts the bytes of downloads.
    pub downloaded_bytes: u64,
    /// Each combination of server-side encryption, KMS key and storage class that a new object had.
    pub object_settings: BTreeSet<[String; 3]>,
    /// Answers uploads with 503 SlowDown if their key contains this.
    pub throttle_uploads_of: Option<&'static str>,
    /// Answers that many downloads with this error code, if their key contains the text.
    pub failed_downloads: Option<(u64, &'static str, String)>,
    /// Refuses deletions.
    pub no_deletions: bool,
    /// Refuses uploads without a checksum, as Amazon does under Object Lock.
    pub needs_checksum: bool,
    /// Each request waits for this. Only for benchmarks: tests do not sleep.
    pub latency: Option<fn() -> Sleep>,
}

pub(crate) struct Service {
    files: FileSystem,
    faults: Arc<Mutex<Faults>>,
    /// `s3s-fs` checks a condition and then writes, and its listings fail if a file vanishes. So writes run alone.
    turn: RwLock<()>,
}

type Answer<T> = S3Result<S3Response<T>>;

impl Service {
    pub fn new(files: FileSystem, faults: Arc<Mutex<Faults>>) -> Self {
        Self {
            files,
            faults,
            turn: RwLock::new(()),
        }
    }

    async fn read<T>(&self, call: impl Future<Output = Answer<T>>) -> Answer<T> {
        self.delay().await;
        let _turn = self.turn.read().await;
        self.admit(false)?;
        call.await
    }

    async fn write<T>(&self, call: impl Future<Output = Answer<T>>) -> Answer<T> {
        self.delay().await;
        let _turn = self.turn.write().await;
        self.admit(true)?;
        call.await
    }

    async fn delay(&self) {
        let latency = self.faults.lock().latency;
        if let Some(pause) = latency {
            pause().await;
        }
    }

    fn note_settings<T>(&self, request: &S3Request<T>) {
        let names = [
            "x-amz-server-side-encryption",
            "x-amz-server-side-encryption-aws-kms-key-id",
            "x-amz-storage-class",
        ];
        let values = names.map(|name| request.headers.get(name).and_then(|it| it.to_str().ok()));
        self.faults
            .lock()
            .object_settings
            .insert(values.map(|it| it.unwrap_or_default().to_owned()));
    }

    fn admit(&self, is_write: bool) -> S3Result<()> {
        let mut faults = self.faults.lock();
        faults.requests += 1;
        if faults.skewed_clock {
            return Err(s3_error!(RequestTimeTooSkewed));
        } else if faults.requests.is_multiple_of(faults.throttle_every) {
            return Err(s3_error!(SlowDown));
        } else if faults.expire_after_writes == Some(0) {
            return Err(s3_error!(ExpiredToken));
        } else if faults.read_only && is_write {
            return Err(s3_error!(AccessDenied));
        } else if faults.is_full && is_write {
            let mut error = s3s::S3Error::new(S3ErrorCode::Custom("QuotaExceeded".into()));
            error.set_status_code(hyper::StatusCode::FORBIDDEN);
            return Err(error);
        }
        faults.expire_after_writes = faults
            .expire_after_writes
            .map(|left| left - u64::from(is_write));
        Ok(())
    }
}

#[async_trait::async_trait]
impl S3 for Service {
    async fn put_object(&self, mut request: S3Request<PutObjectInput>) -> Answer<PutObjectOutput> {
        if self.faults.lock().ignore_conditions {
            (request.input.if_none_match, request.input.if_match) = (None, None);
        }
        // The body is received first, so that a slow client holds up nobody, and a refused one gets its answer.
        if let Some(body) = request.input.body.take() {
            let body = s3s::Body::from(body).store_all_limited(1 << 30).await;
            request.input.body =
                Some(s3s::Body::from(body.map_err(|_| s3_error!(IncompleteBody))?).into());
        }
        self.note_settings(&request);
        // `s3s-fs` refuses most classes.
        request.input.storage_class = None;
        if self.faults.lock().needs_checksum && request.input.checksum_sha256.is_none() {
            return Err(s3_error!(InvalidRequest));
        }
        let throttled = self.faults.lock().throttle_uploads_of;
        if throttled.is_some_and(|it| request.input.key.contains(it)) {
            return Err(s3_error!(SlowDown));
        }
        self.write(self.files.put_object(request)).await
    }

    async fn list_objects_v2(
        &self,
        mut request: S3Request<ListObjectsV2Input>,
    ) -> Answer<ListObjectsV2Output> {
        // restic sends an empty delimiter for none.
        request.input.delimiter.take_if(|it| it.is_empty());
        self.read(self.files.list_objects_v2(request)).await
    }

    async fn get_object(&self, request: S3Request<GetObjectInput>) -> Answer<GetObjectOutput> {
        if let Some((left @ 1.., code, part)) = &mut self.faults.lock().failed_downloads
            && request.input.key.contains(part.as_str())
        {
            *left -= 1;
            return Err(S3ErrorCode::from_bytes(code.as_bytes())
                .unwrap_or(S3ErrorCode::InternalError)
                .into());
        }
        let answer = self.read(self.files.get_object(request)).await?;
        self.faults.lock().downloaded_bytes +=
            answer.output.content_length.unwrap_or(0).unsigned_abs();
        Ok(answer)
    }

    async fn head_object(&self, request: S3Request<HeadObjectInput>) -> Answer<HeadObjectOutput> {
        self.read(self.files.head_object(request)).await
    }

    async fn head_bucket(&self, request: S3Request<HeadBucketInput>) -> Answer<HeadBucketOutput> {
        self.read(self.files.head_bucket(request)).await
    }

    async fn get_bucket_location(
        &self,
        request: S3Request<GetBucketLocationInput>,
    ) -> Answer<GetBucketLocationOutput> {
        self.read(self.files.get_bucket_location(request)).await
    }

    async fn create_bucket(
        &self,
        request: S3Request<CreateBucketInput>,
    ) -> Answer<CreateBucketOutput> {
        self.write(self.files.create_bucket(request)).await
    }

    async fn delete_object(
        &self,
        request: S3Request<DeleteObjectInput>,
    ) -> Answer<DeleteObjectOutput> {
        if self.faults.lock().no_deletions {
            return Err(s3_error!(AccessDenied));
        }
        self.write(self.files.delete_object(request)).await
    }

    async fn create_multipart_upload(
        &self,
        request: S3Request<CreateMultipartUploadInput>,
    ) -> Answer<CreateMultipartUploadOutput> {
        self.note_settings(&request);
        self.write(self.files.create_multipart_upload(request))
            .await
    }

    async fn upload_part(&self, request: S3Request<UploadPartInput>) -> Answer<UploadPartOutput> {
        self.write(self.files.upload_part(request)).await
    }

    async fn complete_multipart_upload(
        &self,
        request: S3Request<CompleteMultipartUploadInput>,
    ) -> Answer<CompleteMultipartUploadOutput> {
        self.write(self.files.complete_multipart_upload(request))
            .await
    }

    async fn abort_multipart_upload(
        &self,
        request: S3Request<AbortMultipartUploadInput>,
    ) -> Answer<AbortMultipartUploadOutput> {
        self.write(self.files.abort_multipart_upload(request)).await
    }
}
