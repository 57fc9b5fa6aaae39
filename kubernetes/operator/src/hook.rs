//! The `postFailover` hook, which moves users' traffic to the site that now runs the applications.

use crate::options::Options;
use isthmus_api::endpoint::segment;
use isthmus_resources::Error;
use isthmus_resources::schedule::Hook;
use serde::Serialize;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;

const TRIES: u32 = 3;
const TRY_WITHIN: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_secs(2);
const SITE: &str = "{site}";

/// What a hook is told.
#[derive(Debug, Serialize)]
pub struct Moved {
    /// The cluster domain that now runs the applications.
    pub site: String,
    /// `failover`, `failback` or `restore`.
    pub action: String,
    /// The schedule's name.
    pub schedule: String,
    /// The schedule's namespace.
    pub namespace: String,
    /// The namespaces that moved.
    pub namespaces: Vec<String>,
}

/// Checks that this operator could call a hook.
pub fn check(options: &Options, hook: Option<&Hook>) -> Result<(), Error> {
    let Some(hook) = hook else {
        return Ok(());
    };
    // Writing a schedule must not be a way to run any program with the operator's rights.
    if let Some(program) = hook
        .command
        .first()
        .filter(|it| !options.allow_hook.contains(it))
    {
        return Err(Error::Refused(format!(
            "postFailover may not run {program}; start the operators of both clusters with --allow-hook {program}"
        )));
    }
    if !hook.url.is_empty() {
        address(&hook.url, "site").map_err(Error::Refused)?;
    }
    Ok(())
}

/// Runs the command, then calls the URL.
pub async fn call(options: &Options, hook: Option<&Hook>, moved: &Moved) -> Result<(), Error> {
    check(options, hook)?;
    let Hook { command, url } = hook.cloned().unwrap_or_default();
    if let [program, arguments @ ..] = command.as_slice() {
        insist(|| run(program, arguments, moved)).await?;
    }
    if !url.is_empty() {
        insist(|| post(&url, moved)).await?;
    }
    Ok(())
}

async fn insist<F: Future<Output = Result<(), String>>>(
    attempt: impl Fn() -> F,
) -> Result<(), Error> {
    let mut tries = 0;
    loop {
        tries += 1;
        let outcome = tokio::time::timeout(TRY_WITHIN, attempt()).await;
        match outcome.unwrap_or_else(|_| Err(format!("it did not end within {TRY_WITHIN:?}"))) {
            Err(_) if tries < TRIES => tokio::time::sleep(PAUSE).await,
            outcome => return outcome.map_err(Error::Refused),
        }
    }
}

/// No shell is involved. What the program prints goes to the operator's log.
async fn run(program: &str, arguments: &[String], moved: &Moved) -> Result<(), String> {
    let ended = Command::new(program)
        .args(
            arguments
                .iter()
                .map(|argument| argument.replace(SITE, &moved.site)),
        )
        .env("ISTHMUS_SITE", &moved.site)
        .env("ISTHMUS_ACTION", &moved.action)
        .env("ISTHMUS_SCHEDULE", &moved.schedule)
        .env("ISTHMUS_NAMESPACES", moved.namespaces.join(","))
        .env_remove("ISTHMUS_TOKEN")
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .status();
    match ended.await {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!(
            "{program} ended with {status}; its output is in the operator's log"
        )),
        Err(error) => Err(format!("can't run {program}: {error}")),
    }
}

/// Messages name only the host: the rest of a webhook's URL is often its secret.
async fn post(url: &str, moved: &Moved) -> Result<(), String> {
    let (origin, path) = address(url, &moved.site)?;
    let host = origin.host().unwrap_or_default().to_owned();
    let failed = |why: &dyn std::fmt::Display| format!("the POST to {host} failed: {why}");
    // kube's client is an HTTP client that trusts the system's authorities. This one has no credentials.
    let mut config = kube::Config::new(origin);
    config.default_retry = false;
    let client = kube::Client::try_from(config).map_err(|error| failed(&error))?;
    let body = serde_json::to_vec(moved).map_err(|error| failed(&error))?;
    let request = http::Request::post(path)
        .header(http::header::CONTENT_TYPE, "application/json")
        .body(body.into())
        .map_err(|error| failed(&error))?;
    match client.send(request).await.map_err(Error::from) {
        Ok(response) if response.status().is_success() => Ok(()),
        Ok(response) => Err(failed(&response.status())),
        Err(Error::Unreachable(why)) => Err(failed(&why)),
        Err(error) => Err(failed(&error)),
    }
}

/// A URL's origin, and its path with the query.
fn address(url: &str, site: &str) -> Result<(http::Uri, String), String> {
    let split = || {
        let url: http::Uri = url.replace(SITE, &segment(site)).parse().ok()?;
        let scheme = url
            .scheme_str()
            .filter(|it| ["http", "https"].contains(it))?;
        let host = url.authority().filter(|it| !it.as_str().contains('@'))?;
        let query = url
            .query()
            .map(|query| format!("?{query}"))
            .unwrap_or_default();
        Some((
            format!("{scheme}://{host}").parse().ok()?,
            format!("{}{query}", url.path()),
        ))
    };
    split()
        .ok_or_else(|| "postFailover's url is not valid: use http[s]://HOST[:PORT]/PATH".to_owned())
}
