//! Three hosts with Isthmus installed as `docs/start/install.md` says. The two data nodes are also Kubernetes clusters.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;
use std::{fs, thread};
use tempfile::TempDir;
use tests::binaries::{isthmusd, workspace};
use tests::host::{self, Host, page};
use tests::link::namespace::Namespace;
use tests::{scratch, tool};

const BUILT_WITHIN: Duration = Duration::from_secs(600);

pub struct Rig {
    pub source: Host,
    pub destination: Host,
    /// The witness, and the administrator's workstation with the contexts `source` and `destination`.
    pub desk: Host,
    switch: Namespace,
    /// Every host has it at `/shared`.
    pub folder: TempDir,
}

impl Rig {
    /// Returns once the driver and the operator run in both clusters.
    pub fn start() -> Rig {
        Rig::start_with(Rig::install_storage)
    }

    /// The same with a storage cluster of one node under each. The desk gets the destination's `ca.pem` and `admin.token`.
    pub fn start_apart() -> Rig {
        Rig::start_with(|rig| {
            for (host, node) in [
                (&rig.source, "a1@site-a=10.0.1.10"),
                (&rig.destination, "b1@site-b=10.0.2.10"),
            ] {
                host.run(&format!("isthmusd config new-cluster --name {} --node {node} --output bundles; cp bundles/* .", host.name));
                host.run(&page("start/install", "node").replace("a1", host.name));
                host.until("domain-ctl create token desk --role admin >admin.token");
            }
            rig.desk.run("cp ../b1/ca.pem ../b1/admin.token .");
        })
    }

    /// Two Kubernetes clusters without any of Isthmus. Only the desk has the package.
    pub fn start_empty() -> Rig {
        let rig = Rig::boot();
        rig.desk.run(&format!(
            "ln ../isthmus* .; {}",
            page("start/install", "package")
        ));
        rig.start_kubernetes("");
        // The hosts share a kernel, and the driver knows its loop devices by the paths of their files.
        rig.desk.run(&format!(
            "cp -r ../deploy .; sed -i '/--attach-dir=/s/$/-{}-$(NODE_NAME)/' deploy/kubernetes/node.yaml",
            std::process::id()
        ));
        rig
    }

    /// Another machine of the source's Kubernetes cluster. Drop it before the rig.
    pub fn add_machine(&self, name: &'static str, address: &str) -> Host {
        let programs = test_kubernetes::programs();
        let host = Host::boot_with(
            name,
            address,
            &self.switch,
            self.folder.path(),
            programs.parent(),
        );
        host.run(&format!("../node {address} source 10.0.1.10"));
        host
    }

    fn boot() -> Rig {
        let (folder, switch) = (scratch::folder(true), host::switch());
        fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755)).unwrap();
        build(folder.path());
        let programs = test_kubernetes::programs();
        let [source, destination, desk] = [("a1", 1), ("b1", 2), ("w1", 3)].map(|(name, site)| {
            let address = format!("10.0.{site}.10");
            Host::boot_with(name, &address, &switch, folder.path(), programs.parent())
        });
        Rig {
            source,
            destination,
            desk,
            switch,
            folder,
        }
    }

    fn start_with(install_storage: fn(&Rig)) -> Rig {
        let rig = Rig::boot();
        for host in [&rig.source, &rig.destination, &rig.desk] {
            host.run(&format!(
                "ln ../isthmus* .; {}",
                page("start/install", "package")
            ));
        }
        install_storage(&rig);
        rig.install_kubernetes();
        rig
    }

    fn install_storage(&self) {
        self.desk.run(&page("start/install", "bundles"));
        for host in [&self.source, &self.destination, &self.desk] {
            host.run(&format!("cp ../w1/prod/{}.tar .", host.name));
            host.run(&page("start/install", "node").replace("a1", host.name));
        }
        self.desk.until("domain-ctl status | grep ^OK");
    }

    fn sites(&self) -> [(&Host, &'static str, &'static str); 2] {
        [
            (&self.source, "10.0.1.10", "source"),
            (&self.destination, "10.0.2.10", "destination"),
        ]
    }

    /// Also runs the script on both machines.
    fn start_kubernetes(&self, script: &str) {
        thread::scope(|scope| {
            for (host, address, context) in self.sites() {
                scope.spawn(move || host.run(&format!("../node {address} {context}; {script}")));
            }
        });
        self.desk.run("mkdir ~/.kube; KUBECONFIG=../a1/source:../b1/destination kubectl config view --flatten >~/.kube/config");
    }

    fn install_kubernetes(&self) {
        self.start_kubernetes(&page("kubernetes/kubernetes", "user"));
        let sites = self.sites();
        for (host, _, context) in sites {
            // The hosts share a kernel, and the driver knows its loop devices by the paths of their files.
            self.desk.run(&format!(
                "cp -r ../deploy .; sed -i '/--attach-dir=/s/$/-{}-{}/' deploy/kubernetes/node.yaml
                 kubectl config use-context {context}
                 {}",
                std::process::id(),
                host.name,
                page("kubernetes/kubernetes", "install").replace("NODE", host.name)
            ));
        }
        for (_, _, context) in sites {
            self.until_driver_runs(context);
            self.desk.until(&format!(
                "kubectl --context {context} get clusterdomainsstatus | grep site-"
            ));
        }
    }

    /// One controller pod is enough: the second has no machine.
    pub fn until_driver_runs(&self, context: &str) {
        let kubectl = format!("kubectl --context {context} -n isthmus-system");
        self.desk.run(&format!(
            "{kubectl} rollout status --timeout 3m daemonset/isthmus-csi-node
             {kubectl} wait --timeout 3m --for jsonpath={{.status.readyReplicas}}=1 deployment/isthmus-csi-controller"
        ));
    }
}

impl Drop for Rig {
    fn drop(&mut self) {
        if thread::panicking() {
            let seen = self.desk.attempt(
                "for context in source destination; do
                     k=\"kubectl --context $context --request-timeout 5s\"
                     $k get pods,pvc,actions,migrations -A && $k get events -A --field-selector type=Warning &&
                         $k logs -n isthmus-system -l app --all-containers --prefix --tail 15 || true
                 done 2>&1",
            );
            println!("{}", String::from_utf8_lossy(&seen.stdout));
        }
    }
}

/// Puts the package, the images, the manifests and the script that sets up a node into the folder.
fn build(folder: &Path) {
    let script = r#"
        deploy/package/build --fast --only deb --binaries "$1" --output "$3"
        tests/kubernetes/images "$1" "$2" "$3/images.tar"
        cp -r deploy tests/kubernetes/node "$3""#;
    let mut command = tool::command(None, BUILT_WITHIN, "bash");
    command
        .args(["-ec", script, "build"])
        .current_dir(workspace());
    command
        .arg(isthmusd().parent().unwrap())
        .arg(env!("CARGO_BIN_EXE_csi-sidecar"))
        .arg(folder);
    assert!(command.status().unwrap().success());
}
