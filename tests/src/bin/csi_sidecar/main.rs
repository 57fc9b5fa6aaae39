//! `csi-sidecar NAME FLAG...`: a stand-in for the CSI sidecar of that name, since no package registry has the real ones.
//!
//! It registers the driver, creates and deletes volumes, and publishes and unpublishes them. It polls, elects no leader,
//! and neither resizes volumes nor reports their health.

mod controller;
mod registrar;

use anyhow::Context;
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let flag = |name: &str| {
        let found = std::env::args().find_map(|it| Some(it.strip_prefix(name)?.to_owned()));
        found.with_context(|| format!("{name} is missing"))
    };
    let mut terminated = signal(SignalKind::terminate())?;
    let work = async {
        match std::env::args().nth(1).context("no name")?.as_str() {
            "csi-node-driver-registrar" => {
                registrar::run(&flag("--kubelet-registration-path=")?).await
            }
            "csi-provisioner" => controller::provision(&flag("--csi-address=")?).await,
            "csi-attacher" => controller::attach(&flag("--csi-address=")?).await,
            _ => std::future::pending().await,
        }
    };
    tokio::select! {
        failed = work => failed,
        _ = terminated.recv() => Ok(()),
    }
}
