//! A client for the driver's four Kubernetes calls: identify the cluster, list this node's pods, record an event, delete a pod.
//!
//! Every call blocks, and ends within [`TIMEOUT`].

mod pod;

pub use pod::Pod;

use anyhow::{Context, ensure};
use serde::Deserialize;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use ureq::http::{Method, Request};
use ureq::tls::{PemItem, TlsConfig, parse_pem};

const TIMEOUT: Duration = Duration::from_secs(10);
/// Room for several hundred large pods.
const ANSWER_BYTES_MAX: u64 = 64 << 20;
/// Where kubelet puts a pod's token and the cluster's CA certificates.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// The API server, as one node uses it.
#[derive(Debug)]
pub struct Kubernetes {
    server: Server,
    node: String,
}

/// The API server.
#[derive(Debug)]
pub struct Server {
    url: String,
}

#[derive(Deserialize)]
struct PodList {
    items: Vec<Pod>,
}

impl Kubernetes {
    /// A client for this node. Without `url`, it uses the address that Kubernetes gives to each pod.
    ///
    /// # Errors
    /// When there is no address, or it is not an HTTP URL.
    pub fn new(node: &str, url: Option<&str>) -> anyhow::Result<Kubernetes> {
        let server = Server::new(url, "--kubernetes-node")?;
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-".contains(&byte);
        ensure!(
            !node.is_empty() && node.bytes().all(is_plain),
            "--kubernetes-node {node:?}: use the name that `kubectl get nodes` shows"
        );
        let node = node.to_owned();
        Ok(Kubernetes { server, node })
    }

    /// This machine's name in Kubernetes.
    pub fn node(&self) -> &str {
        &self.node
    }

    /// The pods of this node.
    pub fn pods(&self) -> anyhow::Result<Vec<Pod>> {
        // With resourceVersion=0, the server answers from its cache instead of reading every pod from etcd.
        let path = format!(
            "pods?resourceVersion=0&fieldSelector=spec.nodeName%3D{}",
            self.node
        );
        let list: PodList = serde_json::from_slice(&self.server.call(Method::GET, &path, None)?)?;
        Ok(list.items)
    }

    /// Records a Warning event on a pod.
    pub fn warn(&self, pod: &Pod, reason: &str, text: &str) -> anyhow::Result<()> {
        let (pod, now) = (&pod.metadata, jiff::Timestamp::now().to_string());
        let event = json!({
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {"generateName": "isthmus-csi-"},
            "involvedObject": {
                "apiVersion": "v1",
                "kind": "Pod",
                "namespace": pod.namespace,
                "name": pod.name,
                "uid": pod.uid,
            },
            "type": "Warning",
            "reason": reason,
            "message": text,
            "count": 1,
            "firstTimestamp": now,
            "lastTimestamp": now,
            "source": {"component": "isthmus-csi", "host": self.node},
        });
        let path = format!("namespaces/{}/events", pod.namespace);
        self.server
            .call(Method::POST, &path, Some(&event))
            .map(drop)
    }

    /// Deletes a pod with its usual grace period. A newer pod of the same name is left alone.
    pub fn delete(&self, pod: &Pod) -> anyhow::Result<()> {
        let pod = &pod.metadata;
        let options = json!({
            "apiVersion": "v1",
            "kind": "DeleteOptions",
            "preconditions": {"uid": pod.uid},
        });
        let path = format!("namespaces/{}/pods/{}", pod.namespace, pod.name);
        self.server
            .call(Method::DELETE, &path, Some(&options))
            .map(drop)
    }
}

impl Server {
    /// The server at `url`, or else the pod's own, which the option `flag` needs.
    pub fn new(url: Option<&str>, flag: &str) -> anyhow::Result<Server> {
        let url = match url {
            Some(url) => url.trim_end_matches('/').to_owned(),
            None => url_in_pod().with_context(|| {
                format!("{flag} needs --kubernetes-api, unless the driver runs in a pod")
            })?,
        };
        ensure!(
            url.starts_with("https://") || url.starts_with("http://"),
            "--kubernetes-api {url}: use https://HOST:PORT or http://HOST:PORT"
        );
        Ok(Server { url })
    }

    /// The UID of the namespace `kube-system`, which lasts as long as the cluster.
    pub fn cluster_id(&self) -> anyhow::Result<String> {
        let namespace: Value =
            serde_json::from_slice(&self.call(Method::GET, "namespaces/kube-system", None)?)?;
        let uid = namespace["metadata"]["uid"].as_str();
        Ok(uid.context("it has no UID")?.to_owned())
    }

    fn call(&self, method: Method, path: &str, body: Option<&Value>) -> anyhow::Result<Vec<u8>> {
        let mut config = ureq::Agent::config_builder()
            .timeout_global(Some(TIMEOUT))
            .http_status_as_error(false)
            .proxy(None)
            .max_redirects(0)
            .user_agent("isthmus-csi");
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{}/api/v1/{path}", self.url));
        // The token never travels unencrypted. It is read for each call, because kubelet rotates it.
        if self.url.starts_with("https://") {
            config = config.tls_config(tls()?);
            let token = read_account("token")?;
            request = request.header("authorization", format!("Bearer {}", token.trim()));
        }
        let agent: ureq::Agent = config.build().into();
        let mut response = match body {
            Some(body) => {
                let request = request.header("content-type", "application/json");
                agent.run(request.body(body.to_string())?)?
            }
            None => agent.run(request.body(())?)?,
        };
        let status = response.status();
        let answer = response.body_mut().with_config().limit(ANSWER_BYTES_MAX);
        let answer = answer.read_to_vec()?;
        ensure!(
            status.is_success(),
            "the API server answered {status}: {}",
            String::from_utf8_lossy(&answer).trim()
        );
        Ok(answer)
    }
}

fn url_in_pod() -> Option<String> {
    let host = std::env::var("KUBERNETES_SERVICE_HOST").ok()?;
    let port = std::env::var("KUBERNETES_SERVICE_PORT").ok()?;
    Some(match host.contains(':') {
        true => format!("https://[{host}]:{port}"),
        false => format!("https://{host}:{port}"),
    })
}

/// Trusts only the cluster's CA certificates.
fn tls() -> anyhow::Result<TlsConfig> {
    let pem = read_account("ca.crt")?;
    let mut roots = Vec::new();
    for item in parse_pem(pem.as_bytes()) {
        if let PemItem::Certificate(certificate) = item? {
            roots.push(certificate);
        }
    }
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    Ok(TlsConfig::builder()
        .unversioned_rustls_crypto_provider(provider)
        .root_certs(roots.into())
        .build())
}

fn read_account(name: &str) -> anyhow::Result<String> {
    let file = Path::new(SERVICE_ACCOUNT).join(name);
    fs::read_to_string(&file).with_context(|| format!("can't read {}", file.display()))
}
