//! A stand-in for the Kubernetes API server: it lists fixed pods, and records every other request.

use serde_json::{Value, json};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(30);
const LIST: &str = "GET /api/v1/pods?resourceVersion=0&fieldSelector=spec.nodeName%3Dmachine";

/// Serves the pods of the node `machine`.
pub struct ApiServer {
    pub url: String,
    requests: Receiver<(String, Value)>,
}

impl ApiServer {
    pub fn start(pods: &[Value]) -> ApiServer {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let list = json!({"items": pods}).to_string();
        let (sender, requests) = mpsc::channel();
        thread::spawn(move || {
            for stream in listener.incoming() {
                // The driver may be killed during a request.
                let _ = answer(&stream.unwrap(), &list, &sender);
            }
        });
        ApiServer { url, requests }
    }

    /// Waits for the next request that is not a list of pods. Returns `METHOD PATH` and the body.
    pub fn next_request(&self) -> (String, Value) {
        self.requests.recv_timeout(TIMEOUT).unwrap()
    }

    /// Whether no request comes for this long, other than lists of pods.
    pub fn is_quiet_for(&self, time: Duration) -> bool {
        self.requests.recv_timeout(time).is_err()
    }
}

fn answer(mut stream: &TcpStream, list: &str, sender: &Sender<(String, Value)>) -> io::Result<()> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    let mut reader = BufReader::new(stream);
    let mut first = String::new();
    reader.read_line(&mut first)?;
    let call = first.trim_end().trim_end_matches(" HTTP/1.1");
    let mut body = Vec::new();
    loop {
        let mut line = String::new();
        reader.read_line(&mut line)?;
        let line = line.trim_end().to_ascii_lowercase();
        if line.is_empty() {
            break;
        }
        if let Some(length) = line.strip_prefix("content-length: ") {
            body.resize(length.parse().unwrap(), 0);
        }
    }
    reader.read_exact(&mut body)?;
    let text = if call == LIST {
        list
    } else {
        let body = serde_json::from_slice(&body).unwrap_or_default();
        // The test may have ended.
        let _ = sender.send((call.to_owned(), body));
        "{}"
    };
    let length = text.len();
    write!(
        stream,
        "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{text}"
    )
}
