//! Ramen's Metro-DR: the surviving Kubernetes cluster fences the other's networks, takes the volume, and unfences them later.

use crate::csi::requests::{Direct, MIB, SOON, fill};
use crate::csi::used::Used;
use isthmus_api::DomainState;
use isthmus_csi_interface::addons::fence::fence_controller_client::FenceControllerClient;
use isthmus_csi_interface::addons::fence::*;
use isthmus_csi_interface::addons::identity::GetCapabilitiesRequest;
use isthmus_csi_interface::addons::identity::capability::{Type, service};
use isthmus_csi_interface::addons::identity::identity_client::IdentityClient;
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};
use tests::patience::wait_until;
use tonic::Code;
use tonic::transport::Channel;

fn client(driver: &Driver) -> FenceControllerClient<Channel> {
    FenceControllerClient::new(driver.channel())
}

/// The addresses that the node's own driver reports.
fn cidrs(driver: &Driver) -> Vec<Cidr> {
    let answer = driver.done(client(driver).get_fence_clients(GetFenceClientsRequest {}));
    answer
        .clients
        .into_iter()
        .flat_map(|it| it.addresses)
        .collect()
}

fn fence(cidrs: &[Cidr]) -> FenceClusterNetworkRequest {
    FenceClusterNetworkRequest {
        cidrs: cidrs.to_vec(),
    }
}

fn fenced(driver: &Driver) -> Vec<Cidr> {
    driver
        .done(client(driver).list_cluster_fence(ListClusterFenceRequest {}))
        .cidrs
}

fn state_of_site_a(cluster: &Cluster) -> DomainState {
    cluster
        .domains()
        .unwrap()
        .domains
        .iter()
        .find(|it| it.name == "site-a")
        .unwrap()
        .state
}

#[test]
fn a_fenced_site_writes_no_more_and_returns_when_it_is_unfenced() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    let [a, b] = Node::DATA.map(|node| Driver::start(&cluster, node));
    let [old, new] = Node::DATA.map(|node| Used::new(&cluster, node, "db", csi::block()));
    let machine = Used::new(&cluster, Node::A1, "machine", csi::shared_block());
    let disks = [&old, &machine].map(|used| {
        used.create(&a, MIB);
        used.up(&a);
        Direct::open(&used.target)
    });
    disks[0].fill(0, 1).unwrap();
    cluster.until_in_sync(SOON);
    let site_a = cidrs(&a);
    b.refused(
        Code::InvalidArgument,
        client(&b).fence_cluster_network(fence(&[site_a.clone(), cidrs(&b)].concat())),
    );
    assert_eq!(fenced(&b), []);

    for _ in 0..2 {
        b.done(client(&b).fence_cluster_network(fence(&site_a)));
        assert_eq!(state_of_site_a(&cluster), DomainState::Inactive);
    }
    assert_eq!(fenced(&b), site_a);
    assert_eq!(cluster.volume("machine").unwrap().attachments, []);
    assert_eq!(cluster.volume("db").unwrap().published, []);
    b.refused(
        Code::FailedPrecondition,
        client(&b).fence_cluster_network(fence(&cidrs(&b))),
    );
    new.up(&b);
    let disk = Direct::open(&new.target);
    assert_eq!(disk.block(0), [1; 4096]);
    disk.fill(0, 2).unwrap();

    for _ in 0..2 {
        b.done(
            client(&b).unfence_cluster_network(UnfenceClusterNetworkRequest {
                cidrs: site_a.clone(),
            }),
        );
        assert_eq!(state_of_site_a(&cluster), DomainState::Active);
    }
    assert_eq!(fenced(&b), []);
    assert!(
        disks.iter().all(|it| it.fill(0, 3).is_err()),
        "the old devices stay cut off"
    );
    assert_eq!(disk.block(0), [2; 4096]);
    drop((disks, disk));
    old.down(&a);
    machine.down(&a);
    new.down(&b);
}

#[test]
fn a_fence_that_would_lose_acknowledged_writes_is_refused() {
    let mut cluster = Cluster::start(&Options::with_volume(1 << 20));
    let driver = Driver::start(&cluster, Node::A1);
    let site_a = cidrs(&driver);
    cluster.kill(Node::B1);
    fill(&cluster, "demo", 0, 1);
    wait_until("only a1 is in sync", SOON, || {
        cluster.volume("demo").filter(|it| it.in_sync == ["a1"])
    });
    let said = driver.refused(
        Code::FailedPrecondition,
        client(&driver).fence_cluster_network(fence(&site_a)),
    );
    assert!(said.contains("demo"), "{said}");
    assert_eq!(state_of_site_a(&cluster), DomainState::Active);

    // The csi-addons controller sends its calls to any process that says it is a controller.
    let api = format!("http://{}", cluster.addresses(Node::A1).api());
    let node = Driver::start_in(cluster.folder(), "node", &["--node", "--api", &api]);
    let all =
        node.done(IdentityClient::new(node.channel()).get_capabilities(GetCapabilitiesRequest {}));
    let services = all.capabilities.iter().filter_map(|it| match it.r#type? {
        Type::Service(it) => Some(it.r#type()),
        _ => None,
    });
    assert_eq!(Vec::from_iter(services), [service::Type::NodeService]);
    node.refused(
        Code::Unimplemented,
        client(&node).fence_cluster_network(fence(&site_a)),
    );
}

#[test]
fn each_machine_reports_the_cidrs_that_a_fence_of_its_site_needs() {
    let options = Options {
        workers: vec![(Node::A1, false)],
        ..Options::with_volume(1 << 20)
    };
    let cluster = Cluster::start(&options);
    let [a, b] = Node::DATA.map(|node| Driver::start(&cluster, node));
    let own = [
        cluster.addresses(Node::A1).peer(),
        cluster.worker(0).addresses.peer(),
    ];
    let reported = cidrs(&a);
    let texts = Vec::from_iter(reported.iter().map(|it| it.cidr.clone()));
    assert_eq!(texts, own.map(|it| format!("{}/32", it.ip())));
    cluster.until_in_sync(SOON);
    b.done(client(&b).fence_cluster_network(fence(&reported)));
}
