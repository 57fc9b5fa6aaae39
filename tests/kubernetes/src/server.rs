//! One real `kube-apiserver` with its `etcd`. `keep.sh` runs both, so they can outlive the test that started them.

use crate::programs::programs;
use crate::refusal::Refusal;
use crate::request::{ADMIN, ADMIN_TOKEN};
use axum::body::{Body, Bytes};
use axum::http::request::Parts;
use axum::response::Response;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::{self, Read};
use std::net::TcpListener;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, oneshot};
use ureq::tls::{Certificate, TlsConfig};

const READY_WITHIN: Duration = Duration::from_secs(120);
const ANSWER_WITHIN: Duration = Duration::from_secs(30);
/// The controllers that finish deletions, fill in token Secrets and aggregate roles.
const CONTROLLERS: &str = "garbagecollector,namespace,pv-protection,pvc-protection,serviceaccount-token,clusterrole-aggregation";

pub struct Server {
    pub folder: PathBuf,
    url: String,
    etcd_url: String,
    agent: ureq::Agent,
    /// Each request that has no answer yet holds a clone.
    pending: Arc<()>,
}

impl Server {
    /// Starts one in an empty folder, and waits until it is ready. It does not end while `lock` is held.
    pub fn start(folder: &Path, lock: &Path) -> Result<Server, String> {
        let free = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").expect("a loopback port"));
        let ports = free.map(|it| it.local_addr().expect("it is bound").port().to_string());
        let identity =
            rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
        let url = format!("https://127.0.0.1:{}", ports[0]);
        let kubeconfig = json!({
            "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}],
            "clusters": [{"name": "c", "cluster": {"server": url, "certificate-authority": "cert.pem"}}],
            "users": [{"name": "c", "user": {"token": ADMIN_TOKEN}}],
        });
        for (file, content) in [
            ("cert.pem", identity.cert.pem()),
            ("key.pem", identity.signing_key.serialize_pem()),
            (
                "tokens.csv",
                format!("{ADMIN_TOKEN},{ADMIN},1,system:masters\n"),
            ),
            ("kubeconfig", kubeconfig.to_string()),
            ("ports", ports.join(" ")),
            ("used", String::new()),
        ] {
            fs::write(folder.join(file), content).expect("the folder is writable");
        }
        let mut keeper = Command::new("bash");
        keeper.args(["-c", include_str!("keep.sh"), "keep.sh"]);
        keeper.arg(programs()).arg(lock).args(&ports);
        keeper.current_dir(folder).process_group(0);
        keeper
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let mut keeper = keeper.spawn().expect("bash runs");
        std::thread::spawn(move || keeper.wait());

        let server = Server::open(folder).expect("its files were just written");
        let end = Instant::now() + READY_WITHIN;
        while !server.is_ready() {
            if Instant::now() > end || !folder.join("used").exists() {
                let logs = ["etcd.log", "kube-apiserver.log"]
                    .map(|log| fs::read_to_string(folder.join(log)));
                server.end();
                return Err(logs.into_iter().flatten().collect());
            }
            std::thread::park_timeout(Duration::from_millis(100));
        }
        Ok(server)
    }

    /// The one that was started in this folder, unless it has ended.
    pub fn open(folder: &Path) -> Option<Server> {
        fs::metadata(folder.join("used")).ok()?;
        let ports = fs::read_to_string(folder.join("ports")).ok()?;
        let mut ports = ports.split(' ');
        let certificate = Certificate::from_pem(&fs::read(folder.join("cert.pem")).ok()?).ok()?;
        let tls = TlsConfig::builder()
            .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .root_certs([certificate].into());
        let config = ureq::Agent::config_builder()
            .http_status_as_error(false)
            .proxy(None)
            // Each new connection costs a TLS handshake.
            .max_idle_connections(32)
            .max_idle_connections_per_host(32)
            .tls_config(tls.build());
        Some(Server {
            folder: folder.to_owned(),
            url: format!("https://127.0.0.1:{}", ports.next()?),
            etcd_url: format!("http://127.0.0.1:{}", ports.next()?),
            agent: config.build().into(),
            pending: Arc::default(),
        })
    }

    /// Keeps it running for the next test.
    pub fn touch(&self) -> io::Result<()> {
        let used = File::options().write(true).open(self.folder.join("used"))?;
        used.set_modified(std::time::SystemTime::now())
    }

    /// Has `keep.sh` end it.
    pub fn end(&self) {
        drop(fs::remove_file(self.folder.join("used")));
    }

    /// Whether a forwarded request may still change something.
    pub fn is_busy(&self) -> bool {
        Arc::strong_count(&self.pending) > 1
    }

    pub fn is_ready(&self) -> bool {
        self.read("/readyz").is_some()
    }

    /// The body of a successful answer to the administrator.
    pub fn read(&self, path: &str) -> Option<String> {
        let request = self.agent.get(format!("{}{path}", self.url));
        let request = request.header("authorization", format!("Bearer {ADMIN_TOKEN}"));
        let mut answer = request
            .config()
            .timeout_global(Some(ANSWER_WITHIN))
            .build()
            .call()
            .ok()?;
        let body = answer.body_mut().read_to_string().ok();
        body.filter(|_| answer.status().is_success())
    }

    /// Calls a method of etcd's key-value service.
    pub fn etcd(&self, method: &str, request: &Value) -> Option<Value> {
        let call = self.agent.post(format!("{}/v3/kv/{method}", self.etcd_url));
        let mut answer = call
            .config()
            .timeout_global(Some(ANSWER_WITHIN))
            .build()
            .send_json(request)
            .ok()?;
        let body = answer.body_mut().read_json().ok();
        body.filter(|_| answer.status().is_success())
    }

    /// Starts `kube-controller-manager`. The caller ends it, or else the end of its thread does.
    pub fn start_controllers(&self) -> Child {
        let keys = [
            "--root-ca-file=cert.pem",
            "--service-account-private-key-file=key.pem",
        ];
        self.start_program(
            "kube-controller-manager",
            &[keys[0], keys[1], "--controllers", CONTROLLERS],
        )
    }

    /// Starts `kube-scheduler`, and the controller that binds claims. They end in the same way.
    pub fn start_scheduling(&self) -> Vec<Child> {
        let binder = [
            "--controllers=persistentvolume-binder",
            "--pvclaimbinder-sync-period=1s",
        ];
        vec![
            self.start_program("kube-scheduler", &[]),
            self.start_program("kube-controller-manager", &binder),
        ]
    }

    fn start_program(&self, name: &str, flags: &[&str]) -> Child {
        Command::new("setpriv")
            .args(["--pdeathsig", "KILL"])
            .arg(programs().join(name))
            .args([
                "--kubeconfig=kubeconfig",
                "--secure-port=0",
                "--leader-elect=false",
            ])
            .args(flags)
            .env("GOGC", "400")
            .current_dir(&self.folder)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("Kubernetes is installed")
    }

    /// Passes a request on, and the answer back as it comes.
    pub async fn forward(&self, mut head: Parts, body: Bytes) -> Result<Response, Refusal> {
        head.uri = format!("{}{}", self.url, head.uri)
            .parse()
            .map_err(|error| Refusal::new(400, error))?;
        for header in ["host", "connection", "transfer-encoding", "accept-encoding"] {
            head.headers.remove(header);
        }
        let (agent, pending) = (self.agent.clone(), Arc::clone(&self.pending));
        let (answer, answered) = oneshot::channel();
        let (chunk, mut chunks) = mpsc::unbounded_channel();
        std::thread::spawn(move || {
            let Ok(response) = agent.run(axum::http::Request::from_parts(head, &body[..])) else {
                return;
            };
            drop(pending);
            let (head, body) = response.into_parts();
            let _ = answer.send(head);
            let (mut reader, mut buffer) = (body.into_reader(), vec![0; 1 << 16]);
            while let Ok(length @ 1..) = reader.read(&mut buffer) {
                if chunk
                    .send(io::Result::Ok(buffer[..length].to_vec()))
                    .is_err()
                {
                    return;
                }
            }
        });
        let mut head = answered
            .await
            .map_err(|_| Refusal::new(503, "kube-apiserver does not answer"))?;
        head.headers.remove("transfer-encoding");
        let chunks = futures_util::stream::poll_fn(move |context| chunks.poll_recv(context));
        Ok(Response::from_parts(head, Body::from_stream(chunks)))
    }
}
