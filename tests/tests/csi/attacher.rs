//! The external attacher's calls, in the orders in which Kubernetes has it make them when nodes and sites are lost. It asks for each
//! VolumeAttachment again until the answer is good; a volume that one pod uses at a time is detached from its old node first:
//!
//! * node death: the pod's end is waited for six minutes, then the volume is detached, whether it was unmounted or not
//! * the taint `out-of-service`: the same at once
//! * force delete: the same, with the node alive and the volume mounted there
//! * an API server in the other site: the same, with a node that lives and can't be reached

use crate::csi::used::Used;
use std::fs::{self, File};
use std::io::{self, Write};
use std::thread;
use std::time::Duration;
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};
use tests::link::Condition;
use tests::patience::wait_until;
use tonic::{Code, Response, Status};

const SOON: Duration = Duration::from_secs(30);
/// How often the attacher asks in vain in these tests: for longer than any time that it is told to wait.
const IN_VAIN: usize = 3;

/// Asks until the answer is good. Until then it must be that something is still to be proven, and what.
fn until_good<T>(what: &str, mut call: impl FnMut() -> Result<Response<T>, Status>) {
    wait_until(what, SOON, || match call() {
        Ok(_) => Some(()),
        Err(status) => {
            assert_eq!(status.code(), Code::FailedPrecondition, "{status:?}");
            assert!(
                status.message().contains(" s left until then"),
                "{status:?}"
            );
            None
        }
    });
}

/// A VolumeAttachment goes: asked at another node's driver.
fn detach(driver: &Driver, old: &Used) {
    until_good("the volume is detached", || {
        let mut controller = driver.controller();
        driver.run(controller.controller_unpublish_volume(old.unpublishing()))
    });
}

fn detach_in_vain(driver: &Driver, old: &Used) {
    for _ in 0..IN_VAIN {
        let mut controller = driver.controller();
        let said = driver.refused(
            Code::FailedPrecondition,
            controller.controller_unpublish_volume(old.unpublishing()),
        );
        assert!(said.contains(&old.node), "{said}");
    }
}

fn write(used: &Used, text: &str) -> File {
    let mut file = File::create(used.target.join("file")).unwrap();
    file.write_all(text.as_bytes()).unwrap();
    file.sync_all().unwrap();
    file
}

fn read(used: &Used) -> String {
    fs::read_to_string(used.target.join("file")).unwrap()
}

/// What a pod on a lost node still writes: an error some time, never success.
fn write_on(mut file: File) -> thread::JoinHandle<io::Result<()>> {
    thread::spawn(move || {
        loop {
            file.write_all(b" and more")?;
            file.sync_all()?;
        }
    })
}

#[test]
fn with_two_replicas_a_site_a_dead_nodes_volume_goes_to_its_neighbour() {
    let options = Options::with_volume(16 << 20).with_stores(&[Node::A1, Node::B1]);
    let mut cluster = Cluster::start(&options);
    let at_a = Driver::start(&cluster, Node::A1);
    let beside = Driver::start_at_worker(&cluster, 0);
    let at_b = Driver::start(&cluster, Node::B1);
    let old = Used::new(&cluster, Node::A1, "data", csi::mounted(""));
    let neighbour = &cluster.worker(0).name;
    let new = Used::at(&cluster, neighbour, "data", csi::mounted(""));
    old.create_with(&at_a, 64 << 20, &[("replicasPerDomain", "2")]);
    old.up(&at_a);
    let file = write(&old, "from a");

    // The pod was deleted by force; its node lives, and has it mounted.
    detach_in_vain(&at_b, &old);
    let mut controller = at_b.controller();
    let said = at_b.refused(
        Code::FailedPrecondition,
        controller.controller_publish_volume(new.publishing()),
    );
    assert!(
        said.contains(neighbour) && said.contains(" s left"),
        "{said}"
    );
    // Once the node has unmounted it, it may go, and it comes back.
    drop(file);
    old.unstage(&at_a);
    detach(&at_b, &old);
    old.up(&at_a);
    let writing = write_on(
        File::options()
            .append(true)
            .open(old.target.join("file"))
            .unwrap(),
    );
    // On a busy machine, a replica may have been dropped as slow.
    cluster.until_in_sync(SOON);

    // The node dies and gets the taint. Nobody deactivates its site: the neighbour takes over.
    cluster.kill(Node::A1);
    detach(&at_b, &old);
    new.up(&beside);
    assert!(read(&new).starts_with("from a"));
    drop(write(&new, "from its neighbour"));

    cluster.start_node(Node::A1);
    assert!(writing.join().unwrap().is_err());
    old.down(&at_a);
    assert_eq!(read(&new), "from its neighbour");
    new.down(&beside);
}

#[test]
fn a_dead_sites_volume_goes_from_its_diskless_node_to_one_at_the_other_site() {
    let options = Options::with_volume(16 << 20).with_workers(&[Node::A1, Node::B1]);
    let mut cluster = Cluster::start(&options);
    let [at_a, at_b] = [0, 1].map(|index| Driver::start_at_worker(&cluster, index));
    let [old, new] = [0, 1].map(|index| {
        let name = &cluster.worker(index).name;
        Used::at(&cluster, name, "data", csi::mounted(""))
    });
    old.create(&at_a, 64 << 20);
    old.up(&at_a);
    let writing = write_on(write(&old, "from a"));
    cluster.until_in_sync(SOON);

    cluster.kill(Node::A1);
    cluster.kill_worker(0);
    // Who serves it then is not proven by time.
    detach_in_vain(&at_b, &old);
    cluster.deactivate(Node::A1);
    detach(&at_b, &old);
    new.up(&at_b);
    assert!(read(&new).starts_with("from a"));
    drop(write(&new, "from b"));

    cluster.start_node(Node::A1);
    cluster.start_worker(0);
    cluster.activate(Node::A1);
    assert!(writing.join().unwrap().is_err());
    old.down(&at_a);
    assert_eq!(read(&new), "from b");
    new.down(&at_b);
}

#[test]
fn an_api_server_in_the_other_site_gets_the_volume_when_the_living_node_can_serve_it_no_more() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20).in_namespaces());
    let [at_a, at_b] = Node::DATA.map(|node| Driver::start(&cluster, node));
    let [old, new] = Node::DATA.map(|node| Used::new(&cluster, node, "data", csi::mounted("")));
    old.create(&at_a, 64 << 20);
    old.up(&at_a);
    let writing = write_on(write(&old, "from a"));
    cluster.until_in_sync(SOON);

    let set = |condition| {
        for other in [Node::B1, Node::W1] {
            cluster.set_link(Node::A1, other, condition);
        }
    };
    set(Condition::CUT);
    detach_in_vain(&at_b, &old);
    // Not waited for: the attacher goes on asking meanwhile.
    let deactivate = ["deactivate", "clusterdomain", "site-a"];
    let said = cluster.domain_ctl_at(Node::B1, &deactivate);
    assert_eq!(said.code, Some(0), "{said:?}");
    detach(&at_b, &old);
    new.up(&at_b);
    assert!(read(&new).starts_with("from a"));
    drop(write(&new, "from b"));

    set(Condition::GOOD);
    let activate = ["activate", "clusterdomain", "site-a", "--wait"];
    let said = cluster.domain_ctl_at(Node::B1, &activate);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert!(writing.join().unwrap().is_err());
    old.down(&at_a);
    assert_eq!(read(&new), "from b");
    new.down(&at_b);
}
