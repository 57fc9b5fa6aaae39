//! Asynchronous pairs: each Kubernetes cluster has its own storage cluster, and a round trip between those takes 50 ms.

use crate::applications::killed::perform_with_kills;
use crate::applications::sites::{
    Judge, Ledger, PAIR, PATIENT, SCHEDULE, Site, Sites, Storage, VOLUMES, next_second, options,
    until,
};
use serde_json::{Value, json};
use std::time::Duration;
use tests::Node;
use tests::bridge::Bridge;
use tests::cluster::{Cluster, Options};
use tests::link::Condition;
use tests::nbd::Session;
use tests::pair::Pair;

/// Data that never changes and can't be compressed. Any full copy would include it.
const BALLAST_BYTES: u64 = 16 << 20;
/// Behind the blocks that the pods write.
const BALLAST_AT: u64 = 48 << 20;

fn ballast() -> Vec<u8> {
    let mut bytes = vec![0; BALLAST_BYTES as usize];
    blake3::Hasher::new().finalize_xof().fill(&mut bytes);
    bytes
}

/// Makes the virtual machine's disk a clone of an image.
fn clone_disk(cluster: &Cluster) {
    let mut session = Session::open(&cluster.nbd(Node::A1), "image").unwrap();
    session.write(BALLAST_AT, &ballast()).unwrap();
    session.close();
    cluster.done(&["create", "snapshot", "golden", "--volume", "image"]);
    cluster.done(&["create", "volume", "disk", "--from-snapshot", "golden"]);
}

fn with_image() -> Options {
    let mut options = options();
    options.volumes.pop();
    options.and_volume("image", BALLAST_AT + BALLAST_BYTES, &[])
}

pub fn start() -> (Sites, Bridge) {
    let mut bridge = Bridge::start(Condition::slow(Duration::from_millis(25))).unwrap();
    let Pair { near, far } = Pair::start_across(&with_image(), &mut bridge);
    clone_disk(&near);
    (Sites::start_on(near.into(), Some(far.into())), bridge)
}

/// Has a schedule run now. The status of that migration.
#[track_caller]
pub fn migrate(site: &Site, schedule: &str) -> Value {
    next_second();
    site.cluster
        .patch_status(
            "MigrationSchedule",
            "blue",
            schedule,
            &json!({"items": null}),
        )
        .unwrap();
    until_migrated(site, schedule)
}

#[track_caller]
fn until_migrated(site: &Site, schedule: &str) -> Value {
    let schedule = site.until(
        "MigrationSchedule",
        schedule,
        "/status/items/Interval/0/status",
        "Successful",
    );
    site.get(
        "Migration",
        schedule["status"]["items"]["Interval"][0]["name"]
            .as_str()
            .unwrap(),
    )["status"]
        .take()
}

fn paint(site: &Site, color: &str) {
    site.patch("ConfigMap", "settings", &json!({"data": {"color": color}}));
}

fn color(site: &Site, namespace: &str) -> Value {
    site.cluster
        .get("ConfigMap", namespace, "settings")
        .unwrap()["data"]["color"]
        .take()
}

fn read(site: &Site, volume: &str, at: u64, length: u64) -> Vec<u8> {
    let mut session =
        until(|| Session::open(&site.access.nbd, volume).map_err(|why| why.to_string()));
    let mut bytes = vec![0; length as usize];
    session.read(at, &mut bytes).unwrap();
    session.close();
    bytes
}

#[test]
fn a_relocation_and_its_failback_lose_nothing_though_the_operators_are_killed_at_every_stage() {
    let (mut sites, bridge) = start();
    assert_eq!(
        sites.source.get("ClusterPair", PAIR)["status"]["storageStatus"],
        "Ready"
    );
    assert!(bridge.carried() > BALLAST_BYTES);
    let copied = bridge.carried();
    let term = json!({"key": "topology.csi.isthmus.dev/domain", "operator": "In", "values": ["only-here"]});
    let affinity = json!({"required": {"nodeSelectorTerms": [{"matchExpressions": [term]}]}});
    sites.source.patch(
        "PersistentVolume",
        "pv-data",
        &json!({"spec": {"nodeAffinity": affinity}}),
    );
    paint(&sites.source, "red");

    sites
        .destination
        .until("MigrationSchedule", SCHEDULE, "/status/far/usable/parts", 1);
    let plan = sites
        .source
        .done(&format!("perform failover -m {SCHEDULE} --dry-run"));
    for words in ["nothing should be lost", "relocate", "volume disk"] {
        assert!(plan.contains(words), "{plan}");
    }
    assert_eq!(
        perform_with_kills(&mut sites, "failover").join(" "),
        "ScaleDownSource WaitAfterScaleDown LastMileMigration DeactivateSource ScaleUpDestination Final"
    );
    sites.until_running_at(Node::B1);
    assert_eq!(color(&sites.destination, "blue"), "red");
    let volume = sites.destination.get("PersistentVolume", "pv-data");
    assert!(
        !volume["spec"]["nodeAffinity"]
            .to_string()
            .contains("only-here"),
        "{volume:#}"
    );

    paint(&sites.destination, "green");
    assert_eq!(
        perform_with_kills(&mut sites, "failback").join(" "),
        "ActivateSource ScaleDownDestination WaitAfterScaleDown LastMileMigration ScaleUpSource Final"
    );
    sites.until_home();
    assert_eq!(color(&sites.source, "blue"), "green");
    assert_eq!(
        sites.source.get("PersistentVolume", "pv-data")["spec"]["nodeAffinity"],
        affinity
    );
    migrate(&sites.source, SCHEDULE);
    assert!(
        bridge.carried() - copied < BALLAST_BYTES,
        "{}",
        bridge.carried() - copied
    );
    sites.finish();
}

#[test]
fn without_its_source_an_application_starts_from_one_point_and_comes_back_by_differences() {
    let (mut sites, bridge) = start();
    paint(&sites.source, "red");
    let before_the_point = sites.ledger.lock().writes.clone();
    migrate(&sites.source, SCHEDULE);
    let points =
        sites.destination.get("MigrationSchedule", SCHEDULE)["status"]["far"]["points"].take();
    a_test_runs_on_clones(&sites, &points[0]["number"]);

    sites.until_written_at(Node::A1);
    let lost_block = sites.ledger.lock().writes["data"]
        .acknowledged
        .last()
        .unwrap()
        .0;
    paint(&sites.source, "too late");
    // As after a migration that ended halfway.
    paint(&sites.destination, "blue");
    sites.source.crash();
    Node::ALL
        .into_iter()
        .for_each(|node| sites.storage.kill(node));
    {
        let mut ledger = sites.ledger.lock();
        for (volume, writes) in before_the_point {
            ledger.writes.get_mut(&volume).unwrap().acknowledged = writes.acknowledged;
        }
    }
    sites.destination.until(
        "MigrationSchedule",
        SCHEDULE,
        "/status/far/sourceIsUnreachable",
        true,
    );
    let outlook = format!(
        "The applications go back to point {}, which is",
        points[1]["number"]
    );
    let plan = sites
        .destination
        .done(&format!("perform failover -m {SCHEDULE} --dry-run"));
    assert!(plan.contains(&outlook), "{plan}");
    let said = sites
        .destination
        .domain_ctl(&format!("perform failover -m {SCHEDULE} --wait"));
    assert_eq!(said.code, Some(0), "{said:#?}");
    assert!(
        said.out.lines().next().unwrap().contains(&outlook),
        "{said:#?}"
    );
    sites.until_running_at(Node::B1);
    assert_eq!(color(&sites.destination, "blue"), "red");

    let sent = bridge.carried();
    Node::ALL
        .into_iter()
        .for_each(|node| sites.storage.restart(node));
    sites.source.cluster.resume();
    sites.source.restart_operator(&PATIENT);
    sites.source.until("StatefulSet", "db", "/spec/replicas", 0);
    sites
        .source
        .until("VirtualMachine", "vm", "/spec/runStrategy", "Halted");
    sites.source.start_kubelet(sites.judge(), &sites.ledger);
    let status = sites.end(&sites.begin("failback"), "Successful");
    assert!(
        status["reason"]
            .as_str()
            .unwrap()
            .contains("are kept as snapshot"),
        "{status:#}"
    );
    sites.until_home();
    assert_eq!(color(&sites.source, "blue"), "red");
    assert!(
        bridge.carried() - sent < BALLAST_BYTES,
        "{}",
        bridge.carried() - sent
    );

    sites
        .source
        .patch("StatefulSet", "db", &json!({"spec": {"replicas": 0}}));
    assert!(
        read(&sites.source, "data", lost_block * 4096, 4096)
            .iter()
            .all(|it| *it == 0)
    );
}

/// A test failover to an older point.
fn a_test_runs_on_clones(sites: &Sites, point: &Value) {
    let there = &sites.destination;
    let test = format!("perform failover -m {SCHEDULE} --point {point} --wait --test-namespace");
    let refused = there.domain_ctl(&format!("{test} kube-system"));
    assert!(
        refused.code != Some(0) && format!("{refused:?}").contains("needs a new one"),
        "{refused:#?}"
    );
    next_second();
    let said = there.done(&format!("{test} trial"));
    assert!(said.contains("kubectl delete namespace trial"), "{said}");
    let get = |kind, name| there.cluster.get(kind, "trial", name).unwrap()["spec"].take();
    assert_eq!(
        [color(there, "trial"), color(there, "blue")],
        ["blue", "red"]
    );
    assert_eq!(get("StatefulSet", "db")["replicas"], 1);
    assert_eq!(get("VirtualMachine", "vm")["runStrategy"], "Always");
    assert_eq!(get("Service", "web")["type"], "ClusterIP");
    let claim = get("PersistentVolumeClaim", "disk");
    let volume = get("PersistentVolume", claim["volumeName"].as_str().unwrap());
    assert_eq!(volume["persistentVolumeReclaimPolicy"], "Delete");
    let clone = volume["csi"]["volumeHandle"].as_str().unwrap();
    assert!(read(there, clone, BALLAST_AT, BALLAST_BYTES) == ballast());
    assert_eq!(there.get("StatefulSet", "db")["spec"]["replicas"], 0);
    sites.until_running_at(Node::A1);
}

#[test]
fn far_protection_follows_a_failover_between_the_sites_of_a_stretched_cluster() {
    const FAR: &str = "farschedule";
    let Pair { near, far } = Pair::start_apart(&with_image());
    clone_disk(&near);
    let (far, sites) = (Storage::from(far), Sites::start(near.into()));
    let mut region = Site::new(&far, Node::B1);
    region.restart_operator(&PATIENT);
    // The pair's token makes the storage clusters peers.
    sites
        .source
        .pair_with(&region, "farcluster", "--mode async-dr");
    let folder = tempfile::tempdir().unwrap();
    crate::applications::rules::create_rules(&sites, folder.path());
    sites.source.done(&format!("create migrationschedule {FAR} -c farcluster --namespaces blue -i 60 --pre-exec-rule pre --post-exec-rule post --exclude-volumes=false"));
    let bytes = |status: Value| status["summary"]["totalBytesMigrated"].as_u64().unwrap();
    assert!(bytes(until_migrated(&sites.source, FAR)) >= BALLAST_BYTES);
    assert_eq!(
        std::fs::read_to_string(folder.path().join("log")).unwrap(),
        "pre\npost\n"
    );

    sites.fail_over();
    assert!(bytes(until_migrated(&sites.destination, FAR)) < BALLAST_BYTES / 4);

    // The region takes the application from where it runs now, and gives it back there.
    region.done(&format!("perform failover -m {FAR} --wait"));
    let ledger = Ledger::default();
    ledger.lock().writes = sites.ledger.lock().writes.clone();
    let written = |volume| ledger.lock().written_by(Node::B1, volume);
    let before = VOLUMES.map(written);
    region.start_kubelet(Judge::Far(far.access(Node::B1)), &ledger);
    until(|| {
        match VOLUMES
            .map(written)
            .iter()
            .zip(before)
            .all(|(now, before)| *now > before)
        {
            true => Ok(()),
            false => Err("the region does not write".to_owned()),
        }
    });
    assert_eq!(ledger.lock().violations, [""; 0]);
    region.done(&format!("perform failback -m {FAR} --wait"));
    sites.until_running_at(Node::B1);

    sites.fail_back();
    assert!(bytes(migrate(&sites.source, FAR)) < BALLAST_BYTES / 4);
    sites.finish();
}
