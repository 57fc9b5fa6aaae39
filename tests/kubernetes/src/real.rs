//! The real thing: `etcd`, `kube-apiserver`, and `kube-controller-manager` with a few of its controllers.

use crate::refusal::Refusal;
use crate::request::{ADMIN, ADMIN_TOKEN};
use axum::body::{Body, Bytes};
use axum::http::request::Parts;
use axum::response::Response;
use serde_json::json;
use std::fs::{self, File};
use std::io::{self, Read};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, oneshot};
use ureq::tls::{Certificate, TlsConfig};

const READY_WITHIN: Duration = Duration::from_secs(300);

pub struct Real {
    url: String,
    agent: ureq::Agent,
    processes: Vec<Child>,
}

impl Real {
    pub fn start(programs: &Path, folder: &Path, has_controllers: bool) -> Real {
        let free = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").expect("a loopback port"));
        let [port, etcd, peer] =
            free.map(|listener| listener.local_addr().expect("it is bound").port());
        let url = format!("https://127.0.0.1:{port}");
        let identity =
            rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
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
            ("controllers.kubeconfig", kubeconfig.to_string()),
        ] {
            fs::write(folder.join(file), content).expect("the folder is writable");
        }
        let tls = TlsConfig::builder()
            .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .root_certs([Certificate::from_der(identity.cert.der()).to_owned()].into());
        let config = ureq::Agent::config_builder()
            .http_status_as_error(false)
            .proxy(None)
            .tls_config(tls.build());
        let run = |program: &str, arguments: &str| {
            let log = File::create(folder.join(format!("{program}.log")))
                .expect("the folder is writable");
            let mut command = Command::new(programs.join(program));
            command
                .args(arguments.split_whitespace())
                .current_dir(folder)
                .stdout(Stdio::null())
                .stderr(log);
            command
                .spawn()
                .unwrap_or_else(|error| panic!("{program} can't be run: {error}"))
        };
        let mut real = Real {
            url: url.clone(),
            agent: config.build().into(),
            processes: Vec::new(),
        };
        let (etcd, peer) = (
            format!("http://127.0.0.1:{etcd}"),
            format!("http://127.0.0.1:{peer}"),
        );
        real.processes.push(run("etcd", &format!(
            "--data-dir etcd --unsafe-no-fsync --listen-client-urls {etcd} --advertise-client-urls {etcd} \
             --listen-peer-urls {peer} --initial-advertise-peer-urls {peer} --initial-cluster default={peer}"
        )));
        real.processes.push(run("kube-apiserver", &format!(
            "--etcd-servers {etcd} --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --secure-port {port} \
             --endpoint-reconciler-type none --tls-cert-file cert.pem --tls-private-key-file key.pem \
             --token-auth-file tokens.csv --authorization-mode RBAC --service-account-issuer {url} \
             --service-account-key-file cert.pem --service-account-signing-key-file key.pem \
             --service-cluster-ip-range 10.{}.0.0/16 --allow-privileged --disable-admission-plugins ServiceAccount",
            port % 256
        )));
        real.wait_until_ready(folder);
        if has_controllers {
            real.processes.push(run("kube-controller-manager",
                "--kubeconfig controllers.kubeconfig --secure-port 0 --leader-elect=false --root-ca-file cert.pem \
                 --service-account-private-key-file key.pem \
                 --controllers garbagecollector,namespace,pv-protection,pvc-protection,serviceaccount-token",
            ));
        }
        real
    }

    fn wait_until_ready(&mut self, folder: &Path) {
        let end = Instant::now() + READY_WITHIN;
        let ask = || {
            self.agent
                .get(format!("{}/readyz", self.url))
                .header("authorization", format!("Bearer {ADMIN_TOKEN}"))
                .call()
        };
        while !ask().is_ok_and(|answer| answer.status().is_success()) {
            let log = || fs::read_to_string(folder.join("kube-apiserver.log")).unwrap_or_default();
            let all_run = self
                .processes
                .iter_mut()
                .all(|process| matches!(process.try_wait(), Ok(None)));
            assert!(
                all_run && Instant::now() < end,
                "kube-apiserver is not ready:\n{}",
                log()
            );
            std::thread::park_timeout(Duration::from_millis(200));
        }
    }

    /// Passes a request on, and the answer back as it comes.
    pub async fn forward(&self, mut head: Parts, body: Bytes) -> Result<Response, Refusal> {
        head.uri = format!("{}{}", self.url, head.uri)
            .parse()
            .map_err(|error| Refusal::new(400, error))?;
        for header in ["host", "connection", "transfer-encoding", "accept-encoding"] {
            head.headers.remove(header);
        }
        let agent = self.agent.clone();
        let (answer, answered) = oneshot::channel();
        let (chunk, mut chunks) = mpsc::unbounded_channel();
        std::thread::spawn(move || {
            let Ok(response) = agent.run(axum::http::Request::from_parts(head, &body[..])) else {
                return;
            };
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

impl Drop for Real {
    fn drop(&mut self) {
        for process in self.processes.iter_mut().rev() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}
