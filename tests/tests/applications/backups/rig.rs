//! A Kubernetes cluster whose namespace blue has the claim `data` and the location `offsite`.

use crate::applications::sites::until;
use crate::applications::volsync::site::Site;
use isthmus_api::{Backup, BackupList, JobKind, JobList};
use serde_json::{Value, json};
use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::time::Duration;
use tempfile::TempDir;
use test_s3::{Faults, KEY_ID, SECRET, Server};
use tests::cluster::{Cluster, Options};
use tests::{binaries, http, scratch, tool};

pub const BACKUP: &str = "ApplicationBackup";
pub const LOCATION: &str = "BackupLocation";
pub const SCHEDULE: &str = "ApplicationBackupSchedule";
pub const PASSWORD: &str = "correct horse battery";

/// A storage cluster with the volume `demo`, and an S3 server.
pub struct Stores {
    pub storage: Cluster,
    pub server: Server,
    pub folder: TempDir,
}

impl Stores {
    pub fn start() -> Stores {
        let folder = scratch::folder(false);
        for name in ["bucket", "share"] {
            fs::create_dir(folder.path().join(name)).unwrap();
        }
        fs::write(folder.path().join("password"), PASSWORD).unwrap();
        let keys = format!("AWS_ACCESS_KEY_ID={KEY_ID}\nAWS_SECRET_ACCESS_KEY={SECRET}\n");
        fs::write(folder.path().join("keys"), keys).unwrap();
        Stores {
            storage: Cluster::start(&Options::with_volume(8 << 20)),
            server: Server::start(folder.path(), 0, None, Faults::default()).unwrap(),
            folder,
        }
    }

    /// Runs stock restic on the repository in this folder.
    pub fn restic(&self, path: &str, line: &str) -> String {
        let mut restic = tool::command(None, Duration::from_secs(90), "restic");
        restic
            .args(["--no-cache", "--no-lock", "-r"])
            .arg(self.folder.path().join(path));
        let output = restic
            .args(line.split(' '))
            .env("RESTIC_PASSWORD", PASSWORD)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    pub fn backups(&self) -> Vec<Backup> {
        self.storage
            .get::<BackupList>(&["get", "backups"])
            .unwrap()
            .items
    }

    /// Waits until the stored backups are those of these ApplicationBackups.
    #[track_caller]
    pub fn until_stored(&self, wanted: &[&str]) {
        until(|| {
            let names = Vec::from_iter(
                self.backups()
                    .iter()
                    .filter_map(|it| it.labels.get("application-backup").cloned()),
            );
            (names == wanted)
                .then_some(())
                .ok_or(format!("{names:?} are not {wanted:?}"))
        });
    }

    pub fn jobs(&self, kind: JobKind) -> usize {
        let jobs = self.storage.get::<JobList>(&["get", "jobs"]).unwrap().items;
        jobs.iter().filter(|it| it.kind == kind).count()
    }
}

pub struct Rig<'a> {
    pub site: Site<'a>,
    stores: &'a Stores,
    metrics: SocketAddr,
}

impl<'a> Rig<'a> {
    pub fn start(stores: &'a Stores) -> Rig<'a> {
        let metrics = TcpListener::bind("127.0.0.42:0")
            .unwrap()
            .local_addr()
            .unwrap();
        let (mut site, endpoint) = (Site::start(&stores.storage), stores.server.endpoint());
        site.kill_operator();

        site.flags = vec![
            format!("--health-listen={metrics}"),
            format!("--allow-backup-server={endpoint}"),
            format!(
                "--nfs-share=files.test:/export={}/share",
                stores.folder.path().display()
            ),
        ];
        site.start_operator();
        site.claim("blue", "demo");
        for (kind, namespace, name) in [
            ("PersistentVolumeClaim", "blue", "data"),
            ("PersistentVolume", "", "demo"),
        ] {
            site.kubernetes
                .patch_status(kind, namespace, name, &json!({"phase": "Bound"}))
                .unwrap();
        }
        let rig = Rig {
            site,
            stores,
            metrics,
        };
        rig.run(&format!(
            "create backuplocation offsite --path bucket/apps --endpoint {endpoint} --credentials keys --password-file password \
             --sse AES256 --storage-class STANDARD_IA --wait"
        ))
        .unwrap();
        rig
    }

    /// Runs `domain-ctl` in namespace blue. Returns its output, or its error if it fails.
    pub fn run(&self, line: &str) -> Result<String, String> {
        let mut command = tool::command(None, Duration::from_secs(90), binaries::domain_ctl());
        command
            .args(line.split(' '))
            .args(["-n", "blue", "--kubeconfig"])
            .arg(self.site.kubernetes.kubeconfig());
        let output = command.current_dir(&self.stores.folder).output().unwrap();
        match output.status.success() {
            true => Ok(String::from_utf8(output.stdout).unwrap()),
            false => Err(String::from_utf8(output.stderr).unwrap()),
        }
    }

    pub fn back_up(&self, name_and_flags: &str) -> Result<String, String> {
        self.run(&format!(
            "create applicationbackup {name_and_flags} -b offsite --namespaces blue"
        ))
    }

    /// Applies an object, by default of one of stork's kinds. A name without `NAMESPACE/` is in blue.
    pub fn put(&self, kind: &str, name: &str, mut object: Value) {
        let (namespace, name) = split(name);
        if object["apiVersion"].is_null() {
            object["apiVersion"] = "stork.libopenstorage.org/v1alpha1".into();
        }
        object["kind"] = kind.into();
        object["metadata"]["name"] = name.into();
        object["metadata"]["namespace"] = namespace.into();
        self.site.kubernetes.apply_object(&object).unwrap();
    }

    pub fn patch(&self, kind: &str, name: &str, patch: Value) {
        let (namespace, name) = split(name);
        self.site
            .kubernetes
            .patch(kind, namespace, name, &patch)
            .unwrap();
    }

    /// Waits until the object's status has this text, as JSON, and returns the status.
    #[track_caller]
    pub fn until(&self, kind: &str, name: &str, text: &str) -> Value {
        let (namespace, name) = split(name);
        until(|| {
            let status = self.site.get(kind, namespace, name)["status"].take();
            let complaint = format!("{kind} {name} has no {text}: {status:#}");
            status
                .to_string()
                .contains(text)
                .then_some(status)
                .ok_or(complaint)
        })
    }

    /// Deletes an object, and waits for its finalizer.
    #[track_caller]
    pub fn delete(&self, kind: &str, name: &str) {
        let (namespace, name) = split(name);
        self.site.kubernetes.delete(kind, namespace, name).unwrap();
        until(|| match self.site.get(kind, namespace, name) {
            Value::Null => Ok(()),
            object => Err(format!("it is still there: {object:#}")),
        });
    }

    /// The names of blue's ApplicationBackups.
    pub fn objects(&self) -> Vec<String> {
        let all = self.site.kubernetes.list(BACKUP, "blue").unwrap();
        Vec::from_iter(
            all.iter()
                .map(|it| it["metadata"]["name"].as_str().unwrap().to_owned()),
        )
    }

    #[track_caller]
    pub fn has_metric(&self, text: &str) {
        let page = http::text(self.metrics, "/metrics").unwrap();
        assert!(page.contains(text), "no {text} in {page}");
    }

    pub fn restart(&mut self) {
        self.site.kill_operator();
        self.site.start_operator();
    }
}

/// A file of the project.
pub fn file(path: &str) -> String {
    fs::read_to_string(binaries::workspace().join(path)).unwrap()
}

fn split(name: &str) -> (&str, &str) {
    name.split_once('/').unwrap_or(("blue", name))
}
