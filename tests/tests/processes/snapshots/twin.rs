//! A plain file that gets the same `qemu-io` commands as a volume, for `qemu-img compare`.

use crate::processes::rounds::SOON;
use std::fs::{self, File};
use std::path::PathBuf;
use tests::cluster::Cluster;
use tests::{Node, tool, verify};

/// What an export must hold.
pub struct Twin {
    export: String,
    pub file: PathBuf,
}

impl Twin {
    /// Of an empty volume.
    pub fn new(cluster: &Cluster, volume: &str, bytes: u64) -> Twin {
        let file = cluster.folder().join(format!("{volume}.twin"));
        File::create(&file).unwrap().set_len(bytes).unwrap();
        let export = volume.to_owned();
        Twin { export, file }
    }

    /// Of an export that is to hold what this one does now.
    pub fn copy(&self, export: &str) -> Twin {
        let file = self.file.with_file_name(format!("{export}.twin"));
        fs::copy(&self.file, &file).unwrap();
        let export = export.to_owned();
        Twin { export, file }
    }

    #[track_caller]
    pub fn apply(&self, cluster: &Cluster, node: Node, commands: &[&str]) {
        let session = verify::open(&cluster.nbd(node), &self.export, SOON);
        for target in [
            &cluster.nbd(node).uri(&self.export),
            self.file.to_str().unwrap(),
        ] {
            let mut words = vec!["-f", "raw", "-d", "unmap", target];
            words.extend(commands.iter().flat_map(|command| ["-c", command]));
            tool::run("qemu-io", &words);
        }
        session.close();
    }

    /// Takes a snapshot of the volume, and gives the twin of that.
    #[track_caller]
    pub fn snapshot(&self, cluster: &Cluster, name: &str) -> Twin {
        cluster.done(&["create", "snapshot", name, "--volume", &self.export]);
        self.copy(&format!("{}@{name}", self.export))
    }

    #[track_caller]
    pub fn check(&self, cluster: &Cluster, nodes: &[Node]) {
        for node in nodes {
            let session = verify::open(&cluster.nbd(*node), &self.export, SOON);
            assert_eq!(session.bytes, fs::metadata(&self.file).unwrap().len());
            assert_equal(
                &cluster.nbd(*node).uri(&self.export),
                self.file.to_str().unwrap(),
            );
            session.close();
        }
    }
}

#[track_caller]
pub fn assert_equal(one: &str, other: &str) {
    tool::run(
        "qemu-img",
        &["compare", "-f", "raw", "-F", "raw", one, other],
    );
}
