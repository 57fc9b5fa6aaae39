//! The hosted cluster's user: it writes numbered Secrets and ConfigMaps, with one kubeconfig that never changes.
//!
//! A file stands in for the DNS record of the API's name. Each new connection goes to the site that the file names.

use crate::applications::sites::{SHELL, until};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::io::{self, Read};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};
use std::{fs, thread};
use tempfile::TempDir;
use tests::{Node, patience, tool};
use ureq::tls::{Certificate, TlsConfig};

const PAUSE: Duration = Duration::from_millis(50);
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// The number and time of each acknowledged write.
type Writes = Vec<(u64, Instant)>;

pub struct Client {
    /// The API server's files, for its Secret.
    pub keys: Value,
    writes: Arc<Mutex<Writes>>,
    folder: TempDir,
}

impl Client {
    /// `ports` are those of the API server at the source and at the destination.
    pub fn start(ports: [u16; 2]) -> Client {
        let identity = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let (certificate, token) = (identity.cert.pem(), random_key());
        let encryption = json!({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
            "resources": [{"resources": ["secrets"], "providers": [{"aescbc": {"keys": [{"name": "key", "secret": random_key()}]}}]}],
        });
        let client = Client {
            keys: json!({
                "tls.crt": certificate, "tls.key": identity.signing_key.serialize_pem(),
                "tokens.csv": format!("{token},user,1,system:masters\n"), "encryption.json": encryption.to_string(),
            }),
            writes: Arc::default(),
            folder: tempfile::tempdir().unwrap(),
        };
        client.point_at(Node::A1);
        let server = format!("https://localhost:{}", forward(client.record(), ports));
        let kubeconfig = json!({
            "current-context": "shop",
            "contexts": [{"name": "shop", "context": {"cluster": "shop", "user": "shop"}}],
            "clusters": [{"name": "shop", "cluster": {"server": server, "certificate-authority-data": STANDARD.encode(&certificate)}}],
            "users": [{"name": "shop", "user": {"token": token}}],
        });
        fs::write(
            client.folder.path().join("kubeconfig"),
            kubeconfig.to_string(),
        )
        .unwrap();
        let writes = Arc::downgrade(&client.writes);
        thread::spawn(move || write(&server, &certificate, &token, &writes));
        client
    }

    /// A `postFailover` that changes the record.
    pub fn hook(&self) -> Value {
        json!({"command": [SHELL, "-c", "printf %s \"$0\" > \"$1\"", "{site}", self.record()]})
    }

    pub fn point_at(&self, site: Node) {
        fs::write(self.record(), site.domain()).unwrap();
    }

    pub fn writes(&self) -> Writes {
        self.writes.lock().unwrap().clone()
    }

    /// Waits for this many more acknowledged writes.
    #[track_caller]
    pub fn until_written(&self, more: usize) {
        let first = self.writes().len();
        for count in first..first + more {
            until(|| {
                (self.writes().len() > count)
                    .then_some(())
                    .ok_or("no write succeeds".to_owned())
            });
        }
    }

    /// The numbers of the objects that `kubectl` finds. Each must have its content.
    pub fn read(&self) -> BTreeSet<u64> {
        let (kubectl, folder) = (
            test_kubernetes::programs().join("kubectl"),
            self.folder.path().display(),
        );
        let (config, cache) = (
            format!("--kubeconfig={folder}/kubeconfig"),
            format!("--cache-dir={folder}"),
        );
        let list = tool::run(
            kubectl.to_str().unwrap(),
            &[&config, &cache, "get", "secrets,configmaps", "-ojson"],
        );
        let list: Value = serde_json::from_str(&list).unwrap();
        let numbers = list["items"].as_array().unwrap().iter().map(|object| {
            let number = object["metadata"]["name"]
                .as_str()
                .unwrap()
                .parse()
                .unwrap();
            assert_eq!(object["data"], data(number));
            number
        });
        numbers.collect()
    }

    fn record(&self) -> PathBuf {
        self.folder.path().join("record")
    }
}

fn random_key() -> String {
    let mut key = [0; 32];
    fs::File::open("/dev/urandom")
        .unwrap()
        .read_exact(&mut key)
        .unwrap();
    STANDARD.encode(key)
}

fn data(number: u64) -> Value {
    json!({"content": STANDARD.encode(format!("plain text {number}"))})
}

fn write(server: &str, certificate: &str, token: &str, writes: &Weak<Mutex<Writes>>) {
    let tls = TlsConfig::builder()
        .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .root_certs([Certificate::from_pem(certificate.as_bytes()).unwrap()].into());
    let config = ureq::Agent::config_builder()
        .proxy(None)
        .timeout_global(Some(ANSWER_WITHIN));
    let agent = ureq::Agent::from(config.tls_config(tls.build()).build());
    for (number, plural) in (0..).zip(["secrets", "configmaps"].iter().cycle()) {
        let Some(writes) = writes.upgrade() else {
            return;
        };
        let answer = agent
            .post(format!("{server}/api/v1/namespaces/default/{plural}"))
            .header("authorization", format!("Bearer {token}"))
            .send_json(json!({"metadata": {"name": format!("{number}")}, "data": data(number)}));
        if let Ok(mut answer) = answer {
            writes.lock().unwrap().push((number, Instant::now()));
            drop(answer.body_mut().read_to_vec());
        }
        patience::pass(PAUSE);
    }
}

/// Opens a port that leads to the site in the record.
fn forward(record: PathBuf, ports: [u16; 2]) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let Ok(site) = fs::read_to_string(&record) else {
                return;
            };
            let port = ports[usize::from(site == Node::B1.domain())];
            let Ok(far) = TcpStream::connect(("127.0.0.1", port)) else {
                continue;
            };
            let back = (far.try_clone().unwrap(), near.try_clone().unwrap());
            for (mut from, mut to) in [(near, far), back] {
                thread::spawn(move || {
                    let _ = to.set_nodelay(true);
                    let _ = io::copy(&mut from, &mut to);
                    let _ = to.shutdown(Shutdown::Both);
                });
            }
        }
    });
    port
}
