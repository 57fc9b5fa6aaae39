//! Two Kubernetes clusters, one at each site, hold the same PersistentVolume. Each has its own controller, and knows nothing of the
//! other's attachments: so the destination publishes without a detach before it, and the source's calls may come at any time.

use crate::csi::used::Used;
use isthmus_csi_interface::v1::{
    CreateVolumeRequest, DeleteVolumeRequest, NodeGetInfoRequest, Topology, TopologyRequirement,
    Volume,
};
use std::fs::{self, File};
use std::io::Write;
use std::thread;
use std::time::Duration;
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};
use tests::patience::wait_until;
use tonic::Code;

const SOON: Duration = Duration::from_secs(60);

/// One Kubernetes cluster: its driver, and the volume at its node.
struct Site {
    driver: Driver,
    used: Used,
}

impl Site {
    fn new(cluster: &Cluster, node: Node) -> Site {
        Site {
            driver: Driver::start(cluster, node),
            used: Used::new(cluster, node, "pvc-blue", csi::mounted("ext4")),
        }
    }

    fn topology(&self) -> Topology {
        let asked = NodeGetInfoRequest {};
        let node = self.driver.done(self.driver.node().node_get_info(asked));
        node.accessible_topology.unwrap()
    }

    /// As its provisioner asks, which knows the nodes of this site only.
    fn provision(&self, name: &str) -> Volume {
        let request = CreateVolumeRequest {
            name: name.to_owned(),
            volume_capabilities: vec![self.used.capability.clone()],
            accessibility_requirements: Some(TopologyRequirement {
                requisite: vec![self.topology()],
                preferred: vec![self.topology()],
            }),
            ..Default::default()
        };
        let mut controller = self.driver.controller();
        let answer = self.driver.done(controller.create_volume(request));
        answer.volume.unwrap()
    }

    fn publish_in_vain(&self) -> String {
        let mut controller = self.driver.controller();
        let call = controller.controller_publish_volume(self.used.publishing());
        self.driver.refused(Code::FailedPrecondition, call)
    }

    fn delete_in_vain(&self) -> String {
        let mut controller = self.driver.controller();
        let call = controller.delete_volume(DeleteVolumeRequest {
            volume_id: self.used.id.clone(),
            ..Default::default()
        });
        self.driver.refused(Code::FailedPrecondition, call)
    }

    fn write(&self, text: &str) {
        let mut file = File::create(self.used.target.join("file")).unwrap();
        file.write_all(text.as_bytes()).unwrap();
        file.sync_all().unwrap();
    }

    fn read(&self) -> String {
        fs::read_to_string(self.used.target.join("file")).unwrap()
    }
}

#[test]
fn a_volume_fails_over_and_back_between_two_clusters_that_know_nothing_of_each_other() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    let [source, destination] = Node::DATA.map(|node| Site::new(&cluster, node));
    // A PersistentVolume's node affinity can't be changed, and is copied as it is.
    let terms = source.provision("pvc-blue").accessible_topology;
    for labels in [&source, &destination].map(|it| it.topology().segments) {
        let fits = |term: &&Topology| {
            term.segments
                .iter()
                .all(|(key, value)| labels.get(key) == Some(value))
        };
        // Its site's term is for a node of version 0.3, which lacks the other label.
        assert_eq!(terms.iter().filter(fits).count(), 2, "{terms:?}");
    }
    source.used.up(&source.driver);
    source.write("from the source");
    assert!(destination.publish_in_vain().contains("a1"));

    // The source is lost with the volume mounted. Only the fence frees it.
    cluster.kill(Node::A1);
    assert!(destination.publish_in_vain().contains("a1"));
    cluster.deactivate(Node::A1);
    destination.used.up(&destination.driver);
    assert_eq!(destination.read(), "from the source");
    destination.write("from the destination");
    // What is claimed meanwhile must be able to fail back, too.
    assert_eq!(destination.provision("pvc-new").accessible_topology, terms);

    // The source returns and acts on what it remembers, before and after its domain is activated.
    cluster.start_node(Node::A1);
    assert!(source.publish_in_vain().contains("site-a"));
    wait_until("the source sees the new publication", SOON, || {
        source.delete_in_vain().contains("b1").then_some(())
    });
    // A failback waits for the old pods before it activates the domain, so their I/O must fail now, and not hang.
    let late = source.used.target.join("file");
    let late = thread::spawn(move || File::create(late)?.sync_all());
    wait_until("the old pod's write ends", SOON, || {
        late.is_finished().then_some(())
    });
    assert!(late.join().unwrap().is_err());
    source.used.unstage(&source.driver);
    cluster.activate(Node::A1);
    assert!(source.publish_in_vain().contains("b1"));
    source.used.down(&source.driver);
    // Its late unpublish has left the destination's publication alone.
    assert!(source.publish_in_vain().contains("b1"));
    assert!(source.delete_in_vain().contains("b1"));
    assert_eq!(destination.read(), "from the destination");
    destination.write("from the destination, later");

    cluster.until_in_sync(SOON);
    destination.used.down(&destination.driver);
    source.used.up(&source.driver);
    assert_eq!(source.read(), "from the destination, later");
    assert!(destination.publish_in_vain().contains("a1"));
    source.used.down(&source.driver);
}
