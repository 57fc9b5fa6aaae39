//! One command in one container, through the API server's `exec`.

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use isthmus_resources::{Cluster, Error};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use kube::api::{AttachParams, AttachedProcess};
use std::fmt;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// The word in a background command that stands for the wait.
pub const WAIT_PLACEHOLDER: &str = "${WAIT_CMD}";
/// Runs a background command in the container. It prints one byte when the command waits, and releases it at the end of
/// its input.
const HOLD_SCRIPT: &str = include_str!("hold.sh");
/// The end of a failed command's output that its error shows.
const OUTPUT_BYTES_MAX: usize = 300;

const RETRY_AFTER: Duration = Duration::from_secs(1);

/// A container of a running pod.
#[derive(Clone, Debug)]
pub struct Target {
    pub namespace: String,
    pub pod: String,
    pub container: String,
    /// How long to try to reach it.
    pub patience: Duration,
}

/// A background command that has reached its wait. Dropping it closes the connection, which releases the command too.
pub struct Held(Process);

struct Process {
    attached: AttachedProcess,
    /// The exit status; none if the connection broke.
    status: Shared<BoxFuture<'static, Option<Status>>>,
    /// Reads standard error to its end, so that the command never blocks on it.
    output: JoinHandle<String>,
}

impl Target {
    /// Runs a command to its end.
    pub async fn run(&self, cluster: &Cluster, command: &str) -> Result<(), Error> {
        let streams = AttachParams::default().stdout(false);
        let script = format!("exec >&2\n{command}");
        let process = self.start(cluster, &["sh", "-c", &script], streams).await?;
        process.end().await
    }

    /// Starts a background command, and returns once it waits. It stops waiting by itself after `limit`.
    pub async fn hold(
        &self,
        cluster: &Cluster,
        command: &str,
        limit: Duration,
    ) -> Result<Held, Error> {
        let seconds = limit.as_secs().to_string();
        let words = ["sh", "-c", HOLD_SCRIPT, "sh", command, &seconds];
        let streams = AttachParams::default().stdin(true);
        let mut process = self.start(cluster, &words, streams).await?;
        let mut signal = process.attached.stdout().expect("it was asked for");
        // A connection that breaks does not end the output.
        let waits = tokio::select! {
            byte = signal.read_u8() => byte.is_ok(),
            _ = process.status.clone() => false,
        };
        if waits {
            return Ok(Held(process));
        }
        process.end().await?;
        Err(Error::Refused(format!(
            "the command ended without calling {WAIT_PLACEHOLDER}"
        )))
    }

    async fn start(
        &self,
        cluster: &Cluster,
        words: &[&str],
        streams: AttachParams,
    ) -> Result<Process, Error> {
        let pods = cluster.within::<Pod>(&self.namespace);
        let streams = streams.container(&self.container);
        let connect = || async { Ok(pods.exec(&self.pod, words.to_vec(), &streams).await?) };
        let mut attached = retry(self.patience, connect).await?;
        let status = attached
            .take_status()
            .expect("it is taken once")
            .boxed()
            .shared();
        let output = tokio::spawn(tail(attached.stderr().expect("it was asked for")));
        Ok(Process {
            attached,
            status,
            output,
        })
    }
}

impl Held {
    /// Lets the command go on, and waits for its end. Fails if the command had stopped waiting already.
    pub async fn release(mut self) -> Result<(), Error> {
        let mut input = self.0.attached.stdin().expect("it was asked for");
        // If the connection is gone, the missing exit status reports it.
        drop(input.write_all(b"\n").await);
        self.0.end().await
    }
}

impl fmt::Debug for Held {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Held")
    }
}

impl Process {
    async fn end(mut self) -> Result<(), Error> {
        let why = match self.status.clone().await {
            Some(status) if status.status.as_deref() == Some("Success") => return Ok(()),
            Some(status) => {
                let causes = status.details.and_then(|it| it.causes).unwrap_or_default();
                let mut causes = causes.into_iter();
                let exit = causes.find(|it| it.reason.as_deref() == Some("ExitCode"));
                let code = exit.and_then(|it| it.message);
                code.map_or(status.message.unwrap_or_default(), |code| {
                    format!("exit code {code}")
                })
            }
            // The output may never end then.
            None => {
                self.output.abort();
                "the connection broke before the command ended".to_owned()
            }
        };
        Err(Error::Refused(
            match (&mut self.output).await.unwrap_or_default().trim() {
                "" => why,
                output => format!("{why}: {output}"),
            },
        ))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.output.abort();
    }
}

/// Repeats a request while the API server is away, for at most `patience`.
pub async fn retry<T, F>(patience: Duration, request: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let began = Instant::now();
    while began.elapsed() + RETRY_AFTER < patience {
        match request().await {
            Err(error) if error.is_passing() => tokio::time::sleep(RETRY_AFTER).await,
            outcome => return outcome,
        }
    }
    request().await
}

async fn tail(mut stream: impl AsyncRead + Unpin) -> String {
    let (mut kept, mut chunk) = (Vec::new(), [0; 4096]);
    while let Ok(length @ 1..) = stream.read(&mut chunk).await {
        kept.extend_from_slice(&chunk[..length]);
        kept.drain(..kept.len().saturating_sub(OUTPUT_BYTES_MAX));
    }
    String::from_utf8_lossy(&kept).replace(char::is_control, " ")
}
