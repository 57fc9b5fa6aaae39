//! The admin API of one node, without a program in between.

use anyhow::Context;
use isthmus_api::client::{Client, ClientError, Method, Options, Route};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::net::SocketAddr;
use std::time::Duration;

const ANSWER_WITHIN: Duration = Duration::from_secs(15);

/// What is at this path.
///
/// # Errors
/// Nobody answers, or not with that.
pub fn get<T: DeserializeOwned>(at: SocketAddr, path: &str) -> anyhow::Result<T> {
    decode(&client(at)?.read(path)?)
}

/// The text at this path.
///
/// # Errors
/// Nobody answers, or with an error.
pub fn text(at: SocketAddr, path: &str) -> anyhow::Result<String> {
    Ok(client(at)?.text_at_first(path)?)
}

/// Asks for a change.
///
/// # Errors
/// It is refused, or nobody answers.
pub fn post<T: DeserializeOwned>(
    at: SocketAddr,
    path: &str,
    body: &impl Serialize,
) -> anyhow::Result<T> {
    let body = serde_json::to_string(body)?;
    decode(&client(at)?.change(Route::InTurn, Method::POST, path, Some(body))?)
}

/// The HTTP status of an error from here, if the node answered.
#[must_use]
pub fn status(error: &anyhow::Error) -> Option<u16> {
    let refusal = error.downcast_ref::<ClientError>()?.refusal()?;
    Some(refusal.status.as_u16())
}

fn client(at: SocketAddr) -> anyhow::Result<Client> {
    let options = Options {
        program: "tests",
        caller: "tests".to_owned(),
        silence_max: ANSWER_WITHIN,
    };
    Client::new(&[format!("http://{at}")], options).map_err(anyhow::Error::msg)
}

fn decode<T: DeserializeOwned>(answer: &serde_json::Value) -> anyhow::Result<T> {
    T::deserialize(answer).with_context(|| format!("not what was expected: {answer}"))
}
