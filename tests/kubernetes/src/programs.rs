//! The folder with Kubernetes' programs, which `tests/kubernetes/install` fills.

use std::path::PathBuf;

/// Names another folder with the programs.
const VARIABLE: &str = "ISTHMUS_REAL_KUBERNETES";

/// The folder that holds `etcd`, `kube-apiserver`, `kubelet` and the rest.
///
/// # Panics
/// If they are not installed.
#[must_use]
pub fn programs() -> PathBuf {
    let folder = std::env::var_os(VARIABLE)
        .map_or_else(|| build_folder().join("../kubernetes/bin"), PathBuf::from);
    assert!(
        folder.join("kube-apiserver").exists(),
        "{} has no kube-apiserver: run tests/kubernetes/install, or set {VARIABLE}",
        folder.display()
    );
    folder.canonicalize().expect("it exists")
}

/// Such as `target/debug`.
pub(crate) fn build_folder() -> PathBuf {
    let program = std::env::current_exe().expect("the test has a path");
    let folder = program.ancestors().nth(2);
    folder.expect("tests are in PROFILE/deps").to_owned()
}
