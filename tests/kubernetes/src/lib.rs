//! A real Kubernetes API server for each test, on a loopback port.
//!
//! ```no_run
//! let cluster = test_kubernetes::Kubernetes::start();
//! cluster.apply("{apiVersion: v1, kind: Namespace, metadata: {name: blue}}")?;
//! let kubeconfig = cluster.kubeconfig();
//! # Ok::<(), test_kubernetes::Refusal>(())
//! ```
//!
//! Requests pass the `front`, which logs them and can make them fail or hang. Behind it is a `server` from the `pool`, and
//! a stand-in for a kubelet's `exec`. The front has a thread of its own, so the blocking [`Client`] also works inside a Tokio
//! runtime.

mod client;
mod exec;
mod front;
mod json;
mod kinds;
mod pool;
mod programs;
mod refusal;
mod request;
mod server;

pub use client::Client;
pub use front::Fault;
pub use programs::programs;
pub use refusal::Refusal;
pub use request::Request;

use front::Front;
use pool::Lease;
use serde_json::json;
use std::ops::Deref;
use std::path::PathBuf;
use std::process::Child;
use tempfile::TempDir;

/// One Kubernetes cluster without nodes, and its administrator's [`Client`]. It ends when it is dropped.
pub struct Kubernetes {
    front: Front,
    client: Client,
    folder: TempDir,
    controllers: Vec<Child>,
    direct_kubeconfig: PathBuf,
}

impl Kubernetes {
    /// A cluster with the controllers that finish deletions (by owner, of namespaces, of volumes and claims that are
    /// not in use) and fill in token Secrets. Nothing binds claims or makes pods.
    #[must_use]
    pub fn start() -> Kubernetes {
        Kubernetes::with(|it| vec![it.start_controllers()])
    }

    /// Only the API server: a deleted claim, volume or namespace stays, and so do the objects of a deleted owner.
    #[must_use]
    pub fn start_without_controllers() -> Kubernetes {
        Kubernetes::with(|_| Vec::new())
    }

    /// The API server with the scheduler, and the controller that binds claims.
    #[must_use]
    pub fn start_with_scheduler() -> Kubernetes {
        Kubernetes::with(server::Server::start_scheduling)
    }

    fn with(start_controllers: fn(&server::Server) -> Vec<Child>) -> Kubernetes {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let lease = Lease::take();
        let controllers = start_controllers(&lease.server);
        let direct_kubeconfig = lease.server.folder.join("kubeconfig");
        let front = Front::start(lease);
        let client = Client::new(&front.url(), request::ADMIN_TOKEN);
        Kubernetes {
            front,
            client,
            folder,
            controllers,
            direct_kubeconfig,
        }
    }

    /// Its address, `http://127.0.0.1:PORT`.
    #[must_use]
    pub fn url(&self) -> String {
        self.front.url()
    }

    /// The administrator's kubeconfig for `kubectl`, which sends no token over HTTP. Its requests bypass the front.
    #[must_use]
    pub fn direct_kubeconfig(&self) -> PathBuf {
        self.direct_kubeconfig.clone()
    }

    /// A kubeconfig file for the administrator.
    #[must_use]
    pub fn kubeconfig(&self) -> PathBuf {
        self.write_kubeconfig("admin", request::ADMIN_TOKEN)
    }

    /// A kubeconfig file for a ServiceAccount, which has the rights of its bindings.
    ///
    /// # Panics
    /// If there is no such account.
    #[must_use]
    pub fn kubeconfig_for(&self, namespace: &str, account: &str) -> PathBuf {
        let token = self.token(namespace, account).expect("the account exists");
        self.write_kubeconfig(&format!("{namespace}.{account}"), &token)
    }

    fn write_kubeconfig(&self, user: &str, token: &str) -> PathBuf {
        let config = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "test",
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": user}}],
            "clusters": [{"name": "test", "cluster": {"server": self.url()}}],
            "users": [{"name": user, "user": {"token": token}}],
        });
        // Renamed into place, since a program may be reading the last one.
        let file = self.folder.path().join(format!("{user}.kubeconfig"));
        let draft = tempfile::NamedTempFile::new_in(self.folder.path()).expect("a new file");
        std::fs::write(&draft, config.to_string()).expect("the file is writable");
        draft.persist(&file).expect("the folder is writable");
        file
    }

    /// All requests so far, oldest first, without their bodies.
    #[must_use]
    pub fn requests(&self) -> Vec<Request> {
        self.front.requests()
    }

    /// Answers the chosen requests with this HTTP status, until the fault is dropped.
    pub fn fail(
        &self,
        code: u16,
        chosen: impl Fn(&Request) -> bool + Send + Sync + 'static,
    ) -> Fault {
        self.front.fault(Some(code), Box::new(chosen))
    }

    /// Leaves the chosen requests unanswered until the fault is dropped. Then they fail with 504, and have no effect.
    pub fn hang(&self, chosen: impl Fn(&Request) -> bool + Send + Sync + 'static) -> Fault {
        self.front.fault(None, Box::new(chosen))
    }

    /// Closes all connections and refuses new ones. The objects and the port are kept.
    pub fn stop(&self) {
        self.front.stop();
    }

    /// Serves again after [`Kubernetes::stop`].
    pub fn resume(&self) {
        self.front.resume();
    }
}

impl Drop for Kubernetes {
    fn drop(&mut self) {
        for controllers in &mut self.controllers {
            if let Ok(Some(status)) = controllers.try_wait() {
                eprintln!("a controller has ended early: {status}");
            }
            drop(controllers.kill());
            drop(controllers.wait());
        }
    }
}

impl Deref for Kubernetes {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}
