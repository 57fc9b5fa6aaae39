//! Each way of moving a real etcd and API server under a client's writes. Each test prints a row of `docs/reference/performance.md`.

use super::client::Client;
use super::kubelet::Kubelet;
use super::management::{self, CLUSTERS, CONTROL_PLANE, DEACTIVATE, DELETE, FAIL_OVER, VOLUMES};
use crate::applications::sites::{Site, Storage, until};
use serde_json::json;
use tempfile::TempDir;
use test_s3::{Faults, KEY_ID, SECRET, Server};
use tests::cluster::Cluster;
use tests::pair::Pair;
use tests::{Node, tool};

/// Before the first copy, and again between that and the move.
const WRITES: usize = 100;

#[test]
fn a_planned_metro_failover_loses_nothing() {
    let mut fleet = Fleet::stretched();
    fleet.schedule("sync-dr");
    fleet.destination.done(FAIL_OVER);
    assert_eq!(fleet.lost("Metro failover, planned"), 0);
    fleet.source.done("delete migrationschedules shop");
    fleet.remove_old_copy();
}

#[test]
fn a_metro_failover_from_a_lost_site_loses_nothing() {
    let mut fleet = Fleet::stretched();
    fleet.schedule("sync-dr");
    fleet.lose_source(&[Node::A1]);
    fleet
        .destination
        .done(&format!("{FAIL_OVER} --skip-source-operations"));
    assert_eq!(fleet.lost("Metro failover, source lost"), 0);
}

#[test]
fn a_planned_move_by_far_copy_loses_nothing() {
    let mut fleet = Fleet::apart();
    fleet.schedule("async-dr");
    fleet.destination.done(FAIL_OVER);
    assert_eq!(fleet.lost("Far copy, planned"), 0);
    fleet.source.done("delete migrationschedules shop");
    fleet.remove_old_copy();
}

#[test]
fn a_far_copy_of_a_lost_site_has_the_writes_before_its_point() {
    let mut fleet = Fleet::apart();
    fleet.schedule("async-dr");
    fleet.lose_source(&Node::ALL);
    fleet
        .destination
        .done(&format!("{FAIL_OVER} --skip-source-operations"));
    fleet.lost("Far copy, source lost");
}

#[test]
fn a_planned_move_from_a_backup_loses_nothing() {
    let (mut fleet, bucket) = (Fleet::apart(), Bucket::start());
    fleet.open(&bucket);
    fleet.write_on();
    fleet.source.done(DEACTIVATE);
    fleet.until_pods_at_source(0);
    fleet.back_up();
    fleet.restore();
    assert_eq!(fleet.lost("Backup, planned"), 0);
    fleet.remove_old_copy();
}

#[test]
fn a_backup_of_a_lost_site_has_the_writes_before_its_snapshot() {
    let (mut fleet, bucket) = (Fleet::apart(), Bucket::start());
    fleet.open(&bucket);
    fleet.back_up();
    fleet.write_on();
    fleet.lose_source(&Node::ALL);
    fleet.restore();
    fleet.lost("Backup, source lost");
}

/// HyperShift's own procedure, for comparison.
#[test]
fn the_classic_save_upload_and_restore_loses_nothing() {
    let (mut fleet, bucket) = (Fleet::apart(), Bucket::start());
    for name in VOLUMES {
        fleet.storages[1]
            .cluster()
            .done(&["create", "volume", name, "--size", "512MiB"]);
    }
    fleet.write_on();
    let none = json!({"spec": {"replicas": 0}});
    fleet
        .source
        .cluster
        .patch("Deployment", CONTROL_PLANE, "kube-apiserver", &none)
        .unwrap();
    fleet.until_pods_at_source(VOLUMES.len());
    let [old, new] = &fleet.kubelets;
    old.etcdctl("snapshot save saved.db");
    let (url, user) = (
        bucket.server.endpoint() + "/backups/etcd.db",
        format!("{KEY_ID}:{SECRET}"),
    );
    for (way, kubelet, file) in [
        ("--upload-file", old, "saved.db"),
        ("--output", new, "restore.db"),
    ] {
        let file = kubelet.folder.path().join(file);
        let flags = "-sS --fail --noproxy * --aws-sigv4 aws:amz:us-east-1:s3 -H x-amz-content-sha256:UNSIGNED-PAYLOAD --user";
        let words = flags
            .split(' ')
            .chain([&user, way, file.to_str().unwrap(), &url]);
        tool::run("curl", &Vec::from_iter(words));
    }
    management::host(&fleet.destination, "shop", &fleet.client.keys);
    management::bind_claims(&fleet.destination);
    fleet.client.point_at(Node::B1);
    assert_eq!(fleet.lost("etcd's snapshot, planned"), 0);
}

struct Bucket {
    server: Server,
    _folder: TempDir,
}

impl Bucket {
    fn start() -> Bucket {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("backups")).unwrap();
        Bucket {
            server: Server::start(folder.path(), 0, None, Faults::default()).unwrap(),
            _folder: folder,
        }
    }
}

/// Two management clusters. The source runs the hosted cluster `shop`.
struct Fleet {
    client: Client,
    kubelets: [Kubelet; 2],
    source: Site,
    destination: Site,
    storages: Vec<Storage>,
    /// The number of writes when the move began.
    before_move: usize,
}

impl Fleet {
    fn stretched() -> Fleet {
        Fleet::start(vec![Cluster::start(&management::storage_options()).into()])
    }

    fn apart() -> Fleet {
        let Pair { near, far } = Pair::start_apart(&management::storage_options());
        Fleet::start(vec![near.into(), far.into()])
    }

    fn start(storages: Vec<Storage>) -> Fleet {
        let source = management::start(&storages[0], Node::A1);
        let destination = management::start(storages.last().unwrap(), Node::B1);
        let kubelets = [&source, &destination].map(Kubelet::start);
        let client = Client::start(kubelets.each_ref().map(|it| it.port));
        management::host(&source, "shop", &client.keys);
        management::bind_claims(&source);
        client.until_written(WRITES);
        Fleet {
            client,
            kubelets,
            source,
            destination,
            storages,
            before_move: 0,
        }
    }

    fn schedule(&mut self, mode: &str) {
        management::schedule(&self.source, &self.destination, mode, &self.client.hook());
        assert_eq!(
            management::switches(&self.destination, "shop"),
            management::stopped()
        );
        self.write_on();
    }

    fn write_on(&mut self) {
        self.client.until_written(WRITES);
        self.before_move = self.client.writes().len();
    }

    fn open(&self, bucket: &Bucket) {
        let s3 = json!({"endpoint": bucket.server.endpoint(), "disableSSL": true, "accessKeyID": KEY_ID, "secretAccessKey": SECRET});
        for site in [&self.source, &self.destination] {
            let location = json!({"type": "s3", "path": "backups/shop", "repositoryPassword": "a long password", "s3Config": s3});
            management::create(site, "BackupLocation", json!({"location": location}));
            site.until("BackupLocation", "shop", "/status/phase", "Available");
        }
    }

    fn back_up(&self) {
        let spec = json!({"backupLocation": "shop", "namespaces": [CLUSTERS, CONTROL_PLANE]});
        management::create(&self.source, "ApplicationBackup", json!({"spec": spec}));
        until_successful(&self.source, "ApplicationBackup");
    }

    fn restore(&self) {
        let spec = json!({"backupLocation": "shop", "backupName": "shop", "postFailover": self.client.hook()});
        management::create(
            &self.destination,
            "ApplicationRestore",
            json!({"spec": spec}),
        );
        until_successful(&self.destination, "ApplicationRestore");
    }

    fn lose_source(&mut self, nodes: &[Node]) {
        self.kubelets[0].crash();
        nodes.iter().for_each(|it| self.storages[0].kill(*it));
        self.source.crash();
    }

    fn until_pods_at_source(&self, count: usize) {
        until(|| {
            let pods = self
                .source
                .cluster
                .list("Pod", CONTROL_PLANE)
                .unwrap()
                .len();
            (pods == count)
                .then_some(())
                .ok_or(format!("{pods} pods run"))
        });
    }

    /// Checks the control plane at the destination, and counts the acknowledged objects that it lacks.
    fn lost(&self, way: &str) -> usize {
        self.client.until_written(10);
        assert_eq!(
            management::switches(&self.destination, "shop"),
            management::running()
        );
        let (writes, found) = (self.client.writes(), self.client.read());
        let lost = Vec::from_iter((0..writes.len()).filter(|it| !found.contains(&writes[*it].0)));
        if let (Some(first), Some(last)) = (lost.first(), lost.last()) {
            let is_tail = last - first + 1 == lost.len() && last + 1 >= self.before_move;
            assert!(
                *first >= WRITES && is_tail,
                "not only the source's newest writes are lost: {lost:?}"
            );
        }
        let stored = self.kubelets[1].etcdctl("get --prefix /registry/secrets/");
        assert!(stored.contains("k8s:enc:aescbc:") && !stored.contains("plain text"));
        self.kubelets[1].etcdctl("endpoint health --cluster");
        let gaps = writes[self.before_move - 1..]
            .windows(2)
            .map(|it| it[1].1 - it[0].1);
        let downtime = gaps.max().unwrap().as_secs_f64();
        println!(
            "| {way} | {} of {} | {downtime:.1} |",
            lost.len(),
            writes.len()
        );
        lost.len()
    }

    fn remove_old_copy(&self) {
        self.until_pods_at_source(0);
        self.source.done(&format!("{DELETE} --yes"));
        self.source
            .until("Namespace", CONTROL_PLANE, "/metadata", ());
        self.client.until_written(10);
    }
}

#[track_caller]
fn until_successful(site: &Site, kind: &str) {
    let status = &site.until(kind, "shop", "/status/stage", "Final")["status"];
    assert_eq!(status["status"], "Successful", "{status:#}");
}
