//! An HTTPS proxy in front of a test cluster's `a1`, which records the bodies of a peer's requests and of their answers.

use crate::cluster::Cluster;
use crate::{Node, tool};
use anyhow::Context;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::thread;

/// Serves until the process ends, and returns its URL.
pub fn start(cluster: &Cluster, exchanges: Sender<Value>) -> String {
    let (node, tls) = (
        cluster.addresses(Node::A1).https(),
        cluster.folder().join("tls"),
    );
    let listener = TcpListener::bind((node.ip(), 0)).expect("a port is free");
    let url = format!("https://{}", listener.local_addr().expect("it is bound"));
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let (tls, exchanges) = (tls.clone(), exchanges.clone());
            // After a failure the connection closes, and the peer retries.
            thread::spawn(move || forward(client, node, &tls, &exchanges));
        }
    });
    url
}

fn forward(
    client: TcpStream,
    node: SocketAddr,
    tls: &Path,
    exchanges: &Sender<Value>,
) -> anyhow::Result<()> {
    let config =
        ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(
                vec![CertificateDer::from_pem_file(tls.join("a1.pem"))?],
                PrivateKeyDer::from_pem_file(tls.join("a1-key.pem"))?,
            )?;
    let mut client = BufReader::new(StreamOwned::new(
        ServerConnection::new(Arc::new(config))?,
        client,
    ));
    let lines = client.by_ref().lines().map_while(Result::ok);
    let head = Vec::from_iter(lines.take_while(|it| !it.is_empty()));
    let after = |start: &'static str| {
        head.iter()
            .find_map(|it| it.strip_prefix(start))
            .context(start)
    };
    let path = after("POST ")?.trim_end_matches(" HTTP/1.1");
    let mut body = vec![0; after("content-length: ")?.parse()?];
    client.read_exact(&mut body)?;

    let authorization = format!("authorization: {}", after("authorization: ")?);
    let answer = tool::attempt(
        "curl",
        &[
            "--fail",
            "--noproxy",
            "*",
            "--cacert",
            &tls.join("ca.pem").to_string_lossy(),
            "--header",
            &authorization,
            "--json",
            str::from_utf8(&body)?,
            &format!("https://{node}{path}"),
        ],
    );
    anyhow::ensure!(answer.status.success(), "{answer:?}");
    // A difference stream is recorded as null.
    let [request, reply] =
        [&body, &answer.stdout].map(|it| serde_json::from_slice::<Value>(it).ok());
    exchanges.send(json!({"path": path, "request": request, "reply": reply}))?;

    let (client, length) = (client.get_mut(), answer.stdout.len());
    write!(
        client,
        "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n"
    )?;
    client.write_all(&answer.stdout)?;
    Ok(client.flush()?)
}
