//! What the public conformance suite for CSI drivers (csi-sanity, of kubernetes-csi/csi-test 5) asks of a driver with our capabilities, in our
//! own words: the same calls with the same arguments in the same order, cleaned up in the same way, against `isthmusd quickstart`, for file
//! systems and for block devices, with one socket for all services and with one for each.

mod controller;
mod identity;
mod node;

use isthmus_csi_interface::v1::volume_capability::access_mode::Mode;
use isthmus_csi_interface::v1::volume_capability::{AccessType, BlockVolume, MountVolume};
use isthmus_csi_interface::v1::*;
use std::cell::RefCell;
use std::collections::HashMap;
use std::fs;
use std::panic::Location;
use std::path::{Path, PathBuf};
use tests::csi::{self, Driver};
use tests::quickstart::{Ports, Quickstart};
use tests::turn;
use tonic::{Code, Response, Status};

/// The size of volumes that the suite asks for where it is not told otherwise.
const BYTES: i64 = 10 << 30;
/// How much larger it makes them.
const MORE_BYTES: i64 = 1 << 30;
/// How often it repeats calls that may be repeated.
const REPEATED: usize = 10;
/// Part of each request, and of no log.
const SECRET: &str = "f0r-n0b0dy-t0-read";

/// What the suite is started with, and what it has made.
struct Suite<'a> {
    controller: &'a Driver,
    node: &'a Driver,
    /// As what volumes are used.
    access_type: AccessType,
    /// The parent of where volumes are published.
    mounts: PathBuf,
    staging: PathBuf,
    /// Volumes, and the nodes to which they were published.
    made: RefCell<Vec<(String, Option<String>)>>,
}

impl Suite<'_> {
    /// One of its tests: both folders are made before, all volumes are given back after, and nothing may be left in the folders.
    #[track_caller]
    fn case(&self, name: &str, body: impl FnOnce(&Suite<'_>)) {
        println!("{} {name}", Location::caller());
        fs::create_dir(&self.mounts).expect("the last test left nothing");
        fs::create_dir(&self.staging).expect("the last test left nothing");
        body(self);
        for (id, node) in self.made.take().into_iter().rev() {
            self.give_back(&id, node);
        }
        fs::remove_dir(&self.mounts).expect("nothing is left where volumes were published");
        fs::remove_dir(&self.staging).expect("nothing is left where volumes were staged");
    }

    /// Also what was never published, staged or published to a node, and what was deleted.
    fn give_back(&self, id: &str, node: Option<String>) {
        let gone = |result: Result<(), Status>| {
            let code = result.map_or_else(|status| status.code(), |()| Code::Ok);
            assert!(matches!(code, Code::Ok | Code::NotFound), "{code:?}");
        };
        let unpublish = NodeUnpublishVolumeRequest {
            volume_id: id.to_owned(),
            target_path: self.target(),
        };
        let mut client = self.node.node();
        gone(
            self.node
                .run(client.node_unpublish_volume(unpublish))
                .map(drop),
        );
        let unstage = NodeUnstageVolumeRequest {
            volume_id: id.to_owned(),
            staging_target_path: text(&self.staging),
        };
        gone(self.node.run(client.node_unstage_volume(unstage)).map(drop));
        if let Some(node_id) = node {
            self.ask(async |mut client| {
                let request = ControllerUnpublishVolumeRequest {
                    volume_id: id.to_owned(),
                    node_id,
                    secrets: secrets(),
                };
                client.controller_unpublish_volume(request).await
            });
        }
        self.delete(id);
    }

    fn target(&self) -> String {
        text(&self.mounts.join("target"))
    }

    fn capability(&self, mode: Mode) -> VolumeCapability {
        csi::capability(self.access_type.clone(), mode)
    }

    /// For writing at one node.
    fn usual(&self) -> VolumeCapability {
        self.capability(Mode::SingleNodeWriter)
    }

    fn wanted(&self, name: &str) -> CreateVolumeRequest {
        CreateVolumeRequest {
            name: name.to_owned(),
            volume_capabilities: vec![self.usual()],
            capacity_range: Some(CapacityRange {
                required_bytes: BYTES,
                limit_bytes: BYTES,
            }),
            secrets: secrets(),
            ..Default::default()
        }
    }

    /// A call of the controller that must succeed.
    #[track_caller]
    fn ask<T>(&self, call: impl AsyncFnOnce(Controller) -> Result<Response<T>, Status>) -> T {
        self.controller.done(call(self.controller.controller()))
    }

    /// A call of the controller that must fail so.
    #[track_caller]
    fn ask_in_vain<T: std::fmt::Debug>(
        &self,
        code: Code,
        call: impl AsyncFnOnce(Controller) -> Result<Response<T>, Status>,
    ) {
        let call = call(self.controller.controller());
        self.controller.refused(code, call);
    }

    /// Makes a volume, which is given back at the end.
    #[track_caller]
    fn create(&self, request: CreateVolumeRequest) -> Volume {
        let answer = self.ask(async |mut client| client.create_volume(request).await);
        let volume = answer.volume.expect("a volume");
        assert!(!volume.volume_id.is_empty());
        self.made
            .borrow_mut()
            .push((volume.volume_id.clone(), None));
        volume
    }

    #[track_caller]
    fn delete(&self, id: &str) {
        let request = DeleteVolumeRequest {
            volume_id: id.to_owned(),
            secrets: secrets(),
        };
        self.ask(async |mut client| client.delete_volume(request).await);
    }

    /// The node, which must say where it is.
    #[track_caller]
    fn node_info(&self) -> NodeGetInfoResponse {
        let mut client = self.node.node();
        let info = self.node.done(client.node_get_info(NodeGetInfoRequest {}));
        assert!(!info.node_id.is_empty());
        assert!(info.max_volumes_per_node >= 0);
        assert!(info.accessible_topology.is_some());
        info
    }

    /// Publishes a volume to the node; what that is to be told.
    #[track_caller]
    fn publish(&self, volume: &Volume, capability: &VolumeCapability) -> HashMap<String, String> {
        let node = self.node_info().node_id;
        let request = ControllerPublishVolumeRequest {
            volume_id: volume.volume_id.clone(),
            node_id: node.clone(),
            volume_capability: Some(capability.clone()),
            volume_context: volume.volume_context.clone(),
            secrets: secrets(),
            ..Default::default()
        };
        let answer = self.ask(async |mut client| client.controller_publish_volume(request).await);
        let made = (volume.volume_id.clone(), Some(node));
        self.made.borrow_mut().push(made);
        answer.publish_context
    }
}

type Controller =
    isthmus_csi_interface::v1::controller_client::ControllerClient<tonic::transport::Channel>;

fn secrets() -> HashMap<String, String> {
    HashMap::from([("password".to_owned(), SECRET.to_owned())])
}

fn text(path: &Path) -> String {
    path.to_str().expect("a plain path").to_owned()
}

/// An id that a volume could have, and none has.
const NO_VOLUME: &str = "fake-vol-id-1a2b3c4d-5";
const NO_NODE: &str = "fake-node-id-1a2b3c4d-5";

#[test]
fn the_public_conformance_suite_finds_what_it_expects() {
    let _turn = turn::take();
    let folder = tests::scratch::folder(false);
    let data = folder.path().join("data");
    let quickstart = Quickstart::start(&data, &[]);
    quickstart.until("Ctrl-C");
    let api = Ports::own().api_a();
    let run = |controller: &Driver, node: &Driver, access_type: AccessType| {
        let suite = Suite {
            controller,
            node,
            access_type,
            mounts: folder.path().join("csi-mount"),
            staging: folder.path().join("csi-staging"),
            made: RefCell::default(),
        };
        identity::cases(&suite);
        controller::cases(&suite);
        node::cases(&suite);
        for driver in [controller, node] {
            assert!(!driver.logged().contains(SECRET), "secrets are not logged");
        }
    };
    let both = Driver::start_in(folder.path(), "both", &["--api", &api]);
    run(&both, &both, AccessType::Mount(MountVolume::default()));
    drop(both);
    let [controller, node] = ["controller", "node"].map(|service| {
        let flag = format!("--{service}");
        Driver::start_in(folder.path(), service, &[&flag, "--api", &api])
    });
    run(&controller, &node, AccessType::Block(BlockVolume {}));
    drop((controller, node));
    assert_eq!(quickstart.stop(), Some(0));
}
