//! A stand-in for a kubelet's `exec`: the command runs on this machine, with `POD` and `CONTAINER` in its environment.
//!
//! The protocol is Kubernetes' `v5.channel.k8s.io`: the first byte of each WebSocket message names its stream.

use crate::refusal::Refusal;
use crate::request::Request;
use crate::server::Server;
use axum::body::{Body, Bytes};
use axum::extract::Query;
use axum::http::request::Parts;
use axum::response::Response;
use futures_util::{SinkExt, StreamExt};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use serde_json::json;
use std::process::Stdio;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;
use tokio::sync::mpsc;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::{Message, Role};

const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const STATUS: u8 = 3;

/// The real server decides whether the caller may.
pub async fn answer(
    server: &Server,
    request: &Request,
    mut head: Parts,
) -> Result<Response, Refusal> {
    let upgrade = head.extensions.remove::<OnUpgrade>();
    let key = head.headers.remove("sec-websocket-key");
    let (upgrade, key) = upgrade
        .zip(key)
        .ok_or_else(|| Refusal::new(400, "no WebSocket"))?;
    let Query(query): Query<Vec<(String, String)>> =
        Query::try_from_uri(&head.uri).unwrap_or_default();
    let verdict = server.forward(head, Bytes::new()).await?;
    if matches!(verdict.status().as_u16(), 401 | 403) {
        return Ok(verdict);
    }
    let mut words = query.iter().filter(|it| it.0 == "command").map(|it| &it.1);
    let mut command = Command::new(
        words
            .next()
            .ok_or_else(|| Refusal::new(400, "no command"))?,
    );
    command.args(words).env("POD", &request.name);
    command.env("CONTAINER", request.parameter("container"));
    let stream = |name| match request.parameter(name) {
        "true" => Stdio::piped(),
        _ => Stdio::null(),
    };
    command
        .stdin(stream("stdin"))
        .stdout(stream("stdout"))
        .stderr(stream("stderr"));
    tokio::spawn(serve(upgrade, command));
    let accepted = Response::builder()
        .status(101)
        .header("connection", "Upgrade")
        .header("upgrade", "websocket")
        .header("sec-websocket-protocol", "v5.channel.k8s.io")
        .header("sec-websocket-accept", derive_accept_key(key.as_bytes()));
    Ok(accepted.body(Body::empty()).expect("valid headers"))
}

async fn serve(upgrade: OnUpgrade, mut command: Command) -> Option<()> {
    let connection = TokioIo::new(upgrade.await.ok()?);
    let socket = WebSocketStream::from_raw_socket(connection, Role::Server, None).await;
    let (mut to_client, mut from_client) = socket.split();
    let mut child = command.spawn().ok()?;
    let (send, mut sent) = mpsc::unbounded_channel();
    let mut input = child.stdin.take();
    tokio::spawn(async move {
        while let Some(Ok(message)) = from_client.next().await {
            match (message.into_data().split_first(), &mut input) {
                (Some((&STDIN, bytes)), Some(input)) => drop(input.write_all(bytes).await),
                (Some(_), _) => input = None,
                (None, _) => {}
            }
        }
    });
    tokio::spawn(async move {
        tokio::join!(
            pass_on(STDOUT, child.stdout.take(), &send),
            pass_on(STDERR, child.stderr.take(), &send)
        );
        let status = match child.wait().await.ok()?.code() {
            Some(0) => json!({"status": "Success"}),
            code => {
                let cause =
                    json!({"reason": "ExitCode", "message": code.unwrap_or(137).to_string()});
                json!({"status": "Failure", "reason": "NonZeroExitCode", "details": {"causes": [cause]}})
            }
        };
        send.send([&[STATUS], status.to_string().as_bytes()].concat())
            .ok()
    });
    while let Some(bytes) = sent.recv().await {
        to_client.send(Message::binary(bytes)).await.ok()?;
    }
    to_client.close().await.ok()
}

async fn pass_on(
    channel: u8,
    stream: Option<impl AsyncRead + Unpin>,
    send: &mpsc::UnboundedSender<Vec<u8>>,
) {
    let (Some(mut stream), mut chunk) = (stream, [0; 4096]) else {
        return;
    };
    while let Ok(length @ 1..) = stream.read(&mut chunk).await {
        drop(send.send([&[channel], &chunk[..length]].concat()));
    }
}
